//! The schema of `processlist`: sessions and their current activity.
//!
//! Columns common to all databases come first, followed by TiDB-specific ones.

use crate::model::DataType;
use crate::schemas::PublishedTable;

/// Sessions and their current activity.
pub const TABLE: PublishedTable = PublishedTable {
    name: "processlist",
    comment: "Sessions and their current activity",
    key: None,
    counters: None,
    columns: &[
        ("id", DataType::UInt64, "Session or query ID, as used by KILL"),
        ("user", DataType::Text, "User name"),
        ("host", DataType::Text, "Client address"),
        ("db", DataType::Text, "Default schema"),
        ("command", DataType::Text, "Command type"),
        ("time", DataType::Int64, "Seconds since the command started"),
        ("state", DataType::Text, "Execution state"),
        ("info", DataType::Text, "Statement text"),
        ("digest", DataType::Text, "Statement digest"),
        ("mem", DataType::UInt64, "Memory usage in bytes"),
        ("rows_affected", DataType::UInt64, "Rows changed or sent so far"),
        ("disk", DataType::UInt64, "Disk usage in bytes"),
        ("wait", DataType::Text, "Wait event"),
        ("application", DataType::Text, "Application name reported by the client"),
        ("transaction_s", DataType::Float64, "Transaction age in seconds"),
        ("blocked_by", DataType::Text, "IDs of the blocking sessions"),
        ("rows_examined", DataType::UInt64, "Rows read so far"),
        ("cut", DataType::Bool, "Whether any text in this row was truncated"),
        ("txnstart", DataType::Text, "Transaction start timestamp"),
        ("resource_group", DataType::Text, "Resource group"),
        ("session_alias", DataType::Text, "Session alias"),
        ("tidb_cpu", DataType::Int64, "TiDB CPU time in nanoseconds"),
        ("tikv_cpu", DataType::Int64, "TiKV CPU time in nanoseconds"),
    ],
};
