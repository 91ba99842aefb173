//! Conversions between model types and the messages that replicas store.

use crate::model::ReportDetails;
use crate::model::kill::{KillOutcome, KillReport, SessionKill};
use crate::stored::{self, KillState};

impl From<(u64, stored::KillTarget)> for SessionKill {
    fn from((id, target): (u64, stored::KillTarget)) -> Self {
        let stored::KillTarget { node: _, query_only, session_id, user, host, collected_at_us } = target;
        Self { id, query_only, session_id, user, host, collected_at_us }
    }
}

impl From<KillReport> for stored::KillStep {
    fn from(KillReport { node, id, token, outcome }: KillReport) -> Self {
        let (state, message) = match outcome {
            None => (KillState::Claimed, String::new()),
            Some(KillOutcome::Killed) => (KillState::Killed, String::new()),
            Some(KillOutcome::NoSession(why)) => (KillState::NoSession, why),
            Some(KillOutcome::Failed(why)) => (KillState::Failed, why),
            Some(KillOutcome::Unknown(why)) => (KillState::Unknown, why),
        };
        Self { id, node: node.to_string(), state: state.into(), token, message }
    }
}

impl From<ReportDetails> for stored::ReportDetails {
    fn from(details: ReportDetails) -> Self {
        let ReportDetails { canonical, warning, added_override, is_verified, is_deferred, is_reverted } = details;
        Self { canonical, warning, added_override, is_verified, is_deferred, is_reverted }
    }
}
