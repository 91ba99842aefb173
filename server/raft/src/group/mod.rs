//! A replica's handle to the Raft group.

pub(crate) mod leadership;
mod reads;
mod start;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::{Instant as _, ServerState};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use unum_catalog::State;
use unum_common::background::Background;
use unum_common::tunable::Tunable;
use unum_proto::model::{Address, ClusterId, ReplicaId};
use unum_storage::{Identity, Store};

use self::leadership::Leadership;
pub(crate) use self::start::open;
pub use self::start::{Options, Resources, Tasks, Timing};
use crate::applied_state::AppliedState;
use crate::error::{Failure, ProposeError};
use crate::health::alarm::Alarms;
use crate::health::capacity::Capacity;
use crate::health::progress::Progress;
use crate::log::store::LogUsage;
use crate::membership::{Members, Voters};
use crate::node_writes::NodeWrites;
use crate::pending_samples::PendingSamples;
use crate::read::barrier::ReadBarrier;
use crate::read::read_index;
use crate::read::read_index::{Leader, Route};
use crate::recovery::vote_guard::VoteGuard;
use crate::snapshot::store::SavedSnapshot;
use crate::state_machine::Raft;
use crate::transport::inbound::Inbound;
use crate::transport::roster::Roster;
use crate::transport::{Channels, PeerClient, Peers, roster};
use crate::types::Metrics;

/// See [`Group::unreachable_after`].
const UNREACHABLE_AFTER: Duration = Duration::from_secs(3);

/// A handle for reading this replica's latest applied state.
#[derive(Debug, Clone)]
pub struct StateReader(Arc<AppliedState>);

impl StateReader {
    /// The newest state here; other replicas may be ahead.
    pub fn newest(&self) -> Arc<State> {
        self.0.state()
    }
}

/// One replica of the group. Clones are handles to the same replica.
#[derive(Clone)]
pub struct Group {
    is_short_of_disk: Tunable<bool>,
    identity: Identity,
    /// A leader is considered to have lost its quorum after this long without acknowledgement.
    pub(super) quorum_within: Duration,
    pub(super) raft: Raft,
    pub(super) leadership_changes: watch::Receiver<()>,
    pub(super) peers: Peers,
    /// One past the log index of the newest membership that had this replica; 0 before the first.
    pub(super) member_at: Arc<AtomicU64>,
    pub(super) newest: Arc<AppliedState>,
    barrier: ReadBarrier,
    log: LogUsage,
    saved: SavedSnapshot,
    pub(super) peer_client: PeerClient,
    pub(super) roster: Roster,
    pub(super) standing: VoteGuard,
    pub(super) store: Store,
    pub(super) channels: Channels,
    pub(super) advertise: Arc<Mutex<Option<Address>>>,
    pub(super) alarms: Alarms,
    pub(super) room: Capacity,
    pub(super) node_writes: NodeWrites,
    /// Allows one automatic address update at a time.
    pub(super) moves: Arc<Semaphore>,
    inbound: Inbound,
}

impl std::fmt::Debug for Group {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Group").field("replica", &self.replica()).finish_non_exhaustive()
    }
}

impl Group {
    /// This replica's id.
    pub fn replica(&self) -> ReplicaId {
        self.identity.replica
    }

    /// The id of this replica's cluster.
    pub fn cluster_id(&self) -> ClusterId {
        self.identity.cluster_id
    }

    /// The receiving side of messages from other replicas.
    pub fn inbound(&self) -> &Inbound {
        &self.inbound
    }

    /// The client for RPCs to other replicas.
    pub fn peer_client(&self) -> &PeerClient {
        &self.peer_client
    }

    /// The first log index that has not been purged.
    pub fn first_log(&self) -> u64 {
        self.raft.metrics().borrow_watched().purged.map_or(0, |purged| purged.index() + 1)
    }

    /// Bytes of the log entries that are kept, roughly.
    pub fn log_bytes(&self) -> u64 {
        self.log.bytes()
    }

    /// While disk space is short, the replica retains as little log as it can.
    pub fn set_short_of_disk(&self, is_short: bool) {
        self.is_short_of_disk.set(is_short);
    }

