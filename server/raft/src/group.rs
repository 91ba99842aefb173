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
use unum_storage::{Identity, Place, Store, StoreId};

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
use crate::transport::inbound::{Inbound, Known};
use crate::transport::leader_check::Transfers;
use crate::transport::roster::Roster;
use crate::transport::{Channels, Network, PeerClient, Peers, roster};
use crate::types::{Metrics, ReadIndex};

/// How a replica takes part. The defaults stand in `config`.
#[derive(Debug, Clone)]
pub struct Options {
    /// The first voters with their addresses, where this replica founded the group; none where another one did.
    pub founders: BTreeMap<ReplicaId, String>,
    /// Its times.
    pub timing: Timing,
    /// When a raft snapshot is built, and how much log stays behind it.
    pub compaction: Tunable<compaction::Bounds>,
    /// Where files are that nobody needs after the process: raft snapshots.
    pub scratch: PathBuf,
    /// Its own address as the others reach it, if it is to be told to the group.
    pub advertise: Option<Address>,
    /// Where its directory is, if it was copied there.
    pub copied_to: Option<Place>,
    /// What replicas show each other, if they do.
    pub certificates: Option<Certificates>,
    /// The members as far as it was told of them. They count until its own log names some.
    pub told_of: Vec<roster::Member>,
}

/// See [`Group::silent_after`].
const SILENT_AFTER: Duration = Duration::from_secs(3);

/// Raft's times. The same on all replicas.
#[derive(Debug, Clone, Copy)]
pub struct Timing {
    /// Between two heartbeats of the leader.
    pub heartbeat_interval: Duration,
    /// A follower stands for election this long after its leader's lease at the earliest …
    pub election_timeout_min: Duration,
    /// … and this long at the latest. It is the length of the lease, too.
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
            // `compaction` asks for both.
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            // Without pre-vote a replica that comes back from a partition deposes a healthy leader.
            enable_pre_vote: Some(true),
            // Without the probe a leader that lost its majority keeps the others from electing one. Lease and longest
            // election are the least that openraft allows.
            quorum_loss_probe_interval: Some(2 * ms(self.timing.election_timeout_max)),
            // A leader that led on after a restart could have acknowledged more than what it finds applied, and answer
            // reads without it: docs/design/raft.md.
            enable_leader_restore: Some(false),
            // Else `come_back` lets it, when it knows what this replica had.
            enable_elect: founds,
            // A directory from the past lacks what its replica had: it gets that again, and votes as if it were there.
            allow_log_reversion: Some(true),
            ..openraft::Config::default()
        };
        config.validate().map_err(|e| StartError::Options(e.to_string()))
    }
}

/// The loops that have to be run for a group, by name. Each runs as long as the replica.
pub type Tasks = Vec<(&'static str, futures::future::BoxFuture<'static, ()>)>;

