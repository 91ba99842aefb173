//! `information_schema.tables`: all tables (MySQL-compatible).

use unum_dialect::syntax::names::{CATALOG, DEFAULT_SCHEMA, INFORMATION_SCHEMA, listed_name};
use unum_proto::model::typed::Null;
use unum_proto::typed_rows;

use crate::tables::read_context::{Listed, ReadContext, Reads, RowIter, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(view: &ReadContext, table: &Listed<'_>) {
        let rows = table.rows(view);
        // Report tables outside `information_schema` as BASE TABLE, so that tools list them where users expect.
        let kind = if table.schema == INFORMATION_SCHEMA { "SYSTEM VIEW" } else { "BASE TABLE" };
        let is_view = table.definition().is_some();
    }
    "TABLE_CATALOG": Text, "Always def" => CATALOG;
    "TABLE_SCHEMA": Text, "Schema name" => table.schema;
    "TABLE_NAME": Text, "Table name" => &table.name;
    "TABLE_TYPE": Text, "BASE TABLE, VIEW, or SYSTEM VIEW in information_schema" => if is_view { "VIEW" } else { kind };
    "ENGINE": Text, "Unum; NULL for views" => (!is_view).then(|| "Unum".to_owned());
    "VERSION": Int64, "Always NULL" => Null;
    "ROW_FORMAT": Text, "Always NULL" => Null;
    "TABLE_ROWS": UInt64, "Row count; NULL for system tables and views" => rows;
    "AVG_ROW_LENGTH": UInt64, "Average row size of a cluster table, in bytes" => average(table.bytes(), rows);
    "DATA_LENGTH": UInt64, "Data size of a cluster table, in bytes" => table.bytes();
    "MAX_DATA_LENGTH": UInt64, "Always NULL" => Null;
    "INDEX_LENGTH": UInt64, "Always 0" => 0u64;
    "DATA_FREE": UInt64, "Always 0" => 0u64;
    "AUTO_INCREMENT": UInt64, "Always NULL" => Null;
    "CREATE_TIME": Timestamp, "Always NULL" => Null;
    "UPDATE_TIME": Timestamp, "Time of the last push that changed the rows" => table.received_at_us(&view.own);
    "CHECK_TIME": Timestamp, "Always NULL" => Null;
    "TABLE_COLLATION": Text, "Always utf8mb4_bin" => "utf8mb4_bin";
    "CHECKSUM": UInt64, "Always NULL" => Null;
    "CREATE_OPTIONS": Text, "Always empty" => "";
    "TABLE_COMMENT": Text, "Table description" => &table.comment;
}

/// Tables in all schemas.
pub static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "tables",
    comment: "Tables in all schemas",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows: |view| rows(view, &[]).collect(),
};

fn average(bytes: Option<u64>, rows: Option<u64>) -> Option<u64> {
    bytes?.checked_div(rows?)
}

pub(super) fn rows<'a>(view: &'a ReadContext, equalities: &[(usize, String)]) -> RowIter<'a> {
    Box::new(listed(view, &TABLE, equalities).into_iter().map(|table| row(view, &table)))
}

/// The tables that `scanned` describes. A table with two names has the one that the query looks up.
pub(super) fn listed<'a>(
    view: &'a ReadContext,
    scanned: &SystemTable,
    equalities: &[(usize, String)],
) -> Vec<Listed<'a>> {
    let mut tables = view.list();
    if let Some((_, name)) = equalities.iter().find(|(at, _)| scanned.columns[*at].0 == "TABLE_NAME")
        && let Some(table) =
            tables.iter_mut().find(|table| table.schema == DEFAULT_SCHEMA && table.name == listed_name(name))
    {
        table.name.clone_from(name);
    }
    tables
}
