//! Opens a replica's store, and starts Raft and its background tasks.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use openraft::errors::RaftError;
use openraft::{BasicNode, SnapshotPolicy};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use unum_common::runtime::run_on;
use unum_common::tunable::Tunable;
use unum_proto::model::{Address, ClusterId, ReplicaId};
use unum_proto::pki::tls::Certificates;
use unum_storage::{DirectoryId, Identity, Store, StoreId};

use super::Group;
use super::leadership::Leadership;
use crate::error::StartError;
use crate::health::alarm::Alarms;
use crate::health::capacity::Capacity;
use crate::log::compaction;
use crate::log::store::LogStore;
use crate::read::barrier::ReadBarrier;
use crate::read::read_index::Rounds;
use crate::recovery::vote_guard::{Part, VoteGuard};
use crate::snapshot::log_pin::LogPins;
use crate::state_machine::{ApplyThread, Raft, StateMachine};
use crate::transport::inbound::{Inbound, LocalState};
use crate::transport::leader_check::Transfers;
use crate::transport::roster::Roster;
use crate::transport::{Channels, Network, PeerClient, Peers, roster};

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
            // A restarted leader would campaign at once, before the check for a rolled-back data directory.
            enable_leader_restore: Some(false),
            // Only a bootstrapping replica starts with elections enabled. On other replicas, `run_rejoin` enables them
            // after checking for a rolled-back data directory.
            enable_elect: founds,
            // A rolled-back follower has lost acknowledged entries. Resend them; `VoteGuard` keeps its votes safe.
            allow_log_reversion: Some(true),
            // Use large batches: a follower syncs once per message, so small batches would keep a follower with a slow
            // disk from catching up.
            max_payload_entries: crate::log::store::READ_ENTRIES_MAX,
            ..openraft::Config::default()
        };
        config.validate().map_err(|e| StartError::Options(e.to_string()))
    }
}

/// Named background tasks that the caller must run for the lifetime of the replica.
pub type Tasks = Vec<(&'static str, BoxFuture<'static, ()>)>;

/// What the process provides to Raft.
#[derive(Debug)]
pub struct Resources {
    /// Runs Raft, its connections and its [`Tasks`]. The read barrier and its connection stay on the caller's runtime,
    /// with the queries. The state machine starts a thread of its own.
    pub runtime: Handle,
    /// The memory that the process may use, which bounds a received Raft snapshot.
    pub memory_limit_bytes: fn() -> u64,
}

impl Resources {
    const TEST_MEMORY_BYTES: u64 = 4 * 1024 * 1024 * 1024;

    /// Starts the replica from what its store holds.
    // An `async fn` is compiled in each crate that polls it. The box keeps openraft's core in this one.
    pub fn start(
        self,
        options: Options,
        identity: Identity,
        store: Store,
    ) -> BoxFuture<'static, Result<(Group, Tasks), StartError>> {
        let starting = Group::start_here(options, identity, store, Handle::current(), self.memory_limit_bytes);
        Box::pin(run_on(self.runtime, Box::pin(starting)))
    }
}

impl Group {
    /// For tests: starts the replica from what its store holds, on the current runtime.
    pub async fn start(options: &Options, identity: Identity, store: Store) -> Result<(Self, Tasks), StartError> {
        let resources = Resources { runtime: Handle::current(), memory_limit_bytes: || Resources::TEST_MEMORY_BYTES };
        resources.start(options.clone(), identity, store).await
    }

