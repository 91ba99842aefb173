//! Node failure detection: the leader tracks pushes and replicates liveness changes through Raft.
//!
//! A node is stale after one TTL without a push and down after three. Time runs on the leader's monotonic clock from
//! when it saw the last push applied; a new leader gives every node a full TTL. The proposal identifies that push, so a
//! concurrent newer push overrides it. Nodes do not age while the cluster cannot accept pushes: without a quorum or disk
//! space, while the leader is suspended, or while it applies a slow entry.
//!
//! Under overload, a node's TTL is multiplied by the highest pace since its last push. After an outage, the nodes that
//! have yet to return do not age while many others are returning.
//!
//! When a replica stops responding, its nodes need time to notice and to move, however short their TTL is.
//!
//! If a successor waits when a TTL ends, only the lease lapses, and the node stays up a little longer.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use tokio::time::Instant;
use unum_catalog::{Hashed, LivenessChange, Node, NodeStatus, Proposal, State, TTLS_UNTIL_DOWN};
use unum_common::disk::DiskSpace;
use unum_common::{clock, ticker};
use unum_proto::model::{NodeKey, ReplicaId};
use unum_proto::stored::Lapse;
use unum_proto::stored::presence_step::Kind as Step;
use unum_raft::Group;

use crate::presence;
use crate::presence::handover::{HANDOVER_TIME, has_successor};

/// The poll interval, which bounds the delay of a status change.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A longer time between two polls means that the leader was held up, and pushes with it.
const POLL_GAP_MAX: Duration = Duration::from_secs(1);

/// Maximum status changes per command. The rest wait for the next poll.
pub(crate) const CHANGES_MAX: usize = 1_000;

/// While this many nodes per `RETURN_WINDOW` push for the first time under this leader, the others may be waiting for
/// their connections to be admitted.
const RETURNING_MIN: usize = 20;
const RETURN_WINDOW: Duration = Duration::from_secs(1);

/// The time that a node has to leave a replica that hangs. With the default TTL, it has at least that much anyway.
const FAILOVER_TIME: Duration = Duration::from_secs(10);

/// How long one proposal may take.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Marks inactive nodes stale or down while this replica leads. Runs until it stops.
pub async fn run(group: Group, disk: DiskSpace) {
    let mut watch = Watch::default();
    loop {
        ticker::next(POLL_INTERVAL).await;
        if !group.leads_with_majority() || disk.exhausted().is_some() {
            watch = Watch::default();
            continue;
        }
        // Pushes may wait behind a slow entry. The barrier then waits too, which counts as a pause.
        if watch.has_expired(Instant::now()) && group.read_barrier(Instant::now() + PROPOSE_TIMEOUT).await.is_err() {
            watch = Watch::default();
            continue;
        }
        let now = Instant::now();
        watch.advance(now);
        watch.observe_members(group.unresponsive_members(), now);
        let state = group.state_reader().newest();
        if !watch.is_due(&state, now) {
            continue;
        }
        // Poll on a blocking thread, because a new leader scans every node, and there may be 100,000.
        let mut looking = std::mem::take(&mut watch);
        let looked = tokio::task::spawn_blocking(move || {
            let silences = looking.poll(&state, now);
            (looking, silences)
        });
        let Ok((looked, silences)) = looked.await else { return };
        watch = looked;
        if !hand_over(&group, std::mem::take(&mut watch.handovers)).await {
            watch = Watch::default();
            continue;
        }
        if silences.is_empty() {
            continue;
        }
        let proposal = Proposal::silences(clock::now_us(), silences);
        match tokio::time::timeout(PROPOSE_TIMEOUT, group.propose(&proposal)).await {
            Ok(Ok(_)) => {}
            // Restart the timers: a leader that cannot commit this could not accept pushes either.
            Ok(Err(error)) => {
                tracing::debug!(%error, "cannot update the status of unreachable nodes");
                watch = Watch::default();
            }
            Err(_) => {
                tracing::debug!("timed out updating the status of unreachable nodes");
                watch = Watch::default();
            }
        }
    }
}

