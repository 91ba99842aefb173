//! `information_schema.cluster_processlist`: the statements running on each node (TiDB-compatible).

use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::schemas;

use super::pushed::{self, Column, with_instance};
use crate::tables::read_context::{Reads, SystemTable};

/// Statements running on each node, as of its last push.
pub static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "cluster_processlist",
    comment: "Statements running on each node, as of its last push",
    columns: &COLUMNS,
    reads: Reads::Pushed("processlist"),
    rows: |view| pushed::rows(view, "processlist", TABLE.columns),
};

/// TiDB's columns, in its order and case.
pub(super) const COLUMNS: [Column; 18] = with_instance(
    [
        "INSTANCE",
        "ID",
        "USER",
        "HOST",
        "DB",
        "COMMAND",
        "TIME",
        "STATE",
        "INFO",
        "DIGEST",
        "MEM",
        "DISK",
        "TxnStart",
        "RESOURCE_GROUP",
        "SESSION_ALIAS",
        "ROWS_AFFECTED",
        "TIDB_CPU",
        "TIKV_CPU",
    ],
    schemas::processlist::TABLE.columns,
);
