//! Starts a whole replica, as `unumd serve --insecure` does, but on a given storage engine.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;

use metrics_exporter_prometheus::PrometheusBuilder;
use unum_host::Program;
use unum_host::log_writer::LogLines;
use unum_proto::model::ReplicaId;
use unum_raft::Group;
use unum_storage::Engine;

use crate::config::{self, Flags, Options};
use crate::replica::{Listeners, Replica};
use crate::telemetry::Telemetry;

/// The port for gRPC clients.
pub const CLIENT_PORT: u16 = 7400;
/// The port for other replicas.
pub const PEER_PORT: u16 = CLIENT_PORT + config::PEER_PORT;
const HTTP_PORT: u16 = 7401;

/// What distinguishes one replica's command line.
#[derive(Debug, Clone)]
pub struct Launch {
    /// `--id`
    pub id: ReplicaId,
    /// The address of all listeners.
    pub ip: Ipv4Addr,
    /// `--data-dir`
    pub data_dir: PathBuf,
    /// `--initial-cluster`
    pub initial_cluster: Option<String>,
    /// `--join`
    pub join: Option<String>,
    /// The text of the configuration file.
    pub settings: String,
    /// The store.
    pub engine: Arc<dyn Engine>,
}

/// What all replicas of a program share. Creating it reads the CPU's own clock, so do that before a simulation starts.
#[derive(Debug, Clone)]
pub struct Launcher(Telemetry);

impl Launcher {
    /// The replicas record no metrics.
    pub fn new() -> std::io::Result<Self> {
        let metrics = PrometheusBuilder::new().build_recorder().handle();
        Ok(Self(Telemetry { metrics, log: LogLines::to(std::io::sink())? }))
    }

    /// Returns once the replica is serving.
    pub async fn start(&self, launch: Launch) -> anyhow::Result<RunningReplica> {
        let Launch { id, ip, data_dir, initial_cluster, join, settings, engine } = launch;
        let flags = Flags::new(id, data_dir, SocketAddr::from((ip, CLIENT_PORT)), SocketAddr::from((ip, HTTP_PORT)));
        let flags = Flags { initial_cluster, join, insecure: true, ..flags };
        let options = Options { engine: Some(engine), ..config::build(flags, toml::from_str(&settings)?)? };

        let Options { listen, peer_listen, mysql_listen, http_listen, .. } = options;
        let listeners = Listeners::bind(listen, peer_listen, mysql_listen, http_listen).await?;
        // Without a helper process, the replica's `node_info` does not describe the real host.
        let helper = Program::at("/nonexistent");
        Replica::start(options, listeners, self.0.clone(), &helper, &|_| {}).await.map(RunningReplica)
    }
}

/// A replica that a [`Launcher`] has started.
#[derive(Debug)]
pub struct RunningReplica(Replica);

impl RunningReplica {
    /// Its Raft group.
    pub fn group(&self) -> &Group {
        self.0.group()
    }

    /// Waits for the error with which `unumd` would exit.
    pub async fn failed(&self) -> anyhow::Error {
        self.0.failed().await
    }

    /// Shuts down as after `SIGTERM`.
    pub async fn stop(self) -> anyhow::Result<()> {
        self.0.stop().await
    }
}
