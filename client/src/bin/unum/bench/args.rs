//! The arguments of `unum bench`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use tokio::time::Instant;
use unum_sdk::{Consistency, NodeKey};

use super::load::Period;
use super::protocol::Protocol;
use crate::Connection;

/// Benchmark a running cluster and print throughput, latency and resource usage.
///
/// The benchmark first pushes node_info (and processlist, for join) for --nodes synthetic nodes of the types bench_pd,
/// bench_tidb, bench_tiflash and bench_tikv. These nodes remain in the catalog, so use a dedicated cluster.
/// The fleet and swarm workloads push nodes of the types bench_fleet and bench_swarm instead, and record only reads.
#[derive(Debug, Args)]
pub(crate) struct BenchArgs {
    /// Workload to run.
    #[arg(value_enum)]
    pub(super) work: Work,
    #[command(flatten)]
    pub(super) connection: Connection,
    /// Number of synthetic nodes, or of endpoints for fanout.
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub(super) nodes: u32,
    /// Size of one node_info row in bytes. An unpadded row is about 230 bytes.
    #[arg(long, default_value_t = 300, value_parser = clap::value_parser!(u32).range(1..=65_536))]
    pub(super) row_bytes: u32,
    /// Number of concurrent requests.
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=4096))]
    pub(super) clients: u32,
    /// Number of query clients that share a connection (gRPC, Flight SQL, etcd).
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..=4096))]
    pub(super) clients_per_connection: u32,
    /// Number of nodes that share an SDK or etcd client and its connections. The default is 1 for swarm, and 256 for
    /// the other workloads.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=4096))]
    pub(super) nodes_per_client: Option<u32>,
    /// Number of the first node, so that several processes can run one swarm (swarm).
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u32).range(0..100_000))]
    pub(super) first_node: u32,
    /// Number of services. Above 0, each node publishes a passing check for one of them (swarm).
    #[arg(long, default_value_t = 0)]
    pub(super) services: u32,
    /// Number of tables per node, in the order node_info, processlist, bench_labels. The key-value workload adds
    /// bench_values.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=3))]
    pub(super) tables: u8,
    /// Duration of the measurement in seconds.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub(super) seconds: u64,
    /// Time for which the load runs before the measurement.
    #[arg(long, value_name = "TIME", default_value = "2s", value_parser = duration)]
    pub(super) warm_up: Duration,
    /// Which of the replicas in --endpoints to send requests to.
    #[arg(long, value_enum, default_value_t = TargetReplica::Any)]
    pub(super) replica: TargetReplica,
    /// Read consistency: linearizable, bounded:DURATION (for example bounded:5s) or stale.
    #[arg(long, default_value = "linearizable", value_parser = crate::sql::parse_consistency)]
    pub(super) consistency: Consistency,
    /// Protocol for queries. Pushes always use gRPC. Only grpc supports authentication in the benchmark.
    #[arg(long, value_enum, default_value_t)]
    pub(super) protocol: Protocol,
    /// Total pushes per second, on a fixed schedule (push, mixed). By default, push sends each request when the
    /// previous one completes, and mixed pushes each node every 5 seconds.
    #[arg(long)]
    pub(super) rate: Option<f64>,
    /// Push identical rows every time, to simulate agents whose tables do not change (push, mixed).
    #[arg(long)]
    pub(super) unchanged: bool,
    /// Give each node its own numbers and times in node_info. By default, most columns are the same for all nodes.
    #[arg(long)]
    pub(super) distinct: bool,
    /// Queries per second, on a fixed schedule. The default is 100 for mixed and 1 for fleet, where 0 means none.
    #[arg(long)]
    pub(super) select_rate: Option<f64>,
    /// File to write (record) or to replay (fleet). Repeat it to replay several kinds of node in equal shares.
    #[arg(long, value_name = "FILE")]
    pub(super) recording: Vec<PathBuf>,
    /// Nodes that have the same statements and tables (fleet). By default, all do.
    #[arg(long, value_name = "NODES")]
    pub(super) copies: Option<std::num::NonZeroU32>,
    /// Node to record (record).
    #[arg(long, value_name = "TYPE/ID", value_parser = node_key)]
    pub(super) of_node: Option<NodeKey>,
    /// Time between two readings of a node (fleet, swarm). With 0s, fleet has --clients readings in flight at all
    /// times.
    #[arg(long, default_value = "5s", value_parser = duration)]
    pub(super) interval: Duration,
    /// Run the baseline against this PostgreSQL server instead of Unum (fleet). Drops and recreates the schema
    /// unum_bench, and opens --clients connections without TLS.
    #[arg(long, value_name = "URL")]
    pub(super) postgres: Option<String>,
    /// Run the baseline against this etcd member instead of Unum (point-select, key-value, scan, push, mixed, write).
    /// Writes one value per node under the prefix unum_bench/, without TLS.
    #[arg(long, value_name = "HOST:PORT", conflicts_with_all = ["postgres", "protocol", "replica", "tables"])]
    pub(super) etcd: Option<String>,
    /// Number of endpoints that accept requests but never respond (fanout).
    #[arg(long, default_value_t = 0)]
    pub(super) hanging: u32,
    /// Comma-separated HTTP addresses (host:port) of all replicas, used to report server resource usage per operation.
    #[arg(long, value_delimiter = ',')]
    pub(super) metrics: Vec<String>,
    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    pub(super) format: ReportFormat,
}

