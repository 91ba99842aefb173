//! Revision checker: revisions never decrease in real time, later writes get higher revisions, and all clients see the
//! same state at a given revision.

use std::collections::BTreeMap;

use super::verdict::{Verdict, verdict_from};
use crate::op_log::{Action, Operation, Seen};

/// Checks that revisions are monotonic and that each identifies one state.
pub fn check(history: &[Operation]) -> Verdict {
    let mut wrong = regressions(history);
    wrong.extend(conflicting_reads(history));
    verdict_from(wrong)
}

/// Finds operations whose revision went backwards. A read must return at least the highest revision returned before the
/// read began, and a write must return a higher one.
fn regressions(history: &[Operation]) -> Vec<String> {
    let mut ends: Vec<(u64, u64)> =
        history.iter().filter(|operation| !is_fault(operation)).filter_map(Operation::done).collect();
    ends.sort_unstable();
    // Compute the running maximum revision by completion time.
    let mut highest = 0;
    for (_, revision) in &mut ends {
        highest = highest.max(*revision);
        *revision = highest;
    }
    let mut wrong = Vec::new();
    for operation in history {
        let Some((_, revision)) = operation.done() else { continue };
        let before = ends.partition_point(|(end_us, _)| *end_us < operation.begin_us);
        let known = if before > 0 { ends[before - 1].1 } else { 0 };
        let back = match operation.action {
            Action::Read { .. } | Action::Watch { .. } | Action::Look { .. } => revision < known,
            // A retry of a write reports the revision at which it found the first attempt.
            Action::Increment | Action::Swap { .. } | Action::ReadTally(_) => revision < known,
            Action::Write { .. } | Action::Change { .. } => revision <= known,
            // A duplicate push returns the original's revision, and a removal returns none.
            Action::Copy { .. } | Action::Remove { .. } | Action::Fault { .. } => false,
        };
        if back {
            wrong.push(format!("revision {known} was known before {operation:?}"));
        }
    }
    wrong
}

/// Reads at the same revision that saw different values of a node.
fn conflicting_reads(history: &[Operation]) -> Vec<String> {
    let mut known: BTreeMap<(u64, u32), u64> = BTreeMap::new();
    let mut wrong = Vec::new();
    for operation in history {
        let Some((_, revision)) = operation.done() else { continue };
        for Seen { node, value, .. } in operation.seen() {
            let other = *known.entry((revision, *node)).or_insert(*value);
            if other != *value {
                wrong.push(format!("node {node} is {other} and {value} at revision {revision}: {operation:?}"));
            }
        }
    }
    wrong
}

fn is_fault(operation: &Operation) -> bool {
    matches!(operation.action, Action::Fault { .. })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op_log::Outcome;

    fn read(begin_us: u64, end_us: u64, revision: u64, value: u64) -> Operation {
        let action = Action::Read { replica: 1, seen: vec![Seen { value, other: value, ..Seen::nothing(1) }] };
        Operation { client: 1, begin_us, action, outcome: Outcome::Done { end_us, revision } }
    }

    #[test]
    fn revision_regression_is_detected() {
        assert_eq!(check(&[read(0, 10, 5, 1), read(11, 20, 5, 1)]), Verdict::Valid);
        assert_eq!(check(&[read(0, 10, 5, 1), read(5, 20, 4, 0)]), Verdict::Valid, "at the same time");
        assert!(matches!(check(&[read(0, 10, 5, 1), read(11, 20, 4, 0)]), Verdict::Invalid(_)));
        let change = |begin_us, end_us, revision| {
            let outcome = Outcome::Done { end_us, revision };
            Operation { client: 1, begin_us, action: Action::Change { since: 0 }, outcome }
        };
        assert_eq!(check(&[read(0, 10, 5, 1), change(11, 20, 6)]), Verdict::Valid);
        assert!(matches!(check(&[read(0, 10, 5, 1), change(11, 20, 5)]), Verdict::Invalid(_)));
    }

    #[test]
    fn differing_reads_at_one_revision_are_invalid() {
        assert!(matches!(check(&[read(0, 10, 5, 1), read(0, 10, 5, 2)]), Verdict::Invalid(_)));
    }
}
