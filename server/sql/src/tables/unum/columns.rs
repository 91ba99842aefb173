//! `unum.columns`: pushed columns and how their types evolved.

use unum_catalog::{ColumnFacts, Table};
use unum_dialect::syntax::names::DEFAULT_SCHEMA;
use unum_proto::model::{Column, TableName};
use unum_proto::typed_rows;

use crate::tables::read_context::{ReadContext, Reads, RowIter, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(view: &ReadContext, table: &TableName, column: &Column, facts: &ColumnFacts, unused_since_us: Option<i64>) {
        let widened = facts.widening(column.data_type);
    }
    "table_name": Text, "Table name; query cluster_<name> for the rows of all nodes" => table.as_str();
    "column_name": Text, "Column name" => column.name.as_str();
    "data_type": Text, "Column type used in queries" => column.data_type.to_string();
    "has_values": Bool, "Whether any node has pushed a non-NULL value; until then, any type is accepted" => facts.has_type;
    "widened_from": Text, "Type before the column was widened; NULL if it was never widened" => widened.map(|widened| widened.from.to_string());
    "widened_at": Timestamp, "Time at which the column was widened (leader clock)" => widened.map(|widened| widened.at_us);
    "widened_revision": UInt64, "Revision at which the column was widened" => widened.map(|widened| widened.revision);
    "unused_since": Timestamp, "Time since which the column has held no values; it is dropped after limits.unused_kept_ms" => unused_since_us;
    "comment": Text, "Column description supplied by the publisher" => view.live.built_in_comment(table.as_str(), column.name.as_str()).unwrap_or(&column.comment);
}

/// One row per column, ordered by table and then as in `SELECT *`.
pub static TABLE: SystemTable = SystemTable {
    schema: DEFAULT_SCHEMA,
    name: "columns",
    comment: "Columns of pushed tables and their type changes",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows: |view| rows(view).collect(),
};

pub(crate) fn rows(view: &ReadContext) -> RowIter<'_> {
    let of_table = move |(name, table): (&TableName, &Table)| {
        let unused = |column: &Column| view.state.unused_since_us(name, Some(&column.name));
        let columns = table.schema.columns_and_facts();
        columns.map(|(column, facts)| row(view, name, column, facts, unused(column))).collect::<Vec<_>>()
    };
    Box::new(view.tables().flat_map(of_table))
}
