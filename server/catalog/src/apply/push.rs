//! Validating and applying a push. Its accepted tables are applied atomically and at most once.

use std::cmp::Ordering;

use unum_common::fault_injection::{Bug, planted};
use unum_proto::model::{CONFIG_TABLE, NodeKey, Push, PushOutcome, TableName, TableSchema, TableSnapshot};
use unum_proto::stored::{Refusal, RefusalCode};

use crate::nodes::records::NODES_MAX;
use crate::nodes::refusal::{as_text, is_mark, refusal};
use crate::settings::Exit;
use crate::tables::operator;
use crate::tables::table::{TABLES_MAX, TABLES_PER_NODE_MAX};
use crate::transition::Transition;
use crate::{Deltas, KnownSchema, Node, NodeStatus, StampedPush, State};

/// The provenance column for node status. A pushed column of the same name hides it.
const STATUS: &str = "status";

impl Transition<'_> {
    pub(super) fn push(&mut self, stamped: StampedPush, deltas: Deltas) -> PushOutcome {
        if let Err(invalid) = stamped.push.check().and_then(|()| stamped.push.check_deltas(&deltas.tables)) {
            return PushOutcome::Refused { message: invalid.to_string() };
        }
        let known = self.state.nodes.get(&stamped.push.node.key).cloned();
        let previous = known.as_ref().map(|known| known.value());
        if !deltas.tables.is_empty() && previous.is_some_and(|node| node.has_declined(&stamped)) {
            return PushOutcome::RowsNeeded;
        }
        if let Some(outcome) = self.state.early_outcome(&stamped, previous) {
            return outcome;
        }
        if !self.state.has_unchanged(&stamped.push) {
            return PushOutcome::RowsNeeded;
        }
        let patched = match self.patch(&stamped, deltas) {
            Ok(patched) => patched,
            Err(outcome) => return outcome,
        };
        let StampedPush { push, content_hash } = stamped;
        if planted(Bug::RefuseLegal) && push.sequence % 5 == 0 {
            return PushOutcome::Refused { message: format!("sequence {}", push.sequence) };
        }
        let content_hash = if planted(Bug::Diverge) { u64::from(std::process::id()) } else { content_hash };
        // Validate all tables before changing anything, so that the accepted ones are applied atomically.
        let key = push.node.key.clone();
        let mut coded = Vec::new();
        let mut taken = Vec::with_capacity(push.tables.len());
        let names: Vec<TableName> = push.tables.iter().map(|table| table.schema.name.clone()).collect();
        for table in push.tables {
            match self.state.grown_schema((&key, push.epoch), &table, &taken, &names, self.at_us) {
                Ok(grown) => taken.push((table, grown)),
                Err(refusal) => coded.push(refusal),
            }
        }
        let refused = as_text(&key, &push.refused, &coded);
        if let (true, Some(refusal)) = (push.whole, refused.first()) {
            let message = match refused.len() {
                1 => refusal.why.clone(),
                more => format!("{}; and {} more tables are refused", refusal.why, more - 1),
            };
            return PushOutcome::Refused { message };
        }
        let visible = taken.iter().map(|(table, _)| table).filter(|table| table.placement.is_visible());
        let visible = visible.map(|table| &table.schema.name).chain(patched.iter().map(|(name, _)| name));
        let updated = visible.clone().chain(push.unchanged.iter().map(|unchanged| &unchanged.table));
        let is_appended = |name: &TableName| {
            taken.iter().any(|(table, _)| table.schema.name == *name && table.placement.added.is_some())
        };
        let produced = self.state.produced_tables(updated.clone(), is_appended);
        let status = self.state.status_after_push(&key, push.epoch);
        let mut node = Node {
            description: push.node,
            status,
            epoch: push.epoch,
            sequence: push.sequence,
            content_hash,
            received_at_us: self.at_us,
            revision: self.state.revision,
            status_since_us: match &known {
                Some(known) if known.status == status => known.status_since_us,
                _ => self.at_us,
            },
            refused: push.refused,
            repeated: self.state.repeated_with(previous, &push.unchanged, visible, self.at_us),
        };
        let predecessor = previous.filter(|previous| previous.epoch != node.epoch);
        let predecessor = predecessor.and_then(|old| Some((old.epoch, self.state.process_started_at_us(&key)?)));
        let marks = self.state.marks_after(&node, previous, &refused, updated);
        node.refused.extend(marks);
        if !planted(Bug::DropDedup) && !planted(Bug::AcceptOldEpoch) {
            let advances = previous.is_none_or(|old| (node.epoch, node.sequence) > (old.epoch, old.sequence));
            assert!(advances, "node {key} regressed to epoch {} sequence {}", node.epoch, node.sequence);
        }
        self.record_version(previous, &node.description);
        if self.state.nodes.len() >= NODES_MAX && known.is_none() {
            self.forget_oldest_removed();
        }
        if known.is_some_and(|known| known.status != NodeStatus::Up || known.stale_tables().ne(node.stale_tables())) {
            self.invalidate_columns(&key);
        }
        self.state.store_refusals(&mut node, coded);
        self.put_node(node);
        let new = taken.iter().filter(|(table, _)| !self.state.tables.contains_key(&table.schema.name)).count();
        self.make_room_for_tables(new, &names);
        self.keep_rows_of_earlier_epochs(&key, push.epoch, &produced);
        let applied = if planted(Bug::HalfPush) && push.sequence % 5 == 0 { 1 } else { usize::MAX };
        for (snapshot, grown) in taken.into_iter().take(applied) {
            self.put_snapshot(&key, snapshot, grown);
        }
        for (name, placed) in patched.into_iter().take(applied) {
            self.replace_rows(&key, &name, placed);
        }
        push.unchanged.iter().for_each(|unchanged| self.repeat_rows(&key, &unchanged.table));
        self.update_producers(&key, push.epoch, &produced);
        if let Some((epoch, started_at_us)) = predecessor
            && self.state.process_started_at_us(&key).is_some_and(|at_us| at_us != started_at_us)
        {
            self.record_exit(&key, epoch, Exit::Abrupt);
        }
        PushOutcome::Accepted { revision: self.state.revision, duplicate: false, refused, notes: Vec::new() }
    }

    /// Evicts unused tables until `new` more fit within the table limit.
    fn make_room_for_tables(&mut self, new: usize, pushed: &[TableName]) {
        let over = (self.state.tables.len() + new).saturating_sub(TABLES_MAX);
        if over == 0 {
            return;
        }
        let unused: Vec<_> = self.state.unused_tables(pushed).take(over).cloned().collect();
        for name in unused {
            self.remove_table(&name);
        }
    }
}

