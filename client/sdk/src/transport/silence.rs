//! Whether to leave a replica that does not reply in time.
//!
//! It may hang, or the whole cluster or this process may be slow. Leaving cures the first and worsens the second: a
//! connection costs more than a request, so a fleet that keeps reconnecting never lets the cluster catch up. At most half
//! of the replicas can hang in a cluster that works, so a connection's users leave only that many.

use std::time::Duration;

use tokio::time::Instant;

/// A reply within this time shows that the cluster is not slow.
const PROMPT: Duration = Duration::from_secs(1);

/// The recent timeouts of the calls and streams that share a connection.
#[derive(Debug, Default)]
pub(super) struct Silence {
    /// The time after the first timeout at which a replica is left in any case.
    limit: Duration,
    /// The replicas that were left for a timeout since the last prompt reply.
    left: usize,
    /// The first timeout at the current replica since its last reply.
    since: Option<Instant>,
    answered_at: Option<Instant>,
    /// Whether the current replica's last reply was slow, or reported overload.
    is_slow: bool,
    /// Whether any replica has timed out since the last reply.
    pub(super) has_timed_out: bool,
}

impl Silence {
    pub(super) fn new(limit: Duration) -> Self {
        Self { limit, ..Self::default() }
    }

    /// Whether an attempt should end early, so that its call has time for another replica. A slow replica gets the
    /// whole time, because the abandoned attempt would only add to its work.
    pub(super) fn may_leave_early(&self, replicas: usize, now: Instant) -> bool {
        !self.is_slow && self.may_leave(replicas, now)
    }

    fn may_leave(&self, replicas: usize, now: Instant) -> bool {
        // A single address can lead to several replicas.
        self.left < (replicas / 2).max(1) || self.since.is_some_and(|since| now - since >= self.limit)
    }

    /// Records the timeout of a request that was `sent` then, and returns whether to leave the replica.
    pub(super) fn timed_out(&mut self, replicas: usize, sent: Instant, now: Instant) -> bool {
        self.has_timed_out = true;
        if self.answered_at.is_some_and(|at| at >= now - (now - sent) / 2) {
            return false;
        }
        self.since.get_or_insert(now);
        let leaves = self.may_leave(replicas, now);
        self.left = self.left.saturating_add(leaves.into());
        leaves
    }

    pub(super) fn answered(&mut self, took: Duration, now: Instant) {
        let is_slow = took >= PROMPT;
        let left = if is_slow { self.left } else { 0 };
        *self = Self { left, is_slow, answered_at: Some(now), ..Self::new(self.limit) };
    }

    pub(super) fn overloaded(&mut self) {
        self.is_slow = true;
    }

    /// Expects slow replies from all replicas, until one is prompt.
    pub(super) fn blame_cluster(&mut self) {
        self.left = usize::MAX;
    }

    /// Records a failover, whatever its cause.
    pub(super) fn moved(&mut self) {
        (self.since, self.answered_at, self.is_slow) = (None, None, false);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// The seconds at which a replica is left, if a request times out every 10 s.
    fn departures(silence: &mut Silence, replicas: usize, start: Instant) -> Vec<u32> {
        let mut leaves = |second: &u32| {
            let now = start + *second * SECOND;
            let leaves = silence.timed_out(replicas, now - 5 * SECOND, now);
            if leaves {
                silence.moved();
            }
            leaves
        };
        (10..=100).step_by(10).filter(&mut leaves).collect()
    }

    #[test]
    fn half_of_the_replicas_are_left_at_once_and_others_at_the_limit() {
        assert_eq!(departures(&mut Silence::new(60 * SECOND), 1, Instant::now()), [10, 80]);
        assert_eq!(departures(&mut Silence::new(60 * SECOND), 3, Instant::now()), [10, 80]);
        assert_eq!(departures(&mut Silence::new(60 * SECOND), 5, Instant::now()), [10, 20, 90]);
    }

    #[test]
    fn only_a_prompt_reply_ends_the_patience_after_an_outage() {
        for (took, expected) in [(2 * SECOND, [70].as_slice()), (SECOND / 10, &[10, 80])] {
            let (mut silence, start) = (Silence::new(60 * SECOND), Instant::now());
            silence.blame_cluster();
            silence.answered(took, start);
            assert_eq!(departures(&mut silence, 3, start), expected);
        }
    }

    #[test]
    fn slow_replica_is_left_only_after_a_whole_call() {
        let (mut silence, start) = (Silence::new(60 * SECOND), Instant::now());
        silence.answered(2 * SECOND, start);
        assert!(!silence.may_leave_early(3, start));
        assert_eq!(departures(&mut silence, 3, start), [10, 80]);
        silence.answered(SECOND / 10, start);
        assert!(silence.may_leave_early(3, start));
        silence.overloaded();
        assert!(!silence.may_leave_early(3, start));
    }

    #[test]
    fn replica_that_has_just_answered_another_request_is_not_left() {
        let (mut silence, start) = (Silence::new(60 * SECOND), Instant::now());
        silence.answered(SECOND / 10, start + 4 * SECOND);
        assert!(!silence.timed_out(3, start, start + 5 * SECOND));
        assert!(silence.timed_out(3, start + 3 * SECOND, start + 8 * SECOND));
    }
}
