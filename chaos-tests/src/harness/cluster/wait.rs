//! Polling until a condition holds.

use std::time::{Duration, Instant};

use anyhow::bail;

/// The default timeout for events that should be immediate. It is generous to allow for a busy machine.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// The range of pauses between two checks of a condition.
pub(super) const POLL_MIN: Duration = Duration::from_millis(20);
const POLL_MAX: Duration = Duration::from_millis(200);

/// Polls `poll` until it returns `Some`, with the default timeout.
pub async fn until<T>(what: &str, poll: impl AsyncFnMut() -> Option<T>) -> anyhow::Result<T> {
    until_in(WAIT_TIMEOUT, what, poll).await
}

/// Polls `poll` until it returns `Some` or `timeout` elapses.
pub async fn until_in<T>(timeout: Duration, what: &str, mut poll: impl AsyncFnMut() -> Option<T>) -> anyhow::Result<T> {
    let started = Instant::now();
    loop {
        if let Some(found) = poll().await {
            return Ok(found);
        }
        if started.elapsed() > timeout {
            bail!("timed out after {} s waiting until {what}", timeout.as_secs());
        }
        // Back off as the wait gets longer. A check often runs a query or a program, so polling every `POLL_MIN` would
        // occupy half a core.
        tokio::time::sleep((started.elapsed() / 8).clamp(POLL_MIN, POLL_MAX)).await;
    }
}
