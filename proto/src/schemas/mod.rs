//! Schemas of the tables that sources publish.
//!
//! A measurement has the same name and unit for every source. Units are seconds and bytes, with nanoseconds where a
//! column name ends in `latency` or the table comes from TiDB.

mod built_in;
#[doc(hidden)]
pub mod collectors;
#[doc(hidden)]
pub mod counters;
pub mod current;
#[cfg(feature = "full")]
#[doc(hidden)]
pub mod definition;
pub mod evidence;
#[cfg(feature = "full")]
#[doc(hidden)]
pub mod measures;
pub mod processlist;
pub mod slow_query;
pub mod statements_summary;
pub mod workload;

pub use self::built_in::is_built_in;
use self::counters::{Counters, Layout, Origin};
use crate::model::DataType;

/// A built-in table. Its schema is defined in code, and all publishers must conform to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PublishedTable {
    /// The name under which a node pushes the table. The cluster-wide table adds the prefix `cluster_`.
    pub name: &'static str,
    /// A description of the table.
    pub comment: &'static str,
    /// The columns that identify a row within one node, if any do. Empty if each node has one row. History files pair
    /// the rows of successive samples by it.
    pub key: Option<&'static [&'static str]>,
    /// Its cumulative counters, which `totals()` and `rates()` read.
    pub counters: Option<&'static Counters>,
    /// The name, type and description (including the unit) of each column.
    pub columns: &'static [(&'static str, DataType, &'static str)],
}

/// Names of the tables that an agent publishes about its host. Their columns are defined with their collectors.
pub const HOST_TABLES: [&str; 5] = ["node_info", "hardware", "load", "systeminfo", "processes"];

/// The key of `hardware` and `load`.
pub const DEVICE_KEY: &[&str] = &["device_type", "device_name", "name"];

/// The key of `systeminfo`.
pub const SYSTEM_KEY: &[&str] = &["system_type", "system_name", "name"];

/// The server's counters.
pub const STATUS: PublishedTable = PublishedTable {
    name: "status",
    comment: "Database status variables and counters",
    key: Some(&["name"]),
    counters: Some(&Counters {
        columns: &["number"],
        descriptions: &["metric", "kind", "unit", "schema_name"],
        layout: Layout::Variables,
        ..Counters::OF_SERVER
    }),
    columns: &[
        ("name", DataType::Text, "Variable name reported by the database"),
        ("value", DataType::Text, "Value as text"),
        ("number", DataType::Float64, "Value as a number; NULL if not numeric"),
        ("per_second", DataType::Float64, "Increase per second since the previous poll; NULL for gauges"),
    ],
};

/// Replication connections and their lag.
pub const REPLICATION: PublishedTable = PublishedTable {
    name: "replication",
    comment: "Replication connections and their lag",
    key: Some(&["role", "channel", "peer"]),
    counters: None,
    columns: &[
        (
            "role",
            DataType::Text,
            "Role of this node: source (the peer replicates from it) or replica (it replicates from the peer)",
        ),
        ("channel", DataType::Text, "Replication channel name, if any"),
        ("peer", DataType::Text, "Peer address"),
        ("state", DataType::Text, "Connection state"),
        ("is_running", DataType::Bool, "Whether replication is running"),
        ("lag_s", DataType::Float64, "Replication lag in seconds"),
        ("lag_bytes", DataType::UInt64, "Replication lag in bytes"),
        ("position", DataType::Text, "Replication position reported by the database"),
        ("error", DataType::Text, "Replication error"),
    ],
};

/// Open transactions.
pub const TRANSACTIONS: PublishedTable = PublishedTable {
    name: "transactions",
    comment: "Open transactions",
    key: None,
    counters: None,
    columns: &[
        ("id", DataType::Text, "Transaction ID"),
        ("session_id", DataType::UInt64, "Session ID; matches processlist.id"),
        ("user", DataType::Text, "User who owns the transaction"),
        ("state", DataType::Text, "Transaction state"),
        ("started_at", DataType::Timestamp, "Transaction start time"),
        ("seconds", DataType::Float64, "Transaction age in seconds"),
        ("isolation", DataType::Text, "Isolation level"),
        ("rows_locked", DataType::UInt64, "Rows locked"),
        ("rows_modified", DataType::UInt64, "Rows modified"),
        ("query", DataType::Text, "Current statement"),
        ("cut", DataType::Bool, "Whether any text in this row was truncated"),
    ],
};

