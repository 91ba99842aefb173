//! The replicas, each a process on a host of its own.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use rand::Rng;
use tokio::sync::oneshot;
use tokio::time::Instant;
use unum_chaos_tests::harness::cluster::until;
use unum_client::{Client, Error};
use unum_proto::model::{FeatureLevel, ReplicaId};
use unum_server::test_support::simulated::{CLIENT_PORT, Launch, Launcher, PEER_PORT, RunningReplica};
use unum_sim_kernel::{Host, Link, Process};
use unum_storage::DataDir;

use crate::disk::Disk;
use crate::observer::Observer;
use crate::trace;

/// The longest time for which the observer misses a new leader without a new state.
const OBSERVE_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(crate) struct Replica {
    pub(crate) host: Host,
    pub(crate) disk: Arc<Disk>,
    launch: Launch,
    running: Option<(Process, oneshot::Sender<()>)>,
    /// Set when its removal is requested. It may then exit with an error.
    is_leaving: Arc<AtomicBool>,
}

#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) observer: Observer,
    replicas: BTreeMap<u64, Replica>,
    last_id: u64,
    launcher: Launcher,
    settings: String,
}

impl Cluster {
    /// Starts a cluster without history, whose samples and rules would take most of the real time.
    pub(crate) async fn start(
        launcher: Launcher,
        size: u8,
        level: FeatureLevel,
        settings: &str,
    ) -> anyhow::Result<Self> {
        tracing::info!("starting {size} replicas at feature level {level} with {settings:?}");
        let (observer, replicas) = Default::default();
        let mut cluster = Self { observer, replicas, last_id: 0, launcher, settings: settings.to_owned() };
        let founders: BTreeMap<ReplicaId, String> = (1..=size)
            .map(|number| (u64::from(number).into(), format!("{}:{PEER_PORT}", Self::host(number).0)))
            .collect();
        let listed = Vec::from_iter(founders.iter().map(|(id, address)| format!("{id}={address}"))).join(",");

        let cluster_id = rand::random::<NonZeroU64>().into();
        for number in 1..=size {
            let id = cluster.add(Self::host(number));
            let Replica { launch, disk, .. } = cluster.replicas.get_mut(&id).context("it was added")?;
            launch.initial_cluster = Some(listed.clone());
            // Only this way can a new cluster start below the newest level.
            let mut data_dir = DataDir::open_on(&launch.data_dir, disk.clone())?;
            data_dir.claim(cluster_id, id.into(), &founders, Some(level)).await?;
        }
        cluster.ids().into_iter().for_each(|id| cluster.launch(id));

        let client = cluster.client()?;
        until("the cluster starts", async || client.query("ALTER HISTORY OFF").await.ok()).await?;
        Ok(cluster)
    }

    pub(crate) fn host(number: u8) -> Host {
        Host(Ipv4Addr::new(192, 0, 2, number))
    }

    fn add(&mut self, host: Host) -> u64 {
        self.last_id += 1;
        let (id, disk) = (self.last_id, Arc::new(Disk::new()));
        let launch = Launch {
            id: id.into(),
            ip: host.0,
            data_dir: format!("replica-{id}").into(),
            initial_cluster: None,
            join: None,
            settings: self.settings.clone(),
            engine: disk.clone(),
        };
        self.replicas.insert(id, Replica { host, disk, launch, running: None, is_leaving: Arc::default() });
        id
    }

    /// Starts a replica with an empty disk, which joins through `member`. Returns its ID.
    pub(crate) fn join(&mut self, host: Host, member: u64) -> u64 {
        let id = self.add(host);
        self.replica_mut(id).launch.join = Some(self.endpoint(member));
        self.launch(id);
        id
    }

    pub(crate) fn expect_removal(&self, id: u64) {
        self.replica(id).is_leaving.store(true, Ordering::Relaxed);
    }

    /// Ends a replica that has been removed.
    pub(crate) fn forget(&mut self, id: u64) {
        if let Some((process, _)) = self.replicas.remove(&id).and_then(|replica| replica.running) {
            process.kill();
        }
    }

    pub(crate) fn ids(&self) -> Vec<u64> {
        self.replicas.keys().copied().collect()
    }

    pub(crate) fn hosts(&self) -> Vec<Host> {
        self.replicas.values().map(|replica| replica.host).collect()
    }

