//! The pauses between rounds of failed attempts, as `docs/reference/PROTOCOL.md` specifies them.
//!
//! The caller supplies the time, so that tests need no clock.

use std::time::Duration;

use tokio::time::Instant;

/// How long after the first failure the pauses stay short. It outlasts a leader election.
const QUICK_PERIOD: Duration = Duration::from_secs(1);

/// The first pause, which doubles after each round of the quick period.
const QUICK_PAUSE_MIN: Duration = Duration::from_millis(20);
const QUICK_PAUSE_MAX: Duration = Duration::from_millis(320);

/// Bounds both a backoff's limit and the delay that a replica can demand.
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// Background work leaves an overloaded replica once in this many rounds. The other replicas are usually overloaded
/// too, and a new connection adds to that. But the cause may be local, such as a full disk.
const ROUNDS_PER_OVERLOADED_REPLICA: u32 = 3;

/// Failures are forgotten if nothing is attempted for this many times the limit after a pause has ended.
const MEMORY_LIMITS: u32 = 2;

/// The consecutive failures of one activity, which may span several calls.
#[derive(Debug, Clone)]
pub(crate) struct Backoff {
    limit: Duration,
    is_interactive: bool,
    failures: Option<Failures>,
}

#[derive(Debug, Clone, Copy)]
struct Failures {
    since: Instant,
    rounds: u32,
    retry_at: Instant,
}

impl Backoff {
    /// For one call that somebody waits for. Its pauses stay short.
    pub(crate) fn interactive() -> Self {
        Self { limit: QUICK_PAUSE_MAX, is_interactive: true, failures: None }
    }

    /// For work that every node of a fleet does. Its pauses grow to `limit`.
    pub(crate) fn up_to(limit: Duration) -> Self {
        Self { limit: limit.clamp(QUICK_PAUSE_MIN, PAUSE_MAX), is_interactive: false, failures: None }
    }

    /// A backoff with the same limit, for another activity.
    pub(crate) fn fresh(&self) -> Self {
        Self { failures: None, ..*self }
    }

    /// The longest pause.
    pub(crate) fn limit(&self) -> Duration {
        self.limit
    }

    pub(crate) fn reset(&mut self) {
        self.failures = None;
    }

    /// Like [`Backoff::retry_at`], for periodic work under this `pace`. Its pause is at most the limit times the pace,
    /// and grows with the time since the first failure.
    pub(crate) fn paced_retry_at(&self, now: Instant, pace: f64) -> Option<Instant> {
        let Failures { since, retry_at, .. } = self.recent_failures(now)?;
        Some(retry_at + self.limit.mul_f64(pace - 1.0).min(retry_at - since))
    }

    /// When the latest pause ends, or `None` if the failures are over.
    pub(crate) fn retry_at(&self, now: Instant) -> Option<Instant> {
        self.recent_failures(now).map(|failures| failures.retry_at)
    }

    fn recent_failures(&self, now: Instant) -> Option<Failures> {
        self.failures.filter(|failures| now <= failures.retry_at + self.limit * MEMORY_LIMITS)
    }

    /// Whether a whole fleet does this work. It then stays with an overloaded or slow replica, because a new connection
    /// costs the cluster more than the request.
    pub(crate) fn is_background(&self) -> bool {
        !self.is_interactive
    }

    /// Whether background work is failing, and a call with this `timeout` has time for several more rounds.
    pub(crate) fn has_time_for_rounds(&self, now: Instant, timeout: Duration) -> bool {
        self.is_background() && self.recent_failures(now).is_some() && self.limit < timeout
    }

    /// Like [`Backoff::fail`], for a round that reached no replica. Short pauses serve an election, not a restart.
    pub(crate) fn fail_unreached(&mut self, began: Instant, now: Instant, delay: Duration) -> Instant {
        let delay = if self.is_interactive { Duration::ZERO } else { delay.min(QUICK_PERIOD).min(self.limit) };
        self.fail(began, now, delay)
    }

    /// Whether the round after the current one should avoid an overloaded replica.
    pub(crate) fn leaves_overloaded_replica(&self) -> bool {
        self.failures.is_some_and(|failures| (failures.rounds + 1).is_multiple_of(ROUNDS_PER_OVERLOADED_REPLICA))
    }

