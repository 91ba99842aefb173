//! Well-formedness checker: responses have no duplicate rows, rows of unrequested nodes, conflicting rows from one
//! push, or missing fields.

use super::verdict::{Verdict, verdict_from};
use crate::op_log::{Operation, Outcome};

/// Checks that no response was malformed.
pub fn check(history: &[Operation]) -> Verdict {
    let wrong = history.iter().filter_map(|operation| match &operation.outcome {
        Outcome::Nonsense { what } => Some(format!("answered with {what}: {operation:?}")),
        _ => None,
    });
    verdict_from(wrong.collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op_log::Action;

    #[test]
    fn malformed_response_is_detected() {
        let operation = |outcome| Operation { client: 1, begin_us: 0, action: Action::Remove { node: 1 }, outcome };
        assert_eq!(check(&[operation(Outcome::Failed { why: String::new() })]), Verdict::Valid);
        assert!(matches!(check(&[operation(Outcome::Nonsense { what: String::new() })]), Verdict::Invalid(_)));
    }
}
