//! `information_schema.tidb_servers_info`: the monitored TiDB servers (TiDB-compatible).

use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::schemas::workload::TIDB_SERVER;

use super::pushed::{self, Column, tidbs};
use crate::tables::read_context::{Reads, SystemTable};

/// One row per source of kind `tidb`.
pub static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "tidb_servers_info",
    comment: "TiDB servers whose status port is monitored",
    columns: COLUMNS.split_at(1).1,
    reads: Reads::Pushed(TIDB_SERVER.name),
    rows: |view| pushed::rows(view, TIDB_SERVER.name, TABLE.columns),
};

const COLUMNS: [Column; 9] = tidbs(
    ["INSTANCE", "DDL_ID", "IP", "PORT", "STATUS_PORT", "LEASE", "VERSION", "GIT_HASH", "LABELS"],
    TIDB_SERVER.columns,
);
