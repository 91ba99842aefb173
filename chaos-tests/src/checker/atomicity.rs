//! Atomicity checker: a push is visible entirely or not at all, and its row is attributed to the node that pushed it.
//!
//! Each push writes the same value to two tables and includes the node's name in the row.

use super::verdict::{Verdict, verdict_from};
use crate::op_log::Operation;

/// Checks that no read saw a partial push or another node's row.
pub fn check(history: &[Operation]) -> Verdict {
    let mut wrong = Vec::new();
    for operation in history {
        for seen in operation.seen() {
            if seen.value != seen.other {
                wrong.push(format!("partial push: {} and {}: {operation:?}", seen.value, seen.other));
            }
            if seen.owner != seen.node {
                wrong.push(format!("a row of node {} was pushed by node {}: {operation:?}", seen.node, seen.owner));
            }
        }
    }
    verdict_from(wrong)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op_log::{Action, Outcome, Seen};

    fn read(seen: Seen) -> Operation {
        let action = Action::Read { replica: 1, seen: vec![seen] };
        Operation { client: 1, begin_us: 0, action, outcome: Outcome::Done { end_us: 1, revision: 1 } }
    }

    #[test]
    fn partly_visible_push_and_rows_under_the_wrong_node_are_detected() {
        let good = Seen { node: 1, value: 5, other: 5, owner: 1, revision: 9 };
        assert_eq!(check(&[read(good)]), Verdict::Valid);
        assert!(matches!(check(&[read(Seen { other: 4, ..good })]), Verdict::Invalid(_)));
        assert!(matches!(check(&[read(Seen { owner: 2, ..good })]), Verdict::Invalid(_)));
    }
}