/// Returns whether all lapses were committed.
async fn hand_over(group: &Group, handovers: Vec<(NodeKey, u64, Lapse)>) -> bool {
    let lapses =
        handovers.iter().map(|(node, epoch, lapse)| presence::commit(group, node, *epoch, Step::Lapse(*lapse)));
    let failure = join_all(lapses).await.into_iter().find_map(Result::err);
    failure.inspect(|error| tracing::debug!(%error, "cannot hand a lease over")).is_none()
}

/// Tracks when this leader last saw each node push. Only changed or possibly expired nodes are examined.
#[derive(Debug, Default)]
struct Watch {
    /// The nodes as of the last poll.
    nodes: OrdMap<NodeKey, Arc<Hashed<Node>>>,
    seen: BTreeMap<NodeKey, LastPush>,
    /// Each node's next check, no later than its earliest possible status change.
    due: BTreeSet<(Instant, NodeKey)>,
    polled_at: Option<Instant>,
    /// The pace as of the last poll.
    pace: f64,
    /// The latest times at which a node returned, at most `RETURNING_MIN`.
    returns: VecDeque<Instant>,
    /// The last time at which many nodes were returning.
    returning_at: Option<Instant>,
    /// The members that did not respond at the last poll.
    unresponsive: BTreeSet<ReplicaId>,
    /// The last time at which a member stopped responding.
    disturbed_at: Option<Instant>,
    /// The leases that the polls have found to be expired while a successor waits, with their epochs.
    handovers: Vec<(NodeKey, u64, Lapse)>,
}

#[derive(Debug, Clone, Copy)]
struct LastPush {
    push: (u64, u64),
    at: Instant,
    /// Whether the push preceded this leader's first poll.
    is_inherited: bool,
    /// The highest pace since the push.
    pace: f64,
    /// If the lease was handed over, the time after the push at which the node turns stale.
    handover_end: Option<Duration>,
    /// The time of this node's entry in [`Watch::due`], if it has one.
    due: Option<Instant>,
}

impl LastPush {
    fn ages_from(&self, node: &Node, returning_at: Option<Instant>, disturbed_at: Option<Instant>) -> Instant {
        let from = returning_at.filter(|_| self.is_inherited).map_or(self.at, |at| at.max(self.at));
        // A later push has found a replica that works.
        let failover_end = disturbed_at.filter(|at| self.at <= *at).map_or(from, |at| at + FAILOVER_TIME);
        // The delay is limited, so that a replica that keeps failing cannot hide a dead node.
        from + failover_end.saturating_duration_since(from + self.ttl(node)).min(FAILOVER_TIME)
    }

    fn ttl(&self, node: &Node) -> Duration {
        Duration::from_millis(node.description.ttl_ms.into()).mul_f64(self.pace)
    }

    /// How long the node can go without pushing before its status changes, or `None` if it never would.
    fn changes_after(&self, node: &Node) -> Option<Duration> {
        match node.status {
            NodeStatus::Up => Some(self.handover_end.unwrap_or(self.ttl(node))),
            NodeStatus::Stale | NodeStatus::Stopped => Some(self.ttl(node) * TTLS_UNTIL_DOWN),
            NodeStatus::Down | NodeStatus::Removed => None,
        }
    }

    /// The node's status after `silent` without a push. Inactivity never improves a status.
    fn status(&self, node: &Node, silent: Duration) -> NodeStatus {
        if self.changes_after(node).is_none_or(|after| silent < after) {
            node.status
        } else if silent >= self.ttl(node) * TTLS_UNTIL_DOWN {
            NodeStatus::Down
        } else {
            NodeStatus::Stale
        }
    }
}

impl Watch {
    /// Whether the pace or any node has changed, or a node is due for a check.
    fn is_due(&self, state: &State, now: Instant) -> bool {
        !self.nodes.ptr_eq(&state.nodes) || self.pace != state.pace() || self.has_expired(now)
    }

    fn has_expired(&self, now: Instant) -> bool {
        self.due.first().is_some_and(|(due, _)| *due <= now)
    }

    /// Forgives the nodes a pause of the leader, and as much time again, because they back off while it lasts.
    fn advance(&mut self, now: Instant) {
        let gap = self.polled_at.replace(now).map_or(Duration::ZERO, |before| now - before);
        if gap > POLL_GAP_MAX {
            self.seen.values_mut().for_each(|seen| seen.at = now.min(seen.at + 2 * gap));
        }
    }

