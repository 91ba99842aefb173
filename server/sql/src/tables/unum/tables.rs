//! `unum.tables`: pushed tables and their sizes.

use unum_catalog::Table;
use unum_dialect::syntax::names::DEFAULT_SCHEMA;
use unum_proto::model::{Row, TableName};
use unum_proto::typed_rows;

use crate::tables::read_context::{ReadContext, Reads, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(name: &TableName, table: &Table, unused_since_us: Option<i64>) {}
    "name": Text, "Table name; query cluster_<name> for the rows of all nodes" => name.as_str();
    "columns": UInt64, "Number of columns pushed by any node" => table.schema.columns.len() as u64;
    "nodes": UInt64, "Number of nodes that push the table" => table.snapshots.len() as u64;
    "rows": UInt64, "Total number of rows across all nodes" => table.rows() as u64;
    "bytes": UInt64, "Total data size in bytes" => table.bytes();
    "unused_since": Timestamp, "Time since which the table has been empty; it is dropped after limits.unused_kept_ms" => unused_since_us;
}

/// One row per pushed table, ordered by name.
pub static TABLE: SystemTable = SystemTable {
    schema: DEFAULT_SCHEMA,
    name: "tables",
    comment: "Pushed tables and their sizes",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows,
};

fn rows(view: &ReadContext) -> Vec<Row> {
    let unused = |name: &TableName| view.state.unused_since_us(name, None);
    view.tables().map(|(name, table)| row(name, table, unused(name))).collect()
}