    /// The storage needed for the retained log and two Raft snapshots, because the next snapshot is written before the
    /// current one is deleted. Returns `None` while a snapshot is being written.
    pub fn needed_bytes(&self) -> Option<u64> {
        let snapshot = self.saved.newest().map_or(0, |newest| newest.content.bytes());
        (!self.saved.is_written()).then(|| self.log.bytes() + 2 * snapshot)
    }

    /// Returns the size in bytes of the entries after `index`, and the last log index.
    pub fn logged_after(&self, index: u64) -> (u64, u64) {
        (self.log.bytes_after(index), self.log.end().saturating_sub(1))
    }

    /// The newest state of this replica, without a barrier.
    pub fn state_reader(&self) -> StateReader {
        StateReader(Arc::clone(&self.newest))
    }

    /// The applied samples that the history writer has not finished.
    pub fn pending_samples(&self) -> &PendingSamples {
        self.newest.samples()
    }

    /// The queue for CPU-heavy jobs. Call this for each job, because the priority follows the catalog's size.
    pub fn background(&self) -> Background {
        self.newest.background()
    }

    /// The committed membership, so a change shows only once it would survive the loss of a member. Falls back to the
    /// latest membership in the log if no leader is known.
    pub fn members(&self) -> Members {
        let (progress, leader) = (self.all_progress(), self.reachable_leader());
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let decided = self.newest.membership();
        match metrics.current_leader.is_some() && decided.log_id().is_some() {
            true => Members::new(&metrics, leader, (decided.membership(), Voters::BeforeTheChange), &progress),
            false => {
                let membership = metrics.membership_config.membership();
                Members::new(&metrics, leader, (membership, Voters::BeforeTheChange), &progress)
            }
        }
    }

    /// The latest membership in the log, which may be uncommitted.
    pub(super) fn latest_members(&self) -> Members {
        let progress = self.all_progress();
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        Members::new(&metrics, metrics.current_leader, (membership, Voters::All), &progress)
    }

    fn all_progress(&self) -> Vec<Progress> {
        let mut progress = self.newest.progress().all();
        progress.retain(|progress| progress.replica != self.replica());
        progress.push(self.own_progress());
        progress
    }

    /// Whether a replica is a member, as far as this one knows.
    pub fn has_member(&self, replica: ReplicaId) -> bool {
        self.roster.votes(replica).is_some()
    }

    /// Whether `replica` is a former member. Reliable only on the leader; other logs may lack recent additions.
    pub fn has_left(&self, replica: ReplicaId) -> bool {
        self.peers.knows(replica) && !self.is_member(replica)
    }

    /// Accepts messages from `members`, learned from an operator-specified endpoint, even if the log lacks them.
    pub fn trust_members(&self, members: Vec<roster::Member>) {
        for member in &members {
            self.channels.hinted(member.to());
        }
        self.roster.vouch(members);
    }

    /// Whether this replica leads, as far as it knows.
    pub fn leads(&self) -> bool {
        self.raft.metrics().borrow_watched().state == ServerState::Leader
    }

    /// Fails with `NotLeader` unless this replica is the leader.
    pub fn require_leader(&self) -> Result<(), ProposeError> {
        match self.leads() {
            true => Ok(()),
            false => Err(self.not_leader()),
        }
    }

    /// The `NotLeader` error, with the current leader as a hint.
    pub fn not_leader(&self) -> ProposeError {
        ProposeError::NotLeader { replica: self.replica(), leader: self.leader().map(|leader| leader.replica) }
    }

    /// Waits until `look` returns a value for Raft's metrics. Returns `None` on timeout or if Raft has stopped.
    pub(super) async fn wait_for<T>(&self, time: Duration, look: impl Fn(&Metrics) -> Option<T>) -> Option<T> {
        let mut metrics = self.raft.metrics();
        let found = async {
            loop {
                let found = look(&metrics.borrow_and_update());
                if found.is_some() || metrics.changed().await.is_err() {
                    return found;
                }
            }
        };
        tokio::time::timeout(time, found).await.ok().flatten()
    }

    /// Waits for a leader other than `than`. May never return, so the caller needs a deadline.
    pub async fn wait_for_other_leader(&self, than: ReplicaId) {
        let mut leaders = self.leadership_changes.clone();
        while Leadership::current(&self.raft).leader_id.is_none_or(|leader| leader == than) {
            if leaders.changed().await.is_err() {
                // Raft has stopped, so no new leader will be reported.
                std::future::pending::<()>().await;
            }
        }
    }

