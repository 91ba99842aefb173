//! Replica bootstrap: verifies the data directory's identity, or assigns one by creating or joining a cluster.
//!
//! The protocol by which the initial members create a cluster is in `unum_service::cluster::init`.

pub(crate) mod auto_id;
pub(crate) mod join;
mod ownership;
pub(crate) mod restore;
mod restore_history;
mod restore_target;

use std::collections::BTreeMap;

use anyhow::bail;
use tokio::runtime::Handle;
use unum_common::tasks::TaskGroup;
use unum_frontend::grpc::{self, PortRole};
use unum_frontend::http::{self, Trusted};
use unum_frontend::listener::Listener;
use unum_frontend::mysql;
use unum_proto::model::{FeatureLevel, ReplicaId};
use unum_raft::transport::{BootstrapClient, Channels};
use unum_raft::{DurableState, KnownMember};
use unum_sdk::Invalid;
use unum_service::cluster::init::InitialMember;
use unum_storage::{DataDir, Identity};

use crate::bootstrap::join::SeedMember;
use crate::config::{Entry, Options};
use crate::telemetry::Telemetry;

/// The listeners and hooks that a replica uses while waiting for bootstrap.
pub(crate) struct Waiting<'a> {
    /// The client gRPC listener.
    pub clients: &'a Listener,
    /// The peer listener.
    pub peers: &'a Listener,
    /// The MySQL listener, if enabled.
    pub mysql: Option<&'a Listener>,
    /// The HTTP listener, for health probes.
    pub http: &'a Listener,
    /// Telemetry for the HTTP endpoints.
    pub telemetry: &'a Telemetry,
    /// Called with a description of what the replica is waiting for.
    pub told: &'a (dyn Fn(String) + Sync),
}

/// Waits until the replica belongs to a cluster. Returns the data directory's identity, assigning one if it is new, and
/// the known members.
///
/// # Errors
/// If the directory belongs to another replica, or no cluster can be joined.
pub(crate) async fn admit(
    options: &Options,
    data_dir: &mut DataDir,
    waiting: Waiting<'_>,
) -> anyhow::Result<(Identity, Vec<KnownMember>)> {
    let nobody = BTreeMap::new();
    if let Some(identity) = data_dir.identity_of(options.id)? {
        let founders = data_dir.founders()?;
        if !founders.is_empty() && DurableState::committed_in(&data_dir.store, None)?.last == (0, 0) {
            founder(options, &founders).check_members_can_join(identity.cluster_id).await?;
        }
        // The local log may have no membership yet if the cluster was just bootstrapped.
        let named = match &options.entry {
            Entry::Founder { founders } => founders.iter().map(|(id, addr)| voter(*id, addr)).collect(),
            Entry::Founds { .. } | Entry::Joiner { .. } | Entry::Returns => Vec::new(),
        };
        return Ok((identity, named));
    }
    match &options.entry {
        Entry::Founds { cluster_id, founders } => {
            Ok((data_dir.claim(*cluster_id, options.id, founders, Some(FeatureLevel::NEWEST)).await?, Vec::new()))
        }
        Entry::Joiner { endpoint, advertise } => {
            let (cluster_id, members) = join::group_at(SeedMember::new(endpoint, options)).await?;
            // Check before claiming the directory, so that it can be reused with another ID.
            join::check_id_is_free(options.id, advertise, &members)?;
            Ok((data_dir.claim(cluster_id, options.id, &nobody, None).await?, members))
        }
        Entry::Founder { founders } => wait_for_bootstrap(options, founders, data_dir, waiting).await,
        Entry::Returns => Err(Invalid::new(
            format!("data directory {} is not initialized and no cluster is specified", options.data_dir.display()),
            "to restart a replica, correct --data-dir; for a new one, pass --initial-cluster to bootstrap a cluster, \
             --join to join a running cluster, or --single to run one replica",
        )
        .into()),
    }
}

fn voter(replica: ReplicaId, addr: &str) -> KnownMember {
    KnownMember { replica, addr: addr.to_owned(), votes: true }
}

fn founder(options: &Options, founders: &BTreeMap<ReplicaId, String>) -> InitialMember {
    let channels = Channels::on(Handle::current(), options.certificates.clone());
    InitialMember::new(options.id, founders.clone(), BootstrapClient::new(channels))
}

/// Waits until the initial members have bootstrapped the cluster.
async fn wait_for_bootstrap(
    options: &Options,
    founders: &BTreeMap<ReplicaId, String>,
    data_dir: &mut DataDir,
    Waiting { clients, peers, mysql, http, telemetry, told: announce }: Waiting<'_>,
) -> anyhow::Result<(Identity, Vec<KnownMember>)> {
    let id = options.id;
    if !founders.contains_key(&id) {
        let ids: Vec<_> = founders.keys().map(ReplicaId::to_string).collect();
        let wrong = format!("--id {id} is not a member of --initial-cluster, which has {}", ids.join(", "));
        return Err(Invalid::new(
            wrong,
            "use one of those ids, add this id to the list, or pass --join to join a running cluster",
        )
        .into());
    }
    if let Some(peer_address) = options.corrected_peer_address(&founders[&id]) {
        return Err(Invalid::new(
            format!("--initial-cluster specifies the client port of replica {id} ({})", founders[&id]),
            format!("use its peer port, {id}={peer_address}, and likewise for the other replicas"),
        )
        .into());
    }
    let founder = founder(options, founders);
    let tasks = TaskGroup::default();
    for (name, listener, asks) in [("gRPC", clients, PortRole::Clients), ("peers", peers, PortRole::Peers)] {
        let (listener, serving, stop) = (listener.again()?, founder.clone(), tasks.stopping());
        tasks.spawn_graceful(name, async move {
            if let Err(error) = grpc::serve_founder(listener, asks, serving, stop).await {
                tracing::error!(%error, "the gRPC server failed");
            }
        });
    }
    if let Some(mysql) = mysql {
        tasks.spawn_graceful("MySQL", mysql::serve_founder(mysql.again()?, founder.clone(), tasks.stopping()));
    }
    let (listener, serving, metrics) = (http.again()?, founder.clone(), telemetry.metrics.clone());
    let trusted = Trusted::new(options.certificates.is_some(), &options.metrics_from);
    tasks.spawn_graceful("HTTP", http::serve_founder(listener, serving, metrics, trusted, tasks.stopping()));
    let (client_addr, peer_addr, http_addr) = (clients.addr(), peers.addr(), http.addr());
    tracing::info!(%client_addr, %peer_addr, %http_addr, "{}", founder.waiting_message());
    announce(founder.waiting_message());
    let group = tokio::select! {
        group = founder.group() => group?,
        why = tasks.died() => bail!(why),
    };
    // Claiming the directory commits this replica to the cluster.
    let identity = data_dir.claim(group.cluster_id, id, &group.founders, group.initial_level).await?;
    founder.kept(&group).await;
    tasks.stop().await;
    tracing::info!(cluster = %group.cluster_id, "cluster bootstrapped");
    Ok((identity, group.members))
}