impl State {
    /// Checks the lease, the node limit and the push's epoch and sequence. Returns the outcome of a rejected or
    /// duplicate push, or `None` if it should be applied.
    fn early_outcome(&self, stamped: &StampedPush, known: Option<&Node>) -> Option<PushOutcome> {
        let push = &stamped.push;
        let key = &push.node.key;
        if key == operator::owner() {
            return Some(PushOutcome::Refused { message: format!("the name {key} is reserved; choose another id") });
        }
        if let Some(message) = self.other_publisher(push) {
            return Some(PushOutcome::Refused { message });
        }
        let Some(node) = known else {
            if self.fences.epoch_of(key).is_some_and(|epoch| push.epoch <= epoch) {
                return Some(removed(push));
            }
            let full = self.nodes.len() >= NODES_MAX && self.oldest_removed().is_none();
            return full.then(|| PushOutcome::Refused {
                message: format!("cannot add node {key}; the limit is {NODES_MAX} nodes: remove unused nodes"),
            });
        };
        if push.epoch < node.epoch && planted(Bug::AcceptOldEpoch) {
            return None;
        }
        if push.epoch < node.epoch {
            return Some(PushOutcome::Refused {
                message: format!(
                    "node {key} is held by epoch {} (ip {:?}), and this push has the older epoch {}; \
                     two publishers use one name: stop one of them or give it another id",
                    node.epoch, node.description.ip, push.epoch,
                ),
            });
        }
        if push.epoch == node.epoch && node.status == NodeStatus::Removed {
            return Some(removed(push));
        }
        if push.epoch > node.epoch || push.sequence > node.sequence || planted(Bug::DropDedup) {
            return None;
        }
        if push.sequence < node.sequence {
            // Only the latest push is remembered, so an older one cannot be acknowledged as a duplicate.
            return Some(PushOutcome::Refused {
                message: format!(
                    "node {key} is at sequence {} of epoch {}, and this push has the earlier sequence {}; \
                     send pushes in order, one after the other's answer",
                    node.sequence, push.epoch, push.sequence,
                ),
            });
        }
        if stamped.content_hash != node.content_hash {
            return Some(PushOutcome::Refused {
                message: format!(
                    "node {key} already pushed other content as epoch {} sequence {}; \
                     a retry repeats the same content, a new push takes the next sequence",
                    push.epoch, push.sequence,
                ),
            });
        }
        let mut refused = self.refusals_of(node);
        refused.retain(|refusal| !is_mark(refusal));
        Some(PushOutcome::Accepted { revision: node.revision, duplicate: true, refused, notes: Vec::new() })
    }

