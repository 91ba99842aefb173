//! Lets a batch fill up while the previous one is in flight.
//!
//! A log entry costs as much as about ten small pushes. If each free slot started a batch at once, concurrent clients
//! would be spread over many small entries, which then wait for each other in Raft.

use std::time::Duration;

use tokio::time::{Instant, timeout_at};
use tokio_util::sync::{CancellationToken, DropGuard};

/// The minimum size of an in-flight batch that makes the next batch wait. A smaller batch does not indicate load.
const PUSHES_MIN: usize = 4;

/// The batch size at which a batch starts without waiting. At this size, overlapping with the previous batch's disk
/// syncs gains more than growing further.
const PUSHES_ENOUGH: usize = 32;

/// The maximum time to wait for the previous batch. With a distant leader or a slow disk, overlapping two batches gains
/// more than merging them.
const WAIT_MAX: Duration = Duration::from_millis(20);

/// The completion token and wait deadline of the latest in-flight batch. Later pushes accumulate until either fires.
#[derive(Debug, Default)]
pub(super) struct Gather(Option<(CancellationToken, Instant)>);

impl Gather {
    /// Records the start of a batch, which counts as in flight until the returned guard is dropped.
    pub(super) fn start(&mut self, pushes: usize) -> Option<DropGuard> {
        (pushes >= PUSHES_MIN).then(|| {
            let (decided, _) = self.0.insert((CancellationToken::new(), Instant::now() + WAIT_MAX));
            decided.clone().drop_guard()
        })
    }

    /// Returns when a batch with this many pushes should start.
    pub(super) async fn wait(&self, pushes: usize) {
        if pushes < PUSHES_ENOUGH
            && let Some((decided, until)) = &self.0
        {
            // Either outcome ends the wait.
            let _ = timeout_at(*until, decided.cancelled()).await;
        }
    }
}
