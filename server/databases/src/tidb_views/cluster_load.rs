//! `information_schema.cluster_load`: the load on each node's host (TiDB-compatible).

use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_sql::tables::information_schema::pushed;
use unum_sql::tables::read_context::{Reads, SystemTable};

use super::cluster_hardware;

/// Host load of each node.
pub(super) static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "cluster_load",
    comment: "Host load of each node",
    columns: cluster_hardware::COLUMNS,
    reads: Reads::Pushed("load"),
    rows: |view| pushed::rows(view, "load", TABLE.columns),
};
