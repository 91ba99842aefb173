//! The demo's replicas, on loopback ports and in a temporary directory.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::num::NonZeroU64;

use anyhow::Context;
use futures::future::{select_all, try_join_all};
use tempfile::TempDir;
use unum_host::Program;
use unum_proto::model::ReplicaId;

use crate::config::{self, Entry, File, Flags, Options};
use crate::replica::{Addresses, Listeners, Replica};
use crate::telemetry::Telemetry;

pub(super) const REPLICAS: u64 = 3;

const ANY_PORT: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

pub(super) struct Cluster {
    addresses: BTreeMap<ReplicaId, Addresses>,
    running: BTreeMap<ReplicaId, Replica>,
    entry: Entry,
    telemetry: Telemetry,
    program: Program,
    dir: TempDir,
}

impl Cluster {
    pub(super) async fn start(
        first_port: Option<u16>,
        telemetry: Telemetry,
        program: &Program,
    ) -> anyhow::Result<Self> {
        let dir = tempfile::Builder::new().prefix("unum-demo-").tempdir();
        let dir = dir.context("cannot create a temporary directory")?;
        let mut listeners = BTreeMap::new();
        let address = |offset: u16| SocketAddr::new(ANY_PORT.ip(), first_port.map_or(0, |first| first + offset));
        for (id, offset) in (1..=REPLICAS).map(ReplicaId::from).zip((0..).step_by(2)) {
            listeners
                .insert(id, Listeners::bind(address(offset), ANY_PORT, Some(ANY_PORT), address(offset + 1)).await?);
        }
        let founders = listeners.iter().map(|(id, bound)| (*id, bound.peer_addr().to_string())).collect();
        let mut cluster = Self {
            addresses: listeners.iter().map(|(id, bound)| (*id, bound.addresses())).collect(),
            running: BTreeMap::new(),
            entry: Entry::Founds { cluster_id: rand::random::<NonZeroU64>().into(), founders },
            telemetry,
            program: program.clone(),
            dir,
        };
        // A starting replica waits for its peers, so all must start together.
        let replicas = try_join_all(listeners.into_iter().map(|(id, bound)| cluster.start_replica(id, bound))).await?;
        cluster.running = cluster.addresses.keys().copied().zip(replicas).collect();
        Ok(cluster)
    }

    async fn start_replica(&self, id: ReplicaId, listeners: Listeners) -> anyhow::Result<Replica> {
        // The addresses in the flags are unused, because the listeners are already bound.
        let flags = Flags::new(id, self.dir.path().join(id.to_string()), ANY_PORT, ANY_PORT);
        let options = Options { entry: self.entry.clone(), ..config::build(flags, File::default())? };
        Replica::start(options, listeners, self.telemetry.clone(), &self.program, &|_| {}).await
    }

    pub(super) fn endpoint(&self, id: ReplicaId) -> String {
        self.addresses[&id].clients.to_string()
    }

    pub(super) fn endpoints(&self) -> Vec<String> {
        self.addresses.keys().map(|id| self.endpoint(*id)).collect()
    }

    /// The console of a follower, which keeps running if the leader is stopped.
    pub(super) fn console(&self) -> String {
        let leader = self.leader();
        let follower = self.addresses.iter().find(|(id, _)| Some(**id) != leader);
        format!("http://{}/", follower.expect("a cluster has one leader").1.http)
    }

    pub(super) fn leader(&self) -> Option<ReplicaId> {
        self.running.iter().find(|(_, replica)| replica.group().leads_with_majority()).map(|(id, _)| *id)
    }

    pub(super) async fn crash(&mut self, id: ReplicaId) {
        if let Some(replica) = self.running.remove(&id) {
            replica.crash().await;
        }
    }

    /// Starts a stopped replica from its data directory, on its earlier ports.
    pub(super) async fn restart(&mut self, id: ReplicaId) -> anyhow::Result<()> {
        let Addresses { clients, peers, mysql, http } = self.addresses[&id];
        let replica = self.start_replica(id, Listeners::bind(clients, peers, mysql, http).await?).await?;
        self.running.insert(id, replica);
        Ok(())
    }

    /// Waits for a fatal error of a running replica.
    pub(super) async fn failed(&self) -> anyhow::Error {
        select_all(self.running.values().map(|replica| Box::pin(replica.failed()))).await.0.context("a replica failed")
    }

    pub(super) async fn stop(self) -> anyhow::Result<()> {
        try_join_all(self.running.into_values().map(Replica::stop_without_transfer)).await?;
        self.dir.close().context("the temporary directory cannot be removed")
    }
}
