//! Limits on external input, with their rationale.

/// Maximum characters in a node type or node id. It fits a hostname label and keeps keys short.
pub const NODE_NAME_CHARS_MAX: usize = 64;

/// Maximum characters in a user name, as in MySQL.
pub const USER_NAME_CHARS_MAX: usize = 32;

/// Maximum characters in a table or column name, as in MySQL.
pub const IDENTIFIER_CHARS_MAX: usize = 64;

/// Maximum columns per table. The widest known table, TiDB's slow query log, has fewer than 100.
pub const COLUMNS_MAX: usize = 512;

/// Maximum rows in one table snapshot: many times the size of a very busy database's process list.
pub const SNAPSHOT_ROWS_MAX: usize = 10_000;

/// Maximum rows of one table on one node, across all its pushes. Replicas are configured with a lower limit.
pub const TABLE_ROWS_MAX: u64 = 10_000_000;

/// Maximum total size in bytes of one node's values in one table. Each column must fit in an Arrow string array, which
/// holds under 2 GiB.
pub const TABLE_BYTES_MAX: u64 = 1 << 30;

/// Maximum stored size of one row in bytes.
pub const ROW_BYTES_MAX: usize = 64 * 1024;

/// Maximum table snapshots per push.
pub const PUSH_TABLES_MAX: usize = 64;

/// Maximum size of the message that explains why a table was omitted from a push.
pub const REFUSAL_BYTES_MAX: usize = 1024;

/// Maximum encoded size of one push in bytes. A push is stored within a single Raft entry, so this also bounds the
/// largest entry.
pub const PUSH_BYTES_MAX: usize = 512 * 1024;

/// Maximum labels per node.
pub const LABELS_MAX: usize = 64;

/// Maximum characters in a label name or value, an IP address or a version.
pub const DESCRIPTION_CHARS_MAX: usize = 256;

/// Maximum characters in a publisher's instance ID: several times the length of a UUID.
pub const INSTANCE_ID_CHARS_MAX: usize = 128;

/// The largest epoch of a push, chosen so that incrementing it cannot overflow.
pub const EPOCH_MAX: u64 = i64::MAX as u64;

/// Maximum size of a message between a client and a replica, in either direction.
pub const MESSAGE_BYTES_MAX: usize = 1024 * 1024;

/// Maximum size of a lookup request, including its statement, session and user. The limit is small because many lookups
/// can be queued.
pub const LOOKUP_BYTES_MAX: usize = 8 * 1024;

/// Maximum size of a SQL statement.
pub const SQL_BYTES_MAX: usize = 256 * 1024;

/// The default query timeout, which covers both queueing and execution.
pub const QUERY_TIMEOUT_MS_DEFAULT: u32 = 10_000;

/// The longest query timeout that a caller can request.
pub const QUERY_TIMEOUT_MS_MAX: u32 = 600_000;

/// The default time without a push before a node is marked stale: a few missed pushes at the longest common interval.
pub const TTL_MS_DEFAULT: u32 = 15_000;

/// The shortest TTL, which still spans several of the leader's liveness checks.
pub const TTL_MS_MIN: u32 = 500;

/// The longest TTL: one day.
pub const TTL_MS_MAX: u32 = 86_400_000;

/// Maximum variables per session.
pub const SESSION_VARIABLES_MAX: usize = 64;

/// Maximum warnings listed per statement. Further ones are only counted.
pub const SESSION_WARNINGS_MAX: usize = 64;

/// Maximum size of a warning.
pub const WARNING_BYTES_MAX: usize = 1024;

/// Maximum size of a configuration key. The longest known ones, TiKV's, are under 100 bytes.
pub const CONFIG_KEY_BYTES_MAX: usize = 256;

/// Maximum size of a configuration value.
pub const CONFIG_VALUE_BYTES_MAX: usize = 4096;

/// Maximum size of the error message in a configuration report.
pub const CONFIG_ERROR_BYTES_MAX: usize = 1024;

/// Maximum configuration reports in one request from a node.
pub const CONFIG_REPORTS_MAX: usize = 256;

/// Maximum characters in a change key.
pub const CHANGE_KEY_CHARS_MAX: usize = 64;

/// Maximum size of a replica's address: the longest host name plus a port.
pub const ADDRESS_BYTES_MAX: usize = 260;

/// Maximum replicas in one cluster, including learners. More would add replication traffic without a practical gain in
/// safety.
pub const MEMBERS_MAX: usize = 32;

/// The range of collection times and of a delta's timestamps, in microseconds since the Unix epoch: the years 1970 to 9999.
pub const TIMES_US: std::ops::RangeInclusive<i64> = 0..=253_402_300_799_999_999;

/// The range of the timestamps in a table: the years 1 to 9999.
pub const TIMESTAMPS_US: std::ops::RangeInclusive<i64> = -62_135_596_800_000_000..=*TIMES_US.end();

/// Maximum parameters per statement.
pub const PARAMETERS_MAX: usize = 10_000;

/// The longest that a statement may wait for nodes: `WAIT 1h`.
pub const WAIT_MS_MAX: u64 = 60 * 60 * 1000;
