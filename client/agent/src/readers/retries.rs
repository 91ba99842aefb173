//! Spaces out the attempts at requests that keep failing. Each attempt adds to the server's log or error statistics,
//! but only an attempt can show that the cause has been fixed.

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

#[derive(Debug)]
struct Failure<E> {
    error: E,
    first_at: Instant,
    retry_at: Instant,
}

/// The requests whose last attempt failed, by name. Clones share them.
#[derive(Debug, Clone)]
pub(crate) struct Retries<E>(Arc<Mutex<HashMap<String, Failure<E>>>>);

impl<E> Default for Retries<E> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<E: Clone> Retries<E> {
    fn failed(&self) -> MutexGuard<'_, HashMap<String, Failure<E>>> {
        // A source's panic fails only its poll.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Pauses a request for as long as it has been failing, within the limits of `pause`.
    pub(crate) fn record(&self, name: &str, error: E, pause: RangeInclusive<Duration>, now: Instant) {
        let mut failed = self.failed();
        let first_at = failed.get(name).map_or(now, |failure| failure.first_at);
        let retry_at = now + now.duration_since(first_at).clamp(*pause.start(), *pause.end());
        failed.insert(name.to_owned(), Failure { error, first_at, retry_at });
    }

    pub(crate) fn forget(&self, name: &str) {
        self.failed().remove(name);
    }

    pub(crate) fn clear(&self) {
        self.failed().clear();
    }

    /// The error of the last attempt.
    pub(crate) fn error(&self, name: &str) -> Option<E> {
        self.failed().get(name).map(|failure| failure.error.clone())
    }

    /// The error of the last attempt, unless the next one is due.
    pub(crate) fn paused(&self, name: &str, now: Instant) -> Option<E> {
        self.failed().get(name).filter(|failure| now < failure.retry_at).map(|failure| failure.error.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failing_request_is_tried_ever_less_often_until_it_succeeds() {
        let (retries, start) = (Retries::default(), Instant::now());
        let mut attempts_s = Vec::new();
        for second in 0..2_000 {
            let now = start + Duration::from_secs(second);
            if retries.paused("a", now).is_none() {
                retries.record("a", "denied", Duration::from_secs(15)..=Duration::from_secs(600), now);
                attempts_s.push(second);
            }
        }
        assert_eq!(attempts_s, [0, 15, 30, 60, 120, 240, 480, 960, 1_560]);
        assert_eq!((retries.paused("a", start), retries.paused("b", start)), (Some("denied"), None));
        retries.forget("a");
        assert_eq!(retries.error("a"), None);
    }
}
