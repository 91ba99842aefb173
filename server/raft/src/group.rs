//! A replica's handle to the Raft group.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::errors::{LinearizableReadError, RaftError};
use openraft::{BasicNode, Instant as _, ReadPolicy, ServerState, SnapshotPolicy};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;
use unum_catalog::State;
use unum_common::background::Background;
use unum_common::fault_injection::{Bug, planted};
use unum_common::tunable::Tunable;
use unum_proto::model::{Address, ClusterId, ReplicaId};
use unum_proto::pki::tls::Certificates;
use unum_storage::{DirectoryId, Identity, Store, StoreId};

use crate::applied_state::AppliedState;
use crate::cancel_safe;
use crate::error::{BarrierError, Failure, ProposeError, StartError};
use crate::health::alarm::Alarms;
use crate::health::capacity::Capacity;
use crate::health::progress::Progress;
use crate::log::compaction;
use crate::log::store::{LogStore, LogUsage};
use crate::membership::{Members, Voters};
use crate::pending_samples::PendingSamples;
use crate::read::barrier::ReadBarrier;
use crate::read::read_index::{Leader, Rounds, Route};
use crate::read::{follower_fast_path, read_index};
use crate::recovery::vote_guard::{Part, VoteGuard};
use crate::snapshot::log_pin::LogPins;
use crate::snapshot::store::SavedSnapshot;
use crate::state_machine::{Raft, StateMachine};
use crate::transport::inbound::{Inbound, LocalState};
use crate::transport::leader_check::Transfers;
use crate::transport::roster::Roster;
use crate::transport::{Channels, Network, PeerClient, Peers, roster};
use crate::types::{Metrics, ReadIndex};

/// A replica's Raft options. The server's `config` module has the defaults.
#[derive(Debug, Clone)]
pub struct Options {
    /// The initial voters and their addresses if this replica bootstrapped the cluster, otherwise empty.
    pub founders: BTreeMap<ReplicaId, String>,
    /// Heartbeat and election timing.
    pub timing: Timing,
    /// When to build a Raft snapshot, and how much log to retain.
    pub compaction: Tunable<compaction::Bounds>,
    /// The directory for temporary Raft snapshot files.
    pub scratch: PathBuf,
    /// The address to announce to peers, if any.
    pub advertise: Option<Address>,
    /// The data directory's new file system identity, if it is a copy.
    pub copied_to: Option<DirectoryId>,
    /// The certificates for mutual TLS between replicas, if enabled.
    pub certificates: Option<Certificates>,
    /// The members learned when joining or bootstrapping, used until the log has a membership.
    pub told_of: Vec<roster::Member>,
}

/// See [`Group::unreachable_after`].
const UNREACHABLE_AFTER: Duration = Duration::from_secs(3);

/// Heartbeat and election timing. Must be the same on all replicas.
#[derive(Debug, Clone, Copy)]
pub struct Timing {
    /// The interval between the leader's heartbeats.
    pub heartbeat_interval: Duration,
    /// The minimum time that a follower waits after the leader's lease expires before it campaigns.
    pub election_timeout_min: Duration,
    /// The maximum of that wait, and also the duration of the leader's lease.
    pub election_timeout_max: Duration,
}

impl Options {
    fn raft_config(&self, cluster_id: ClusterId, founds: bool) -> Result<openraft::Config, StartError> {
        let ms = |duration: Duration| duration.as_millis() as u64;
        let config = openraft::Config {
            cluster_name: cluster_id.to_string(),
            heartbeat_interval: ms(self.timing.heartbeat_interval),
            election_timeout_min: ms(self.timing.election_timeout_min),
            election_timeout_max: ms(self.timing.election_timeout_max),
            // `compaction` triggers both snapshots and purges.
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            // Without pre-vote a replica that comes back from a partition deposes a healthy leader.
            enable_pre_vote: Some(true),
            // Without the probe, a leader that lost its quorum prevents a new election. openraft's minimum is the lease
            // plus the maximum election timeout.
            quorum_loss_probe_interval: Some(2 * ms(self.timing.election_timeout_max)),
            // A leader that resumed its term after a restart could serve reads that miss writes it had acknowledged.
            // See docs/design/raft.md.
            enable_leader_restore: Some(false),
            // Otherwise `run_rejoin` enables elections after checking for a rolled-back data directory.
            enable_elect: founds,
            // A rolled-back follower has lost acknowledged entries. Resend them; `VoteGuard` keeps its votes safe.
            allow_log_reversion: Some(true),
            // A follower syncs once per message, so a lower limit keeps one with a slow disk from catching up.
            max_payload_entries: crate::log::store::READ_ENTRIES_MAX,
            ..openraft::Config::default()
        };
        config.validate().map_err(|e| StartError::Options(e.to_string()))
    }
}