    /// Gives the nodes time to fail over, if another member has stopped responding.
    fn observe_members(&mut self, unresponsive: BTreeSet<ReplicaId>, now: Instant) {
        if !unresponsive.is_subset(&self.unresponsive) {
            self.disturbed_at = Some(now);
        }
        self.unresponsive = unresponsive;
    }

    /// Takes note of new pushes; returns the nodes whose status is to change.
    fn poll(&mut self, state: &State, now: Instant) -> Vec<LivenessChange> {
        let before = std::mem::replace(&mut self.nodes, OrdMap::clone(&state.nodes));
        let pace_before = std::mem::replace(&mut self.pace, state.pace());
        if self.pace > pace_before {
            self.seen.values_mut().for_each(|seen| seen.pace = seen.pace.max(self.pace));
        }
        let is_inherited = before.is_empty();
        for change in before.diff(&state.nodes) {
            match change {
                DiffItem::Add(key, node) | DiffItem::Update { new: (key, node), .. } => {
                    let pace = match is_inherited {
                        true => state.highest_pace_since(node.received_at_us),
                        false => self.pace.max(pace_before),
                    };
                    let push = (node.epoch, node.sequence);
                    let push = LastPush { push, at: now, is_inherited, pace, handover_end: None, due: None };
                    self.record_change(key, node, push);
                }
                DiffItem::Remove(key, _) => {
                    if let Some(due) = self.seen.remove(key).and_then(|seen| seen.due) {
                        self.due.remove(&(due, key.clone()));
                    }
                }
            }
        }
        let mut silences = Vec::new();
        while silences.len() + self.handovers.len() < CHANGES_MAX
            && let Some((due, key)) = self.due.pop_first()
        {
            if due > now {
                self.due.insert((due, key));
                break;
            }
            let (Some(seen), Some(node)) = (self.seen.get_mut(&key), state.nodes.get(&key)) else { continue };
            seen.due = None;
            let silent = now - seen.ages_from(node, self.returning_at, self.disturbed_at);
            let status = seen.status(node, silent);
            let is_expiring = node.status == NodeStatus::Up && status != node.status && seen.handover_end.is_none();
            if is_expiring && has_successor(state, &key, clock::now_us()) {
                seen.handover_end = Some(silent + HANDOVER_TIME);
                let lapse =
                    Lapse { sequence: node.sequence, stream: state.last_stream(&key, node.epoch), hands_over: true };
                self.handovers.push((key.clone(), node.epoch, lapse));
                self.plan(&key, node);
            } else if status != node.status {
                // The node is rescheduled once this status change is applied.
                silences.push(LivenessChange { node: key, epoch: node.epoch, sequence: node.sequence, status });
            } else {
                self.plan(&key, node);
            }
        }
        silences
    }

    /// Records that a node appeared, pushed or changed status.
    fn record_change(&mut self, key: &NodeKey, node: &Node, latest: LastPush) {
        match self.seen.get_mut(key) {
            Some(seen) if seen.push == latest.push => {}
            Some(seen) => {
                let previous = std::mem::replace(seen, LastPush { due: seen.due, ..latest });
                if previous.is_inherited {
                    self.record_return(latest.at);
                }
            }
            None => {
                self.seen.insert(key.clone(), latest);
            }
        }
        self.plan(key, node);
    }

    fn record_return(&mut self, now: Instant) {
        self.returns.push_back(now);
        if self.returns.len() == RETURNING_MIN && self.returns.pop_front().is_some_and(|at| now - at <= RETURN_WINDOW) {
            self.returning_at = Some(now);
        }
    }

    /// Schedules a node's next check. An earlier check is kept, so an active node is examined once per TTL.
    fn plan(&mut self, key: &NodeKey, node: &Node) {
        let Some(seen) = self.seen.get_mut(key) else { return };
        let Some(after) = seen.changes_after(node) else { return };
        let due = seen.ages_from(node, self.returning_at, self.disturbed_at) + after;
        if seen.due.is_some_and(|planned| planned <= due) {
            return;
        }
        if let Some(planned) = seen.due.replace(due) {
            self.due.remove(&(planned, key.clone()));
        }
        self.due.insert((due, key.clone()));
    }
}

