//! A runtime with a thread of its own, for tasks that must not wait behind those of another runtime.

use std::panic::resume_unwind;

use tokio::runtime::{Builder, Handle, Runtime};
use tokio_util::task::AbortOnDropHandle;

/// One thread with its own task queue, timers and sockets. Dropping it cancels its tasks, without waiting for them.
#[derive(Debug)]
pub struct DedicatedRuntime {
    handle: Handle,
    /// `None` only while it is dropped.
    runtime: Option<Runtime>,
}

impl DedicatedRuntime {
    /// Starts the thread.
    ///
    /// # Errors
    /// If the process has run out of file descriptors.
    pub fn start(name: &str) -> std::io::Result<Self> {
        let runtime = Builder::new_multi_thread().worker_threads(1).thread_name(name).enable_all().build()?;
        Ok(Self { handle: runtime.handle().clone(), runtime: Some(runtime) })
    }

    /// A handle for [`run_on`].
    pub fn handle(&self) -> Handle {
        self.handle.clone()
    }
}

impl Drop for DedicatedRuntime {
    fn drop(&mut self) {
        // Dropping a runtime blocks, which panics in an asynchronous context.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// Runs `task` on `runtime` as if the caller polled it: it starts with the first poll, is cancelled with this future,
/// and passes on its panic. Never returns if the runtime has shut down.
pub async fn run_on<T: Send + 'static>(runtime: Handle, task: impl Future<Output = T> + Send + 'static) -> T {
    match AbortOnDropHandle::new(runtime.spawn(task)).await {
        Ok(output) => output,
        Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
        Err(_) => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::FutureExt;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn timers_fire_while_the_callers_runtime_is_blocked() {
        let (runtime, (fired, has_fired)) = (DedicatedRuntime::start("test").unwrap(), std::sync::mpsc::channel());
        let mut task = Box::pin(run_on(runtime.handle(), async move {
            tokio::time::sleep(Duration::from_millis(10)).await;
            fired.send(()).unwrap();
        }));
        // The first poll starts the task.
        task.as_mut().now_or_never();
        has_fired.recv_timeout(Duration::from_secs(60)).unwrap();
    }

    #[tokio::test]
    async fn task_is_cancelled_with_its_caller_and_passes_on_its_panic() {
        let (runtime, (held, released)) = (DedicatedRuntime::start("test").unwrap(), oneshot::channel::<()>());
        let endless = async move {
            let _held = held;
            std::future::pending::<()>().await;
        };
        assert_eq!(run_on(runtime.handle(), endless).now_or_never(), None);
        released.await.unwrap_err();

        let panicked = tokio::spawn(run_on::<()>(runtime.handle(), async { panic!("planted") })).await;
        assert!(panicked.unwrap_err().is_panic());
    }
}