    /// Records a round that lasted from `began` until `now`, and returns when to start the next. That is at least
    /// `delay` from now.
    pub(crate) fn fail(&mut self, began: Instant, now: Instant, delay: Duration) -> Instant {
        let (since, rounds) = self.recent_failures(began).map_or((began, 0), |known| (known.since, known.rounds));
        let pause = match now - since {
            lasted if lasted < QUICK_PERIOD => QUICK_PAUSE_MAX.min(QUICK_PAUSE_MIN * 2u32.saturating_pow(rounds)),
            lasted => lasted,
        };
        let pause = pause.min(self.limit).mul_f64(rand::random_range(0.5..1.0));
        // Clients that were refused together must not return together.
        let delay = delay.min(PAUSE_MAX).mul_f64(rand::random_range(1.0..1.5));
        let retry_at = now + pause.max(delay);
        self.failures = Some(Failures { since, rounds: rounds + 1, retry_at });
        retry_at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// The start and length of each pause during an outage in which attempts take no time.
    fn pauses(backoff: &mut Backoff, start: Instant, outage: Duration) -> Vec<(Duration, Duration)> {
        let (mut now, mut pauses) = (start, Vec::new());
        while now < start + outage {
            let retry_at = backoff.fail(now, now, Duration::ZERO);
            pauses.push((now - start, retry_at - now));
            now = retry_at;
        }
        pauses
    }

    #[test]
    fn pauses_are_short_during_an_election_and_then_grow_to_the_limit() {
        for _ in 0..100 {
            let pauses = pauses(&mut Backoff::up_to(5 * SECOND), Instant::now(), 60 * SECOND);
            assert!(pauses[0].1 <= Duration::from_millis(20), "{pauses:?}");
            for (at, pause) in &pauses {
                let allowed_ms = match at.as_secs() {
                    0 => 10..=320,
                    1..5 => 500..=5000,
                    _ => 2500..=5000,
                };
                assert!(allowed_ms.contains(&pause.as_millis()), "{pauses:?}");
            }
        }
    }

    #[test]
    fn interactive_call_never_pauses_for_long() {
        let pauses = pauses(&mut Backoff::interactive(), Instant::now(), 60 * SECOND);
        assert!(pauses.iter().all(|(_, pause)| pause.as_millis() <= 320), "{pauses:?}");
    }

    #[test]
    fn delay_of_a_replica_overrides_the_limit_and_is_jittered_and_bounded() {
        let now = Instant::now();
        let pause = |delay| Backoff::up_to(SECOND).fail(now, now, delay) - now;
        let pauses: Vec<_> = (0..100).map(|_| pause(2 * SECOND)).collect();
        assert!(pauses.iter().all(|pause| (2000..=3000).contains(&pause.as_millis())), "{pauses:?}");
        assert!(pauses.iter().any(|pause| *pause != pauses[0]));
        assert!(pause(Duration::MAX) <= 90 * SECOND);
    }

    #[test]
    fn pace_lengthens_a_pause_by_at_most_the_time_since_the_first_failure() {
        for (lasted, extra_s) in [(20, 5..=5), (2, 3..=4)] {
            let (mut backoff, start) = (Backoff::up_to(5 * SECOND), Instant::now());
            let now = start + lasted * SECOND;
            let retry_at = backoff.fail(start, now, Duration::ZERO);
            assert_eq!(backoff.paced_retry_at(now, 1.0), Some(retry_at));
            assert!(extra_s.contains(&(backoff.paced_retry_at(now, 2.0).unwrap() - retry_at).as_secs()));
        }
    }

    #[test]
    fn old_failures_do_not_slow_down_the_next_failover() {
        let (mut backoff, start) = (Backoff::up_to(5 * SECOND), Instant::now());
        pauses(&mut backoff, start, 60 * SECOND);
        assert!(backoff.retry_at(start + 66 * SECOND).is_some());
        let later = start + 3600 * SECOND;
        assert_eq!(backoff.retry_at(later), None);
        assert!(backoff.fail(later, later, Duration::ZERO) - later <= Duration::from_millis(20));
    }
}
