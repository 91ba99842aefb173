//! Fast path for pushes in which all of a node's tables are unchanged.
//!
//! Such a push is acknowledged without its own log entry. This is safe because the publisher has received responses to
//! all its earlier pushes, and the push is checked against a state that a quorum confirmed after it arrived. The
//! heartbeat is written later, batched across nodes, so only `received_at`, `collected_at` and the sequence number lag,
//! by `FLUSH_DELAY`.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;
use unum_common::ticker;
use unum_proto::model::{NodeKey, Push, PushOutcome};
use unum_raft::Group;

/// Delay between a node's first deferred push and the log entry that records its liveness.
const FLUSH_DELAY: Duration = Duration::from_secs(2);

/// Unchanged pushes are not latency sensitive, so those within this interval share a read barrier.
const BARRIER_INTERVAL: Duration = Duration::from_millis(25);

/// How often to check for deferred pushes that are due.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Pushes of nodes with a shorter TTL are never deferred, since the node could be marked stale meanwhile.
const TTL_MIN: Duration = Duration::from_secs(10);

/// Deferral ends `ttl / TTL_DIVISOR` after this replica's last write for a node. An acknowledged node thus has much of its
/// TTL left if the replica stops or cannot write.
const TTL_DIVISOR: u32 = 2;

/// Read barrier timeout. After it, the push takes the normal write path, which reports any error.
const STATE_TIMEOUT: Duration = Duration::from_millis(500);

/// Tracks unchanged pushes per node, to defer their log writes.
#[derive(Debug, Default)]
pub(super) struct UnchangedPushes(Mutex<BTreeMap<NodeKey, NodeActivity>>);

#[derive(Debug)]
struct NodeActivity {
    /// Pushes may be deferred until this time.
    written_until: Instant,
    /// When deferral began, and the latest deferred push.
    unwritten: Option<(Instant, Box<Push>)>,
}

impl NodeActivity {
    /// Whether a push can be deferred. It must list the same tables as the deferred push that it replaces, or neither
    /// would cover them all.
    fn may_wait(&self, push: &Push, now: Instant) -> bool {
        let is_like =
            |last: &Push| last.unchanged.iter().map(|one| &one.table).eq(push.unchanged.iter().map(|one| &one.table));
        now < self.written_until && self.unwritten.as_ref().is_none_or(|(_, last)| is_like(last))
    }
}

/// The period after a write during which a node's unchanged pushes may be deferred.
#[derive(Debug)]
pub(super) struct DeferralWindow {
    node: NodeKey,
    until: Instant,
}

impl DeferralWindow {
    /// Returns the deferral period that writing `push` would start, or `None` if it has new data or a short TTL.
    pub(super) fn by(push: &Push, now: Instant) -> Option<Self> {
        let ttl = Duration::from_millis(push.node.ttl_ms.into());
        let is_like_next = push.tables.is_empty() && ttl >= TTL_MIN;
        is_like_next.then(|| Self { node: push.node.key.clone(), until: now + ttl / TTL_DIVISOR })
    }
}

impl UnchangedPushes {
    /// Accepts an unchanged push without writing it. Returns `None` unless it is confirmed to be unchanged.
    pub(super) async fn accept(&self, group: &Group, push: &Push) -> Option<PushOutcome> {
        let newest = group.state_reader().newest();
        if !self.may_wait(push, Instant::now()) || !newest.is_repeated_by(push) {
            return None;
        }
        let seen = newest.revision;
        drop(newest);
        ticker::next(BARRIER_INTERVAL).await;
        let state = group.read_barrier(Instant::now() + STATE_TIMEOUT).await.ok()?;
        let is_repeated = state.revision == seen || state.is_repeated_by(push);
        if !is_repeated || !self.add(push, Instant::now()) {
            return None;
        }
        metrics::counter!("unum_pushes_repeated_total").increment(1);
        let refused = push.refused.clone();
        Some(PushOutcome::Accepted { revision: state.revision, duplicate: false, refused, notes: Vec::new() })
    }

    /// Starts a deferral period after a successful write.
    pub(super) fn written(&self, DeferralWindow { node, until }: DeferralWindow) {
        self.lock().entry(node).or_insert(NodeActivity { written_until: until, unwritten: None }).written_until = until;
    }

