//! What a connection's users know of the cluster's health, and how background work responds to it.
//!
//! A replica that does not reply may hang, or the whole cluster may be slow. Leaving it cures the first and worsens the
//! second: a connection costs more than a request, so a fleet that keeps reconnecting never lets the cluster catch up.
//!
//! This is a state machine without I/O. The caller supplies time and randomness, so that the server can simulate a fleet.

use std::time::Duration;

use tokio::time::Instant;

/// A reply within this time shows that the cluster is not slow.
const PROMPT: Duration = Duration::from_secs(1);

/// A cluster that is too slow to reply cannot state its pace either. A node then adds this to the pace for each TTL
/// without a reply, which lengthens its gap by half of that time. The leader stretches its timers at the same rate.
const OWN_PACE_PER_TTL: f64 = 1.5;

/// The most that a node adds. Even if the leader has not stretched its timers, the node returns before it is down.
const OWN_PACE_MAX: f64 = 6.0;

/// The state of the calls and streams that share a connection.
#[derive(Debug, Clone)]
pub struct Link {
    health: Health,
    contact: Contact,
    /// The pace in the latest reply to a push.
    pace: f64,
    /// The TTL of the connection's nodes.
    ttl: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Health {
    /// A silent replica probably hangs. This many were left since the last prompt reply.
    Responsive { left: usize },
    /// The current replica is slow, and the others may not be.
    SlowReplica,
    /// Another replica would be no faster.
    SlowCluster,
    /// The cluster was slow, and no request that was sent since then has had a reply.
    SilentCluster { since: Instant },
    /// The latest round reached no replica. The cluster will be slow when it returns, because all nodes reconnect.
    Unreachable,
}

/// The latest news from the current replica.
#[derive(Debug, Clone, Copy)]
enum Contact {
    None,
    AnsweredAt(Instant),
    SilentSince(Instant),
}

impl Link {
    /// The state of a new connection for nodes with this TTL.
    pub fn new(ttl: Duration) -> Self {
        Self { health: Health::Responsive { left: 0 }, contact: Contact::None, pace: 1.0, ttl }
    }

    /// Whether an attempt should end early, so that its call has time for another replica. A slow replica gets the
    /// whole time, up to [`Link::wait_max`], because the abandoned attempt would only add to its work.
    pub fn may_leave_early(&self) -> bool {
        matches!(self.health, Health::Responsive { .. })
    }

    /// How long to wait for a slow replica, so that a node can still reach another before it turns stale.
    pub fn wait_max(&self) -> Duration {
        if self.health == Health::SlowReplica { self.ttl.mul_f64(self.pace / 2.0) } else { Duration::MAX }
    }

    /// Whether the latest round reached no replica.
    pub fn is_unreachable(&self) -> bool {
        self.health == Health::Unreachable
    }

    /// Whether replies have been slow or missing, so that further requests would do harm.
    pub fn is_slow(&self) -> bool {
        !matches!(self.health, Health::Responsive { left: 0 } | Health::Unreachable)
    }

    /// The cluster's pace, or more while it is silent.
    fn pace(&self, now: Instant) -> f64 {
        let Health::SilentCluster { since } = self.health else { return self.pace };
        self.pace + OWN_PACE_MAX.min(OWN_PACE_PER_TTL * (now - since).div_duration_f64(self.ttl))
    }

    /// The factor for a node's next gap. `random` is between 0 and 1.
    ///
    /// If all nodes used the same factor, a change would leave a lull and then a burst in every later round.
    pub fn gap_factor(&self, now: Instant, random: f64) -> f64 {
        let pace = self.pace(now);
        pace - (pace - 1.0) * random / 2.0
    }

    /// Records the pace of a reply or a refusal. Call this before the method for its outcome.
    pub fn set_pace(&mut self, pace: f64) {
        self.pace = pace.max(1.0);
    }

    /// Records a success, in an attempt that `took` this long.
    pub fn answered(&mut self, took: Duration, now: Instant) {
        self.contact = Contact::AnsweredAt(now);
        if took >= PROMPT {
            self.overloaded();
        } else if self.pace > 1.0 {
            // The cluster is near its capacity, so the next reply may be slow.
            self.health = Health::SlowReplica;
        } else {
            self.health = Health::Responsive { left: 0 };
        }
    }

    /// Records that the current replica has refused a request because of overload.
    pub fn overloaded(&mut self) {
        self.health = match self.health {
            Health::Responsive { left: 0 } | Health::SlowReplica if self.pace <= 1.0 => Health::SlowReplica,
            _ => Health::SlowCluster,
        };
    }