    /// An error message if the push's epoch is not the lease holder's. An unregistered name accepts any epoch.
    pub(crate) fn other_publisher(&self, push: &Push) -> Option<String> {
        let key = &push.node.key;
        let publisher = self.publishers.get(key)?;
        match push.epoch.cmp(&publisher.epoch) {
            Ordering::Equal => None,
            Ordering::Less if planted(Bug::AcceptOldEpoch) => None,
            Ordering::Less => Some(format!(
                "node {key} is held by epoch {} ({}), and this push has the older epoch {}; two publishers use one name: \
                 stop one of them or give it another id",
                publisher.epoch,
                publisher.described(),
                push.epoch,
            )),
            Ordering::Greater => Some(format!(
                "the epoch {} was not given to a publisher of node {key}; a publisher registers, and pushes with the epoch \
                 that it is given",
                push.epoch,
            )),
        }
    }

    /// Tables that no node publishes, except those in `pushed` and the configuration table.
    fn unused_tables<'a>(&'a self, pushed: &'a [TableName]) -> impl Iterator<Item = &'a TableName> {
        let unused =
            self.tables.iter().filter(|(name, table)| table.snapshots.is_empty() && name.as_str() != CONFIG_TABLE);
        unused.map(|(name, _)| name).filter(|name| !pushed.contains(name))
    }

