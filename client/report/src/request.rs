//! The ranges and nodes that a report covers.

use crate::{Nodes, Timestamp};

/// What to report on.
#[derive(Debug, Clone)]
pub struct Request {
    /// Start of the range.
    pub from: Timestamp,
    /// End of the range.
    pub to: Timestamp,
    /// The nodes to include.
    pub nodes: Nodes,
    /// The range to compare with.
    pub reference: Reference,
}

/// The range that shows normal behavior.
#[derive(Debug, Clone)]
pub enum Reference {
    /// The hour before the range or, if history has no earlier samples, the first quarter of the range.
    Preceding,
    /// A start and an end.
    Range(Timestamp, Timestamp),
    /// The name of a baseline.
    Baseline(String),
}
