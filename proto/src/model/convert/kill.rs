//! Wire conversions for kill requests and reports.

use super::parts::required;
use crate::model::Invalid;
use crate::model::kill::{KillOutcome, KillReport, MESSAGE_BYTES_MAX, SessionKill};
use crate::wire::{self, KillProgress};

fn truncated(message: &str) -> String {
    message[..message.floor_char_boundary(MESSAGE_BYTES_MAX)].to_owned()
}

impl From<SessionKill> for wire::SessionKill {
    fn from(kill: SessionKill) -> Self {
        let SessionKill { id, query_only, session_id, user, host, collected_at_us } = kill;
        Self { id, query_only, session_id, user, host, collected_at_us }
    }
}

impl From<wire::SessionKill> for SessionKill {
    fn from(kill: wire::SessionKill) -> Self {
        let wire::SessionKill { id, query_only, session_id, user, host, collected_at_us } = kill;
        Self { id, query_only, session_id, user, host, collected_at_us }
    }
}

impl From<&KillReport> for wire::KillReport {
    fn from(report: &KillReport) -> Self {
        let (progress, message) = match &report.outcome {
            None => (KillProgress::Claim, ""),
            Some(KillOutcome::Killed) => (KillProgress::Killed, ""),
            Some(KillOutcome::NoSession(why)) => (KillProgress::NoSession, why.as_str()),
            Some(KillOutcome::Failed(why)) => (KillProgress::Failed, why.as_str()),
            Some(KillOutcome::Unknown(why)) => (KillProgress::Unknown, why.as_str()),
        };
        let node = Some((&report.node).into());
        Self { node, id: report.id, token: report.token, progress: progress.into(), message: truncated(message) }
    }
}

impl TryFrom<wire::KillReport> for KillReport {
    type Error = Invalid;

    fn try_from(report: wire::KillReport) -> Result<Self, Invalid> {
        let message = truncated(&report.message);
        let outcome = match report.progress() {
            KillProgress::Unspecified => return Err(Invalid::new("the kill report has no known progress", "set it")),
            KillProgress::Claim => None,
            KillProgress::Killed => Some(KillOutcome::Killed),
            KillProgress::NoSession => Some(KillOutcome::NoSession(message)),
            KillProgress::Failed => Some(KillOutcome::Failed(message)),
            KillProgress::Unknown => Some(KillOutcome::Unknown(message)),
        };
        Ok(Self { node: required(report.node, "node")?.try_into()?, id: report.id, token: report.token, outcome })
    }
}