    /// Validates a pushed table and returns its new schema, or `None` if that is unchanged. `taken` holds the push's
    /// tables accepted so far, which count toward the limits.
    fn grown_schema(
        &self,
        (node, epoch): (&NodeKey, u64),
        pushed: &TableSnapshot,
        taken: &[(TableSnapshot, Option<KnownSchema>)],
        pushed_names: &[TableName],
        at_us: i64,
    ) -> Result<Option<KnownSchema>, Refusal> {
        let name = &pushed.schema.name;
        if self.conflicts_with_collector(node, &pushed.schema) {
            return Err(refusal(name, RefusalCode::CollectorConflict, &[]));
        }
        if self.operator_table(name).is_some() {
            return Err(refusal(name, RefusalCode::OperatorTable, &[]));
        }
        if self.is_reserved_against(node, name) {
            return Err(refusal(name, RefusalCode::TableReserved, &[]));
        }
        if let Some(why) = self.misplaced(node, epoch, pushed) {
            return Err(why);
        }
        let known = self.tables.get(name);
        let new = |tables: &mut dyn Iterator<Item = &TableSnapshot>| {
            tables.filter(|table| !self.tables.contains_key(&table.schema.name)).count()
        };
        let taken = || taken.iter().map(|(table, _)| table);
        let tables = self.tables.len() + new(&mut taken());
        if known.is_none() && tables >= TABLES_MAX && tables - self.unused_tables(pushed_names).count() >= TABLES_MAX {
            return Err(refusal(name, RefusalCode::TooManyTables, &[TABLES_MAX as u64]));
        }
        let has = |table: &TableSnapshot| {
            self.tables.get(&table.schema.name).is_some_and(|known| known.snapshots.contains_key(node))
        };
        let first_rows = taken().filter(|table| !has(table)).count();
        if !has(pushed) && self.tables_of(node).len() + first_rows >= TABLES_PER_NODE_MAX {
            return Err(refusal(name, RefusalCode::TooManyNodeTables, &[TABLES_PER_NODE_MAX as u64]));
        }
        let is_status = |schema: &TableSchema| schema.position(STATUS).is_some();
        if let Some(table) = known.filter(|_| is_status(&pushed.schema))
            && !is_status(&table.schema)
            // The servers of one collector can have different columns, and answer in any order.
            && self.collector(name.as_str()).is_none()
            && table.snapshots.keys().any(|other| other != node)
        {
            return Err(refusal(name, RefusalCode::StatusColumn, &[]));
        }
        match known {
            // A new column's type is fixed only by a non-NULL value.
            None => {
                let new = KnownSchema::new(TableSchema::clone(&pushed.schema));
                Ok(Some(new.grown(self, pushed, node, at_us)?.unwrap_or(new)))
            }
            Some(known) => known.schema.grown(self, pushed, node, at_us),
        }
    }
}

