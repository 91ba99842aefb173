//! Proposals of periodic tasks, which decide again in their next round instead of retrying.

use std::time::Duration;

use unum_catalog::change::Changed;
use unum_raft::ProposeError;

pub(super) const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Waits a limited time for a proposal. Logs the cause and returns `None` unless it is known to have been accepted.
pub(super) async fn try_commit(
    what: &'static str,
    proposal: impl Future<Output = Result<Result<Changed, String>, ProposeError>>,
) -> Option<Changed> {
    match tokio::time::timeout(PROPOSE_TIMEOUT, proposal).await {
        Ok(Ok(Ok(changed))) => return Some(changed),
        Ok(Ok(Err(why))) => tracing::warn!(why, "the catalog rejected {what}"),
        Ok(Err(error)) => tracing::debug!(%error, "cannot commit {what}"),
        Err(_) => tracing::debug!("timed out committing {what}"),
    }
    None
}