/// Sessions waiting for locks, and their blockers.
pub const LOCK_WAITS: PublishedTable = PublishedTable {
    name: "lock_waits",
    comment: "Sessions waiting for locks, and the sessions blocking them",
    key: None,
    counters: None,
    columns: &[
        ("waiting_id", DataType::UInt64, "ID of the waiting session"),
        ("blocking_id", DataType::UInt64, "ID of the blocking session"),
        ("seconds", DataType::Float64, "Wait time in seconds"),
        ("object", DataType::Text, "Locked table or other object"),
        ("mode", DataType::Text, "Requested lock mode"),
        ("waiting_query", DataType::Text, "Waiting statement"),
        ("blocking_query", DataType::Text, "Latest statement of the blocking session, if known"),
        ("cut", DataType::Bool, "Whether any text in this row was truncated"),
    ],
};

/// The largest tables.
pub const TABLE_SIZES: PublishedTable = PublishedTable {
    name: "table_sizes",
    comment: "Largest tables, with sizes estimated by the database",
    key: Some(&["schema_name", "table_name"]),
    counters: None,
    columns: &[
        ("schema_name", DataType::Text, "Schema name"),
        ("table_name", DataType::Text, "Table name"),
        ("engine", DataType::Text, "Storage engine"),
        ("row_count", DataType::UInt64, "Estimated row count"),
        ("data_bytes", DataType::UInt64, "Data size in bytes"),
        ("index_bytes", DataType::UInt64, "Index size in bytes"),
        ("total_bytes", DataType::UInt64, "Total size in bytes, including indexes and auxiliary data"),
    ],
};

/// TiDB memory usage.
pub const MEMORY_USAGE: PublishedTable = PublishedTable {
    name: "memory_usage",
    comment: "TiDB memory usage and memory control activity",
    key: Some(&[]),
    counters: None,
    columns: &[
        ("memory_total", DataType::Int64, "Host memory in bytes"),
        ("memory_limit", DataType::Int64, "Memory limit in bytes"),
        ("memory_current", DataType::Int64, "Current memory usage in bytes"),
        ("memory_max_used", DataType::Int64, "Peak memory usage in bytes"),
        ("current_ops", DataType::Text, "Current memory control action: shrink or kill"),
        ("session_kill_last", DataType::Timestamp, "Last time a session was killed to free memory"),
        ("session_kill_total", DataType::Int64, "Sessions killed to free memory"),
        ("gc_last", DataType::Timestamp, "Time of the last garbage collection triggered by memory usage"),
        ("gc_total", DataType::Int64, "Garbage collections triggered by memory usage"),
        ("disk_usage", DataType::Int64, "Bytes spilled to disk by queries"),
        ("query_force_disk", DataType::Int64, "Queries forced to spill to disk"),
    ],
};

/// TiDB's transactions.
pub const TIDB_TRX: PublishedTable = PublishedTable {
    name: "tidb_trx",
    comment: "Open TiDB transactions, with TiDB's native columns",
    key: None,
    counters: None,
    columns: &[
        ("id", DataType::UInt64, "Transaction ID (start timestamp)"),
        ("start_time", DataType::Timestamp, "Transaction start time"),
        ("current_sql_digest", DataType::Text, "Digest of the current statement"),
        ("current_sql_digest_text", DataType::Text, "Normalized text of the current statement"),
        ("state", DataType::Text, "Transaction state: Idle, Running, LockWaiting, Committing or RollingBack"),
        ("waiting_start_time", DataType::Timestamp, "Start time of the current lock wait"),
        ("mem_buffer_keys", DataType::Int64, "Keys written to the memory buffer"),
        ("mem_buffer_bytes", DataType::Int64, "Bytes written to the memory buffer"),
        ("session_id", DataType::UInt64, "Session ID"),
        ("user", DataType::Text, "User who owns the transaction"),
        ("db", DataType::Text, "Default schema"),
        ("all_sql_digests", DataType::Text, "Digests of the transaction's statements"),
        ("related_table_ids", DataType::Text, "IDs of the tables accessed"),
        ("waiting_time", DataType::Float64, "Lock wait time in seconds"),
    ],
};

