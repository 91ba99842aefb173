//! The result of [`Node::push_now`](crate::Node::push_now), for async and blocking callers.
//!
//! It does not use Tokio's channels. In a task that has spent its budget, they stay pending until the task yields,
//! which a blocking caller never does.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::FutureExt as _;
use futures::channel::oneshot;
use futures::future::Shared;
use unum_sdk::Error;

/// Completes a [`PendingPush`] and its clones.
pub(crate) type Reply = oneshot::Sender<Result<u64, Error>>;

/// A requested push. It yields the revision from which every linearizable read includes the push.
///
/// It fails if the node has stopped, or the push is rejected or times out. A stale or rejected table does not fail it;
/// see [`NodeStatus::table_errors`](crate::NodeStatus::table_errors). Dropping it does not cancel the push.
#[derive(Debug, Clone)]
pub struct PendingPush(Shared<oneshot::Receiver<Result<u64, Error>>>);

impl PendingPush {
    pub(crate) fn channel() -> (Reply, Self) {
        let (reply, result) = oneshot::channel();
        (reply, Self(result.shared()))
    }

    /// Blocks this thread until the push has ended. In async code, use `.await` instead.
    ///
    /// # Errors
    /// Those of [`NodeStatus::error`](crate::NodeStatus::error), and [`Error::Refused`] if the node has stopped.
    pub fn wait(self) -> Result<u64, Error> {
        unum_sdk::live::block_on(self)
    }
}

impl Future for PendingPush {
    type Output = Result<u64, Error>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let cancelled = || Error::OutcomeUnknown { timeout: Duration::ZERO, last: "the node has stopped".into() };
        self.0.poll_unpin(context).map(|reply| reply.unwrap_or_else(|_| Err(cancelled())))
    }
}
