//! Schemas of the tables that describe a database's workload: waits, I/O, table and index usage, and capacity.
//!
//! None of them may contain statement text, because reading them does not require the PROCESS privilege.

use super::counters::{Counters, Origin};
use crate::model::DataType::{Bool, Float64, Int64, Text, Timestamp, UInt64};
use crate::schemas::PublishedTable;

/// Cumulative counts of active sessions, which the agent samples once a second.
pub const SESSION_SAMPLES: PublishedTable = PublishedTable {
    name: "session_samples",
    comment: "Database time by digest and wait, estimated by sampling active sessions every second (TiDB: every two)",
    key: Some(&["schema_name", "digest", "wait_class", "wait_event"]),
    counters: Some(&Counters {
        columns: &["samples", "db_time_s"],
        node_labels: &["wait_class"],
        drops_idle_rows: true,
        can_shrink: true,
        timing: Some(("db_time_s", "samples")),
        origin: Origin::Sampling,
        ..Counters::OF_SERVER
    }),
    columns: &[
        ("schema_name", Text, "Default schema"),
        ("digest", Text, "Digest of the running query; NULL if unknown or if the table is full"),
        ("wait_class", Text, "One of cpu, lock, io, commit, latch, ipc, client, sleep, other or unknown"),
        ("wait_event", Text, "Wait event or thread state reported by the database"),
        ("samples", UInt64, "Number of times a session was seen in this state since first_seen"),
        ("db_time_s", Float64, "Estimated database time in seconds since first_seen"),
        ("db_time_per_second", Float64, "Average number of sessions in this state since the previous poll"),
        ("first_seen", Timestamp, "Time at which counting started (agent clock); changes when the counts restart"),
    ],
};

/// Wait times that the server measures itself.
pub const WAIT_EVENTS: PublishedTable = PublishedTable {
    name: "wait_events",
    comment: "Cumulative waits measured by the enabled Performance Schema instruments",
    key: Some(&["wait_event"]),
    counters: Some(&Counters {
        columns: &["wait_count", "wait_s"],
        descriptions: &["wait_class"],
        node_labels: &["wait_class"],
        timing: Some(("wait_s", "wait_count")),
        ..Counters::OF_SERVER
    }),
    columns: &[
        ("wait_class", Text, "One of lock, io, latch, client or other"),
        ("wait_event", Text, "Instrument name"),
        ("wait_count", UInt64, "Number of waits"),
        ("wait_s", Float64, "Total wait time in seconds"),
    ],
};

/// File I/O.
pub const IO_STATS: PublishedTable = PublishedTable {
    name: "io_stats",
    comment: "Cumulative file I/O by type of file",
    key: Some(&["object", "backend", "context"]),
    counters: Some(&Counters { columns: &["read_*", "write_*", "other_*"], ..Counters::OF_SERVER }),
    columns: &[
        ("object", Text, "Type of file"),
        ("backend", Text, "Type of process (PostgreSQL)"),
        ("context", Text, "Purpose of the I/O, such as normal or vacuum (PostgreSQL)"),
        ("read_count", UInt64, "Number of reads"),
        ("read_bytes", UInt64, "Bytes read"),
        ("read_s", Float64, "Read time in seconds; 0 if the server does not time I/O"),
        ("write_count", UInt64, "Number of writes"),
        ("write_bytes", UInt64, "Bytes written"),
        ("write_s", Float64, "Write time in seconds; 0 if the server does not time I/O"),
        ("other_count", UInt64, "Number of syncs; in MySQL also of opens, closes and other operations"),
        ("other_s", Float64, "Time of those operations in seconds"),
    ],
};

/// Reads, writes and maintenance state per table.
pub const TABLE_ACTIVITY: PublishedTable = PublishedTable {
    name: "table_activity",
    comment: "Cumulative reads and writes, and maintenance state, per table",
    key: Some(&["schema_name", "table_name"]),
    counters: Some(&Counters {
        columns: &["rows_*", "table_scans", "index_scans"],
        descriptions: &["has_primary_key"],
        can_shrink: true,
        ..Counters::OF_SERVER
    }),
    columns: &[
        ("schema_name", Text, "Schema name, as in table_sizes"),
        ("table_name", Text, "Table name"),
        ("rows_read", UInt64, "Rows read"),
        ("rows_scanned", UInt64, "Rows read without an index"),
        ("rows_inserted", UInt64, "Rows inserted"),
        ("rows_updated", UInt64, "Rows updated"),
        ("rows_deleted", UInt64, "Rows deleted"),
        ("has_primary_key", Bool, "Whether the table has a primary key"),
        ("free_bytes", UInt64, "Allocated but unused space in bytes (MySQL)"),
        ("table_scans", UInt64, "Number of sequential scans (PostgreSQL)"),
        ("index_scans", UInt64, "Number of index scans (PostgreSQL)"),
        ("dead_rows", UInt64, "Estimated number of dead rows (PostgreSQL)"),
        ("last_vacuum", Timestamp, "Time of the last manual or automatic vacuum (PostgreSQL)"),
        ("last_analyze", Timestamp, "Time of the last manual or automatic analyze (PostgreSQL)"),
        ("xid_age", UInt64, "Age of the oldest unfrozen transaction ID (PostgreSQL)"),
    ],
};