impl BenchArgs {
    /// A run that starts now.
    pub(super) fn period(&self) -> Period {
        let start = Instant::now();
        let measured_from = start + self.warm_up;
        Period { start, measured_from, end: measured_from + Duration::from_secs(self.seconds) }
    }
}

fn node_key(text: &str) -> Result<NodeKey, String> {
    let (node_type, id) = text.split_once('/').ok_or("expected TYPE/ID, for example mysql/db1")?;
    NodeKey::parse(node_type, id).map_err(|invalid| invalid.to_string())
}

fn duration(text: &str) -> Result<Duration, String> {
    let duration = humantime::parse_duration(text).map_err(|error| error.to_string())?;
    if duration > Duration::from_secs(3600) { Err("the limit is 1h".to_owned()) } else { Ok(duration) }
}

/// What `unum bench` does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Work {
    /// Select all columns of one node by ID, with a different ID each time.
    PointSelect,
    /// Select one value by key from a two-column table.
    KeyValue,
    /// Select all rows of cluster_node_infos.
    Scan,
    /// Compute count, average and maximum by node type.
    GroupBy,
    /// Join node_info with processlist for all nodes, grouped by node type.
    Join,
    /// Push one node_info row, for a different node each time.
    Push,
    /// Run pushes at --rate and point selects at --select-rate concurrently.
    Mixed,
    /// Update one row of the operator table bench_shards, which gets --nodes rows. Fails if a client never succeeds.
    Write,
    /// Baseline without Unum: query --nodes in-process gRPC endpoints in parallel for one row each.
    Fanout,
    /// Save the tables of one real node after each of its pushes, for fleet. The file contains the node's data.
    Record,
    /// Replay recordings as --nodes nodes, while typical queries run.
    Fleet,
    /// Run --nodes small programs, each with node_info, ten rows and the setting log.level. With --format json, also
    /// print the pushes of each second.
    Swarm,
}

/// How results are shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub(super) enum ReportFormat {
    /// Human-readable table.
    #[default]
    Table,
    /// One JSON object per line.
    Json,
}

/// The replica that receives the requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum TargetReplica {
    /// The leader.
    Leader,
    /// The first follower.
    Follower,
    /// All replicas, with connections assigned round-robin.
    Any,
}

impl Work {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::PointSelect => "point-select",
            Self::KeyValue => "key-value",
            Self::Scan => "scan",
            Self::GroupBy => "group-by",
            Self::Join => "join",
            Self::Push => "push",
            Self::Mixed => "mixed",
            Self::Write => "write",
            Self::Fanout => "fanout",
            Self::Record => "record",
            Self::Fleet => "fleet",
            Self::Swarm => "swarm",
        }
    }
}
