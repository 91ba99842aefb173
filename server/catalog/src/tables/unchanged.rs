//! Unchanged tables, which a push references by the revision that stored their rows.
//!
//! Only their collection time is updated. A push that contains nothing else needs no log entry of its own;
//! [`State::is_repeated_by`] detects this case.

use std::sync::Arc;

use unum_proto::model::{CONFIG_TABLE, NodeKey, Push, TableName, UnchangedTable};

use super::columnar;
use crate::transition::Transition;
use crate::{Node, NodeStatus, Repeated, State};

impl State {
    /// Whether every table that the push declares unchanged is stored at the referenced revision.
    pub(crate) fn has_unchanged(&self, push: &Push) -> bool {
        let node = &push.node.key;
        push.unchanged.iter().all(|UnchangedTable { table, revision, .. }| {
            let known = self.tables.get(table).filter(|known| !known.pieces.contains_key(node));
            known.and_then(|known| known.snapshots.get(node)).is_some_and(|rows| rows.revision == *revision)
        })
    }

    /// Whether a push only confirms the stored state, so that applying it would just refresh timestamps.
    pub fn is_repeated_by(&self, push: &Push) -> bool {
        let key = &push.node.key;
        push.tables.is_empty()
            && !push.unchanged.is_empty()
            && self.nodes.get(key).is_some_and(|node| {
                node.status == NodeStatus::Up
                    && node.epoch == push.epoch
                    && node.sequence < push.sequence
                    && node.description == push.node
                    && self.refusals_of(node) == push.refused
            })
            && self.other_publisher(push).is_none()
            // Written later, it would revive a node whose process has crashed meanwhile.
            && self.last_stream(key, push.epoch) == 0
            && self.has_unchanged(push)
            && self.decided_by_rows(key).is_empty()
    }

    /// A node's refreshed timestamps after a push: set for the `unchanged` tables and cleared for the `new` ones.
    pub(crate) fn repeated_with<'a>(
        &self,
        node: Option<&Node>,
        unchanged: &[UnchangedTable],
        new: impl Iterator<Item = &'a TableName> + Clone,
        at_us: i64,
    ) -> Vec<Repeated> {
        let is_told = |table: &TableName| {
            new.clone().any(|new| new == table) || unchanged.iter().any(|unchanged| unchanged.table == *table)
        };
        let known = node.into_iter().flat_map(|known| &known.repeated);
        let now = |unchanged: &UnchangedTable| Repeated {
            table: unchanged.table.clone(),
            collected_at_us: unchanged.collected_at_us,
            received_at_us: at_us,
        };
        let kept = known.filter(|repeated| self.tables.contains_key(&repeated.table) && !is_told(&repeated.table));
        let mut all: Vec<_> = kept.cloned().chain(unchanged.iter().map(now)).collect();
        all.sort_by(|a, b| a.table.cmp(&b.table));
        all
    }
}

