//! `information_schema.data_lock_waits`: TiDB transactions that wait for a pessimistic lock (TiDB-compatible).

use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::model::Value;
use unum_proto::schemas::current::LOCK_WAITS;
use unum_sql::tables::information_schema::pushed::{Column, Mapping, mapped, mapped_rows};
use unum_sql::tables::read_context::{ReadContext, Reads, RowIter, SystemTable};

/// The rows of `lock_waits` that have TiDB's transaction IDs.
pub(super) static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "data_lock_waits",
    comment: "TiDB transactions waiting for locks; cluster_lock_waits covers all databases",
    columns: &COLUMNS,
    reads: Reads::Pushed(LOCK_WAITS.name),
    rows: |view| rows(view).collect(),
};

const MAPPING: [Mapping; 6] = [
    ("KEY", "key"),
    ("KEY_INFO", "key_info"),
    ("TRX_ID", "waiting_transaction"),
    ("CURRENT_HOLDING_TRX_ID", "blocking_transaction"),
    ("SQL_DIGEST", "digest"),
    ("SQL_DIGEST_TEXT", "waiting_query"),
];

const COLUMNS: [Column; 6] = mapped(MAPPING, LOCK_WAITS.columns);

pub(crate) fn rows(view: &ReadContext) -> RowIter<'_> {
    const TRX_ID: usize = 2;
    Box::new(mapped_rows(view, LOCK_WAITS.name, &COLUMNS, &MAPPING).filter(|row| row[TRX_ID] != Value::Null))
}
