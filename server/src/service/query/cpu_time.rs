//! CPU time and scheduling delay of threads, as Linux reports them.

use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;

fn schedstat(path: &str, field: usize) -> Option<Duration> {
    std::fs::read_to_string(path).ok()?.split(' ').nth(field)?.parse().ok().map(Duration::from_nanos)
}

/// How long a thread has been runnable without running.
pub(super) fn cpu_wait(thread: i32) -> Option<Duration> {
    schedstat(&format!("/proc/self/task/{thread}/schedstat"), 1)
}

/// Sums the CPU time of a set of tasks, which can move between threads. Records the total in a histogram when the last
/// task ends.
pub(super) struct CpuMeter {
    total: Mutex<Option<Duration>>,
    histogram: metrics::Histogram,
}

impl Drop for CpuMeter {
    fn drop(&mut self) {
        if let Some(total) = *self.total.get_mut() {
            self.histogram.record(total);
        }
    }
}

impl CpuMeter {
    pub(super) fn new(histogram: metrics::Histogram) -> Arc<Self> {
        Arc::new(Self { total: Mutex::new(None), histogram })
    }

    pub(super) fn measure(self: &Arc<Self>, mut task: BoxFuture<'static, ()>) -> BoxFuture<'static, ()> {
        let (meter, used) = (Arc::clone(self), || schedstat("/proc/thread-self/schedstat", 0));
        Box::pin(poll_fn(move |context| {
            let before = used();
            let poll = task.as_mut().poll(context);
            if let Some((before, after)) = before.zip(used()) {
                *meter.total.lock().get_or_insert_default() += after.saturating_sub(before);
            }
            poll
        }))
    }
}
