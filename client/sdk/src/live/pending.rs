//! A result that is on its way, for async and blocking callers.
//!
//! It does not use Tokio's channels. In a task that has spent its budget, they stay pending until the task yields,
//! which a blocking caller never does.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};

use futures::FutureExt as _;
use futures::channel::oneshot;
use tokio::runtime::Handle;
use tokio_util::task::AbortOnDropHandle;

use super::LiveResult;
use crate::Error;

/// An awaited result. Use `.await` in any async runtime, or call [`PendingResult::wait`]. Dropping it ends the wait.
#[derive(Debug)]
#[must_use = "await it, or call `wait`"]
pub struct PendingResult<T> {
    result: oneshot::Receiver<Result<LiveResult<T>, Error>>,
    _task: AbortOnDropHandle<()>,
}

impl<T: Send + Sync + 'static> PendingResult<T> {
    pub(super) fn spawn(
        runtime: &Handle,
        work: impl Future<Output = Result<LiveResult<T>, Error>> + Send + 'static,
    ) -> Self {
        let (sender, result) = oneshot::channel();
        // Sending fails only if the caller has stopped waiting.
        let task = runtime.spawn(async move { drop(sender.send(work.await)) });
        Self { result, _task: AbortOnDropHandle::new(task) }
    }

    /// Blocks this thread until the result has arrived. In async code, use `.await` instead.
    ///
    /// # Errors
    /// The query's error, or else [`Error::Deadline`], if the result does not arrive in time.
    pub fn wait(self) -> Result<LiveResult<T>, Error> {
        block_on(self)
    }
}

impl<T> Future for PendingResult<T> {
    type Output = Result<LiveResult<T>, Error>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        self.result.poll_unpin(context).map(|result| result.unwrap_or_else(|_| Err(stopped())))
    }
}

pub(super) fn stopped() -> Error {
    Error::Refused("the node or the client's runtime has stopped".into())
}

/// Unlike the executors of `futures` and Tokio, it does not panic inside another executor.
pub fn block_on<T>(mut future: impl Future<Output = T> + Unpin) -> T {
    let waker = Waker::from(Arc::new(Unparker(thread::current())));
    loop {
        match future.poll_unpin(&mut Context::from_waker(&waker)) {
            Poll::Ready(result) => return result,
            Poll::Pending => thread::park(),
        }
    }
}

struct Unparker(Thread);

impl Wake for Unparker {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}
