//! The table in which a node declares its keys and counters.

use unum_proto::model::{ColumnName, CounterRoles, DECLARATIONS_TABLE, TableDeclaration, TableSchema};
use unum_sdk::{Invalid, TableName, TableSnapshot};

use super::{TABLES_MAX, Table};

/// Checks that a node that declares something has room for this table.
pub(super) fn check(tables: &[Table]) -> Result<(), Invalid> {
    if tables.iter().all(|table| table.declared.is_none()) {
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

/// What a node says about one table.
#[derive(Debug, Clone)]
pub(super) struct Declared {
    pub(super) declaration: TableDeclaration,
    pub(super) roles: Option<CounterRoles>,
}

impl Declared {
    /// Declares counters that start at zero now.
    pub(super) fn new(table: &str, key: Vec<ColumnName>, counters: Vec<ColumnName>) -> Result<Self, Invalid> {
        let process = format!("{:032x}", rand::random::<u128>());
        Ok(Self { declaration: TableDeclaration::new(table.parse()?, key, counters, &process)?, roles: None })
    }
}

pub(crate) struct Declarations(Vec<Declared>);

impl Declarations {
    pub(crate) fn of(tables: &[Table]) -> Self {
        Self(tables.iter().filter_map(|table| table.declared.clone()).collect())
    }

    fn all(&self) -> impl Iterator<Item = &TableDeclaration> {
        self.0.iter().map(|declared| &declared.declaration)
    }

    pub(crate) fn has_counters(&self) -> bool {
        self.all().any(|declaration| !declaration.counters.is_empty())
    }

    /// Whether a table has counters.
    pub(crate) fn counts(&self, table: &str) -> bool {
        self.all().any(|declaration| declaration.table.as_str() == table && !declaration.counters.is_empty())
    }

    /// Returns `None` if nothing is declared.
    pub(crate) fn table(&self) -> Option<TableSnapshot> {
        let mut schema = TableDeclaration::schema();
        let mut rows = Vec::from_iter(self.all().map(TableDeclaration::to_row));
        if self.0.iter().any(|declared| declared.roles.is_some()) {
            let roles = TableSchema::of(DECLARATIONS_TABLE, &CounterRoles::COLUMNS).expect("a valid schema");
            schema.columns.extend(roles.columns);
            for (row, declared) in rows.iter_mut().zip(&self.0) {
                row.extend(CounterRoles::to_values(declared.roles.as_ref()));
            }
        }
        (!rows.is_empty()).then(|| unum_sdk::Table::of(schema, rows).snapshot())
    }

    /// Records that the cluster has stored a table.
    pub(crate) fn acknowledge(&mut self, table: &TableName) {
        for declared in self.0.iter_mut().filter(|declared| declared.declaration.table == *table) {
            declared.declaration.is_first = false;
        }
    }

    pub(crate) fn mark_last(&mut self) {
        self.0.iter_mut().for_each(|declared| declared.declaration.is_last = true);
    }
}
