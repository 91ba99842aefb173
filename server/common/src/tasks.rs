//! Supervision and shutdown of a replica's named background tasks.
//!
//! Every task runs until its group is stopped. A task that panics or returns early shuts the replica down, because a
//! partly working replica is worse than a stopped one.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

/// How long a graceful task may take to end.
pub const STOP_GRACE: Duration = Duration::from_secs(2);

/// A handle to the tasks of one replica.
#[derive(Debug, Clone)]
pub struct TaskGroup {
    stop: CancellationToken,
    tracker: TaskTracker,
    died: Arc<watch::Sender<Option<String>>>,
    /// If set, the tasks of this handle begin when it is cancelled.
    gate: Option<CancellationToken>,
}

impl Default for TaskGroup {
    fn default() -> Self {
        let died = Arc::new(watch::Sender::new(None));
        Self { stop: CancellationToken::new(), tracker: TaskTracker::new(), died, gate: None }
    }
}

impl TaskGroup {
    /// Returns a handle to this group whose tasks begin only when `condition` has completed.
    #[must_use]
    pub fn after(&self, name: &'static str, condition: impl Future<Output = ()> + Send + 'static) -> Self {
        let gate = CancellationToken::new();
        let gated = Self { gate: Some(gate.clone()), ..self.clone() };
        self.spawn(name, async move {
            condition.await;
            gate.cancel();
            std::future::pending().await
        });
        gated
    }

    /// Spawns a task that is aborted when the group stops.
    pub fn spawn(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.watch(name, Duration::ZERO, task);
    }

    /// Starts a task that ends by itself when [`TaskGroup::stopping`] is cancelled, within [`STOP_GRACE`].
    pub fn spawn_graceful(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.watch(name, STOP_GRACE, task);
    }

    fn watch(&self, name: &'static str, grace: Duration, task: impl Future<Output = ()> + Send + 'static) {
        let (stop, died, gate) = (self.stop.clone(), Arc::clone(&self.died), self.gate.clone());
        self.tracker.spawn(async move {
            if let Some(gate) = gate
                && stop.run_until_cancelled(gate.cancelled()).await.is_none()
            {
                return;
            }
            // Spawn it separately, so that a panic surfaces as a `JoinError`.
            let mut task = AbortOnDropHandle::new(tokio::spawn(task));
            tokio::select! {
                () = stop.cancelled() => {
                    if tokio::time::timeout(grace, &mut task).await.is_err() && !grace.is_zero() {
                        tracing::warn!(task = name, "task did not stop in time and was aborted");
                    }
                }
                ended = &mut task => {
                    let why = ended.err().map_or_else(|| "ended".to_owned(), |error| error.to_string());
                    if !stop.is_cancelled() {
                        died.send_replace(Some(format!("task {name} {why}")));
                    }
                }
            }
        });
    }

    /// Cancelled when the group stops.
    pub fn stopping(&self) -> CancellationToken {
        self.stop.clone()
    }

    /// Waits until a task panics or returns early, and returns its name and the cause.
    pub async fn died(&self) -> String {
        let mut died = self.died.subscribe();
        match died.wait_for(Option::is_some).await {
            Ok(why) => why.clone().unwrap_or_default(),
            Err(_) => "the task group has shut down".into(),
        }
    }

    /// Stops all tasks and returns when they have ended.
    pub async fn stop(&self) {
        self.stop.cancel();
        self.tracker.close();
        self.tracker.wait().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn early_exit_or_panic_is_reported_with_the_task_name() {
        for panics in [false, true] {
            let group = TaskGroup::default();
            group.spawn("pump", async move { assert!(!panics, "planted") });
            assert!(group.died().await.starts_with("task pump "));
            group.stop().await;
        }
    }

    #[tokio::test]
    async fn gated_tasks_begin_after_their_condition_and_do_not_delay_a_stop() {
        let (group, started) = (TaskGroup::default(), tokio::time::Instant::now());
        group.after("never", std::future::pending()).spawn("early", async {});
        group.after("delay", tokio::time::sleep(Duration::from_millis(50))).spawn("late", async {});
        assert_eq!(group.died().await, "task late ended");
        assert!(started.elapsed() >= Duration::from_millis(50));
        group.stop().await;
    }

    #[tokio::test]
    async fn stopping_ends_tasks_that_would_run_forever() {
        let group = TaskGroup::default();
        group.spawn("forever", std::future::pending());
        tokio::time::timeout(std::time::Duration::from_secs(60), group.stop()).await.expect("the task was not stopped");
    }
}
