//! CPU time and scheduling delay of threads. Unlike the clock, CPU time stands still while a process is paused or waits
//! for a busy host.

use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use rustix::time::{ClockId, clock_gettime};

/// How long a thread has been runnable without running, as Linux reports it.
pub(crate) fn cpu_wait(thread: i32) -> Option<Duration> {
    let fields = std::fs::read_to_string(format!("/proc/self/task/{thread}/schedstat")).ok()?;
    fields.split(' ').nth(1)?.parse().ok().map(Duration::from_nanos)
}

fn thread_cpu_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().expect("CPU time is not negative")
}

/// Sums the CPU time of a set of tasks, which can move between threads. Clones share the sum.
#[derive(Debug, Clone, Default)]
pub(crate) struct CpuMeter(Arc<Mutex<Duration>>);

impl CpuMeter {
    pub(crate) fn total(&self) -> Duration {
        *self.0.lock()
    }

    pub(crate) fn add(&self, used: Duration) {
        *self.0.lock() += used;
    }

    pub(crate) fn measure<T>(&self, work: impl FnOnce() -> T) -> T {
        let before = thread_cpu_time();
        let result = work();
        self.add(thread_cpu_time() - before);
        result
    }

    pub(crate) fn measure_task(&self, mut task: BoxFuture<'static, ()>) -> BoxFuture<'static, ()> {
        let meter = self.clone();
        Box::pin(poll_fn(move |context| meter.measure(|| task.as_mut().poll(context))))
    }
}