/// Named background tasks that the caller must run for the lifetime of the replica.
pub type Tasks = Vec<(&'static str, futures::future::BoxFuture<'static, ()>)>;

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
    identity: Identity,
    /// A leader is considered to have lost its quorum after this long without acknowledgement.
    pub(super) quorum_within: Duration,
    pub(super) raft: Raft,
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
    /// Starts the replica from what its store holds.
    pub async fn start(options: &Options, identity: Identity, store: Store) -> Result<(Self, Tasks), StartError> {
        let Identity { cluster_id, replica, store_id } = identity;
        let (log_store, state_machine, peers) = open(replica, store_id, store.clone(), options.scratch.clone()).await?;
        let (newest, saved) = (state_machine.newest(), state_machine.saved());
        let (usage, stored_vote, logged_terms) = (log_store.usage(), log_store.stored_vote(), log_store.logged_terms());
        let channels = Channels::on(tokio::runtime::Handle::current(), options.certificates.clone());
        for member in &options.told_of {
            channels.hinted(member.to());
        }
        let (transfers, sending) = (Transfers::default(), LogPins::default());
        let network = Network::new(
            cluster_id,
            replica,
            channels.clone(),
            peers.clone(),
            transfers.clone(),
            sending.clone(),
            logged_terms.clone(),
        );
        // A replica that is bootstrapping the cluster has no earlier state to lose.
        let founds = !options.founders.is_empty() && log_store.is_new();
        let config = Arc::new(options.raft_config(cluster_id, founds)?);
        let raft = Raft::new(replica, config, network, log_store, state_machine)
            .await
            .map_err(|e| StartError::Raft(e.to_string()))?;
        // This also waits until Raft has loaded its membership.
        let is_initialized = raft.is_initialized().await.map_err(|e| StartError::Raft(e.to_string()))?;
        if !is_initialized && !options.founders.is_empty() {
            initialize(&raft, &options.founders).await?;
        }
        let peer_client = PeerClient::new(cluster_id, replica, channels.clone());
        let standing = VoteGuard::new(replica, if founds { Part::Votes } else { Part::None });
        let rounds = Rounds {
            raft: raft.clone(),
            peer_client: peer_client.clone(),
            stored_vote: stored_vote.clone(),
            logged_terms: logged_terms.clone(),
            standing: standing.clone(),
        };
        let (barrier, run_barrier) = ReadBarrier::new(replica, rounds);
        let roster = Roster::new(raft.clone(), replica, options.told_of.clone());
        for member in roster.members() {
            channels.told(member.to());
        }
        let known = LocalState {
            cluster_id,
            me: replica,
            roster: roster.clone(),
            peers: peers.clone(),
            transfers,
            peer_client: peer_client.clone(),
            stored_vote,
            logged_terms,
            standing: standing.clone(),
            scratch: options.scratch.clone(),
        };
        let inbound = Inbound::new(raft.clone(), known);
        let sources = (usage.clone(), Arc::clone(&newest));
        let compaction = compaction::run(raft.clone(), sources, (saved.clone(), sending), options.compaction.clone());
        let group = Self {
            identity,
            quorum_within: 2 * options.timing.election_timeout_max,
            raft,
            peers,
            member_at: Arc::default(),
            newest,
            barrier,
            log: usage,
            saved,
            peer_client,
            roster,
            standing,
            store,
            channels,
            advertise: Arc::new(Mutex::new(options.advertise.clone())),
            alarms: Alarms::default(),
            room: Capacity::default(),
            moves: Arc::new(Semaphore::new(1)),
            inbound,
        };
        let tasks: Tasks = vec![
            ("read barrier", Box::pin(run_barrier)),
            ("compaction", Box::pin(compaction)),
            ("rejoin", Box::pin(group.clone().run_rejoin(options.copied_to))),
            ("progress reports", Box::pin(group.clone().report_progress())),
            ("membership changes", Box::pin(group.clone().finish_changes())),
            ("clone detection", Box::pin(group.clone().watch_for_original())),
            ("observer", Box::pin(group.clone().observe())),
            ("peer stop notices", Box::pin(group.clone().act_on_eviction_notices())),
        ];
        Ok((group, tasks))
    }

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
        let mut leaders = self.raft.server_metrics();
        while leaders.borrow_and_update().current_leader.is_none_or(|leader| leader == than) {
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

    /// The time without contact after which a peer is unreachable. It spans many heartbeats to tolerate pauses.
    pub(super) fn unreachable_after(&self) -> Duration {
        UNREACHABLE_AFTER.max(2 * self.quorum_within)
    }

    /// The last known leader and its address.
    pub fn leader(&self) -> Option<Leader> {
        read_index::leader(&self.raft.metrics().borrow_watched())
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

    /// Returns a state for a linearizable read: it includes every write acknowledged before this call.
    pub async fn read_barrier(&self, deadline: Instant) -> Result<Arc<State>, BarrierError> {
        if planted(Bug::SkipBarrier) {
            return Ok(self.newest.state());
        }
        self.require_membership()?;
        let index = self.barrier.read_index(deadline).await?;
        self.wait_for_revision(index, deadline).await
    }

    /// Returns a state that includes every write acknowledged more than `staleness` ago. Reuses the last ReadIndex
    /// round if it is recent enough.
    pub async fn read_bounded(&self, staleness: Duration, deadline: Instant) -> Result<Arc<State>, BarrierError> {
        let state = self.read_stale()?;
        match self.barrier.last_round() {
            Some(round) if round.started.elapsed() <= staleness && state.revision >= round.index => Ok(state),
            _ => self.read_barrier(deadline).await,
        }
    }

    /// Returns the local state, however stale. Fails if this replica's log has diverged from the cluster's.
    pub fn read_stale(&self) -> Result<Arc<State>, BarrierError> {
        self.require_membership()?;
        Ok(self.newest.state())
    }

    fn require_membership(&self) -> Result<(), BarrierError> {
        match self.peers.contradicted_from() {
            None => Ok(()),
            Some(_) => Err(BarrierError::LeftBehind { replica: self.replica() }),
        }
    }

    /// The state of this replica at that revision or a later one.
    pub async fn wait_for_revision(&self, revision: u64, deadline: Instant) -> Result<Arc<State>, BarrierError> {
        let state = self.newest.state();
        if state.revision >= revision {
            return Ok(state);
        }
        let started = Instant::now();
        let state = tokio::time::timeout_at(deadline, self.newest.wait_for(revision)).await;
        state.map_err(|_| BarrierError::NoQuorum {
            replica: self.replica(),
            waited: started.elapsed(),
            last: format!("entry {revision} is not yet applied on this replica"),
        })
    }

    /// Signals changes to any node's desired configuration.
    pub fn config_updates(&self) -> watch::Receiver<()> {
        self.newest.config_updates()
    }

    /// On the leader: returns the read index for replica `requester`, whose stored vote has `term`. Skips the quorum round
    /// trip if the two replicas form a quorum.
    pub async fn read_index_for(&self, requester: ReplicaId, term: Option<u64>) -> Result<ReadIndex, ProposeError> {
        let confirmed = match term {
            Some(term) => follower_fast_path::read_index(&self.raft, self.replica(), requester, term).await,
            None => None,
        };
        let by = if confirmed.is_some() { "asker" } else { "majority" };
        metrics::counter!("unum_read_indexes_total", "confirmed_by" => by).increment(1);
        match confirmed {
            Some(index) => Ok(index),
            None => self.confirm_read_index().await,
        }
    }

    /// On the leader: confirms leadership with a quorum and returns the read index.
    pub async fn confirm_read_index(&self) -> Result<ReadIndex, ProposeError> {
        let linearizer =
            cancel_safe::call(&self.raft, |raft| async move { raft.get_read_linearizer(ReadPolicy::ReadIndex).await });
        let linearizer = linearizer.await.map_err(|e| match e {
            RaftError::APIError(LinearizableReadError::ForwardToLeader(to)) => {
                ProposeError::NotLeader { replica: self.replica(), leader: to.leader_id }
            }
            other => ProposeError::Unavailable(read_index::unconfirmed(&other)),
        })?;
        Ok((*linearizer.read_log_id().log_id()).into())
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
        // Server metrics change rarely, unlike the full metrics. Both channels close when Raft's task exits.
        let mut leaders = self.raft.server_metrics();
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

/// Loads and verifies the store on a blocking thread, which also contains a sled panic on a damaged file.
pub(super) async fn open(
    me: ReplicaId,
    own_store: StoreId,
    store: Store,
    scratch: PathBuf,
) -> Result<(LogStore, StateMachine, Peers), StartError> {
    let open = move || -> Result<_, unum_storage::Error> {
        let log_store = LogStore::open(store.clone())?;
        let state_machine = StateMachine::open(me, store.clone(), scratch)?;
        let (purged, applied) = (log_store.purged(), state_machine.applied());
        if applied < purged {
            return Err(unum_storage::Error::Corrupt(format!(
                "the catalog is at {applied:?} but the log starts after {purged:?}: the entries in between are missing"
            )));
        }
        Ok((log_store, state_machine, Peers::open(me, own_store, store)?))
    };
    let opened = tokio::task::spawn_blocking(open).await;
    Ok(opened.map_err(|e| unum_storage::Error::Corrupt(format!("cannot read the store: {e}")))??)
}

/// Writes the initial membership on the first start after bootstrap.
async fn initialize(raft: &Raft, members: &BTreeMap<ReplicaId, String>) -> Result<(), StartError> {
    let nodes: BTreeMap<ReplicaId, BasicNode> =
        members.iter().map(|(id, addr)| (*id, BasicNode { addr: addr.clone() })).collect();
    match raft.initialize(nodes).await {
        Ok(()) => Ok(()),
        // Another replica's vote or log entry arrived first, so the group is already initialized.
        Err(RaftError::APIError(openraft::errors::InitializeError::NotAllowed(_))) => Ok(()),
        Err(error) => Err(StartError::Raft(error.to_string())),
    }
}
