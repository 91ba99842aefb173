//! Warnings for declarations of keys and counters that `apply` will ignore.

use unum_proto::model::{CounterRoles, DECLARATIONS_TABLE, Push, TableDeclaration};

/// Returns a note about the first invalid declaration of a push.
pub(super) fn note(push: &Push) -> Option<String> {
    let table = push.tables.iter().find(|table| table.schema.name.as_str() == DECLARATIONS_TABLE)?;
    (1..).zip(&table.rows).find_map(|(number, row)| {
        let value = |position: usize| (&row[position]).into();
        match TableDeclaration::from_row(&table.schema, value)? {
            Ok(declaration) => match CounterRoles::from_row(&declaration, &table.schema, value) {
                Ok(_) => unknown_column(push, &declaration),
                Err(invalid) => {
                    Some(format!("the roles in row {number} of {DECLARATIONS_TABLE} are ignored: {invalid}"))
                }
            },
            Err(invalid) => Some(format!("row {number} of {DECLARATIONS_TABLE} is ignored: {invalid}")),
        }
    })
}

fn unknown_column(push: &Push, TableDeclaration { table, key, counters, .. }: &TableDeclaration) -> Option<String> {
    let pushed = push.tables.iter().find(|pushed| pushed.schema.name == *table && !pushed.rows.is_empty())?;
    let column = key.iter().chain(counters).find(|column| pushed.schema.position(column.as_str()).is_none())?;
    Some(format!("table {table} declares {column} as a key or counter, but has no such column; check its spelling"))
}
