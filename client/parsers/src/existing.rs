//! The columns that a table already has. They decide between several readings of the input.

use std::collections::HashSet;

use unum_proto::model::{Column, ColumnName, DataType, Invalid, TableSnapshot, Value};

use super::names;

/// The number of columns that an error names.
const NAMED_MAX: usize = 3;

/// The columns of the target table. By default, none are known.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Existing {
    /// Whether input may have none of the node's columns.
    pub(super) may_be_replaced: bool,
    columns: Vec<Known>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Known {
    column: Column,
    /// False until the column has held a value.
    has_type: bool,
    /// Whether the pushing node fills the column.
    is_own: bool,
}

impl Existing {
    pub(super) fn declared(columns: &[Column]) -> Self {
        let mut existing = Self::default();
        columns.iter().for_each(|column| existing.add(column.clone(), true, true));
        existing
    }

    /// Adds a column of the table. `is_own` is whether the pushing node has values in it.
    pub fn add(&mut self, column: Column, has_type: bool, is_own: bool) {
        self.columns.push(Known { column, has_type, is_own });
    }

    /// Takes the columns from a table that the node has read, for publishers that may not query the cluster.
    pub fn remember(&mut self, table: &TableSnapshot) {
        if table.rows.is_empty() && self.columns.iter().map(|known| &known.column).eq(&table.schema.columns) {
            return;
        }
        self.columns.clear();
        for (position, column) in table.schema.columns.iter().enumerate() {
            self.add(column.clone(), table.rows.iter().any(|row| row[position] != Value::Null), true);
        }
    }

    /// Whether no columns are known.
    pub fn is_empty(&self) -> bool {
        self.columns.is_empty()
    }

    /// Refuses input that has none of the node's columns. It is more likely an error message than new rows.
    pub(super) fn check_overlap<'a>(&self, mut read: impl Iterator<Item = &'a ColumnName>) -> Result<(), Invalid> {
        let own: Vec<_> =
            self.columns.iter().filter(|known| known.is_own).map(|known| known.column.name.as_str()).collect();
        if self.may_be_replaced || own.is_empty() || read.any(|name| own.contains(&name.as_str())) {
            return Ok(());
        }
        Err(Invalid::new(
            format!("the input has none of the node's columns, such as {}", own[..own.len().min(NAMED_MAX)].join(", ")),
            "check the command that produced it; if its columns have changed, pass --schema or --replace",
        ))
    }

    pub(super) fn is_text(&self, name: &str) -> bool {
        let is_text = |known: &&Known| known.has_type && known.column.data_type == DataType::Text;
        self.columns.iter().filter(is_text).any(|known| known.column.name.as_str() == name)
    }

    /// The node's columns or, if it has none, at most `others_max` of the table's.
    pub(super) fn columns(&self, others_max: usize) -> Vec<&Column> {
        let own: Vec<_> = self.columns.iter().filter(|known| known.is_own).map(|known| &known.column).collect();
        if own.is_empty() { self.columns.iter().take(others_max).map(|known| &known.column).collect() } else { own }
    }

    /// The [normalized](names::normalized) names of the node's columns, or else of the table's.
    pub(super) fn names(&self) -> HashSet<ColumnName> {
        self.columns(usize::MAX).iter().map(|column| names::normalized(column.name.as_str())).collect()
    }
}