fn removed(push: &Push) -> PushOutcome {
    let message = format!(
        "node {} was removed, and this push has the epoch {} of that time; restart its agent, which gives it a new epoch",
        push.node.key, push.epoch,
    );
    PushOutcome::Refused { message }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::Row;
    use unum_proto::model::Value;
    use unum_proto::model::{DataType, NodeDescription};

    use super::*;
    use crate::tables::columnar::local_batch;
    use crate::{Command, Outcome, Widened};

    fn push(id: &str, epoch: u64, sequence: u64, columns: &[(&str, DataType, &str)], row: Row) -> StampedPush {
        let schema = TableSchema::of("load", columns).unwrap();
        let node = NodeDescription::new(NodeKey::parse("tikv", id).unwrap());
        let table = TableSnapshot::new(schema.into(), vec![row], 1);
        StampedPush::new(Push::new(node, epoch, sequence, vec![table]).unwrap())
    }

    fn apply(state: &mut State, push: StampedPush) -> PushOutcome {
        let command = Command::Pushes { received_at_us: 2, pushes: vec![push] };
        match state.apply(state.revision + 1, command).outcome {
            Outcome::Pushes(mut outcomes) => outcomes.remove(0),
            other => panic!("{other:?}"),
        }
    }

    const A: &[(&str, DataType, &str)] = &[("a", DataType::Int64, "")];
    const BA: &[(&str, DataType, &str)] = &[("b", DataType::Text, ""), ("a", DataType::Int64, "")];

    #[test]
    fn a_push_is_applied_exactly_once() {
        let mut state = State::default();
        let accepted =
            |revision, duplicate| PushOutcome::Accepted { revision, duplicate, refused: Vec::new(), notes: Vec::new() };
        let refused = |outcome: PushOutcome, part: &str| match outcome {
            PushOutcome::Refused { message } => assert!(message.contains(part), "{message}"),
            other => panic!("{other:?} instead of a refusal with {part:?}"),
        };
        assert_eq!(apply(&mut state, push("1", 5, 1, A, vec![1i64.into()])), accepted(1, false));
        assert_eq!(apply(&mut state, push("1", 5, 1, A, vec![1i64.into()])), accepted(1, true));
        refused(apply(&mut state, push("1", 5, 1, A, vec![2i64.into()])), "other content as epoch 5 sequence 1");
        refused(apply(&mut state, push("1", 4, 9, A, vec![2i64.into()])), "held by epoch 5");
        assert_eq!(apply(&mut state, push("1", 5, 2, A, vec![2i64.into()])), accepted(5, false));
        refused(apply(&mut state, push("1", 5, 1, A, vec![1i64.into()])), "the earlier sequence 1");
        assert_eq!(apply(&mut state, push("1", 6, 1, A, vec![3i64.into()])), accepted(7, false));
        let table = state.tables.values().next().unwrap();
        assert_eq!(table.snapshots.values().next().unwrap().rows.to_rows(), [[Value::Int64(3)]]);
    }

    #[test]
    fn new_columns_are_appended_to_the_schema() {
        let mut state = State::default();
        apply(&mut state, push("1", 1, 1, A, vec![1i64.into()]));
        apply(&mut state, push("2", 1, 1, BA, vec!["x".into(), 2i64.into()]));
        let table = state.tables.values().next().unwrap();
        let names: Vec<_> = table.schema.columns.iter().map(|c| c.name.as_str()).collect();
        assert_eq!(names, ["a", "b"]);
        let rows: Vec<_> = table.snapshots.values().flat_map(|s| s.rows.to_rows()).collect();
        assert_eq!(rows, [vec![Value::Int64(1)], vec![Value::Int64(2), "x".into()]]);
    }

    /// The column types of `load`, and each node's rows formatted as text.
    fn shown(state: &State) -> (Vec<DataType>, String) {
        let table = state.tables.values().next().unwrap();
        let types = table.schema.columns.iter().map(|column| column.data_type).collect();
        let batch = |node| arrow::util::pretty::pretty_format_batches(&[local_batch(table, node)]).unwrap().to_string();
        (types, table.snapshots.keys().map(batch).collect())
    }

    #[test]
    fn widening_converts_existing_rows_on_read() {
        let mut state = State::default();
        let column = |of: DataType| [("a", of, "")];
        let mut pushed = |id: &str, of: DataType, value: Value| {
            let outcome = apply(&mut state, push(id, 1, 1, &column(of), vec![value]));
            assert!(matches!(&outcome, PushOutcome::Accepted { refused, .. } if refused.is_empty()), "{outcome:?}");
            shown(&state)
        };
        // A column that has held only NULLs takes the type of its first value, whatever was declared.
        assert_eq!(pushed("1", DataType::Text, Value::Null).0, [DataType::Text]);
        assert_eq!(pushed("2", DataType::Bool, true.into()).0, [DataType::Bool]);
        assert_eq!(pushed("3", DataType::Int64, 2i64.into()).0, [DataType::Int64]);
        let (types, rows) = pushed("4", DataType::Float64, 1.5.into());
        assert_eq!(types, [DataType::Float64]);
        assert!(["1.0", "2.0", "1.5"].iter().all(|value| rows.contains(value)), "{rows}");
        // A narrower value does not narrow the column.
        assert_eq!(pushed("5", DataType::Int64, 7i64.into()).0, [DataType::Float64]);
        let (types, rows) = pushed("6", DataType::Text, "n/a".into());
        assert_eq!(types, [DataType::Text]);
        assert!(["| 1 ", "| 2 ", "| 1.5 ", "| 7 ", "| n/a "].iter().all(|value| rows.contains(value)), "{rows}");
        let table = state.tables.values().next().unwrap();
        let (_, facts) = table.schema.columns_and_facts().next().unwrap();
        assert_eq!(facts.widened, Some(Widened { from: DataType::Float64, revision: 6, at_us: 2 }));
    }

    /// The rows that a push replaces do not constrain the new type.
    #[test]
    fn widening_ignores_the_rows_being_replaced() {
        let mut state = State::default();
        let column = |of: DataType| [("a", of, "")];
        apply(&mut state, push("1", 1, 1, &column(DataType::Int64), vec![(-1i64).into()]));
        apply(&mut state, push("1", 1, 2, &column(DataType::UInt64), vec![u64::MAX.into()]));
        assert_eq!(shown(&state).0, [DataType::UInt64]);
    }

    #[test]
    fn refused_table_is_skipped_and_a_retry_reports_it_again() {
        let mut state = State::default();
        let tables: Vec<_> = (0..TABLES_PER_NODE_MAX).map(|number| table(&format!("t{number}"))).collect();
        for (turn, tables) in tables.chunks(64).enumerate() {
            let push = Push::new(node("1"), 1, turn as u64 + 1, tables.to_vec()).unwrap();
            apply(&mut state, StampedPush::new(push));
        }
        let sequence = state.nodes.values().next().unwrap().sequence + 1;
        let both = Push::new(node("1"), 1, sequence, vec![table("one_more"), table("t7")]).unwrap();
        let whole = StampedPush::new(Push { whole: true, ..both.clone() });
        let before = state.part();
        match apply(&mut state, whole) {
            PushOutcome::Refused { message } => {
                assert!(message.contains("the limit is 256 tables per node"), "{message}")
            }
            other => panic!("{other:?}"),
        }
        assert_eq!(state.part(), before, "a rejected atomic push changes nothing");
        let first = apply(&mut state, StampedPush::new(both.clone()));
        let PushOutcome::Accepted { revision, duplicate: false, refused, notes } = first else { panic!("{first:?}") };
        assert_eq!(refused.iter().map(|refused| refused.table.as_str()).collect::<Vec<_>>(), ["one_more"]);
        // Level 1 stores the refusal as text, in its released wording.
        let refused = state.nodes.values().next().unwrap().refused.clone();
        assert!(refused[0].why.ends_with("the limit is 256 tables a node"), "{refused:?}");
        assert_eq!(
            state.tables[&"t7".parse::<TableName>().unwrap()].snapshots.values().next().unwrap().revision,
            revision
        );
        let again = apply(&mut state, StampedPush::new(both));
        assert_eq!(again, PushOutcome::Accepted { revision, duplicate: true, refused, notes });
    }

    #[test]
    fn unused_tables_are_evicted_at_the_table_limit() {
        let mut state = State::default();
        let apply_all = |state: &mut State, id: &str, sequence: u64, names: Vec<String>| {
            let tables = names.iter().map(|name| table(name)).collect();
            apply(state, StampedPush::new(Push::new(node(id), 1, sequence, tables).unwrap()))
        };
        const NODES: usize = 4;
        for id in 0..NODES {
            for (turn, names) in (0..TABLES_MAX / NODES).collect::<Vec<_>>().chunks(50).enumerate() {
                let names = names.iter().map(|number| format!("t{id}_{number}")).collect();
                apply_all(&mut state, &id.to_string(), turn as u64 + 1, names);
            }
        }
        assert_eq!(state.tables.len(), TABLES_MAX);
        let refused = apply_all(&mut state, "new", 1, vec!["one_more".into()]);
        assert!(matches!(&refused, PushOutcome::Accepted { refused, .. } if refused.len() == 1), "{refused:?}");
        let remove = Command::RemoveNode { at_us: 3, node: node("1").key };
        state.apply(state.revision + 1, remove);
        let taken = apply_all(&mut state, "new", 2, vec!["one_more".into(), "t1_0".into()]);
        assert!(matches!(&taken, PushOutcome::Accepted { refused, .. } if refused.is_empty()), "{taken:?}");
        assert_eq!(state.tables.len(), TABLES_MAX);
        assert!(
            state.tables.contains_key(&"t1_0".parse::<TableName>().unwrap()),
            "a table in the push must not be evicted"
        );
        state.check_invariants().unwrap();
    }

    fn node(id: &str) -> NodeDescription {
        NodeDescription::new(NodeKey::parse("tikv", id).unwrap())
    }

    fn table(name: &str) -> TableSnapshot {
        TableSnapshot::new(TableSchema::of(name, A).unwrap().into(), vec![vec![1i64.into()]], 1)
    }
}