#[cfg(test)]
mod tests {
    use unum_catalog::{Command, StampedPush};
    use unum_proto::model::{FeatureLevel, NodeDescription, Push};
    use unum_proto::stored::change::Kind;

    use super::*;

    fn push(state: &mut State, sequence: u64) {
        push_as(state, "a", sequence);
    }

    fn push_as(state: &mut State, id: &str, sequence: u64) {
        let mut node = NodeDescription::new(NodeKey::parse("tikv", id).unwrap());
        node.ttl_ms = 1_000;
        let push = StampedPush::new(Push::new(node, 1, sequence, Vec::new()).unwrap());
        state.apply(state.revision + 1, Command::Pushes { received_at_us: 0, pushes: vec![push] });
    }

    #[test]
    fn inactive_node_goes_stale_then_down_unless_a_push_or_new_leader_resets_its_timer() {
        let mut state = State::default();
        let mut watch = Watch::default();
        let start = Instant::now();
        let poll = |watch: &mut Watch, state: &mut State, at_ms: u64| {
            let silences = watch.poll(state, start + Duration::from_millis(at_ms));
            let revision = state.revision + 1;
            state.apply(revision, Command::Silences { at_us: 0, silences });
            state.nodes.values().next().unwrap().status
        };
        push(&mut state, 1);
        assert_eq!(poll(&mut watch, &mut state, 0), NodeStatus::Up);
        assert_eq!(poll(&mut watch, &mut state, 999), NodeStatus::Up);
        assert_eq!(poll(&mut watch, &mut state, 1_000), NodeStatus::Stale);
        assert_eq!(poll(&mut watch, &mut state, 3_000), NodeStatus::Down);
        push(&mut state, 2);
        assert_eq!(poll(&mut watch, &mut state, 3_001), NodeStatus::Up);
        assert_eq!(poll(&mut Watch::default(), &mut state, 9_000), NodeStatus::Up, "a new leader restarts the timer");

        // Unchanged nodes need no check.
        assert!(!watch.is_due(&state, start + Duration::from_millis(3_002)));

        // A push that arrives after the check overrides its result.
        let late = watch.poll(&state, start + Duration::from_millis(9_000));
        assert_eq!(late.len(), 1);
        push(&mut state, 3);
        state.apply(state.revision + 1, Command::Silences { at_us: 0, silences: late });
        assert_eq!(state.nodes.values().next().unwrap().status, NodeStatus::Up);
    }

    fn set_pace(state: &mut State, percent: u32) {
        for level in (2..=5).map(FeatureLevel::new) {
            state.apply(state.revision + 1, Command::SetLevel { at_us: 0, level });
        }
        let change = Kind::SetPace(percent);
        state.apply(state.revision + 1, Command::StoredChange { at_us: 0, change_key: "pace".into(), change });
        assert_eq!(state.pace_percent(), percent);
    }

    /// Polls, and returns the status of node `a`.
    fn status_at(watch: &mut Watch, state: &mut State, at: Instant) -> NodeStatus {
        let silences = watch.poll(state, at);
        state.apply(state.revision + 1, Command::Silences { at_us: 0, silences });
        state.nodes[&NodeKey::parse("tikv", "a").unwrap()].status
    }

    #[test]
    fn ttl_stretches_by_the_highest_pace_since_the_last_push() {
        let (mut state, mut watch, start) = (State::default(), Watch::default(), Instant::now());
        let at = |ms: u64| start + Duration::from_millis(ms);
        push(&mut state, 1);
        for (ms, percent) in [(0, 100), (500, 400), (600, 100)] {
            set_pace(&mut state, percent);
            watch.poll(&state, at(ms));
        }
        let mut new_leader = Watch::default();
        for (ms, expected) in [(0, NodeStatus::Up), (3_999, NodeStatus::Up), (4_000, NodeStatus::Stale)] {
            assert_eq!(status_at(&mut new_leader, &mut state.clone(), at(ms)), expected, "at {ms} ms");
        }
        for (ms, expected) in [(3_999, NodeStatus::Up), (11_999, NodeStatus::Stale), (12_000, NodeStatus::Down)] {
            assert_eq!(status_at(&mut watch, &mut state, at(ms)), expected, "at {ms} ms");
        }
        push(&mut state, 2);
        assert_eq!(status_at(&mut watch, &mut state, at(13_000)), NodeStatus::Up);
        assert_eq!(status_at(&mut watch, &mut state, at(14_000)), NodeStatus::Stale);
    }

