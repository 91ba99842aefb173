//! Decides when a closed presence stream means that its process has ended. The caller supplies states and the time.
//!
//! A hint that is dropped costs only time, because the TTL still applies. Every doubt therefore drops or delays it.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use unum_catalog::State;
use unum_proto::model::{NodeKey, ReplicaId};

use super::StreamId;

/// Hints age by ticks instead of the clock, so that they wait while the replica is too busy to accept connections.
pub(super) const TICK: Duration = Duration::from_millis(50);

/// The ticks in which a live process opens another stream.
const GRACE_TICKS: u32 = 10;

/// The ticks in which a dead process's last push may still commit. A later push is a sign of life.
const LAST_PUSH_TICKS: u32 = GRACE_TICKS / 2;

/// A longer time between two ticks means that the replica was suspended.
const TICK_GAP_MAX: Duration = Duration::from_secs(1);

/// Nodes give up connections during an outage, and then back off for about as long as it has lasted, up to a minute.
const DOUBT_PER_OUTAGE: u32 = 2;
const DOUBT_MAX: Duration = Duration::from_secs(90);

/// A process that is presumed dead.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Hint {
    pub(super) stream: StreamId,
    /// The sequence number of its last push.
    pub(super) sequence: u64,
}

#[derive(Debug)]
pub(super) struct Hints {
    pending: BTreeMap<NodeKey, (Hint, u32)>,
    /// The ticks for which hints wait because a node has just returned. Others may be queued behind it.
    delay: u32,
    leader: Option<ReplicaId>,
    /// The last tick at which the replica was in contact with a leader.
    healthy_at: Instant,
    ticked_at: Instant,
    /// The streams that were opened before the first time may be closed by live nodes until the second.
    doubt: (Instant, Instant),
}

impl Hints {
    pub(super) fn new(now: Instant) -> Self {
        Self { pending: BTreeMap::new(), delay: 0, leader: None, healthy_at: now, ticked_at: now, doubt: (now, now) }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// Records that a node has closed a stream.
    pub(super) fn add(&mut self, stream: StreamId, opened_at: Instant, now: Instant) {
        let is_doubtful = opened_at < self.doubt.0 && now < self.doubt.1;
        if !is_doubtful && self.pending.get(&stream.node).is_none_or(|(known, _)| supersedes(&stream, &known.stream)) {
            self.pending.insert(stream.node.clone(), (Hint { stream, sequence: 0 }, 0));
        }
    }

    /// Records that a node is opening a stream.
    pub(super) fn cancel(&mut self, stream: &StreamId) {
        let is_same_process = |known: &StreamId| known.epoch == stream.epoch && known.number < stream.number;
        if self.pending.get(&stream.node).is_some_and(|(known, _)| is_same_process(&known.stream)) {
            self.pending.remove(&stream.node);
            self.delay = LAST_PUSH_TICKS;
        }
    }

    /// Returns the hints that are due. `leader` is `None` without a quorum.
    pub(super) fn tick(&mut self, state: &State, leader: Option<ReplicaId>, now: Instant) -> Vec<Hint> {
        if !self.observe_health(leader, now) || state.pace() > 1.0 {
            self.pending.clear();
        }

        for (node, (hint, ticks)) in &mut self.pending {
            *ticks = ticks.saturating_add(1);
            if *ticks == LAST_PUSH_TICKS {
                hint.sequence = state.last_sequence(node, hint.stream.epoch);
            }
        }

        if self.delay > 0 {
            self.delay -= 1;
            return Vec::new();
        }
        self.pending.extract_if(.., |_, (_, ticks)| *ticks > GRACE_TICKS).map(|(_, (hint, _))| hint).collect()
    }

    /// Returns whether the replica has run, and has had the same leader, since the last tick.
    fn observe_health(&mut self, leader: Option<ReplicaId>, now: Instant) -> bool {
        let was_suspended = now - std::mem::replace(&mut self.ticked_at, now) > TICK_GAP_MAX;
        let has_same_leader = std::mem::replace(&mut self.leader, leader) == leader;
        if leader.is_none() || was_suspended {
            // The loss of contact shows only after a while.
            let outage = now - self.healthy_at + TICK_GAP_MAX;
            self.doubt = (now, self.doubt.1.max(now + (outage * DOUBT_PER_OUTAGE).min(DOUBT_MAX)));
            return false;
        }
        self.healthy_at = now;
        has_same_leader
    }
}

fn supersedes(stream: &StreamId, other: &StreamId) -> bool {
    (stream.epoch, stream.number) > (other.epoch, other.number)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    struct Replica {
        hints: Hints,
        now: Instant,
        leader: Option<ReplicaId>,
    }

    fn stream(id: &str, number: u64) -> StreamId {
        StreamId { node: NodeKey::parse("web", id).unwrap(), epoch: 1, number }
    }

    impl Replica {
        fn new() -> Self {
            let now = Instant::now();
            let mut replica = Self { hints: Hints::new(now), now, leader: Some(1.into()) };
            replica.run(SECOND);
            replica
        }

        /// Returns the milliseconds after which each hint was due.
        fn run(&mut self, time: Duration) -> Vec<u128> {
            let (start, mut due) = (self.now, Vec::new());
            while self.now < start + time {
                self.now += TICK;
                let hints = self.hints.tick(&State::default(), self.leader, self.now);
                due.extend(hints.iter().map(|_| (self.now - start).as_millis()));
            }
            due
        }

        fn close(&mut self, stream: StreamId, opened_at: Instant) {
            self.hints.add(stream, opened_at, self.now);
        }
    }

    #[test]
    fn hint_is_due_after_half_a_second_unless_a_newer_stream_arrives() {
        for (reopened, expected) in [(1, vec![550]), (2, vec![550]), (3, vec![])] {
            let mut replica = Replica::new();
            replica.close(stream("a", 2), replica.now);
            replica.hints.cancel(&stream("a", reopened));
            assert_eq!(replica.run(SECOND), expected);
        }
    }

    #[test]
    fn hints_wait_while_other_nodes_return() {
        let mut replica = Replica::new();
        (0..=10).for_each(|id| replica.close(stream(&id.to_string(), 1), replica.now));
        for id in 0..10 {
            replica.hints.cancel(&stream(&id.to_string(), 2));
            assert_eq!(replica.run(SECOND / 5), []);
        }
        assert_eq!(replica.run(SECOND), [100]);
    }

    #[test]
    fn hint_lapses_at_an_election() {
        let mut replica = Replica::new();
        replica.close(stream("a", 1), replica.now);
        replica.leader = Some(2.into());
        assert_eq!(replica.run(SECOND), []);
    }

    #[test]
    fn older_streams_give_no_hint_soon_after_an_outage() {
        for is_suspended in [true, false] {
            let mut replica = Replica::new();
            let before = replica.now;
            if is_suspended {
                replica.now += 10 * SECOND;
            } else {
                replica.leader = None;
                replica.run(10 * SECOND);
                replica.leader = Some(1.into());
            }
            replica.run(10 * SECOND);

            replica.close(stream("older", 1), before);
            assert_eq!(replica.run(SECOND), []);
            replica.close(stream("newer", 1), replica.now);
            assert_eq!(replica.run(20 * SECOND), [550]);
            replica.close(stream("older", 1), before);
            assert_eq!(replica.run(SECOND), [550]);
        }
    }
}