    /// openraft spawns its tasks on the runtime that polls this future.
    async fn start_here(
        options: Options,
        identity: Identity,
        store: Store,
        readers: Handle,
        memory_limit_bytes: fn() -> u64,
    ) -> Result<(Self, Tasks), StartError> {
        let Identity { cluster_id, replica, store_id } = identity;
        let (log_store, state_machine, peers) = open(replica, store_id, store.clone(), options.scratch.clone()).await?;
        let (newest, saved) = (state_machine.newest(), state_machine.saved());
        let (usage, stored_vote, logged_terms) = (log_store.usage(), log_store.stored_vote(), log_store.logged_terms());
        let channels = Channels::on(Handle::current(), options.certificates.clone()).reading_on(readers);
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
        let state_machine = ApplyThread::start(state_machine)
            .map_err(|e| StartError::Raft(format!("cannot start the state machine's thread: {e}")))?;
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
        let leadership_changes = Leadership::changes(&raft);
        let rounds = Rounds {
            raft: raft.clone(),
            leadership_changes: leadership_changes.clone(),
            peer_client: peer_client.clone(),
            stored_vote: stored_vote.clone(),
            logged_terms: logged_terms.clone(),
            standing: standing.clone(),
        };
        let (barrier, run_barrier) = ReadBarrier::new(replica, rounds);
        let roster = Roster::new(raft.clone(), replica, options.told_of.clone());
        for member in roster.members() {
            channels.set_address(member.to());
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
            memory_limit_bytes,
        };
        let inbound = Inbound::new(raft.clone(), known);
        let sources = (usage.clone(), Arc::clone(&newest));
        let (bounds, is_short_of_disk) = (options.compaction.clone(), Tunable::new(false));
        let compaction =
            compaction::run(raft.clone(), sources, (saved.clone(), sending), bounds, is_short_of_disk.clone());
        let group = Self {
            is_short_of_disk,
            identity,
            quorum_within: 2 * options.timing.election_timeout_max,
            raft,
            leadership_changes,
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
            node_writes: Default::default(),
            moves: Arc::new(Semaphore::new(1)),
            inbound,
        };
        let tasks: Tasks = vec![
            ("compaction", Box::pin(compaction)),
            ("node writes", Box::pin(group.clone().write_for_nodes())),
            ("rejoin", Box::pin(group.clone().run_rejoin(options.copied_to))),
            ("progress reports", Box::pin(group.clone().report_progress())),
            ("membership changes", Box::pin(group.clone().finish_changes())),
            ("clone detection", Box::pin(group.clone().watch_for_original())),
            ("observer", Box::pin(group.clone().observe())),
            ("peer stop notices", Box::pin(group.clone().act_on_eviction_notices())),
        ];
        let mut placed: Tasks = vec![("read barrier", Box::pin(run_barrier))];
        for (name, task) in tasks {
            placed.push((name, Box::pin(run_on(Handle::current(), task))));
        }
        Ok((group, placed))
    }
}

/// Loads and verifies the store on a blocking thread, which also contains a sled panic on a damaged file.
pub(crate) async fn open(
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

#[cfg(test)]
mod tests {
    use unum_catalog::Proposal;
    use unum_common::runtime::DedicatedRuntime;
    use unum_storage::MemoryEngine;

    use super::*;

    #[tokio::test]
    async fn raft_elects_and_commits_while_the_callers_runtime_is_blocked() {
        let ms = Duration::from_millis;
        let bounds = compaction::Bounds {
            snapshot_entries: 100,
            snapshot_bytes: 1 << 20,
            kept_entries: 100,
            kept_bytes: 1 << 20,
        };
        let options = Options {
            founders: BTreeMap::from([(1.into(), "127.0.0.1:1".to_owned())]),
            timing: Timing {
                heartbeat_interval: ms(100),
                election_timeout_min: ms(300),
                election_timeout_max: ms(600),
            },
            compaction: Tunable::new(bounds),
            scratch: std::env::temp_dir(),
            advertise: None,
            copied_to: None,
            certificates: None,
            told_of: Vec::new(),
        };
        let (cluster_id, store_id) = (ClusterId::from_u64(1).unwrap(), StoreId::from_u64(1).unwrap());
        let identity = Identity { cluster_id, replica: 1.into(), store_id };
        let store = Store::start(Arc::new(MemoryEngine::default())).unwrap();
        let thread = DedicatedRuntime::start("test").unwrap();
        let resources = Resources { runtime: thread.handle(), memory_limit_bytes: || Resources::TEST_MEMORY_BYTES };
        let (group, _tasks) = resources.start(options, identity, store).await.unwrap();

        let (committed, has_committed) = std::sync::mpsc::channel();
        thread.handle().spawn(async move {
            let proposal = Proposal::set_level(0, unum_proto::model::FeatureLevel::V2);
            while group.propose(&proposal).await.is_err() {
                tokio::time::sleep(ms(10)).await;
            }
            committed.send(()).unwrap();
        });
        has_committed.recv_timeout(Duration::from_secs(60)).unwrap();
    }
}