    #[test]
    fn node_does_not_age_while_many_others_return() {
        for (per_second, expected) in [(RETURNING_MIN, NodeStatus::Up), (2, NodeStatus::Down)] {
            let (mut state, mut watch, start) = (State::default(), Watch::default(), Instant::now());
            push(&mut state, 1);
            (0..5 * per_second).for_each(|id| push_as(&mut state, &id.to_string(), 1));
            let mut status = status_at(&mut watch, &mut state, start);
            for second in 0..5 {
                (0..per_second).for_each(|id| push_as(&mut state, &(second * per_second + id).to_string(), 2));
                status = status_at(&mut watch, &mut state, start + Duration::from_secs(second as u64 + 1));
            }
            assert_eq!(status, expected);
            assert_eq!(status_at(&mut watch, &mut state, start + Duration::from_secs(8)), NodeStatus::Down);
        }
    }

    #[test]
    fn node_has_time_to_leave_a_hung_replica_but_a_flapping_one_cannot_keep_it_up() {
        for (flaps, stale_at) in [(false, 21), (true, 22)] {
            let (mut state, mut watch, start) = (State::default(), Watch::default(), Instant::now());
            push(&mut state, 1);
            let is_stale = |half_seconds: &u64| {
                let now = start + Duration::from_millis(500 * half_seconds);
                let hangs = if flaps { half_seconds % 2 == 1 } else { *half_seconds > 0 };
                watch.observe_members(BTreeSet::from_iter(hangs.then_some(2.into())), now);
                status_at(&mut watch, &mut state, now) == NodeStatus::Stale
            };
            assert_eq!((0..100).find(is_stale), Some(stale_at));
        }
    }

    #[test]
    fn node_does_not_age_while_the_leader_is_paused() {
        let (mut state, mut watch, start) = (State::default(), Watch::default(), Instant::now());
        push(&mut state, 1);
        let mut changes_at = |ms: u64| {
            let now = start + Duration::from_millis(ms);
            watch.advance(now);
            Vec::from_iter(watch.poll(&state, now).into_iter().map(|change| change.status))
        };
        for ms in [0, 500, 20_000, 20_500, 20_999] {
            assert_eq!(changes_at(ms), [], "at {ms} ms");
        }
        assert_eq!(changes_at(21_000), [NodeStatus::Stale]);
    }

    #[test]
    fn all_nodes_become_stale_then_down_when_more_ttls_expire_than_fit_in_one_batch() {
        let (mut state, mut watch, start) = (State::default(), Watch::default(), Instant::now());
        let nodes = 2 * CHANGES_MAX + 1;
        let pushes = (0..nodes).map(|number| {
            let mut node = NodeDescription::new(NodeKey::parse("tikv", &format!("n{number}")).unwrap());
            node.ttl_ms = 1_000 + number as u32 % 7;
            StampedPush::new(Push::new(node, 1, 1, Vec::new()).unwrap())
        });
        state.apply(1, Command::Pushes { received_at_us: 0, pushes: pushes.collect() });
        watch.poll(&state, start);
        let mut down = 0;
        for (at_ms, expected) in [(2_000, NodeStatus::Stale), (9_000, NodeStatus::Down)] {
            let mut found = 0;
            while watch.is_due(&state, start + Duration::from_millis(at_ms)) {
                let silences = watch.poll(&state, start + Duration::from_millis(at_ms));
                assert!(silences.len() <= CHANGES_MAX && silences.iter().all(|silence| silence.status == expected));
                found += silences.len();
                state.apply(state.revision + 1, Command::Silences { at_us: 0, silences });
            }
            assert_eq!(found, nodes);
            down = state.nodes.values().filter(|node| node.status == NodeStatus::Down).count();
        }
        assert_eq!(down, nodes);
    }
}
