//! `information_schema.tidb_servers_info`: the monitored TiDB servers (TiDB-compatible).

use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::schemas::workload::TIDB_SERVER;
use unum_sql::tables::information_schema::pushed::{self, Column, with_instance};
use unum_sql::tables::read_context::{Reads, SystemTable};

/// One row per source of kind `tidb`.
pub(super) static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "tidb_servers_info",
    comment: "TiDB servers whose status port is monitored",
    columns: COLUMNS.split_at(1).1,
    reads: Reads::Pushed(TIDB_SERVER.name),
    rows: |view| pushed::rows(view, TIDB_SERVER.name, TABLE.columns),
};

const COLUMNS: [Column; 9] = with_instance(
    ["INSTANCE", "DDL_ID", "IP", "PORT", "STATUS_PORT", "LEASE", "VERSION", "GIT_HASH", "LABELS"],
    TIDB_SERVER.columns,
);
