//! Presence: a process holds a stream open, and its closing hints at a crash long before the TTL ends.
//!
//! The catalog records each lease's latest stream. The replica that holds a stream waits briefly after the node has
//! closed it, and then proposes that the lease has lapsed. `docs/design/presence.md` gives the reasons.

pub(crate) mod handover;
mod hints;

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use unum_catalog::{LivenessChange, NodeStatus, Proposal};
use unum_common::{clock, ticker};
use unum_proto::model::{FeatureLevel, NodeKey, Principal};
use unum_proto::stored::Lapse;
use unum_proto::stored::presence_step::Kind as Step;
use unum_raft::{Group, ProposeError};

use self::handover::{HANDOVER_TIME, has_successor};
use self::hints::{Hint, Hints, TICK};
use crate::auth::principal::speaks_for;
use crate::maintenance::liveness::CHANGES_MAX;

/// How often the replica checks its own health while no hint is pending.
const IDLE_TICK: Duration = Duration::from_millis(250);

const STREAMS: &str = "unum_presence_streams";

const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Identifies a presence stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamId {
    pub node: NodeKey,
    pub epoch: u64,
    /// It increases within the epoch.
    pub number: u64,
}

/// A replica's presence streams. Clones share them.
#[derive(Debug, Clone)]
pub struct PresenceService {
    group: Group,
    hints: Arc<Mutex<Hints>>,
    has_hints: Arc<Notify>,
}

/// An open stream whose end would be a hint.
#[derive(Debug)]
pub struct WatchedStream {
    service: PresenceService,
    id: StreamId,
    opened_at: Instant,
}

impl WatchedStream {
    /// Reports that the node's side has closed the connection. Any other end of the stream says nothing about the node.
    pub fn closed_by_node(&self) {
        self.service.hints.lock().add(self.id.clone(), self.opened_at, Instant::now());
        self.service.has_hints.notify_one();
    }
}

impl Drop for WatchedStream {
    fn drop(&mut self) {
        metrics::gauge!(STREAMS).decrement(1);
    }
}

impl PresenceService {
    pub fn new(group: Group) -> Self {
        Self { group, hints: Arc::new(Mutex::new(Hints::new(Instant::now()))), has_hints: Arc::default() }
    }

    /// Makes a stream its lease's latest. Returns `None` if it is not direct or not the latest, or the lease is lost.
    pub async fn open(
        &self,
        who: &Principal,
        id: StreamId,
        is_direct: bool,
    ) -> Result<Option<WatchedStream>, ProposeError> {
        speaks_for(&self.group, who, &id.node).await?;
        self.hints.lock().cancel(&id);

        let (level, last_stream) = {
            let state = self.group.state_reader().newest();
            (state.level(), state.last_stream(&id.node, id.epoch))
        };
        level.require(FeatureLevel::V6, "presence").map_err(|why| ProposeError::Unavailable(why.to_string()))?;
        // A stream through a proxy must still supersede a direct one.
        if !is_direct && last_stream == 0 {
            return Ok(None);
        }

        let is_latest = commit(&self.group, &id.node, id.epoch, Step::Open(id.number)).await?;
        Ok((is_latest && is_direct).then(|| {
            metrics::gauge!(STREAMS).increment(1);
            WatchedStream { service: self.clone(), id, opened_at: Instant::now() }
        }))
    }

    /// Acts on the hints until the replica stops. Run it on the clients' runtime, so that a backlog there delays it too.
    pub async fn run(self) {
        let mut lapses = JoinSet::new();
        loop {
            if self.hints.lock().is_empty() {
                tokio::select! {
                    () = ticker::next(IDLE_TICK) => {}
                    () = self.has_hints.notified() => {}
                }
            } else {
                sleep(TICK).await;
            }

            let leader = self.group.leader().filter(|_| self.group.has_quorum_contact()).map(|leader| leader.replica);
            let state = self.group.state_reader().newest();
            let due = self.hints.lock().tick(&state, leader, Instant::now());
            while lapses.try_join_next().is_some() {}
            if !due.is_empty() {
                lapses.spawn(lapse(self.group.clone(), due));
            }
        }
    }
}

/// Commits a step of a lease, and returns whether it was accepted.
pub(crate) async fn commit(group: &Group, node: &NodeKey, epoch: u64, step: Step) -> Result<bool, ProposeError> {
    let proposal = Proposal::step_presence(clock::now_us(), node.clone(), epoch, step);
    let late = || ProposeError::OutcomeUnknown(format!("not committed within {} ms", PROPOSE_TIMEOUT.as_millis()));
    timeout(PROPOSE_TIMEOUT, group.propose_for_node(&proposal)).await.unwrap_or_else(|_| Err(late()))
}

/// Ends the leases of these hints. After a failure, the TTL does.
async fn lapse(group: Group, hints: Vec<Hint>) {
    let lapses = hints.iter().map(async |Hint { stream, sequence }| {
        let hands_over = has_successor(&group.state_reader().newest(), &stream.node, clock::now_us());
        let step = Step::Lapse(Lapse { sequence: *sequence, stream: stream.number, hands_over });
        let lapsed = commit(&group, &stream.node, stream.epoch, step).await;
        tracing::debug!(node = %stream.node, hands_over, ?lapsed, "the node has closed its presence stream");
        hands_over && matches!(lapsed, Ok(true))
    });
    let handed_over = hints.iter().zip(join_all(lapses).await).filter_map(|(hint, is_so)| is_so.then_some(hint));
    let handed_over = Vec::from_iter(handed_over);
    if !handed_over.is_empty() {
        sleep(HANDOVER_TIME).await;
        end_handovers(&group, &handed_over).await;
    }
}

/// Marks the nodes stale whose successors have not pushed.
async fn end_handovers(group: &Group, hints: &[&Hint]) {
    let state = group.state_reader().newest();
    let silence = |Hint { stream: StreamId { node, epoch, .. }, sequence }: &Hint| {
        let known = state.nodes.get(node)?;
        let is_silent = (known.epoch, known.sequence, known.status) == (*epoch, *sequence, NodeStatus::Up);
        let is_back = state.last_epoch(node) == *epoch && !state.has_lapsed(node, *epoch);
        let change =
            LivenessChange { node: node.clone(), epoch: *epoch, sequence: *sequence, status: NodeStatus::Stale };
        (is_silent && !is_back).then_some(change)
    };
    let silences = Vec::from_iter(hints.iter().copied().filter_map(silence));
    drop(state);

    for silences in silences.chunks(CHANGES_MAX) {
        let proposal = Proposal::silences(clock::now_us(), silences.to_vec());
        let marked = timeout(PROPOSE_TIMEOUT, group.propose_anywhere(&proposal)).await;
        tracing::debug!(?marked, "no successor has pushed in time");
    }
}
