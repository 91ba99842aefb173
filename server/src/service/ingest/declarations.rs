//! Warnings for declarations of keys and counters that `apply` will ignore.

use unum_proto::model::{DECLARATIONS_TABLE, Push, TableDeclaration};

/// Returns a note about the first invalid declaration of a push.
pub(super) fn note(push: &Push) -> Option<String> {
    let table = push.tables.iter().find(|table| table.schema.name.as_str() == DECLARATIONS_TABLE)?;
    (1..).zip(&table.rows).find_map(|(number, row)| {
        let invalid = TableDeclaration::from_row(&table.schema, |position| (&row[position]).into())?.err()?;
        Some(format!("row {number} of {DECLARATIONS_TABLE} is ignored: {invalid}"))
    })
}
