//! Concurrent execution and latency recording for benchmarks.

use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use hdrhistogram::Histogram;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;
use unum_sdk::Error;

/// The highest latency that the histogram records. Longer latencies are clamped to it.
const LATENCY_US_MAX: u64 = 600_000_000;

/// Significant digits of a latency.
const DIGITS: u8 = 3;

/// The times of a run. The load is the same during the warm-up and the measurement.
#[derive(Debug, Clone, Copy)]
pub(super) struct Period {
    pub start: Instant,
    /// The end of the warm-up.
    pub measured_from: Instant,
    pub end: Instant,
}

/// The measurements of one workload.
#[derive(Debug, Clone)]
pub(super) struct Measured {
    /// Latencies of successful operations, in microseconds.
    pub latencies: Histogram<u64>,
    /// The number of failed operations, including those during the warm-up.
    pub errors: u64,
    pub first_error: Option<String>,
    /// Scheduled operations that were left out because an earlier one was late.
    pub skipped: u64,
    /// The time since the warm-up.
    pub took: Duration,
}

/// Records measurements. Clones share one histogram, because one for each of 10,000 nodes would dominate the
/// benchmark's cost.
#[derive(Debug, Clone)]
pub(super) struct Recorder {
    measured: Arc<Mutex<Measured>>,
    period: Period,
}

impl Recorder {
    pub(super) fn new(period: Period) -> Self {
        let latencies = Histogram::new_with_bounds(1, LATENCY_US_MAX, DIGITS).expect("the bounds are legal");
        let measured = Measured { latencies, errors: 0, first_error: None, skipped: 0, took: Duration::ZERO };
        Self { measured: Arc::new(Mutex::new(measured)), period }
    }

    fn measured(&self) -> MutexGuard<'_, Measured> {
        self.measured.lock()
    }

    /// Records an operation that started, or was scheduled to start, at `since`.
    pub(super) fn add<T>(&self, since: Instant, result: Result<T, Error>) {
        let took = since.elapsed();
        match result {
            Ok(_) if since + took < self.period.measured_from => {}
            Ok(_) => self.measured().latencies.saturating_record(took.as_micros() as u64),
            Err(error) => self.failed(error.to_string()),
        }
    }

    pub(super) fn skip(&self, operations: u32) {
        if Instant::now() >= self.period.measured_from {
            self.measured().skipped += u64::from(operations);
        }
    }

    pub(super) fn failed(&self, why: String) {
        let mut measured = self.measured();
        measured.errors += 1;
        measured.first_error.get_or_insert(why);
    }

    /// Waits for `tasks` and returns the combined measurements.
    pub(super) async fn sum(self, tasks: Vec<tokio::task::JoinHandle<()>>) -> Measured {
        for task in tasks {
            if let Err(panicked) = task.await {
                self.failed(panicked.to_string());
            }
        }
        let mut measured = self.measured();
        measured.took = Instant::now().max(self.period.end) - self.period.measured_from;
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

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn benchmark_warm_up_records_errors_but_no_latencies() {
        let (start, minute) = (Instant::now(), Duration::from_secs(60));
        for (measured_from, counted) in [(start, 1), (start + minute, 0)] {
            let recorder = Recorder::new(Period { start, measured_from, end: measured_from + minute });
            recorder.add(start, Ok(()));
            recorder.add::<()>(start, Err(Error::Refused("planted".to_owned())));
            recorder.skip(1);
            let Measured { latencies, errors, skipped, took, .. } = recorder.sum(Vec::new()).await;
            assert_eq!((latencies.len(), skipped, errors, took), (counted, counted, 1, minute));
        }
    }
}