/// TiDB's deadlocks.
pub const DEADLOCKS: PublishedTable = PublishedTable {
    name: "deadlocks",
    comment: "Recent TiDB deadlocks; one row per transaction involved",
    key: None,
    counters: None,
    columns: &[
        ("deadlock_id", DataType::Int64, "Deadlock ID"),
        ("occur_time", DataType::Timestamp, "Time the deadlock was detected"),
        ("retryable", DataType::Bool, "Whether the statement can be retried"),
        ("try_lock_trx_id", DataType::UInt64, "ID of the transaction that requested the lock"),
        ("current_sql_digest", DataType::Text, "Digest of the current statement"),
        ("current_sql_digest_text", DataType::Text, "Normalized text of the current statement"),
        ("key", DataType::Text, "Key the transaction tried to lock"),
        ("key_info", DataType::Text, "Details of the key"),
        ("trx_holding_lock", DataType::UInt64, "ID of the transaction that held the lock"),
    ],
};

/// Samples of metrics.
pub const METRICS: PublishedTable = PublishedTable {
    name: "metrics",
    comment: "Samples scraped from a Prometheus endpoint",
    key: Some(&["name", "labels"]),
    counters: Some(&Counters {
        columns: &["value"],
        descriptions: &["type"],
        layout: Layout::Prometheus,
        origin: Origin::Endpoint,
        ..Counters::OF_SERVER
    }),
    columns: &[
        ("name", DataType::Text, "Metric name"),
        ("labels", DataType::Text, "Labels as JSON"),
        ("value", DataType::Float64, "Sample value; NULL if not finite"),
        ("type", DataType::Text, "Metric type: counter, gauge, histogram or summary"),
    ],
};

/// The health of PD members.
pub const PD_HEALTH: PublishedTable = PublishedTable {
    name: "pd_health",
    comment: "PD member health as seen by this member; available without a PD leader",
    key: None,
    counters: None,
    columns: &[
        ("name", DataType::Text, "Member name"),
        ("member_id", DataType::UInt64, "Member ID"),
        ("client_urls", DataType::Text, "Client URLs"),
        ("health", DataType::Bool, "Whether the member is healthy"),
    ],
};

/// The members of PD.
pub const PD_MEMBERS: PublishedTable = PublishedTable {
    name: "pd_members",
    comment: "PD members, as reported by the PD leader",
    key: None,
    counters: None,
    columns: &[
        ("name", DataType::Text, "Member name"),
        ("member_id", DataType::UInt64, "Member ID"),
        ("role", DataType::Text, "Member role: leader or follower"),
        ("client_urls", DataType::Text, "Client URLs"),
        ("peer_urls", DataType::Text, "Peer URLs"),
        ("version", DataType::Text, "PD version"),
        ("git_hash", DataType::Text, "Git commit of the build"),
        ("deploy_path", DataType::Text, "Deployment path"),
        ("leader_priority", DataType::Int64, "Leader election priority"),
        ("asked", DataType::Text, "PD member that was queried"),
        ("leader", DataType::Text, "PD leader that supplied the data"),
    ],
};

/// TiKV and TiFlash stores.
pub const PD_STORES: PublishedTable = PublishedTable {
    name: "pd_stores",
    comment: "TiKV and TiFlash stores, as reported by the PD leader",
    key: None,
    counters: None,
    columns: &[
        ("store_id", DataType::UInt64, "Store ID"),
        ("address", DataType::Text, "Store address"),
        ("status_address", DataType::Text, "Address of the status port"),
        ("state", DataType::Text, "Store state: Up, Disconnected, Down, Offline or Tombstone"),
        ("version", DataType::Text, "Store version"),
        ("labels", DataType::Text, "Labels as JSON"),
        ("capacity_bytes", DataType::UInt64, "Disk capacity in bytes"),
        ("available_bytes", DataType::UInt64, "Free disk space in bytes"),
        ("used_bytes", DataType::UInt64, "Used disk space in bytes"),
        ("leader_count", DataType::UInt64, "Number of region leaders"),
        ("region_count", DataType::UInt64, "Number of regions"),
        ("region_bytes", DataType::UInt64, "Total region size in bytes, estimated by PD"),
        ("leader_weight", DataType::Float64, "Weight for leader balancing"),
        ("region_weight", DataType::Float64, "Weight for region balancing"),
        ("started_at", DataType::Timestamp, "Store start time"),
        ("last_heartbeat_at", DataType::Timestamp, "Time of the last heartbeat to PD"),
        ("uptime_s", DataType::Float64, "Uptime in seconds at the last heartbeat"),
        ("asked", DataType::Text, "PD member that was queried"),
        ("leader", DataType::Text, "PD leader that supplied the data"),
    ],
};

