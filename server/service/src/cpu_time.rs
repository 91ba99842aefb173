//! CPU time and scheduling delay of threads. Unlike the clock, CPU time stands still while a process is paused or waits
//! for a busy host.

use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use cpu_time::ThreadTime;
use futures::future::BoxFuture;
use parking_lot::Mutex;

/// How long a thread has been runnable without running, as Linux reports it.
pub(crate) fn cpu_wait(thread: i32) -> Option<Duration> {
    let fields = std::fs::read_to_string(format!("/proc/self/task/{thread}/schedstat")).ok()?;
    fields.split(' ').nth(1)?.parse().ok().map(Duration::from_nanos)
}

/// Sums the CPU time of a set of tasks, which can move between threads. Clones share the sum.
#[derive(Debug, Clone, Default)]
pub(crate) struct CpuMeter(Arc<Mutex<Duration>>);

impl CpuMeter {
    pub(crate) fn total(&self) -> Duration {
        *self.0.lock()
    }

    pub(crate) fn measure<T>(&self, work: impl FnOnce() -> T) -> T {
        let started = ThreadTime::now();
        let result = work();
        *self.0.lock() += started.elapsed();
        result
    }

    pub(crate) fn measure_task(&self, mut task: BoxFuture<'static, ()>) -> BoxFuture<'static, ()> {
        let meter = self.clone();
        Box::pin(poll_fn(move |context| meter.measure(|| task.as_mut().poll(context))))
    }
}
