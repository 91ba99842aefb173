//! Concurrent execution and latency recording for benchmarks.

use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use hdrhistogram::Histogram;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;
use unum_sdk::Error;

/// Longer latencies are recorded as this value.
const LATENCY_US_MAX: u64 = 600_000_000;

/// Significant digits of a latency.
const DIGITS: u8 = 3;

/// The measurements of one workload.
#[derive(Debug, Clone)]
pub(super) struct Measured {
    /// Latencies of successful operations, in microseconds.
    pub latencies: Histogram<u64>,
    pub errors: u64,
    pub first_error: Option<String>,
    /// Total elapsed time.
    pub took: Duration,
}

/// Records measurements. Clones share one histogram, because one for each of 10,000 nodes would dominate the
/// benchmark's cost.
#[derive(Debug, Clone)]
pub(super) struct Recorder(Arc<Mutex<Measured>>);

impl Recorder {
    pub(super) fn new() -> Self {
        let latencies = Histogram::new_with_bounds(1, LATENCY_US_MAX, DIGITS).expect("the bounds are legal");
        let measured = Measured { latencies, errors: 0, first_error: None, took: Duration::ZERO };
        Self(Arc::new(Mutex::new(measured)))
    }

    fn measured(&self) -> MutexGuard<'_, Measured> {
        self.0.lock()
    }

    /// Records an operation that started, or was scheduled to start, at `since`.
    pub(super) fn add<T>(&self, since: Instant, result: Result<T, Error>) {
        let took = since.elapsed();
        match result {
            Ok(_) => self.measured().latencies.saturating_record(took.as_micros() as u64),
            Err(error) => self.failed(error.to_string()),
        }
    }

    fn failed(&self, why: String) {
        let mut measured = self.measured();
        measured.errors += 1;
        measured.first_error.get_or_insert(why);
    }

    /// Waits for `tasks` and returns the combined measurements.
    pub(super) async fn sum(self, tasks: Vec<tokio::task::JoinHandle<()>>, started: Instant) -> Measured {
        for task in tasks {
            if let Err(panicked) = task.await {
                self.failed(panicked.to_string());
            }
        }
        let mut measured = self.measured();
        measured.took = started.elapsed();
        measured.clone()
    }
}

/// Maps `items` with bounded concurrency, preserving their order.
pub(super) async fn each<T, R>(
    items: Vec<T>,
    at_a_time: usize,
    what: impl AsyncFn(T) -> Result<R, Error>,
) -> Result<Vec<R>, Error> {
    stream::iter(items).map(|item| what(item)).buffered(at_a_time).try_collect().await
}
