//! The columns that a table already has. They decide between several readings of the input.

use std::collections::HashSet;

use unum_proto::model::{Column, ColumnName, DataType, TableSnapshot, Value};

use super::names;

/// The columns of the target table. By default, none are known.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Existing {
    pub(super) is_pending: bool,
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
    /// Columns that the caller can look up. Input that depends on them fails with `ParseError::NeedsColumns`.
    pub fn pending() -> Self {
        Self { is_pending: true, columns: Vec::new() }
    }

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