    pub(crate) fn follower(&self) -> anyhow::Result<u64> {
        let leader = self.observer.leader().context("no leader")?;
        self.ids().into_iter().find(|id| *id != leader).context("no follower")
    }

    /// Sets the links between a replica and all others, in both directions.
    pub(crate) fn set_peer_links(&self, id: u64, link: Link) {
        let host = self.replica(id).host;
        for peer in self.hosts().into_iter().filter(|peer| *peer != host) {
            host.set_link(peer, link);
            peer.set_link(host, link);
        }
    }

    pub(crate) fn replica(&self, id: u64) -> &Replica {
        &self.replicas[&id]
    }

    fn replica_mut(&mut self, id: u64) -> &mut Replica {
        self.replicas.get_mut(&id).expect("a replica of the cluster")
    }

    /// Its process, unless that has ended.
    pub(crate) fn process(&self, id: u64) -> Option<Process> {
        self.replica(id).running.as_ref().map(|(process, _)| *process).filter(|process| process.is_alive())
    }

    pub(crate) fn endpoint(&self, id: u64) -> String {
        format!("{}:{CLIENT_PORT}", self.replica(id).host.0)
    }

    pub(crate) fn endpoints(&self) -> Vec<String> {
        self.replicas.keys().map(|id| self.endpoint(*id)).collect()
    }

    pub(crate) fn client(&self) -> Result<Client, Error> {
        Client::builder(self.endpoints()).build()
    }

    /// Starts a replica's process, unless it runs.
    pub(crate) fn launch(&mut self, id: u64) {
        if self.process(id).is_some() {
            return;
        }
        let (launcher, observer) = (self.launcher.clone(), self.observer.clone());
        let replica = self.replica_mut(id);
        let (launch, is_leaving) = (replica.launch.clone(), Arc::clone(&replica.is_leaving));
        let (stop, stopping) = oneshot::channel();

        let main = move || {
            let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
            let runtime = runtime.expect("a simulated runtime");
            if let Err(error) = runtime.block_on(serve(launcher, launch, observer, stopping))
                && !is_leaving.load(Ordering::Relaxed)
            {
                trace::report(format!("replica {id} has exited: {error:#}"));
            }
            runtime.shutdown_background();
        };
        replica.host.power_on();
        replica.running = Some((Process::spawn(&format!("replica {id}"), replica.host, main), stop));
    }

    /// Kills a replica, whose disk loses unsynced writes.
    pub(crate) fn kill(&mut self, id: u64, random: &mut impl Rng) {
        let replica = self.replica_mut(id);
        if let Some((process, _)) = replica.running.take() {
            process.kill();
            tracing::info!("replica {id} is killed, and loses {} writes", replica.disk.crash(random));
        }
    }

    /// Stops a replica gracefully.
    pub(crate) async fn stop(&mut self, id: u64) -> anyhow::Result<()> {
        let Some((process, stop)) = self.replica_mut(id).running.take() else { return Ok(()) };
        drop(stop);
        until("the replica has stopped", async || (!process.is_alive()).then_some(())).await
    }

    /// Waits until every replica has applied all that any has applied now.
    pub(crate) async fn catch_up(&self) -> anyhow::Result<()> {
        let revision = self.observer.state().revision;
        let have_all = || self.replicas.keys().all(|id| self.observer.revision_of(*id) >= revision);
        until("all replicas have caught up", async || have_all().then_some(())).await
    }
}

async fn serve(
    launcher: Launcher,
    launch: Launch,
    observer: Observer,
    mut stopping: oneshot::Receiver<()>,
) -> anyhow::Result<()> {
    let replica = tokio::select! {
        replica = launcher.start(launch) => replica?,
        _ = &mut stopping => return Ok(()),
    };
    tokio::select! {
        error = replica.failed() => return Err(error),
        () = observe(&replica, &observer) => {}
        _ = stopping => {}
    }
    replica.stop().await
}

/// Never returns.
async fn observe(replica: &RunningReplica, observer: &Observer) {
    let group = replica.group();
    loop {
        let (state, members) = (group.state_reader().newest(), group.members());
        let next = state.revision + 1;
        let leads_in = (members.leader == Some(group.replica())).then_some(members.term);
        observer.observe(group.replica().into(), leads_in, state);
        // The next round reads the state in either case.
        let _ = group.wait_for_revision(next, Instant::now() + OBSERVE_INTERVAL).await;
    }
}
