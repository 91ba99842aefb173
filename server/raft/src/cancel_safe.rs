//! Cancel-safe calls into openraft: a call runs to completion even if its caller is dropped.
//!
//! The first call that finds Raft stopped joins its task and records the cause for later calls. If that call is dropped
//! midway, openraft (0.10.0-alpha.37, `join_core_task`) panics in every later call, including graceful shutdown.
//! Deadlines, disconnects and leader changes routinely cancel callers, so their calls continue in the background.
//!
//! A call that waits on a leader that cannot commit remains pending until the leader changes. Raft retains its side of
//! the call in any case.

use std::pin::Pin;
use std::task::{Context, Poll};

use crate::state_machine::Raft;

/// Runs a call to completion, even if the returned future is dropped.
pub(super) async fn call<T, F>(raft: &Raft, call: impl FnOnce(Raft) -> F) -> T
where
    T: 'static,
    F: Future<Output = T> + Send + 'static,
{
    RunToCompletion(Some(Box::pin(call(raft.clone())))).await
}

/// A future that continues as a background task if it is dropped before completing.
struct RunToCompletion<T: 'static>(Option<Pin<Box<dyn Future<Output = T> + Send>>>);

impl<T> Future for RunToCompletion<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        let call = self.0.as_mut().expect("it is not polled after its end");
        let polled = call.as_mut().poll(context);
        if polled.is_ready() {
            self.0 = None;
        }
        polled
    }
}

impl<T> Drop for RunToCompletion<T> {
    fn drop(&mut self) {
        // Without a runtime, Raft's tasks have stopped too.
        if let (Some(call), Ok(runtime)) = (self.0.take(), tokio::runtime::Handle::try_current()) {
            runtime.spawn(async move { drop(call.await) });
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::sync::oneshot;

    use super::*;
    use crate::test_util::group_of_one;

    #[tokio::test]
    async fn dropped_call_runs_to_completion() {
        let (go_on, wait) = oneshot::channel::<()>();
        let (ended, end) = oneshot::channel();
        let call = RunToCompletion(Some(Box::pin(async move {
            wait.await.unwrap();
            ended.send(()).unwrap();
        })));
        tokio::time::timeout(Duration::from_millis(10), call).await.unwrap_err();
        go_on.send(()).unwrap();
        end.await.unwrap();
    }

    #[tokio::test]
    async fn calls_after_a_cancelled_shutdown_fail_without_panicking() {
        let raft = group_of_one().await.raft;
        let mut stopping = Box::pin(call(&raft, |raft| async move { raft.shutdown().await }));
        assert!(futures::poll!(&mut stopping).is_pending(), "the Raft task has not been polled yet");
        drop(stopping);
        // Calls may succeed until Raft stops. After that they must fail without panicking.
        let ends = async { while raft.with_raft_state(|_| ()).await.is_ok() {} };
        tokio::time::timeout(Duration::from_secs(10), ends).await.unwrap();
    }
}