/// PD's schedulers.
pub const PD_SCHEDULERS: PublishedTable = PublishedTable {
    name: "pd_schedulers",
    comment: "Region and leader schedulers, as reported by the PD leader",
    key: None,
    counters: None,
    columns: &[
        ("name", DataType::Text, "Scheduler name"),
        ("is_paused", DataType::Bool, "Whether the scheduler is paused"),
        ("asked", DataType::Text, "PD member that was queried"),
        ("leader", DataType::Text, "PD leader that supplied the data"),
    ],
};

/// Read and write load per store.
pub const PD_HOT_STORES: PublishedTable = PublishedTable {
    name: "pd_hot_stores",
    comment: "Read and write load per store, as reported by the PD leader",
    key: None,
    counters: None,
    columns: &[
        ("store_id", DataType::UInt64, "Store ID"),
        ("bytes_read_per_second", DataType::Float64, "Bytes read per second"),
        ("bytes_written_per_second", DataType::Float64, "Bytes written per second"),
        ("keys_read_per_second", DataType::Float64, "Keys read per second"),
        ("keys_written_per_second", DataType::Float64, "Keys written per second"),
        ("queries_read_per_second", DataType::Float64, "Read requests per second"),
        ("queries_written_per_second", DataType::Float64, "Write requests per second"),
        ("asked", DataType::Text, "PD member that was queried"),
        ("leader", DataType::Text, "PD leader that supplied the data"),
    ],
};

/// Region counts and sizes per store.
pub const PD_REGION_STATS: PublishedTable = PublishedTable {
    name: "pd_region_stats",
    comment: "Region counts and sizes per store, as reported by the PD leader",
    key: None,
    counters: None,
    columns: &[
        ("store_id", DataType::UInt64, "Store ID; NULL for the total over all regions"),
        ("leader_count", DataType::UInt64, "Number of region leaders"),
        ("peer_count", DataType::UInt64, "Number of region peers"),
        ("leader_bytes", DataType::UInt64, "Size of leader regions in bytes"),
        ("peer_bytes", DataType::UInt64, "Size of all region peers in bytes"),
        ("leader_keys", DataType::UInt64, "Keys in leader regions"),
        ("peer_keys", DataType::UInt64, "Keys in all region peers"),
        ("asked", DataType::Text, "PD member that was queried"),
        ("leader", DataType::Text, "PD leader that supplied the data"),
    ],
};

/// The status of an agent's sources.
pub const SOURCES: PublishedTable = PublishedTable {
    name: "sources",
    comment: "Status of the sources that agents poll",
    key: Some(&["source"]),
    counters: None,
    columns: &[
        ("source", DataType::Text, "Source name: the kind, numbered if the node has several sources of that kind"),
        ("kind", DataType::Text, "Source kind: mysql, postgres, redis, tidb, pd, tikv, prometheus, command or file"),
        ("address", DataType::Text, "Source address or file path"),
        ("version", DataType::Text, "Version reported by the source"),
        (
            "state",
            DataType::Text,
            "Source state: ok, partial (some requested data is missing) or failing (rows date \
             from last_success)",
        ),
        ("message", DataType::Text, "Cause of the problem and its remedy"),
        ("last_success", DataType::Timestamp, "Time of the last successful poll (agent clock)"),
        ("failures", DataType::UInt64, "Failures since the last successful poll"),
        ("next_try", DataType::Timestamp, "Time of the next retry, if the source is failing"),
        ("tables", DataType::Text, "Tables collected"),
        ("rows", DataType::UInt64, "Rows collected"),
        ("bytes", DataType::UInt64, "Size of the collected values in bytes"),
        ("duration_s", DataType::Float64, "Poll duration in seconds"),
    ],
};

/// The tables of feature level 1, except `config`. [`current::ALL`] has the later tables and columns too.
pub const ALL: &[PublishedTable] = &[
    SOURCES,
    processlist::TABLE,
    slow_query::TABLE,
    statements_summary::TABLE,
    STATUS,
    REPLICATION,
    TRANSACTIONS,
    LOCK_WAITS,
    TABLE_SIZES,
    METRICS,
    MEMORY_USAGE,
    TIDB_TRX,
    DEADLOCKS,
    PD_HEALTH,
    PD_MEMBERS,
    PD_STORES,
    PD_SCHEDULERS,
    PD_HOT_STORES,
    PD_REGION_STATS,
];
