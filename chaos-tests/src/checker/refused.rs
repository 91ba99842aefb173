//! Rejection checker: under any fault, a valid request either succeeds or fails with a retryable error.
//!
//! These rejections are legitimate:
//!
//! - a push from an epoch that a newer epoch may have fenced;
//! - a duplicate that a later push may have superseded;
//! - a read before the first push has created the tables;
//! - the removal of a node whose last push was not acknowledged;
//! - a change when another change may have come first or is in progress.

use std::collections::BTreeMap;

use super::verdict::{Verdict, verdict_from};
use crate::op_log::{Action, Operation, Outcome};

/// Checks that every rejection has a legitimate cause.
pub fn check(history: &[Operation]) -> Verdict {
    let past = OperationIndex::of(history);
    let wrong = history.iter().filter(|operation| match operation.outcome {
        Outcome::Refused { end_us, ref why } => !past.excuses(operation, end_us, why),
        _ => false,
    });
    verdict_from(wrong.map(|operation| format!("refused: {operation:?}")).collect())
}

/// An index of operations. Each may have taken effect at any time after its invocation.
#[derive(Debug, Default)]
struct OperationIndex<'a> {
    /// The invocation time of the first push, by node and epoch.
    epochs: BTreeMap<u32, BTreeMap<u32, u64>>,
    /// The invocation time of each push, by node and value.
    values: BTreeMap<u32, BTreeMap<u64, u64>>,
    /// Push outcomes by node and invocation time.
    pushes: BTreeMap<u32, BTreeMap<u64, &'a Outcome>>,
    /// Configuration changes that succeeded or have an unknown outcome.
    changes: Vec<&'a Operation>,
    /// When the first push was acknowledged.
    tables_since: Option<u64>,
}

impl<'a> OperationIndex<'a> {
    fn of(history: &'a [Operation]) -> Self {
        let mut past = Self::default();
        for operation in history {
            match operation.action {
                Action::Write { node, value, epoch } => {
                    let begin_us = operation.begin_us;
                    let since = past.epochs.entry(node).or_default().entry(epoch).or_insert(begin_us);
                    *since = begin_us.min(*since);
                    past.values.entry(node).or_default().insert(value, begin_us);
                    past.pushes.entry(node).or_default().insert(begin_us, &operation.outcome);
                    if let Some((end_us, _)) = operation.done() {
                        past.tables_since = Some(past.tables_since.map_or(end_us, |since| since.min(end_us)));
                    }
                }
                Action::Change { .. }
                    if !matches!(operation.outcome, Outcome::Refused { .. } | Outcome::Failed { .. }) =>
                {
                    past.changes.push(operation);
                }
                _ => {}
            }
        }
        past
    }

    /// Whether the history justifies rejecting `operation` at `end_us`.
    fn excuses(&self, operation: &Operation, end_us: u64, why: &str) -> bool {
        match &operation.action {
            Action::Write { node, epoch, .. } => {
                let newer = self.epochs.get(node).into_iter().flat_map(|epochs| epochs.range(epoch + 1..));
                newer.into_iter().any(|(_, since)| *since < end_us)
            }
            Action::Copy { node, value } => {
                let later = self.values.get(node).into_iter().flat_map(|values| values.range(value + 1..));
                later.into_iter().any(|(_, since)| *since < end_us)
            }
            Action::Read { .. } | Action::Watch { .. } => {
                self.tables_since.is_none_or(|since| since > operation.begin_us)
            }
            Action::Remove { node } => {
                let pushes = self.pushes.get(node);
                let last = pushes.and_then(|pushes| pushes.range(..operation.begin_us).next_back());
                last.is_none_or(|(_, outcome)| !matches!(outcome, Outcome::Done { .. }))
            }
            Action::Change { since } => self.changes.iter().any(|change| {
                let stands_before = change.done().is_none_or(|(_, revision)| {
                    revision > *since || why.starts_with(&format!("change {revision} is in progress"))
                });
                stands_before && change.begin_us < end_us
            }),
            Action::Look { .. } | Action::Increment | Action::Swap { .. } | Action::ReadTally(_) => false,
            Action::Fault { .. } => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn operation(begin_us: u64, action: Action, outcome: Outcome) -> Operation {
        Operation { client: 1, begin_us, action, outcome }
    }

    fn done(end_us: u64, revision: u64) -> Outcome {
        Outcome::Done { end_us, revision }
    }

    fn refused(end_us: u64) -> Outcome {
        Outcome::Refused { end_us, why: String::new() }
    }

    fn valid(history: &[Operation]) -> bool {
        check(history) == Verdict::Valid
    }

    #[test]
    fn refused_read_is_valid_only_before_the_first_push() {
        let write = operation(0, Action::Write { node: 1, value: 1, epoch: 1 }, done(5, 1));
        let read = |begin_us| operation(begin_us, Action::Read { replica: 1, seen: Vec::new() }, refused(9));
        assert!(valid(&[write.clone(), read(4)]));
        assert!(!valid(&[write, read(6)]));
    }

    #[test]
    fn rejected_push_is_valid_only_if_a_newer_epoch_may_have_preceded_it() {
        let write =
            |begin_us, epoch, outcome| operation(begin_us, Action::Write { node: 1, value: begin_us, epoch }, outcome);
        assert!(valid(&[write(0, 1, refused(5)), write(3, 2, done(9, 1))]));
        assert!(!valid(&[write(0, 1, refused(5)), write(6, 2, done(9, 1))]), "the newer epoch began after the refusal");
        assert!(!valid(&[write(0, 1, done(5, 1)), write(9, 1, refused(12))]));
    }

    #[test]
    fn rejected_duplicate_push_is_valid_only_if_a_newer_push_may_have_preceded_it() {
        let write =
            |begin_us, value| operation(begin_us, Action::Write { node: 1, value, epoch: 1 }, done(begin_us + 1, 1));
        let copy = operation(10, Action::Copy { node: 1, value: 1 }, refused(20));
        assert!(valid(&[write(0, 1), write(15, 2), copy.clone()]));
        assert!(!valid(&[write(0, 1), write(25, 2), copy]));
    }

    #[test]
    fn rejecting_removal_of_an_existing_node_is_invalid() {
        let write = |outcome| operation(0, Action::Write { node: 1, value: 1, epoch: 1 }, outcome);
        let remove = operation(10, Action::Remove { node: 1 }, refused(20));
        assert!(valid(&[write(Outcome::Failed { why: String::new() }), remove.clone()]));
        assert!(!valid(&[write(done(5, 1)), remove]));
    }

    #[test]
    fn rejected_change_is_valid_only_if_another_change_may_have_conflicted_with_it() {
        let change = |begin_us, since, outcome| operation(begin_us, Action::Change { since }, outcome);
        assert!(valid(&[change(0, 1, done(5, 3)), change(2, 1, refused(9))]));
        assert!(!valid(&[change(0, 1, done(5, 3)), change(7, 3, refused(9))]), "no conflicting change was committed");
        let waits = Outcome::Refused { end_us: 9, why: "change 3 is in progress and sets x, too".into() };
        assert!(valid(&[change(0, 1, done(5, 3)), change(7, 3, waits.clone())]));
        assert!(!valid(&[change(0, 1, done(5, 2)), change(7, 3, waits)]), "a different change is in progress");
        assert!(!valid(&[change(2, 1, refused(9))]));
        assert!(valid(&[change(0, 1, Outcome::Unknown { why: String::new() }), change(2, 1, refused(9))]));
        assert!(!valid(&[change(0, 1, Outcome::Failed { why: String::new() }), change(2, 1, refused(9))]));
    }
}
