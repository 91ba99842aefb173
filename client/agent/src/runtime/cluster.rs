//! Publication of a source's cluster-wide tables under a separate node that represents the monitored cluster.

use std::collections::BTreeMap;
use std::path::PathBuf;

use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;
use unum_host::Program;
use unum_sdk::{Client, Error, NodeDescription, NodeKey};

use super::feed::Feeder;
use super::file_problem::FileProblem;
use super::node_info::HostInfo;
use super::poll::Numbered;
use super::push_loop::{Node, ttl_of};
use super::settings::{self, Settings};
use super::source_state::Shared;
use super::update::FeedUpdate;
use crate::config::SettableKeys;
use crate::runtime::lease::{Kind, publisher};
use crate::source;

/// State shared by all of the agent's nodes.
#[derive(Clone)]
pub(super) struct Common {
    pub client: Client,
    pub program: Program,
    pub state_dir: Option<PathBuf>,
    /// The allowlist for `SET CONFIG`.
    pub config_keys: SettableKeys,
    pub host: HostInfo,
    pub file_problem: FileProblem,
    /// The tasks that publish cluster nodes. Shutdown waits for them to release their leases.
    pub clusters: TaskTracker,
    /// An error that ends the agent, so that its service manager restarts it.
    pub fatal_errors: mpsc::UnboundedSender<Error>,
}

/// Publishes a monitored cluster's shared tables under the cluster's name while the source's member is its leader. Then
/// releases the lease, so that the next leader's agent can take over.
pub(super) async fn publish(
    mut clusters: mpsc::Receiver<(usize, Option<source::Cluster>)>,
    sources: Vec<Numbered>,
    common: Common,
) {
    let mut running: BTreeMap<usize, Cluster> = BTreeMap::new();
    while let Some((number, cluster)) = clusters.recv().await {
        let Some(source::Cluster { node: key, tables, config }) = cluster else {
            running.remove(&number);
            continue;
        };
        let Some(source) = sources.iter().find(|source| source.number == number) else { continue };
        if running.get(&number).is_none_or(|cluster| cluster.key != key || cluster.task.is_finished()) {
            match Cluster::begin(&key, source, &common) {
                Ok(cluster) => drop(running.insert(number, cluster)),
                Err(error) => {
                    tracing::info!(node = %key, %error, "cannot publish the source's cluster-wide tables yet");
                    continue;
                }
            }
        }
        if let Some(cluster) = running.get(&number) {
            if let Some(entries) = config {
                cluster.shared.set_config(source, entries, source::Facts::new()).await;
            }
            cluster.feeder.push(FeedUpdate { tables, ..FeedUpdate::default() }).await;
        }
    }
}

/// The node that represents a monitored cluster. Dropping it releases the lease, even when its parent node stops.
struct Cluster {
    key: NodeKey,
    shared: Shared,
    feeder: Feeder,
    task: JoinHandle<()>,
    _end: DropGuard,
}

impl Cluster {
    fn begin(key: &NodeKey, source: &Numbered, common: &Common) -> Result<Self, Error> {
        let mut described = NodeDescription::new(key.clone());
        described.ttl_ms = ttl_of(source.spec.interval).as_millis().try_into().unwrap_or(u32::MAX);
        let publisher = publisher(&common.client, described, Kind::Agent, common.state_dir.as_deref())?;
        let mut node = Node::new(publisher, false);
        let feeder = node.feeder();
        let shared = Shared::default();
        let sources = vec![source.clone()];
        let of = Settings {
            sources,
            shared: shared.clone(),
            feeder: feeder.clone(),
            keys: common.config_keys.clone(),
            is_cluster: true,
        };
        settings::start(&mut node, of, common).map_err(Error::Refused)?;
        let end = CancellationToken::new();
        let ended = end.clone();
        let task = common.clusters.spawn(async move {
            if let Err(error) = node.run(ended.cancelled()).await {
                tracing::warn!(%error, "stopped publishing the source's cluster-wide tables");
            }
        });
        Ok(Self { key: key.clone(), shared, feeder, task, _end: end.drop_guard() })
    }
}
