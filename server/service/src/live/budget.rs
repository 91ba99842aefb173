//! Limits the time that all feeds spend on runs.
//!
//! After a run, a feed rests until it has earned the run's cost. The resting feeds share the budget equally, so an
//! expensive query hardly delays a cheap one.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use super::run::FeedId;

/// The threads that all feeds may keep busy: a quarter of the two that run short queries.
const THREADS_MAX: f64 = 0.5;

#[derive(Debug)]
pub(super) struct Budget {
    /// What a feed would have earned by `updated_at` if it had always rested.
    earned: Duration,
    updated_at: Instant,
    /// Ordered by the value of `earned` at which each rest ends.
    resting: BTreeSet<(Duration, FeedId)>,
}

impl Budget {
    pub(super) fn new(now: Instant) -> Self {
        Self { earned: Duration::ZERO, updated_at: now, resting: BTreeSet::new() }
    }

    pub(super) fn charge(&mut self, feed: FeedId, cost: Duration, now: Instant) {
        self.update(now);
        self.resting.insert((self.earned + cost, feed));
    }

    /// Returns a feed whose rest is over.
    pub(super) fn release(&mut self, now: Instant) -> Option<FeedId> {
        self.next_release().filter(|at| *at <= now)?;
        self.update(now);
        self.resting.pop_first().map(|(_, feed)| feed)
    }

    pub(super) fn next_release(&self) -> Option<Instant> {
        let (needed, _) = self.resting.first()?;
        Some(self.updated_at + needed.saturating_sub(self.earned).div_f64(self.rate()))
    }

    fn update(&mut self, now: Instant) {
        self.earned += (now - self.updated_at).mul_f64(self.rate());
        self.updated_at = now;
    }

    fn rate(&self) -> f64 {
        THREADS_MAX / self.resting.len().max(1) as f64
    }
}