    /// The leader, if it was recently in contact. Raft itself reports the last leader until another is elected.
    pub fn reachable_leader(&self) -> Option<ReplicaId> {
        let leader = self.leader()?.replica;
        let is_heard = match leader == self.replica() {
            true => self.leads_with_majority(),
            false => self.inbound.has_leader_contact(self.unreachable_after()),
        };
        is_heard.then_some(leader)
    }

    /// Whether this replica has heard from the leader, or as the leader from a quorum, within two election timeouts.
    pub fn has_quorum_contact(&self) -> bool {
        self.leads_with_majority() || self.inbound.has_leader_contact(self.quorum_within)
    }

    /// The time without contact after which a peer is unreachable. It spans many heartbeats to tolerate pauses.
    pub(super) fn unreachable_after(&self) -> Duration {
        UNREACHABLE_AFTER.max(2 * self.quorum_within)
    }

    /// The last known leader and its address.
    pub fn leader(&self) -> Option<Leader> {
        read_index::leader(&self.raft.server_metrics().borrow_watched())
    }

    /// Where to send a leader-only request. Call it once per request: the leader can change between calls, and a
    /// replica must not forward to itself.
    pub fn route(&self) -> Route {
        match self.leader() {
            Some(leader) if leader.replica == self.replica() => Route::Here,
            Some(leader) => Route::To(leader),
            None => Route::Nowhere,
        }
    }

    /// Signals changes to any node's desired configuration or kill requests. A node's stream must not wait for this.
    pub fn config_updates(&self) -> watch::Receiver<()> {
        self.newest.config_updates()
    }

    /// Whether this replica is the leader and a quorum acknowledged it within two election timeouts.
    pub fn leads_with_majority(&self) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let acked = metrics.last_quorum_acked.as_ref();
        let is_alone = || metrics.membership_config.membership().voter_ids().eq([self.replica()]);
        metrics.state == ServerState::Leader
            && (acked.is_some_and(|acked| acked.elapsed() < self.quorum_within) || is_alone())
    }

    /// On the leader: the other members that have not acknowledged it within two election timeouts.
    pub fn unresponsive_members(&self) -> BTreeSet<ReplicaId> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let others = metrics.heartbeat.iter().flatten().filter(|(id, _)| **id != metrics.id);
        let late = others.filter(|(_, acked)| acked.as_ref().is_none_or(|acked| acked.elapsed() >= self.quorum_within));
        late.map(|(id, _)| *id).collect()
    }

    /// Whether Raft answers within that time.
    pub async fn responds_within(&self, time: Duration) -> bool {
        matches!(tokio::time::timeout(time, self.raft.is_initialized()).await, Ok(Ok(_)))
    }

    /// Waits until Raft fails or this replica is evicted, and returns the cause. The process must then exit.
    pub async fn failed(&self) -> Failure {
        tokio::select! {
            why = self.raft_stopped() => Failure::Raft(why),
            stop = self.peers.stopped() => Failure::Stopped(stop),
        }
    }

    async fn raft_stopped(&self) -> String {
        let mut leaders = self.leadership_changes.clone();
        while leaders.changed().await.is_ok() {}
        match &self.raft.metrics().borrow_watched().running_state {
            Err(fatal) => fatal.to_string(),
            Ok(()) => "the raft task exited".into(),
        }
    }

    /// Stops Raft. Nothing is sent or written after.
    pub async fn shutdown(&self) {
        if let Err(error) = self.raft.shutdown().await {
            tracing::error!(%error, "raft did not shut down cleanly");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_util::group_of_one;

    /// Deadlines, disconnects and leader changes routinely cancel calls into Raft.
    #[tokio::test]
    async fn calls_after_a_cancelled_shutdown_fail_without_panicking() {
        let group = group_of_one().await;
        let mut stopping = Box::pin(group.raft.shutdown());
        assert!(futures::poll!(&mut stopping).is_pending(), "the Raft task has not been polled yet");
        drop(stopping);
        // Calls may succeed until Raft stops. After that they must fail without panicking.
        let ends = async {
            while group.raft.with_raft_state(|_| ()).await.is_ok() {}
            group.failed().await
        };
        assert!(matches!(tokio::time::timeout(Duration::from_secs(10), ends).await, Ok(Failure::Raft(_))));
    }
}
