//! Warnings for declarations of keys and counters that `apply` will ignore.

use unum_proto::model::{DECLARATIONS_TABLE, Push, TableDeclaration};

/// Returns a note about the first invalid declaration of a push.
pub(super) fn note(push: &Push) -> Option<String> {
    let table = push.tables.iter().find(|table| table.schema.name.as_str() == DECLARATIONS_TABLE)?;
    (1..).zip(&table.rows).find_map(|(number, row)| {
        match TableDeclaration::from_row(&table.schema, |position| (&row[position]).into())? {
            Ok(declaration) => unknown_column(push, &declaration),
            Err(invalid) => Some(format!("row {number} of {DECLARATIONS_TABLE} is ignored: {invalid}")),
        }
    })
}

fn unknown_column(push: &Push, TableDeclaration { table, key, counters, .. }: &TableDeclaration) -> Option<String> {
    let pushed = push.tables.iter().find(|pushed| pushed.schema.name == *table && !pushed.rows.is_empty())?;
    let column = key.iter().chain(counters).find(|column| pushed.schema.position(column.as_str()).is_none())?;
    Some(format!("table {table} declares {column} as a key or counter, but has no such column; check its spelling"))
}
