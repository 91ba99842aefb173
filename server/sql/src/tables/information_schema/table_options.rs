//! `information_schema.table_options`: the keys, counters and reservations of pushed tables.

use unum_catalog::access::TableVisibility;
use unum_catalog::tables::table_options::{TableOptions, keys_of};
use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::model::TableName;
use unum_proto::typed_rows;

use crate::tables::read_context::{ReadContext, Reads, RowIter, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(table: &TableName, options: &TableOptions) {
        let keys = keys_of(options);
    }
    "table_name": Text, "Table name; query cluster_<name> for the rows of all nodes" => table.as_str();
    "key_columns": Text, "Columns that identify a row within a node, separated by commas; empty if a node has one row" => keys.map(|keys| keys.key.join(","));
    "counter_columns": Text, "Cumulative counters, separated by commas" => keys.map(|keys| keys.counters.join(","));
    "keys_from": Text, "Source of the key and counters: program or statement; NULL if there are none" => keys.map(|_| if options.named.is_some() { "statement" } else { "program" });
    "reserved_for": Text, "Node types that may push the table, separated by commas; NULL for all" => (!options.reserved_for.is_empty()).then(|| options.reserved_for.join(","));
}

/// One row per table that has options.
pub(crate) static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "table_options",
    comment: "Keys, counters and reservations of pushed tables",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows: |view| rows(view).collect(),
};

pub(crate) fn rows(view: &ReadContext) -> RowIter<'_> {
    let visible = view.state.all_table_options().filter(|(table, options)| is_visible(view, table.as_str(), options));
    Box::new(visible.map(|(table, options)| row(table, options)))
}

fn is_visible(view: &ReadContext, table: &str, options: &TableOptions) -> bool {
    let mut columns = keys_of(options).into_iter().flat_map(|keys| keys.key.iter().chain(&keys.counters));
    match view.rights().seen(table) {
        TableVisibility::All => true,
        TableVisibility::Columns => columns.all(|column| view.rights().sees(table, column)),
        TableVisibility::Configured | TableVisibility::Nothing => false,
    }
}
