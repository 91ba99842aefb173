//! `information_schema.cluster_deadlocks`: recent deadlocks on each TiDB node (TiDB-compatible).

use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::schemas;
use unum_sql::tables::information_schema::pushed::{self, Column, with_instance};
use unum_sql::tables::read_context::{Reads, SystemTable};

/// Recent deadlocks on each TiDB node.
pub(super) static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "cluster_deadlocks",
    comment: "Recent deadlocks on each TiDB node",
    columns: &COLUMNS,
    reads: Reads::Pushed("deadlocks"),
    rows: |view| pushed::rows(view, "deadlocks", &COLUMNS),
};

/// TiDB's columns, in its order and case.
const COLUMNS: [Column; 10] = with_instance(
    [
        "INSTANCE",
        "DEADLOCK_ID",
        "OCCUR_TIME",
        "RETRYABLE",
        "TRY_LOCK_TRX_ID",
        "CURRENT_SQL_DIGEST",
        "CURRENT_SQL_DIGEST_TEXT",
        "KEY",
        "KEY_INFO",
        "TRX_HOLDING_LOCK",
    ],
    schemas::DEADLOCKS.columns,
);
