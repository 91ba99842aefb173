//! Polling until a condition holds.

use std::time::{Duration, Instant};

use anyhow::bail;

/// The default timeout for events that should be immediate. It is generous to allow for a busy machine.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// The range of pauses between two cheap checks of a condition.
pub(super) const POLL_MIN: Duration = Duration::from_millis(20);
const POLL_MAX: Duration = Duration::from_millis(200);

/// The longest pause after a costly check.
const COSTLY_POLL_MAX: Duration = Duration::from_secs(1);

/// The pause after a check that began at `checked`, in a wait that began at `started`.
///
/// A check often runs a query or a program of the debug build. A long wait spends only a fifth of its time in checks, or
/// a few waiting tests would occupy all cores and slow down what they wait for.
pub fn poll_pause(started: Instant, checked: Instant) -> Duration {
    (started.elapsed() / 8).clamp(POLL_MIN, (4 * checked.elapsed()).clamp(POLL_MAX, COSTLY_POLL_MAX))
}

/// Polls `poll` until it returns `Some`, with the default timeout.
pub async fn until<T>(what: &str, poll: impl AsyncFnMut() -> Option<T>) -> anyhow::Result<T> {
    until_in(WAIT_TIMEOUT, what, poll).await
}

/// Polls `poll` until it returns `Some` or `timeout` elapses.
pub async fn until_in<T>(timeout: Duration, what: &str, mut poll: impl AsyncFnMut() -> Option<T>) -> anyhow::Result<T> {
    let started = Instant::now();
    loop {
        let checked = Instant::now();
        if let Some(found) = poll().await {
            return Ok(found);
        }
        if started.elapsed() > timeout {
            bail!("timed out after {} s waiting until {what}", timeout.as_secs());
        }
        tokio::time::sleep(poll_pause(started, checked)).await;
    }
}
