//! The schemas that this version's sources publish.
//!
//! The constants of the parent module keep the columns of feature level 1, because replicas pad pushes to them. Later
//! columns are appended here.

use super::{PublishedTable, evidence, statements_summary, workload};
use crate::model::DataType::{self, Bool, Float64, Int64, Text, Timestamp, UInt64};
use crate::model::{CONFIG_COLUMNS, CONFIG_TABLE};

type Column = (&'static str, DataType, &'static str);

const fn concat<const N: usize>(first: &[Column], second: &[Column]) -> [Column; N] {
    let (mut all, mut at) = ([first[0]; N], 0);
    while at < N {
        all[at] = if at < first.len() { first[at] } else { second[at - first.len()] };
        at += 1;
    }
    all
}

/// Defines a table by adding columns to its definition at feature level 1.
macro_rules! extended {
    ($table:expr, $columns:expr) => {{
        const MORE: &[Column] = $columns;
        const COLUMNS: [Column; $table.columns.len() + MORE.len()] = concat($table.columns, MORE);
        PublishedTable { columns: &COLUMNS, ..$table }
    }};
}

/// Statement statistics.
pub const STATEMENTS_SUMMARY: PublishedTable = extended!(
    statements_summary::TABLE,
    &[
        ("db_time_per_second", Float64, "Seconds of execution completed per second since the previous poll"),
        ("exec_per_second", Float64, "Executions per second since the previous poll"),
        (
            "is_top_level",
            Bool,
            "Whether clients ran it directly; the time of nested statements is also in their caller"
        ),
        (
            "is_monitoring",
            Bool,
            "Whether the agent's PostgreSQL role ran it, or its MySQL schema is performance_schema"
        ),
        ("sum_result_rows", UInt64, "Total rows returned; in PostgreSQL also rows affected"),
        ("sum_affected_rows", UInt64, "Total rows affected"),
        ("sum_cpu_time", UInt64, "Total CPU time in nanoseconds, if the server measures it"),
        ("sum_io_time", UInt64, "Total block I/O time in nanoseconds; 0 without track_io_timing"),
        ("sum_compile_latency", UInt64, "Total planning time in nanoseconds; 0 without track_planning"),
        ("sum_wal_bytes", UInt64, "Total bytes written to the write-ahead log"),
        ("sum_temp_bytes", UInt64, "Total bytes written to temporary files"),
        ("sum_temp_tables", UInt64, "Internal temporary tables created"),
        ("sum_temp_disk_tables", UInt64, "Internal temporary tables created on disk"),
        ("sum_sort_rows", UInt64, "Total rows sorted"),
        ("sum_sort_merge_passes", UInt64, "Merge passes of sorts that did not fit in memory"),
        ("sum_no_index_used", UInt64, "Executions that scanned a table without an index"),
        ("sum_full_joins", UInt64, "Joins that scanned a table without an index"),
        ("p95_latency", UInt64, "Upper estimate of the 95th percentile latency in nanoseconds"),
        ("p99_latency", UInt64, "Upper estimate of the 99th percentile latency in nanoseconds"),
    ]
);

const LEVEL_1_CONFIG: PublishedTable = PublishedTable {
    name: CONFIG_TABLE,
    comment: "Settings of a database or any other configurable node",
    key: Some(&["key"]),
    counters: None,
    columns: CONFIG_COLUMNS,
};

/// A node's settings.
#[doc(hidden)]
pub const CONFIG: PublishedTable = extended!(
    LEVEL_1_CONFIG,
    &[
        ("persisted_value", Text, "Value that a file or override sets at the next start; NULL if none or unknown"),
        ("unit", Text, "Unit of a plain number"),
        (
            "pending_edit",
            Bool,
            "Whether changing another setting would also activate the persisted value, or persist the current one"
        ),
        ("transactional", Bool, "Whether the node records, checks and undoes changes itself"),
    ]
);

/// TiDB's previous summary window.
pub const STATEMENTS_SUMMARY_HISTORY: PublishedTable = PublishedTable {
    name: "statements_summary_history",
    comment: "Statement statistics of the last completed summary window (TiDB)",
    ..statements_summary::TABLE
};

