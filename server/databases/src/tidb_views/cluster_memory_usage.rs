//! `information_schema.cluster_memory_usage`: each TiDB node's memory usage (TiDB-compatible).

use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::schemas;
use unum_sql::tables::information_schema::pushed::{self, Column, with_instance};
use unum_sql::tables::read_context::{Reads, SystemTable};

/// Memory usage of each TiDB node.
pub(super) static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "cluster_memory_usage",
    comment: "Memory usage of each TiDB node",
    columns: &COLUMNS,
    reads: Reads::Pushed("memory_usage"),
    rows: |view| pushed::rows(view, "memory_usage", &COLUMNS),
};

/// TiDB's columns, in its order and case.
const COLUMNS: [Column; 12] = with_instance(
    [
        "INSTANCE",
        "MEMORY_TOTAL",
        "MEMORY_LIMIT",
        "MEMORY_CURRENT",
        "MEMORY_MAX_USED",
        "CURRENT_OPS",
        "SESSION_KILL_LAST",
        "SESSION_KILL_TOTAL",
        "GC_LAST",
        "GC_TOTAL",
        "DISK_USAGE",
        "QUERY_FORCE_DISK",
    ],
    schemas::MEMORY_USAGE.columns,
);