/// Reads per index.
pub const INDEX_USAGE: PublishedTable = PublishedTable {
    name: "index_usage",
    comment: "Cumulative reads per index",
    key: Some(&["schema_name", "table_name", "index_name"]),
    counters: Some(&Counters {
        columns: &["rows_read", "scans"],
        descriptions: &["is_unique", "is_primary", "is_valid"],
        ..Counters::OF_SERVER
    }),
    columns: &[
        ("schema_name", Text, "Schema name, as in table_sizes"),
        ("table_name", Text, "Table name"),
        ("index_name", Text, "Index name"),
        ("rows_read", UInt64, "Rows read through the index"),
        ("scans", UInt64, "Number of scans (PostgreSQL, TiDB)"),
        ("is_unique", Bool, "Whether the index enforces uniqueness"),
        ("is_primary", Bool, "Whether the index is the primary key"),
        ("is_valid", Bool, "Whether queries can use the index; false after a failed build or DISABLE KEYS"),
        ("total_bytes", UInt64, "Size in bytes as of the last vacuum or analyze (PostgreSQL)"),
        ("last_used", Timestamp, "Time of the last scan (PostgreSQL 16 and later, TiDB)"),
        ("kv_req_total", Int64, "Number of requests to TiKV (TiDB)"),
        ("percentage_access_0", Int64, "Scans that read no rows (TiDB)"),
        ("percentage_access_0_1", Int64, "Scans that read up to 1% of the table (TiDB)"),
        ("percentage_access_1_10", Int64, "Scans that read 1% to 10% of the table (TiDB)"),
        ("percentage_access_10_20", Int64, "Scans that read 10% to 20% of the table (TiDB)"),
        ("percentage_access_20_50", Int64, "Scans that read 20% to 50% of the table (TiDB)"),
        ("percentage_access_50_100", Int64, "Scans that read 50% to 100% of the table (TiDB)"),
        ("percentage_access_100", Int64, "Scans that read the whole table (TiDB)"),
    ],
};

/// Headroom of sequences and auto-increment columns.
pub const SEQUENCE_USAGE: PublishedTable = PublishedTable {
    name: "sequence_usage",
    comment: "Sequences and auto-increment columns that are closest to their limit",
    key: Some(&["schema_name", "sequence_name", "table_name", "column_name"]),
    counters: None,
    columns: &[
        ("schema_name", Text, "Schema name, as in table_sizes"),
        ("sequence_name", Text, "Sequence name; NULL for an auto-increment column"),
        ("table_name", Text, "Table that uses it"),
        ("column_name", Text, "Column that uses it"),
        ("remaining", UInt64, "Values left within the limits of the sequence and the column type; NULL if unreadable"),
        ("used_ratio", Float64, "Used share of the range, from 0 to 1; NULL if unreadable"),
    ],
};

/// Size per database.
pub const DATABASE_SIZES: PublishedTable = PublishedTable {
    name: "database_sizes",
    comment: "Size of each database",
    key: Some(&["schema_name"]),
    counters: None,
    columns: &[("schema_name", Text, "Database name"), ("total_bytes", UInt64, "Size in bytes")],
};

/// PostgreSQL's progress views.
pub const MAINTENANCE_PROGRESS: PublishedTable = PublishedTable {
    name: "maintenance_progress",
    comment: "Running VACUUM, ANALYZE, CLUSTER and index builds, and TiDB's DDL jobs",
    key: None,
    counters: None,
    columns: &[
        ("session_id", UInt64, "Session ID; matches processlist.id"),
        ("operation", Text, "VACUUM, ANALYZE, CLUSTER, CREATE INDEX or a variant"),
        ("object", Text, "Table being processed"),
        ("phase", Text, "Current phase"),
        ("done_ratio", Float64, "Share of the blocks scanned, from 0 to 1"),
        ("seconds", Float64, "Elapsed time in seconds"),
    ],
};

/// Errors and warnings returned to clients.
pub const CLIENT_ERRORS: PublishedTable = PublishedTable {
    name: "client_errors",
    comment: "Cumulative errors and warnings returned to clients (TiDB)",
    key: Some(&["scope", "user", "host", "error_number"]),
    counters: Some(&Counters {
        columns: &["error_count", "warning_count"],
        descriptions: &["error_message"],
        // Adding up the scopes would count each error several times.
        node_labels: &["scope"],
        ..Counters::OF_SERVER
    }),
    columns: &[
        ("scope", Text, "One of global, user or host; each scope counts all errors"),
        ("user", Text, "User name, in the scope user"),
        ("host", Text, "Client host, in the scope host"),
        ("error_number", Int64, "Error number"),
        ("error_message", Text, "Message template"),
        ("error_count", Int64, "Number of errors"),
        ("warning_count", Int64, "Number of warnings"),
        ("first_seen", Timestamp, "Time of the first occurrence"),
        ("last_seen", Timestamp, "Time of the last occurrence"),
    ],
};

/// The identity of a TiDB server.
pub const TIDB_SERVER: PublishedTable = PublishedTable {
    name: "tidb_server",
    comment: "Identity and version of a TiDB server",
    key: Some(&[]),
    counters: None,
    columns: &[
        ("ddl_id", Text, "Server ID in the DDL owner election"),
        ("ip", Text, "Advertised address"),
        ("port", Int64, "SQL port"),
        ("status_port", Int64, "Status port"),
        ("lease", Text, "Schema lease"),
        ("version", Text, "Server version"),
        ("git_hash", Text, "Git commit of the build"),
        ("labels", Text, "Labels as comma-separated key=value pairs"),
    ],
};
