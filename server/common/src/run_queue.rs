//! The backlog of tasks that are ready to run on a Tokio runtime.

use std::time::Duration;

use tokio::runtime::Handle;
use tokio::time::Instant;

/// With fewer waiting tasks, a delay means that the process was paused, and less work would not help.
pub const BACKLOG_TASKS_MIN: usize = 256;

/// Whether many tasks wait in the runtime's shared queue.
pub fn has_backlog(runtime: &Handle) -> bool {
    runtime.metrics().global_queue_depth() >= BACKLOG_TASKS_MIN
}

/// Waits until the present backlog has run, and returns how long that took. Returns zero at once if there is none.
pub async fn delay(runtime: &Handle) -> Duration {
    if !has_backlog(runtime) {
        return Duration::ZERO;
    }
    let began = Instant::now();
    // Spawn an empty task from another thread, so that it joins the shared queue. Both steps fail only at shutdown.
    if let Ok(probe) = runtime.spawn_blocking(|| tokio::spawn(async {})).await {
        let _ = probe.await;
    }
    began.elapsed()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[tokio::test]
    async fn delay_lasts_until_the_backlog_has_run() {
        let (runtime, finished) = (Handle::current(), Arc::<AtomicUsize>::default());
        assert_eq!(delay(&runtime).await, Duration::ZERO);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                for finished in std::iter::repeat_n(Arc::clone(&finished), 4 * BACKLOG_TASKS_MIN) {
                    runtime.spawn(async move { finished.fetch_add(1, Ordering::Relaxed) });
                }
            });
        });
        assert!(delay(&runtime).await > Duration::ZERO);
        assert_eq!(finished.load(Ordering::Relaxed), 4 * BACKLOG_TASKS_MIN);
    }
}