    /// Returns the node's deferred push, which must reach the log before its next one.
    pub(super) fn unwritten(&self, node: &NodeKey) -> Option<Push> {
        self.lock().get(node)?.unwritten.as_ref().map(|(_, push)| Push::clone(push))
    }

    /// Clears the node's deferred push once it is in the log.
    pub(super) fn clear_deferred(&self, node: &NodeKey) {
        if let Some(heard) = self.lock().get_mut(node) {
            heard.unwritten = None;
        }
    }

    /// Waits one tick, then takes the deferred pushes that are due.
    pub(super) async fn due(&self) -> Vec<Push> {
        ticker::next(POLL_INTERVAL).await;
        self.take_due(Instant::now())
    }

    fn may_wait(&self, push: &Push, now: Instant) -> bool {
        self.lock().get(&push.node.key).is_some_and(|heard| heard.may_wait(push, now))
    }

    /// Defers a push if allowed, and returns whether it did.
    fn add(&self, push: &Push, now: Instant) -> bool {
        let mut all = self.lock();
        let Some(heard) = all.get_mut(&push.node.key).filter(|heard| heard.may_wait(push, now)) else { return false };
        let since = heard.unwritten.as_ref().map_or(now, |(since, _)| *since);
        heard.unwritten = Some((since, Box::new(push.clone())));
        true
    }

    fn take_due(&self, now: Instant) -> Vec<Push> {
        let mut due = Vec::new();
        self.lock().retain(|_, heard| {
            if let Some((_, push)) = heard.unwritten.take_if(|(since, _)| now.duration_since(*since) >= FLUSH_DELAY) {
                due.push(*push);
            }
            heard.unwritten.is_some() || now < heard.written_until
        });
        due
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeKey, NodeActivity>> {
        self.0.lock()
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::{NodeDescription, UnchangedTable};

    use super::*;

    fn push(id: &str, sequence: u64, table: &str) -> Push {
        let unchanged = UnchangedTable { table: table.parse().unwrap(), revision: 1, collected_at_us: 1 };
        let node = NodeDescription::new(NodeKey::parse("db", id).unwrap());
        Push { unchanged: vec![unchanged], ..Push::new(node, 1, sequence, Vec::new()).unwrap() }
    }

    #[test]
    fn only_the_latest_unchanged_push_is_written_when_the_flush_delay_ends() {
        let (repeats, start) = (UnchangedPushes::default(), Instant::now());
        assert!(!repeats.add(&push("a", 1, "t"), start), "the node has no logged push");
        ["a", "b"].iter().for_each(|id| repeats.written(DeferralWindow::by(&push(id, 1, "t"), start).unwrap()));
        assert!(repeats.add(&push("a", 2, "t"), start));
        assert!(repeats.add(&push("b", 2, "t"), start + FLUSH_DELAY / 2));
        assert!(repeats.add(&push("a", 3, "t"), start + FLUSH_DELAY / 2));
        assert!(!repeats.add(&push("a", 4, "u"), start + FLUSH_DELAY / 2), "the last would be lost");
        assert!(repeats.take_due(start + FLUSH_DELAY / 2).is_empty());
        assert_eq!(repeats.take_due(start + FLUSH_DELAY), [push("a", 3, "t")]);
        let b = push("b", 1, "t").node.key;
        assert_eq!(repeats.unwritten(&b), Some(push("b", 2, "t")));
        repeats.clear_deferred(&b);
        assert!(repeats.take_due(start + 2 * FLUSH_DELAY).is_empty());
    }

    #[test]
    fn unchanged_push_is_deferred_for_at_most_half_the_node_ttl() {
        let (repeats, start) = (UnchangedPushes::default(), Instant::now());
        let ttl = Duration::from_millis(push("a", 1, "t").node.ttl_ms.into());
        repeats.written(DeferralWindow::by(&push("a", 1, "t"), start).unwrap());
        assert!(repeats.add(&push("a", 2, "t"), start + ttl / 3));
        assert!(!repeats.add(&push("a", 3, "t"), start + ttl / 2));
        assert_eq!(repeats.take_due(start + ttl).len(), 1);
        assert!(repeats.lock().is_empty(), "idle nodes are evicted");
    }
}
