//! Latency tracking of the writer thread's group commits, for periodic sampling.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Tracks the duration of group commits. Times are stored as milliseconds plus one, so that 0 means none.
#[derive(Debug)]
pub(crate) struct WriteLatency {
    first: Instant,
    /// The start time of the group commit in progress.
    began: AtomicU64,
    /// The longest group commit completed since the last sample.
    longest: AtomicU64,
}

impl WriteLatency {
    pub(crate) fn new() -> Self {
        Self { first: Instant::now(), began: AtomicU64::new(0), longest: AtomicU64::new(0) }
    }

    fn now(&self) -> u64 {
        self.first.elapsed().as_millis() as u64 + 1
    }

    pub(crate) fn begin(&self) {
        self.began.store(self.now(), Ordering::Relaxed);
    }

    pub(crate) fn end(&self) {
        let began = self.began.swap(0, Ordering::Relaxed);
        self.longest.fetch_max(self.now() - began + 1, Ordering::Relaxed);
    }

    /// The longest group commit since the previous call, including one still in progress.
    pub(crate) fn take_longest(&self) -> Option<Duration> {
        let ended = self.longest.swap(0, Ordering::Relaxed).checked_sub(1);
        let in_progress = match self.began.load(Ordering::Relaxed) {
            0 => None,
            began => Some(self.now().saturating_sub(began)),
        };
        ended.max(in_progress).map(Duration::from_millis)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_latency_is_reported_during_the_write_and_once_after_it_finishes() {
        let pace = WriteLatency::new();
        assert_eq!(pace.take_longest(), None);
        pace.begin();
        std::thread::sleep(Duration::from_millis(20));
        let (first, second) = (pace.take_longest().unwrap(), pace.take_longest().unwrap());
        assert!(Duration::from_millis(19) <= first && first <= second);
        pace.end();
        assert!(pace.take_longest().unwrap() >= second);
        assert_eq!(pace.take_longest(), None);
    }
}
