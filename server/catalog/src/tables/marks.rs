//! Marks on outdated tables: those that were rejected, and those that a node's earlier publisher left behind.
//!
//! The latter are outdated at once if the node has [`ALL_TABLES_LABEL`] or they belong to a collector. Otherwise they
//! last for a TTL, because several jobs may take turns to publish one node.
//!
//! A mark is a stale entry in [`Node::refused`] that `apply` adds, from feature level 4. Unlike a refusal, it lasts
//! until a push updates its table, so the parts of a large table do not make old rows look current.

use std::collections::BTreeSet;

use unum_proto::model::{ALL_TABLES_LABEL, TableName, TableRefusal};
use unum_proto::stored_text::NOT_UPDATED;

use crate::nodes::refusal::is_mark;
use crate::{Node, Snapshot, State};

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
        let rules = self.apply_rules();
        if !rules.marks_stale_tables() || !(marks_all || self.uses_collectors() || rules.marks_tables_of_all_nodes()) {
            return Vec::new();
        }
        let key = &node.description.key;
        let mut outdated: BTreeSet<&str> = refused.iter().map(|refusal| refusal.table.as_str()).collect();
        if let Some(previous) = previous.filter(|previous| previous.epoch == node.epoch) {
            outdated.extend(previous.stale_tables());
        } else if marks_all || self.uses_collectors() {
            let inherited = self.tables.iter().filter(|(_, table)| table.held_by(key).rows > 0);
            outdated.extend(inherited.map(|(name, _)| name.as_str()));
        }
        outdated.retain(|name| marks_all || self.is_collected(name));
        if let Some(previous) = previous.filter(|_| rules.marks_tables_of_all_nodes() && !marks_all) {
            let is_snapshot = |name: &&str| name.parse().is_ok_and(|name| self.appended_rows(key, &name) == 0);
            let rejected = refused.iter().filter(|refusal| !refusal.is_stale());
            let marked = previous.refused.iter().filter(|refusal| is_mark(refusal));
            let names = rejected.chain(marked).map(|refusal| refusal.table.as_str());
            outdated.extend(names.chain(self.abandoned_tables(node, previous)).filter(is_snapshot));
        }
        for name in updated {
            outdated.remove(name.as_str());
        }
        let is_stored = |name: &str| {
            let table = name.parse::<TableName>().ok().and_then(|name| self.tables.get(&name));
            table.is_some_and(|table| table.snapshots.contains_key(key))
        };
        outdated.into_iter().filter(|name| is_stored(name)).map(|name| TableRefusal::new(name, NOT_UPDATED)).collect()
    }

    /// The tables that only an earlier publisher of `node` has pushed, more than a TTL ago. So that a push need not
    /// visit every table, they are listed only after a registration, and once in each TTL.
    fn abandoned_tables<'a>(&'a self, node: &'a Node, previous: &'a Node) -> impl Iterator<Item = &'a str> {
        let ttl_us = (i64::from(node.description.ttl_ms) * 10 * i64::from(self.pace_percent())).max(1);
        let is_due = node.epoch != previous.epoch || node.received_at_us / ttl_us != previous.received_at_us / ttl_us;
        let is_abandoned = move |name: &TableName, rows: &Snapshot| {
            let repeated = previous.repeated.iter().find(|repeated| repeated.table == *name);
            let refreshed_at_us = repeated.map_or(rows.received_at_us, |repeated| repeated.received_at_us);
            rows.revision < node.epoch && node.received_at_us - refreshed_at_us > ttl_us
        };
        is_due.then_some(&self.tables).into_iter().flatten().filter_map(move |(name, table)| {
            let rows = table.snapshots.get(&node.description.key)?;
            (table.held_with(&node.description.key, rows).rows > 0 && is_abandoned(name, rows)).then(|| name.as_str())
        })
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
    fn push(state: &mut State, label: &str, position: (u64, u64), tables: Vec<TableSnapshot>) -> String {
        push_at(state, 1, label, position, tables)
    }

    fn push_at(state: &mut State, at_us: i64, label: &str, position: (u64, u64), tables: Vec<TableSnapshot>) -> String {
        let (epoch, sequence) = position;
        let key = NodeKey::parse("web", "a").unwrap();
        let mut node = NodeDescription { ttl_ms: 30_000, ..NodeDescription::new(key.clone()) };
        node.labels.insert(label.to_owned(), String::new());
        let push = Push::new(node, epoch, sequence, tables).unwrap();
        let [first, again] = [push.clone(), push].map(|push| {
            let command = Command::Pushes { received_at_us: at_us, pushes: vec![StampedPush::new(push)] };
            let Outcome::Pushes(mut outcomes) = state.apply(state.revision + 1, command).outcome else { panic!() };
            let PushOutcome::Accepted { refused, .. } = outcomes.remove(0) else { panic!() };
            refused
        });
        assert_eq!(first, again);
        let is_stale = |table: &&str| state.nodes[&key].status_of(Some(*table)) == NodeStatus::Stale;
        ["jobs", "node_info"].into_iter().filter(is_stale).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn table_that_nothing_refreshes_turns_stale_without_the_label() {
        let mut state = State::default();
        state.raise_level_offline(FeatureLevel::V6, 1);
        let (mut epoch, mut sequence) = (0, 0);
        let (jobs, info) = (|| table("jobs", None), || table("node_info", None));
        for (second, registers, pushed, stale) in [
            // Two jobs take turns, until one of them stops.
            (0, true, jobs(), ""),
            (10, true, info(), ""),
            (20, true, jobs(), ""),
            (50, true, info(), ""),
            (51, true, info(), "jobs"),
            (52, true, info(), "jobs"),
            // A running publisher refreshes each table at its own pace.
            (60, true, jobs(), ""),
            (61, false, info(), ""),
            (500, false, info(), ""),
            // Its successor no longer has the table.
            (501, false, jobs(), ""),
            (502, true, info(), ""),
            (520, false, info(), ""),
            (545, false, info(), "jobs"),
            (546, false, jobs(), ""),
            // A part out of order is rejected.
            (547, false, table("jobs", Some(Part { number: 3, is_last: true })), "jobs"),
            (548, false, info(), "jobs"),
        ] {
            (epoch, sequence) = if registers { (state.revision + 1, 1) } else { (epoch, sequence + 1) };
            let found = push_at(&mut state, second * 1_000_000, "a", (epoch, sequence), vec![pushed]);
            assert_eq!(found, stale, "at {second} s");
        }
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
