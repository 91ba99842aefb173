//! `information_schema.cluster_tidb_trx`: open transactions on each TiDB node (TiDB-compatible).

use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::schemas;
use unum_sql::tables::information_schema::pushed::{self, Column, with_instance};
use unum_sql::tables::read_context::{Reads, SystemTable};

/// Open transactions on each TiDB node.
pub(super) static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "cluster_tidb_trx",
    comment: "Open transactions on each TiDB node",
    columns: &COLUMNS,
    reads: Reads::Pushed("tidb_trx"),
    rows: |view| pushed::rows(view, "tidb_trx", &COLUMNS),
};

/// TiDB's columns, in its order and case.
const COLUMNS: [Column; 15] = with_instance(
    [
        "INSTANCE",
        "ID",
        "START_TIME",
        "CURRENT_SQL_DIGEST",
        "CURRENT_SQL_DIGEST_TEXT",
        "STATE",
        "WAITING_START_TIME",
        "MEM_BUFFER_KEYS",
        "MEM_BUFFER_BYTES",
        "SESSION_ID",
        "USER",
        "DB",
        "ALL_SQL_DIGESTS",
        "RELATED_TABLE_IDS",
        "WAITING_TIME",
    ],
    schemas::TIDB_TRX.columns,
);
