//! How often TiDB's data is read, in poll intervals. A statement costs TiDB several times what it costs MySQL.

use std::time::Duration;

/// The tables whose period differs from that of other engines.
pub(super) const TABLES: [(&str, u32); 8] = [
    // TiDB searches its statement summary for each row's text. `transactions` is read at every poll.
    ("tidb_trx", 3),
    ("slow_query", 3),
    ("status", 3),
    ("statements_summary", 3),
    ("database_errors", 3),
    ("deadlocks", 6),
    ("memory_usage", 6),
    ("config", 12),
];

/// The time between session samples, which are the most frequent statement.
pub(in crate::engines::mysql) const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);

/// Sizes and auto-increments.
pub(super) const CATALOG: u32 = 60;

/// Replaces [`CATALOG`] until each table has been read once.
pub(super) const INCOMPLETE_CATALOG: u32 = 6;

/// TiDB's own status variables. The GC safe point among them advances every ten minutes by default.
pub(super) const GLOBAL_STATUS: u32 = 60;

/// `statements_summary_history`, while no new summary window has ended.
pub(super) const UNCHANGED_WINDOW: u32 = 360;

/// The job lists, while no job is running. TiDB reads both from TiKV.
pub(super) const DDL_JOBS: u32 = 6;
pub(super) const ANALYZE_JOBS: u32 = 12;
