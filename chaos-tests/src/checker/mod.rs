//! Checkers that verify a history against Unum's guarantees.
//!
//! - `registers`: linearizability. A push writes its node's register; a SELECT reads many at once.
//! - `revisions`: revisions are monotonic in real time, and each identifies one state.
//! - `atomicity`: a push is atomic and attributed to the right node.
//! - `exactly_once`: a push is applied once, at the acknowledged revision.
//! - `epochs`: a push from an agent's newer epoch fences its older epochs.
//! - `removed`: a removed node's rows do not reappear.
//! - `changes`: at most one of two changes conditional on the same revision succeeds.
//! - `tally`: increments and compare-and-set on an operator table are linearizable.
//! - `watches`: after each batch, a watcher holds the result at that batch's revision.
//! - `quorum`: no write or linearizable read succeeds without a quorum.
//! - `refused`: valid requests are not rejected.
//! - `well_formed`: every response is well formed.
//!
//! The checkers use only what clients observed, and do not depend on replica internals or SQL.

pub mod atomicity;
pub mod changes;
pub mod epochs;
pub mod exactly_once;
pub mod graph;
pub mod quorum;
pub mod refused;
pub mod registers;
pub mod removed;
pub mod revisions;
pub mod tally;
mod verdict;
pub mod watches;
pub mod well_formed;

pub use self::verdict::{INVALID, Verdict};
use crate::op_log::Operation;

/// Runs all checkers and combines their verdicts.
pub fn check(history: &[Operation]) -> Verdict {
    let checks = [
        registers::check,
        revisions::check,
        atomicity::check,
        exactly_once::check,
        epochs::check,
        removed::check,
        changes::check,
        tally::check,
        watches::check,
        quorum::check,
        refused::check,
        well_formed::check,
    ];
    checks.into_iter().map(|check| check(history)).fold(Verdict::Valid, Verdict::and)
}