impl Transition<'_> {
    /// Invalidates the cached timestamp columns of an unchanged table, and rechecks the desired configuration.
    pub(crate) fn repeat_rows(&mut self, node: &NodeKey, name: &TableName) {
        if self.state.tables[name].columnar.is_cached(node) {
            let table = self.table_mut(name);
            let schema = Arc::clone(&table.schema);
            table.columnar.repeated(node, columnar::times(&schema));
        }
        if name.as_str() == CONFIG_TABLE {
            self.compare_with_wanted(node);
        }
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::{DataType, NodeDescription, PushOutcome, TableSchema, TableSnapshot};

    use super::*;
    use crate::change::CatalogChange;
    use crate::tables::columnar::Rows;
    use crate::tables::columnar::chunks::whole_column;
    use crate::{Command, Outcome, StampedPush};

    const OLD: &str = "old";
    const NEW: &str = "new";

    fn table(name: &str, value: i64, collected_at_us: i64) -> TableSnapshot {
        let schema = TableSchema::of(name, &[("a", DataType::Int64, "")]).unwrap();
        TableSnapshot::new(schema.into(), vec![vec![value.into()]], collected_at_us)
    }

    fn unchanged(revision: u64, collected_at_us: i64) -> UnchangedTable {
        UnchangedTable { table: OLD.parse().unwrap(), revision, collected_at_us }
    }

    fn push(sequence: u64, tables: Vec<TableSnapshot>, unchanged: Vec<UnchangedTable>) -> Push {
        let node = NodeDescription::new(NodeKey::parse("db", "1").unwrap());
        Push { unchanged, ..Push::new(node, 1, sequence, tables).unwrap() }
    }

    /// Applies a push through the log encoding, and checks that the state can be restored from its records.
    fn apply(state: &mut State, push: Push) -> PushOutcome {
        let at = state.revision as i64 + 1;
        let command = Command::Pushes { received_at_us: 100 * at, pushes: vec![StampedPush::new(push)] };
        let command = Command::decode(&command.encode().unwrap()).unwrap();
        let Outcome::Pushes(outcomes) = state.apply(state.revision + 1, command).outcome else { panic!("no pushes") };
        state.check_invariants().unwrap();
        outcomes.into_iter().next().unwrap()
    }

    /// The value, and when it was collected and received.
    fn shown(state: &State, name: &str) -> Vec<i64> {
        use arrow::array::AsArray;
        use arrow::datatypes::{Int64Type, TimestampMicrosecondType};
        let table = &state.tables[&name.parse::<TableName>().unwrap()];
        let value = whole_column(state, table, 0, Rows::LastKnown).unwrap().as_primitive::<Int64Type>().value(0);
        let times = columnar::times(&table.schema).map(|position| {
            whole_column(state, table, position, Rows::LastKnown)
                .unwrap()
                .as_primitive::<TimestampMicrosecondType>()
                .value(0)
        });
        [value].into_iter().chain(times).collect()
    }

    #[test]
    fn unchanged_table_keeps_its_rows_and_refreshes_its_timestamps() {
        let mut state = State::default();
        apply(&mut state, push(1, vec![table(OLD, 7, 1), table(NEW, 1, 1)], Vec::new()));
        assert_eq!([shown(&state, OLD), shown(&state, NEW)], [[7, 1, 100], [1, 1, 100]]);
        let accepted = apply(&mut state, push(2, vec![table(NEW, 2, 2)], vec![unchanged(1, 2)]));
        assert!(matches!(accepted, PushOutcome::Accepted { revision: 2, .. }), "{accepted:?}");
        assert_eq!([shown(&state, OLD), shown(&state, NEW)], [[7, 2, 200], [2, 2, 200]]);
        // A push that omits the table leaves its timestamps alone.
        apply(&mut state, push(3, vec![table(NEW, 3, 3)], Vec::new()));
        assert_eq!([shown(&state, OLD), shown(&state, NEW)], [[7, 2, 200], [3, 3, 300]]);
        apply(&mut state, push(4, vec![table(OLD, 8, 4)], Vec::new()));
        assert_eq!(shown(&state, OLD), [8, 4, 400]);
        assert!(state.nodes.values().next().unwrap().repeated.is_empty());
    }

    #[test]
    fn table_declared_unchanged_without_stored_rows_requires_a_full_push() {
        let mut state = State::default();
        apply(&mut state, push(1, vec![table(OLD, 7, 1)], Vec::new()));
        assert!(state.is_repeated_by(&push(2, Vec::new(), vec![unchanged(1, 2)])));
        for wrong in [
            push(1, Vec::new(), vec![unchanged(1, 2)]),
            push(2, vec![table(NEW, 1, 1)], vec![unchanged(1, 2)]),
            push(2, Vec::new(), vec![unchanged(2, 2)]),
            push(2, Vec::new(), Vec::new()),
            Push { epoch: 2, ..push(2, Vec::new(), vec![unchanged(1, 2)]) },
        ] {
            assert!(!state.is_repeated_by(&wrong), "{wrong:?}");
        }
        let change = CatalogChange::DropTable { table: OLD.parse().unwrap(), if_exists: false };
        state.apply(state.revision + 1, Command::Change { at_us: 1, change_key: "k".into(), change });
        let before = state.part();
        let lean = push(2, vec![table(NEW, 1, 1)], vec![unchanged(1, 2)]);
        assert_eq!(apply(&mut state, lean), PushOutcome::RowsNeeded);
        assert_eq!(state.part(), before, "the push must not be applied");
        let whole = push(2, vec![table(NEW, 1, 1), table(OLD, 7, 2)], Vec::new());
        assert!(matches!(apply(&mut state, whole), PushOutcome::Accepted { .. }), "the same sequence");
    }
}