    /// Records the timeout of a request that was `sent` then, and returns whether to leave the replica.
    pub fn timed_out(&mut self, replicas: usize, sent: Instant, now: Instant) -> bool {
        let silent_since = match self.contact {
            // The replica has just answered another request.
            Contact::AnsweredAt(at) if at >= now - (now - sent) / 2 => return false,
            Contact::AnsweredAt(_) | Contact::None => now,
            Contact::SilentSince(since) => since,
        };
        self.contact = Contact::SilentSince(silent_since);
        let left = match self.health {
            Health::Responsive { left } => left + 1,
            Health::SlowReplica => 1,
            Health::SlowCluster | Health::Unreachable => {
                self.health = Health::SilentCluster { since: sent };
                return false;
            }
            // The cause may be this replica after all.
            Health::SilentCluster { .. } => return now - silent_since >= self.ttl.mul_f64(self.pace),
        };
        // At most half of the replicas can hang in a cluster that works.
        self.health = if left < replicas / 2 { Health::Responsive { left } } else { Health::SlowCluster };
        true
    }

    /// Records the end of a failed round, and whether it reached a replica.
    pub fn round_failed(&mut self, has_reached: bool) {
        if !has_reached {
            self.health = Health::Unreachable;
        } else if self.health == Health::Unreachable {
            self.health = Health::SlowCluster;
        }
    }

    /// Records a failover, whatever its cause.
    pub fn moved(&mut self) {
        self.contact = Contact::None;
        if self.health == Health::SlowReplica {
            self.health = Health::Responsive { left: 0 };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn link() -> Link {
        Link::new(60 * SECOND)
    }

    /// The seconds at which a replica is left, if a request times out every 10 s.
    fn departures(link: &mut Link, replicas: usize, start: Instant) -> Vec<u32> {
        let mut leaves = |second: &u32| {
            let now = start + *second * SECOND;
            let leaves = link.timed_out(replicas, now - 5 * SECOND, now);
            if leaves {
                link.moved();
            }
            leaves
        };
        (10..=100).step_by(10).filter(&mut leaves).collect()
    }

    #[test]
    fn half_of_the_replicas_are_left_at_once_and_others_at_the_limit() {
        assert_eq!(departures(&mut link(), 1, Instant::now()), [10, 80]);
        assert_eq!(departures(&mut link(), 3, Instant::now()), [10, 80]);
        assert_eq!(departures(&mut link(), 5, Instant::now()), [10, 20, 90]);
    }

    #[test]
    fn only_a_prompt_reply_ends_the_patience_after_an_outage() {
        for (took, expected) in [(2 * SECOND, [70].as_slice()), (SECOND / 10, &[10, 80])] {
            let (mut link, start) = (link(), Instant::now());
            link.round_failed(false);
            link.answered(took, start);
            assert_eq!(departures(&mut link, 3, start), expected);
        }
    }

    #[test]
    fn slow_replica_is_left_only_after_a_whole_call() {
        let (mut link, start) = (link(), Instant::now());
        link.answered(2 * SECOND, start);
        assert!(!link.may_leave_early());
        assert_eq!(departures(&mut link, 3, start), [10, 80]);
        link.answered(SECOND / 10, start);
        assert!(link.may_leave_early());
        link.overloaded();
        assert!(!link.may_leave_early());
    }

    #[test]
    fn slow_replica_of_a_paced_cluster_is_left_only_at_the_limit() {
        let (mut link, start) = (link(), Instant::now());
        link.set_pace(1.5);
        link.answered(2 * SECOND, start);
        assert_eq!(departures(&mut link, 3, start), [100]);
    }

    #[test]
    fn replica_that_has_just_answered_another_request_is_not_left() {
        let (mut link, start) = (link(), Instant::now());
        link.answered(SECOND / 10, start + 4 * SECOND);
        assert!(!link.timed_out(3, start, start + 5 * SECOND));
        assert!(link.timed_out(3, start + 3 * SECOND, start + 8 * SECOND));
    }

    #[test]
    fn gap_exceeds_the_pace_only_while_a_slow_cluster_is_silent() {
        let (mut link, start) = (link(), Instant::now());
        let range = |link: &Link, at_s: u32| [1.0, 0.0].map(|random| link.gap_factor(start + at_s * SECOND, random));
        link.timed_out(3, start, start + SECOND);
        link.moved();
        assert_eq!(range(&link, 60), [1.0, 1.0], "one replica may hang");
        link.timed_out(3, start, start + SECOND);
        assert_eq!([range(&link, 60), range(&link, 3_600)], [[1.75, 2.5], [4.0, 7.0]]);
        link.set_pace(5.0);
        link.answered(2 * SECOND, start);
        assert_eq!(range(&link, 60), [3.0, 5.0]);
    }
}
