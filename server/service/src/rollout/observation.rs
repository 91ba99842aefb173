//! One piece of evidence, and what it means for a stage.

use unum_proto::stored::{EvidenceVerdict, RolloutEvidence};

/// What an observation means for the stage, most decisive first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Effect {
    Harm,
    /// A node got worse, but the change may not be the cause.
    Doubt,
    /// Evidence is missing or stale.
    Gap,
    /// A node has not applied the change yet.
    Applying,
    /// The change is not in effect, or nothing exercises it.
    Untested,
    /// It is too early to tell.
    Undecided,
    /// Something was not checked, but the stage can pass.
    Caveat,
    Healthy,
}

#[derive(Debug, Clone)]
pub(super) struct Observation {
    pub(super) effect: Effect,
    pub(super) evidence: RolloutEvidence,
}

impl Effect {
    /// An observation about `node`, which may be empty.
    pub(super) fn on(self, node: impl ToString, summary: impl Into<String>, query: impl Into<String>) -> Observation {
        let verdict = match self {
            Self::Harm | Self::Doubt => EvidenceVerdict::Worse,
            Self::Healthy => EvidenceVerdict::Ok,
            _ => EvidenceVerdict::Untested,
        };
        let (node, verdict, summary, query) = (node.to_string(), verdict.into(), summary.into(), query.into());
        Observation { effect: self, evidence: RolloutEvidence { node, verdict, summary, query, ..Default::default() } }
    }
}