/// Where readers find the newest state that this replica applied.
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
    /// A leader that no majority acknowledged for longer than this counts as one without a quorum.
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
    /// A member's address is being changed.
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
        // Who founds the group has nothing that others could remember.
        let founds = !options.founders.is_empty() && log_store.is_new();
        let config = Arc::new(options.raft_config(cluster_id, founds)?);
        let raft = Raft::new(replica, config, network, log_store, state_machine)
            .await
            .map_err(|e| StartError::Raft(e.to_string()))?;
        // Raft answers when it knows its members.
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
        let known = Known {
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
            ("rejoin", Box::pin(group.clone().come_back(options.copied_to))),
            ("progress reports", Box::pin(group.clone().report_progress())),
            ("membership changes", Box::pin(group.clone().finish_changes())),
            ("clone detection", Box::pin(group.clone().watch_for_original())),
            ("observer", Box::pin(group.clone().observe())),
            ("peer stop notices", Box::pin(group.clone().heed())),
        ];
        Ok((group, tasks))
    }

    /// This replica's id.
    pub fn replica(&self) -> ReplicaId {
        self.identity.replica
    }

    /// The cluster that it is in.
    pub fn cluster_id(&self) -> ClusterId {
        self.identity.cluster_id
    }

    /// The receiving side of messages from other replicas.
    pub fn inbound(&self) -> &Inbound {
        &self.inbound
    }

    /// The link to other replicas, whoever leads first of all.
    pub fn peer_client(&self) -> &PeerClient {
        &self.peer_client
    }

    /// The first log entry that is kept, or will be.
    pub fn first_log(&self) -> u64 {
        self.raft.metrics().borrow_watched().purged.map_or(0, |purged| purged.index() + 1)
    }

    /// Bytes of the log entries that are kept, roughly.
    pub fn log_bytes(&self) -> u64 {
        self.log.bytes()
    }

    /// Bytes that it needs of its store: of the log entries that are kept, and of two raft snapshots, for the next one is written beside the
    /// newest. None while one is written.
    pub fn needed_bytes(&self) -> Option<u64> {
        let snapshot = self.saved.newest().map_or(0, |newest| newest.content.bytes());
        (!self.saved.is_written()).then(|| self.log.bytes() + 2 * snapshot)
    }

    /// Bytes of the entries after one of the log, and the last one.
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

    /// The group as it is decided: a change has been made when the group would keep it without any of its members. Where this replica knows no
    /// leader, as its log has it.
    pub fn members(&self) -> Members {
        let (progress, leader) = (self.all_progress(), self.heard_leader());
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

    /// The group as it will be when all that is in this replica's log is decided.
    pub(super) fn members_to_be(&self) -> Members {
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

    /// Whether a replica was a member, and is none any more. Only a leader's log is sure to have whoever came last.
    pub fn has_left(&self, replica: ReplicaId) -> bool {
        self.peers.knows(replica) && !self.is_member(replica)
    }

    /// An operator's endpoint says that these are members: they may speak to this replica, whatever its log knows.
    pub fn told_of(&self, members: Vec<roster::Member>) {
        for member in &members {
            self.channels.hinted(member.to());
        }
        self.roster.vouch(members);
    }

    /// Whether this replica leads, as far as it knows.
    pub fn leads(&self) -> bool {
        self.raft.metrics().borrow_watched().state == ServerState::Leader
    }

    /// An error for what only the leader does, if this replica does not lead.
    pub fn must_lead(&self) -> Result<(), ProposeError> {
        match self.leads() {
            true => Ok(()),
            false => Err(self.not_leader()),
        }
    }

    /// What a replica that does not lead says to what only the leader does.
    pub fn not_leader(&self) -> ProposeError {
        ProposeError::NotLeader { replica: self.replica(), leader: self.leader().map(|leader| leader.replica) }
    }

    /// Waits until `look` finds something in Raft's metrics; none when the time is over, or Raft has ended.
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

    /// Returns when this replica knows a leader other than that one. It may not: whoever waits has a deadline.
    pub async fn another_leads(&self, than: ReplicaId) {
        let mut leaders = self.raft.server_metrics();
        while leaders.borrow_and_update().current_leader.is_none_or(|leader| leader == than) {
            if leaders.changed().await.is_err() {
                // Raft has ended: nobody leads any more.
                std::future::pending::<()>().await;
            }
        }
    }

    /// Who leads, if he can be heard: Raft remembers the last one for as long as it elects no other.
    pub fn heard_leader(&self) -> Option<ReplicaId> {
        let leader = self.leader()?.replica;
        let is_heard = match leader == self.replica() {
            true => self.leads_with_majority(),
            false => self.inbound.hears_leader(self.silent_after()),
        };
        is_heard.then_some(leader)
    }

    /// Who says nothing for this time is not heard: many heartbeats, and longer than a pause.
    pub(super) fn silent_after(&self) -> Duration {
        SILENT_AFTER.max(2 * self.quorum_within)
    }

    /// Who leads and where, as far as this replica knows.
    pub fn leader(&self) -> Option<Leader> {
        read_index::leader(&self.raft.metrics().borrow_watched())
    }

    /// Where what only the leader does has to go. Asked once for one decision: who leads can change between two looks, and
    /// a replica must not hand something on to itself.
    pub fn route(&self) -> Route {
        match self.leader() {
            Some(leader) if leader.replica == self.replica() => Route::Here,
            Some(leader) => Route::To(leader),
            None => Route::Nowhere,
        }
    }

    /// The state that a linearizable read beginning now may use: everything acknowledged before is in it.
    pub async fn read_barrier(&self, deadline: Instant) -> Result<Arc<State>, BarrierError> {
        if planted(Bug::SkipBarrier) {
            return Ok(self.newest.state());
        }
        self.must_be_of_the_group()?;
        let index = self.barrier.read_index(deadline).await?;
        self.wait_for_revision(index, deadline).await
    }

    /// A state that has everything that was acknowledged longer than `staleness` ago: one that a recent round vouches
    /// for, or one behind a new round.
    pub async fn read_bounded(&self, staleness: Duration, deadline: Instant) -> Result<Arc<State>, BarrierError> {
        let state = self.read_stale()?;
        match self.barrier.last_round() {
            Some(round) if round.started.elapsed() <= staleness && state.revision >= round.index => Ok(state),
            _ => self.read_barrier(deadline).await,
        }
    }

    /// The newest state here, however old it is: one that the group has had.
    pub fn read_stale(&self) -> Result<Arc<State>, BarrierError> {
        self.must_be_of_the_group()?;
        Ok(self.newest.state())
    }

    fn must_be_of_the_group(&self) -> Result<(), BarrierError> {
        match self.peers.contradicted_from() {
            None => Ok(()),
            Some(_) => Err(BarrierError::LeftBehind { replica: self.replica() }),
        }
    }

    /// The state of this replica at that revision or a later one.
    pub async fn wait_for_revision(&self, revision: u64, deadline: Instant) -> Result<Arc<State>, BarrierError> {
        let started = Instant::now();
        let state = tokio::time::timeout_at(deadline, self.newest.wait_for(revision)).await;
        state.map_err(|_| BarrierError::NoQuorum {
            replica: self.replica(),
            waited: started.elapsed(),
            last: format!("entry {revision} is not yet applied on this replica"),
        })
    }

    /// Changes whenever something else is wanted of the configuration of some node.
    pub fn config_updates(&self) -> watch::Receiver<()> {
        self.newest.config_updates()
    }

    /// On the leader: the index that a reader at replica `asker`, whose stored vote was of `term` when it asked, must have
    /// applied. A majority confirms it.
    pub async fn read_index_for(&self, asker: ReplicaId, term: Option<u64>) -> Result<ReadIndex, ProposeError> {
        let confirmed = match term {
            Some(term) => follower_fast_path::read_index(&self.raft, self.replica(), asker, term).await,
            None => None,
        };
        let by = if confirmed.is_some() { "asker" } else { "majority" };
        metrics::counter!("unum_read_indexes_total", "confirmed_by" => by).increment(1);
        match confirmed {
            Some(index) => Ok(index),
            None => self.confirm_read_index().await,
        }
    }

    /// On the leader: the index that a reader elsewhere must have applied, confirmed with a majority.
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

    /// Whether this replica leads and a majority has said so within the longest election.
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

    /// Returns when Raft has stopped by itself, or the group does not want this replica, with why: the process must
    /// not go on.
    pub async fn failed(&self) -> Failure {
        tokio::select! {
            why = self.raft_stopped() => Failure::Raft(why),
            stop = self.peers.stopped() => Failure::Stopped(stop),
        }
    }

    async fn raft_stopped(&self) -> String {
        // These change with the leader only, where the others do at each message; all end with Raft's task.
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

/// Opens what the store holds, on a thread of its own: it reads everything, and sled may panic over a broken file.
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

/// Makes the group on the first start after it was founded.
async fn initialize(raft: &Raft, members: &BTreeMap<ReplicaId, String>) -> Result<(), StartError> {
    let nodes: BTreeMap<ReplicaId, BasicNode> =
        members.iter().map(|(id, addr)| (*id, BasicNode { addr: addr.clone() })).collect();
    match raft.initialize(nodes).await {
        Ok(()) => Ok(()),
        // Another replica's vote or log came first: the group exists.
        Err(RaftError::APIError(openraft::errors::InitializeError::NotAllowed(_))) => Ok(()),
        Err(error) => Err(StartError::Raft(error.to_string())),
    }
}