/// The status of an agent's sources.
pub const SOURCES: PublishedTable = extended!(
    super::SOURCES,
    &[
        ("unavailable", Text, "Optional data that this server or configuration does not provide, and how to enable it"),
        ("login_error", Text, "Why the last new connection failed, although the agent's open one works"),
        ("login_failing_since", Timestamp, "Time since which new connections have failed (agent clock)"),
        ("capabilities", Text, "Which of kill, config, plans, logs and collectors the agent allows; NULL if unknown"),
    ]
);

/// What the collectors of database sources cost their servers.
pub const SOURCE_COSTS: PublishedTable = PublishedTable {
    name: "source_costs",
    comment: "Time that each collector of a database source takes on the server, and how often it runs",
    key: None,
    counters: None,
    columns: &[
        ("source", Text, "Source name, as in sources"),
        ("collector", Text, "Table that the collector reads, or sampler, connection or login"),
        ("runs", UInt64, "Number of runs since the agent started"),
        ("server_time_s", Float64, "Total time on the server in seconds, without network delay"),
        ("last_time_s", Float64, "Time of the last run on the server in seconds"),
        ("interval_s", Float64, "Current time between runs in seconds"),
        ("is_slowed", Bool, "Whether it runs less often to stay within cost_budget"),
    ],
};

/// The problems that `sources` describes in prose.
pub const SOURCE_PROBLEMS: PublishedTable = PublishedTable {
    name: "source_problems",
    comment: "Data that sources cannot provide; one row per problem",
    key: None,
    counters: None,
    columns: &[
        ("source", Text, "Source name, as in sources"),
        ("table_name", Text, "Affected table; NULL if the whole source fails"),
        ("code", Text, "Kind of problem, from the list of diagnostic codes"),
        ("cause", Text, "Description of the cause"),
        ("remedy", Text, "Grant, setting or step that fixes it, if known"),
        ("is_optional", Bool, "Whether the source stays ok without this data"),
        ("exceptions", Text, "For read_only_account, the settings that it can change, separated by spaces"),
    ],
};

/// The parts of a process's heap.
pub const MEMORY_CONSUMERS: PublishedTable = PublishedTable {
    name: "memory_consumers",
    comment: "The 50 largest consumers of a process's heap, and the sum of the others",
    key: Some(&["consumer"]),
    counters: None,
    columns: &[
        ("consumer", Text, "Allocating function (Go), memory instrument (MySQL, MariaDB), or (other)"),
        ("bytes", Int64, "Memory in use in bytes; in Go, an estimate"),
        ("stack", Text, "The function's call path with the most memory, one function per line, innermost first (Go)"),
    ],
};

/// The structure of a database's tables.
pub const TABLE_DEFINITIONS: PublishedTable = PublishedTable {
    name: "table_definitions",
    comment: "Columns, indexes, constraints and triggers; one row per table",
    key: Some(&["schema_name", "table_name"]),
    counters: None,
    columns: &[
        ("schema_name", Text, "Schema; in PostgreSQL, always database.schema"),
        ("table_name", Text, "Table name"),
        ("fingerprint", Text, "Hash of the whole definition; NULL if it has not been read"),
        ("definition", Text, "One sorted line per column, index, constraint and trigger"),
        ("checked_at", Timestamp, "Time at which the running agent first read this definition (agent clock)"),
        ("engine", Text, "postgres, mysql or mariadb"),
        ("is_schema_complete", Bool, "Whether every table of this schema has a row"),
        ("cut", Bool, "Whether the definition was truncated"),
        ("is_unverified", Bool, "Whether the table is locked, unreadable or unread, so that the row may be outdated"),
        (
            "details",
            Text,
            "Sorted lines with further properties, such as partitions and column order; NULL if the agent does not collect them",
        ),
        ("is_server_complete", Bool, "Whether every table of the server has a row; NULL if unknown"),
    ],
};

