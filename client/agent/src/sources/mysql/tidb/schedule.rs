//! How often TiDB's data is read, in poll intervals. A statement costs TiDB several times what it costs MySQL.

/// The tables whose period differs from that of other engines.
pub(super) const TABLES: [(&str, u32); 9] = [
    ("status", 3),
    ("statements_summary", 3),
    ("database_errors", 3),
    ("deadlocks", 6),
    ("memory_usage", 6),
    ("config", 12),
    ("table_sizes", CATALOG),
    ("database_sizes", CATALOG),
    ("sequence_usage", CATALOG),
];

pub(super) const CATALOG: u32 = 60;

/// TiDB's own status variables.
pub(super) const GLOBAL_STATUS: u32 = 12;

/// `statements_summary_history`, while no new summary window has ended.
pub(super) const UNCHANGED_WINDOW: u32 = 360;

/// The job lists, while no job is running. TiDB reads both from TiKV.
pub(super) const DDL_JOBS: u32 = 6;
pub(super) const ANALYZE_JOBS: u32 = 12;
