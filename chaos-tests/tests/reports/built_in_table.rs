//! Rows of built-in tables for simulated nodes.

use unum_client::{Table, TableSnapshot, Value};

pub(crate) type Cells = Vec<(&'static str, Value)>;

/// A built-in table. Columns that a row omits are NULL.
pub(crate) fn built_in(name: &str, rows: impl IntoIterator<Item = Cells>) -> TableSnapshot {
    let columns = unum_proto::schemas::current::table(name).unwrap().columns;
    let add = |table: Table, row: Cells| {
        let value = |name: &str| row.iter().find(|(own, _)| *own == name).map_or(Value::Null, |cell| cell.1.clone());
        table.row(columns.iter().map(|(name, ..)| value(name)))
    };
    rows.into_iter().fold(Table::new(name, columns).unwrap(), add).snapshot()
}
