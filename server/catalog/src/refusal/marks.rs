//! Marks on the outdated tables of a node with [`ALL_TABLES_LABEL`], and on the outdated tables of collectors.
//!
//! A mark is a stale entry in [`Node::refused`] that `apply` adds, from feature level 4. Unlike a refusal, it lasts
//! until a push updates its table, so the parts of a large table do not make old rows look current.

use std::collections::BTreeSet;

use unum_proto::model::{ALL_TABLES_LABEL, TableName, TableRefusal};
use unum_proto::stored_text::{self, NOT_UPDATED};

use crate::{Node, State};

pub(crate) fn is_mark(refusal: &TableRefusal) -> bool {
    stored_text::is_not_updated(&refusal.why)
}

impl State {
    /// The marks of `node` after a push that has `refused` some tables and `updated` others.
    pub(crate) fn marks_after<'a>(
        &self,
        node: &Node,
        previous: Option<&Node>,
        refused: &[TableRefusal],
        updated: impl Iterator<Item = &'a TableName>,
    ) -> Vec<TableRefusal> {
        let marks_all = node.description.labels.contains_key(ALL_TABLES_LABEL);
        if !self.apply_rules().marks_stale_tables() || !(marks_all || self.uses_collectors()) {
            return Vec::new();
        }
        let key = &node.description.key;
        let mut outdated: BTreeSet<&str> = refused.iter().map(|refusal| refusal.table.as_str()).collect();
        if let Some(previous) = previous.filter(|previous| previous.epoch == node.epoch) {
            outdated.extend(previous.stale_tables());
        } else {
            let inherited = self.tables.iter().filter(|(_, table)| table.held_by(key).rows > 0);
            outdated.extend(inherited.map(|(name, _)| name.as_str()));
        }
        for name in updated {
            outdated.remove(name.as_str());
        }
        outdated.retain(|name| marks_all || self.is_collected(name));
        let is_stored = |name: &str| {
            let table = name.parse::<TableName>().ok().and_then(|name| self.tables.get(&name));
            table.is_some_and(|table| table.snapshots.contains_key(key))
        };
        outdated.into_iter().filter(|name| is_stored(name)).map(|name| TableRefusal::new(name, NOT_UPDATED)).collect()
    }

    /// Like [`State::refusals_of`], without the marks of tables that have a more specific entry.
    pub fn problems_of(&self, node: &Node) -> Vec<TableRefusal> {
        let (mut marks, mut problems): (Vec<_>, Vec<_>) = self.refusals_of(node).into_iter().partition(is_mark);
        marks.retain(|mark| problems.iter().all(|problem| problem.table != mark.table));
        problems.append(&mut marks);
        problems
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::FeatureLevel;
    use unum_proto::model::{DataType, NodeDescription, NodeKey, Part, Push, PushOutcome, TableSchema, TableSnapshot};

    use super::*;
    use crate::{Command, NodeStatus, Outcome, StampedPush};

    fn table(name: &str, part: Option<Part>) -> TableSnapshot {
        let schema = TableSchema::of(name, &[("v", DataType::Int64, "")]).unwrap();
        let mut table = TableSnapshot::new(schema.into(), vec![vec![1i64.into()]], 1);
        table.placement.part = part;
        table
    }

    /// Pushes twice, as after a lost reply, and returns the stale tables.
    fn push(state: &mut State, label: &str, (epoch, sequence): (u64, u64), tables: Vec<TableSnapshot>) -> String {
        let key = NodeKey::parse("web", "a").unwrap();
        let mut node = NodeDescription::new(key.clone());
        node.labels.insert(label.to_owned(), String::new());
        let push = Push::new(node, epoch, sequence, tables).unwrap();
        let [first, again] = [push.clone(), push].map(|push| {
            let command = Command::Pushes { received_at_us: 1, pushes: vec![StampedPush::new(push)] };
            let Outcome::Pushes(mut outcomes) = state.apply(state.revision + 1, command).outcome else { panic!() };
            let PushOutcome::Accepted { refused, .. } = outcomes.remove(0) else { panic!() };
            refused
        });
        assert_eq!(first, again);
        let is_stale = |table: &&str| state.nodes[&key].status_of(Some(*table)) == NodeStatus::Stale;
        ["jobs", "node_info"].into_iter().filter(is_stale).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn rejected_and_inherited_tables_are_stale_until_updated_only_with_the_label_at_level_4() {
        let part = |number, is_last| vec![table("jobs", Some(Part { number, is_last }))];
        for (level, label, is_marked) in [(4, ALL_TABLES_LABEL, true), (3, ALL_TABLES_LABEL, false), (4, "a", false)] {
            let mut state = State::default();
            for level in (2..=level).map(FeatureLevel::new) {
                state.apply(state.revision + 1, Command::SetLevel { at_us: 1, level });
            }
            for (position, tables, stale) in [
                ((1, 1), vec![table("jobs", None), table("node_info", None)], ""),
                // A part out of order is rejected.
                ((1, 2), part(3, true), "jobs"),
                ((1, 3), part(1, false), "jobs"),
                ((1, 4), part(2, true), ""),
                ((2, 1), Vec::new(), "jobs node_info"),
                ((2, 2), vec![table("node_info", None)], "jobs"),
            ] {
                let expected = if is_marked { stale } else { "" };
                assert_eq!(push(&mut state, label, position, tables), expected, "{level} {label} {position:?}");
            }
        }
    }
}
