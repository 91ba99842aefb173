//! Watch checker: a watch's revisions never decrease, and the sum of its batches is the result at the last one's revision.
//!
//! The expected result comes from the revisions that pushes were acknowledged with. At a revision, a node has the value of
//! its last push acknowledged up to that revision, or of an unacknowledged push between that one and the next.

use std::collections::{BTreeMap, BTreeSet};

use super::verdict::{Verdict, verdict_from};
use crate::op_log::{Action, Operation, Outcome, RowChange};
use crate::workload::is_removable;

/// The expected number of copies of each node's row. The watched query returns one from each of two tables.
const COPIES: i64 = 2;

/// The pushes of one node.
#[derive(Debug, Default)]
struct Pushes {
    /// The `(revision, value)` of each acknowledged push.
    acknowledged: BTreeSet<(u64, u64)>,
    /// Values that may or may not have been applied.
    unknown: BTreeSet<u64>,
}

impl Pushes {
    /// Checks the value that a watcher holds at a revision. 0 means no row.
    fn check(&self, value: u64, revision: u64) -> Result<(), String> {
        let expected = self.acknowledged.range(..=(revision, u64::MAX)).next_back().map_or(0, |(_, value)| *value);
        let next = self.acknowledged.range((revision + 1, 0)..).next().map_or(u64::MAX, |(_, value)| *value);
        match value == expected || (expected < value && value < next && self.unknown.contains(&value)) {
            true => Ok(()),
            false => Err(format!("value {value} instead of {expected}")),
        }
    }
}

/// A watcher's result, accumulated from its batches.
#[derive(Debug, Default)]
struct WatcherState {
    revision: u64,
    /// The multiplicity of each `(node, value)` row.
    rows: BTreeMap<(u32, u64), i64>,
    /// Whether a violation was found. The watcher's later batches are then skipped, because they would repeat the
    /// violation.
    is_wrong: bool,
}

impl WatcherState {
    fn apply(&mut self, changes: &[RowChange], revision: u64, pushes: &BTreeMap<u32, Pushes>) -> Result<(), String> {
        if revision < self.revision {
            return Err(format!("went back from revision {}", self.revision));
        }
        self.revision = revision;
        for RowChange { node, value, count } in changes {
            *self.rows.entry((*node, *value)).or_default() += count;
        }
        self.rows.retain(|_, copies| *copies != 0);
        let mut values = BTreeMap::new();
        for (&(node, value), &copies) in &self.rows {
            if copies != COPIES || !pushes.contains_key(&node) || values.insert(node, value).is_some() {
                return Err(format!("holds {copies} unexpected copies of node {node}'s value {value}"));
            }
        }
        pushes.iter().try_for_each(|(node, pushes)| {
            let value = values.get(node).copied().unwrap_or(0);
            pushes.check(value, revision).map_err(|why| format!("holds node {node}'s {why}"))
        })
    }
}

/// Checks the changes that watches delivered against the pushes.
pub fn check(history: &[Operation]) -> Verdict {
    let pushes = pushes(history);
    let mut watches: BTreeMap<(u32, u64), WatcherState> = BTreeMap::new();
    let mut wrong = Vec::new();
    for operation in history {
        let (Action::Watch { changes }, Some((_, revision))) = (&operation.action, operation.done()) else { continue };
        let held = watches.entry((operation.client, operation.begin_us)).or_default();
        if !held.is_wrong
            && let Err(why) = held.apply(changes, revision, &pushes)
        {
            held.is_wrong = true;
            wrong.push(format!("a watch {why}: {operation:?}"));
        }
    }
    verdict_from(wrong)
}

fn pushes(history: &[Operation]) -> BTreeMap<u32, Pushes> {
    let mut all: BTreeMap<u32, Pushes> = BTreeMap::new();
    for operation in history {
        if let Action::Write { node, value, .. } = operation.action
            && !is_removable(node)
        {
            let pushes = all.entry(node).or_default();
            match operation.outcome {
                Outcome::Done { revision, .. } => pushes.acknowledged.extend([(revision, value)]),
                Outcome::Unknown { .. } | Outcome::Nonsense { .. } => pushes.unknown.extend([value]),
                Outcome::Failed { .. } | Outcome::Refused { .. } => {}
            }
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs the checker on watch batches, each a revision with its `(value, count)` changes. In the history, node 1
    /// pushed value 1 at revision 10, 3 at 20 and 5 at 30. The push of value 2 has an unknown outcome, and the push of
    /// value 4 failed.
    fn verdict(batches: &[(u64, &[(u64, i64)])]) -> String {
        let done = |revision| Outcome::Done { end_us: 1, revision };
        let operation = |action, outcome| Operation { client: 1, begin_us: 0, action, outcome };
        let (unknown, failed) = (Outcome::Unknown { why: String::new() }, Outcome::Failed { why: String::new() });
        let writes = (1..).zip([done(10), unknown, done(20), failed, done(30)]);
        let writes = writes.map(|(value, outcome)| operation(Action::Write { node: 1, value, epoch: 1 }, outcome));
        let batches = batches.iter().map(|(revision, changes)| {
            let changes = changes.iter().map(|&(value, count)| RowChange { node: 1, value, count }).collect();
            operation(Action::Watch { changes }, done(*revision))
        });
        check(&writes.chain(batches).collect::<Vec<_>>()).to_string()
    }

    #[test]
    fn skipped_states_and_pushes_of_unknown_outcome_are_accepted() {
        assert_eq!(verdict(&[(9, &[]), (10, &[(1, 2)]), (10, &[]), (30, &[(1, -2), (5, 2)])]), "valid");
        assert_eq!(verdict(&[(15, &[(2, 2)]), (20, &[(2, -2), (3, 2)])]), "valid");
    }

    #[test]
    fn lost_repeated_early_and_reordered_changes_are_found() {
        let (first, update): (&[_], &[_]) = (&[(1, 2)], &[(1, -2), (3, 2)]);
        for (verdict, expected) in [
            (verdict(&[(10, &[])]), "value 0 instead of 1"),
            (verdict(&[(10, first), (20, &[])]), "value 1 instead of 3"),
            (verdict(&[(10, first), (20, &[(3, 2)])]), "2 unexpected copies of node 1's value 3"),
            (verdict(&[(10, first), (30, &[(3, -2), (5, 2)])]), "-2 unexpected copies"),
            (verdict(&[(10, first), (20, update), (21, update)]), "-2 unexpected copies"),
            (verdict(&[(10, first), (11, first)]), "4 unexpected copies"),
            (verdict(&[(10, first), (19, update)]), "value 3 instead of 1"),
            (verdict(&[(9, &[(2, 2)])]), "value 2 instead of 0"),
            (verdict(&[(20, &[(2, 2)])]), "value 2 instead of 3"),
            (verdict(&[(25, &[(4, 2)])]), "value 4 instead of 3"),
            (verdict(&[(12, first), (11, &[])]), "went back from revision 12"),
        ] {
            assert!(verdict.contains(expected), "{expected}: {verdict}");
        }
    }
}
