//! The table in which a node declares its keys and counters.

use unum_proto::model::{DECLARATIONS_TABLE, TableDeclaration};
use unum_sdk::{Invalid, TableName, TableSnapshot};

use super::{TABLES_MAX, Table};

/// Checks that a node that declares something has room for this table.
pub(super) fn check(tables: &[Table]) -> Result<(), Invalid> {
    if tables.iter().all(|table| table.declaration.is_none()) {
        return Ok(());
    }
    if tables.iter().any(|table| table.name == DECLARATIONS_TABLE) {
        return Err(Invalid::new(
            format!("a node with keys or counters needs the name {DECLARATIONS_TABLE}"),
            "choose another",
        ));
    }
    if tables.len() >= TABLES_MAX {
        let remedy = format!("with keys or counters, the limit is {}", TABLES_MAX - 1);
        return Err(Invalid::new(format!("the node has {} tables", tables.len()), remedy));
    }
    Ok(())
}

pub(crate) struct Declarations(Vec<TableDeclaration>);

impl Declarations {
    pub(crate) fn of(tables: &[Table]) -> Self {
        Self(tables.iter().filter_map(|table| table.declaration.clone()).collect())
    }

    pub(crate) fn has_counters(&self) -> bool {
        self.0.iter().any(|declaration| !declaration.counters.is_empty())
    }

    /// Whether a table has counters.
    pub(crate) fn counts(&self, table: &str) -> bool {
        self.0.iter().any(|declaration| declaration.table.as_str() == table && !declaration.counters.is_empty())
    }

    /// Returns `None` if nothing is declared.
    pub(crate) fn table(&self) -> Option<TableSnapshot> {
        let rows = Vec::from_iter(self.0.iter().map(TableDeclaration::to_row));
        (!rows.is_empty()).then(|| unum_sdk::Table::of(TableDeclaration::schema(), rows).snapshot())
    }

    /// Records that the cluster has stored a table.
    pub(crate) fn acknowledge(&mut self, table: &TableName) {
        self.0.iter_mut().filter(|declaration| declaration.table == *table).for_each(|own| own.is_first = false);
    }

    pub(crate) fn mark_last(&mut self) {
        self.0.iter_mut().for_each(|declaration| declaration.is_last = true);
    }
}