/// Status variables.
pub const STATUS: PublishedTable = extended!(
    super::STATUS,
    &[
        ("kind", Text, "counter (only grows until a reset) or gauge; NULL if unknown or not numeric"),
        ("unit", Text, "bytes, pages, seconds, milliseconds or microseconds; NULL for counts and unknown units"),
        ("schema_name", Text, "Database that the value belongs to; NULL for the whole server"),
        ("metric", Text, "The name without its database prefix"),
    ]
);

/// Lock waits.
pub const LOCK_WAITS: PublishedTable = extended!(
    super::LOCK_WAITS,
    &[
        ("waiting_transaction", UInt64, "ID of the waiting transaction; matches tidb_trx.id (TiDB)"),
        ("blocking_transaction", UInt64, "ID of the blocking transaction (TiDB)"),
        ("digest", Text, "Digest of the waiting statement (TiDB)"),
        ("key", Text, "Locked key, with redact = false (TiDB)"),
        ("key_info", Text, "Details of the key, with redact = false (TiDB)"),
        ("blocking_instance", Text, "SQL address of the blocking session's server, if it is another one (TiDB)"),
        ("head_id", UInt64, "ID of the session at the head of the chain, which is not waiting; NULL if unknown"),
        ("head_waiters", UInt64, "Number of sessions in that chain, including those beyond rows_max"),
        ("is_truncated", Bool, "Whether waiters or blockers may be missing, so that the head is uncertain"),
    ]
);

/// Open transactions.
pub const TRANSACTIONS: PublishedTable = extended!(
    super::TRANSACTIONS,
    &[
        ("backend_xid", UInt64, "Transaction ID; NULL until the transaction writes (PostgreSQL)"),
        ("backend_xmin", UInt64, "Oldest transaction ID that its snapshot keeps from vacuum (PostgreSQL)"),
        ("xmin_age", UInt64, "Age of the older of those two IDs, in transactions (PostgreSQL)"),
    ]
);

/// TiKV and TiFlash stores.
pub const PD_STORES: PublishedTable = extended!(
    super::PD_STORES,
    &[
        ("state_code", Int64, "Administrative state: 0 (up), 1 (offline) or 2 (tombstone)"),
        ("leader_score", Float64, "Score for leader balancing"),
        ("region_score", Float64, "Score for region balancing"),
        ("leader_bytes", UInt64, "Size of leader regions in bytes, estimated by PD"),
    ]
);

/// All tables that sources fill, except `config`.
pub const ALL: &[PublishedTable] = &[
    SOURCES,
    SOURCE_PROBLEMS,
    SOURCE_COSTS,
    super::collectors::RUNS,
    super::processlist::TABLE,
    super::slow_query::TABLE,
    STATEMENTS_SUMMARY,
    STATEMENTS_SUMMARY_HISTORY,
    STATUS,
    super::REPLICATION,
    TRANSACTIONS,
    LOCK_WAITS,
    super::TABLE_SIZES,
    workload::SESSION_SAMPLES,
    workload::WAIT_EVENTS,
    workload::IO_STATS,
    workload::TABLE_ACTIVITY,
    workload::INDEX_USAGE,
    workload::SEQUENCE_USAGE,
    workload::DATABASE_SIZES,
    workload::MAINTENANCE_PROGRESS,
    workload::CLIENT_ERRORS,
    evidence::SESSION_ACTIVITY,
    evidence::ERRORS,
    evidence::LOG,
    evidence::EVENTS,
    evidence::TOPOLOGY,
    evidence::PLANS,
    MEMORY_CONSUMERS,
    TABLE_DEFINITIONS,
    super::METRICS,
    super::MEMORY_USAGE,
    super::TIDB_TRX,
    super::DEADLOCKS,
    workload::TIDB_SERVER,
    super::PD_HEALTH,
    super::PD_MEMBERS,
    PD_STORES,
    super::PD_SCHEDULERS,
    super::PD_HOT_STORES,
    super::PD_REGION_STATS,
];

/// Looks up a table of [`ALL`] by name.
pub fn table(name: &str) -> Option<&'static PublishedTable> {
    ALL.iter().find(|table| table.name == name)
}
