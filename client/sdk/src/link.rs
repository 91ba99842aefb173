//! What a connection's users know of the cluster's health, and how background work responds to it.
//!
//! A replica that does not reply may hang, or the whole cluster may be slow. Leaving it cures the first and worsens the
//! second: a connection costs more than a request, so a fleet that keeps reconnecting never lets the cluster catch up.
//! A node therefore stays as long as its TTL allows, which the leader stretches only under a pace.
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

/// Without a pace, a node stays at a silent replica only for this part of its TTL. It then has time for one more wait
/// and for the two gaps before them, each a third of the TTL.
const UNPACED_WAITS_PER_TTL: u32 = 6;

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
    /// The cluster was slow, and no request that was sent since then has had a reply. This many replicas were left.
    SilentCluster { since: Instant, left: usize },
    /// The latest round reached no replica. The cluster will be slow when it returns, because all nodes reconnect.
    Unreachable,
}

/// What to do after a timeout.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reaction {
    /// Pause, and try the same replica again.
    Stay,
    /// Try the next replica at once.
    Leave,
    /// Pause, and try the next replica.
    LeaveAndPause,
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
        let Health::SilentCluster { since, .. } = self.health else { return self.pace };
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
        let (is_slow, is_paced) = (took >= PROMPT, self.pace > 1.0);
        self.health = if is_slow && is_paced {
            Health::SlowCluster
        } else if is_slow || is_paced {
            // Near the cluster's capacity, the next reply may be slow too.
            Health::SlowReplica
        } else {
            Health::Responsive { left: 0 }
        };
    }

    /// Records that a replica has refused a request for a cause other than overload, such as a lost quorum.
    pub fn refused(&mut self) {
        if matches!(self.health, Health::SilentCluster { .. }) {
            self.health = Health::SlowCluster;
        }
    }

    /// Records that the current replica has refused a request because of overload.
    pub fn overloaded(&mut self) {
        self.health = match self.health {
            Health::Responsive { left: 0 } | Health::SlowReplica if self.pace <= 1.0 => Health::SlowReplica,
            _ => Health::SlowCluster,
        };
    }

    /// Records the timeout of a request that was `sent` then.
    pub fn timed_out(&mut self, replicas: usize, sent: Instant, now: Instant) -> Reaction {
        let silent_since = match self.contact {
            // The replica has just answered another request.
            Contact::AnsweredAt(at) if at >= now - (now - sent) / 2 => return Reaction::Stay,
            Contact::AnsweredAt(_) | Contact::None => now,
            Contact::SilentSince(since) => since,
        };
        self.contact = Contact::SilentSince(silent_since);

        let (since, left) = match self.health {
            Health::Responsive { left } => return self.leave_hung_replica(left + 1, replicas),
            Health::SlowReplica => return self.leave_hung_replica(1, replicas),
            Health::SlowCluster | Health::Unreachable => (sent, 0),
            Health::SilentCluster { since, left } => (since, left),
        };

        // The cause may be this replica after all, so the wait is limited.
        let stays = if self.pace > 1.0 {
            now - silent_since < self.ttl.mul_f64(self.pace)
        } else {
            (now - silent_since) + (now - sent) < self.ttl / UNPACED_WAITS_PER_TTL
        };
        if stays {
            self.health = Health::SilentCluster { since, left };
            return Reaction::Stay;
        }

        // The node may have missed the start of an overload, so it pauses after each pass over the replicas.
        let left = left + 1;
        self.health = Health::SilentCluster { since, left };
        if left.is_multiple_of(replicas) { Reaction::LeaveAndPause } else { Reaction::Leave }
    }

    fn leave_hung_replica(&mut self, left: usize, replicas: usize) -> Reaction {
        // At most half of the replicas can hang in a cluster that works.
        self.health = if left < replicas / 2 { Health::Responsive { left } } else { Health::SlowCluster };
        Reaction::Leave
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
    use super::Reaction::{Leave, LeaveAndPause, Stay};
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn link() -> Link {
        Link::new(60 * SECOND)
    }

    fn paced_link() -> Link {
        let mut link = link();
        link.set_pace(1.5);
        link
    }

    /// The seconds at which the reaction is `wanted`, if a request times out every 10 s.
    fn seconds_of(wanted: Reaction, link: &mut Link, replicas: usize, start: Instant) -> Vec<u32> {
        let mut seconds = Vec::new();
        for second in (10..=120).step_by(10) {
            let now = start + second * SECOND;
            let reaction = link.timed_out(replicas, now - 5 * SECOND, now);
            if reaction != Reaction::Stay {
                link.moved();
            }
            seconds.extend((reaction == wanted).then_some(second));
        }
        seconds
    }

    #[test]
    fn paced_node_leaves_half_of_the_replicas_at_once_and_others_after_a_paced_ttl() {
        assert_eq!(seconds_of(Leave, &mut paced_link(), 3, Instant::now()), [10, 110]);
        assert_eq!(seconds_of(Leave, &mut paced_link(), 5, Instant::now()), [10, 20, 120]);
    }

    #[test]
    fn unpaced_node_stays_only_if_its_ttl_leaves_time_for_another_wait() {
        assert_eq!(seconds_of(Stay, &mut link(), 3, Instant::now()), [20, 40, 60, 80, 100, 120]);
        assert_eq!(seconds_of(Stay, &mut Link::new(15 * SECOND), 3, Instant::now()), [0; 0]);
    }

    #[test]
    fn node_pauses_after_each_pass_over_silent_replicas() {
        let link = || Link::new(15 * SECOND);
        assert_eq!(seconds_of(LeaveAndPause, &mut link(), 3, Instant::now()), [40, 70, 100]);
        assert_eq!(seconds_of(LeaveAndPause, &mut link(), 5, Instant::now()), [70, 120]);
        assert_eq!(seconds_of(Stay, &mut link(), 1, Instant::now()), [0; 0], "a load balancer may choose another");
    }

    #[test]
    fn slow_reply_after_an_outage_blames_only_its_replica() {
        let (mut link, start) = (link(), Instant::now());
        link.round_failed(false);
        link.answered(2 * SECOND, start);
        assert_eq!(link.wait_max(), 30 * SECOND);
    }

    #[test]
    fn slow_replica_is_not_left_early() {
        let (mut link, start) = (link(), Instant::now());
        link.answered(2 * SECOND, start);
        assert!(!link.may_leave_early());
        link.answered(SECOND / 10, start);
        assert!(link.may_leave_early());
        link.overloaded();
        assert!(!link.may_leave_early());
    }

    #[test]
    fn slow_replica_of_a_paced_cluster_is_left_only_at_the_limit() {
        let (mut link, start) = (paced_link(), Instant::now());
        link.answered(2 * SECOND, start);
        assert_eq!(seconds_of(Leave, &mut link, 3, start), [100]);
    }

    #[test]
    fn replica_that_has_just_answered_another_request_is_not_left() {
        let (mut link, start) = (link(), Instant::now());
        link.answered(SECOND / 10, start + 4 * SECOND);
        assert_eq!(link.timed_out(3, start, start + 5 * SECOND), Stay);
        assert_eq!(link.timed_out(3, start + 3 * SECOND, start + 8 * SECOND), Leave);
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
        link.refused();
        assert_eq!(range(&link, 60), [1.0, 1.0], "a replica without a quorum is not overloaded");
        link.set_pace(5.0);
        link.answered(2 * SECOND, start);
        assert_eq!(range(&link, 60), [3.0, 5.0]);
    }
}
