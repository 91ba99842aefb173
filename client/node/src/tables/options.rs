//! How a table's columns are found.

use std::fmt;
use std::marker::PhantomData;

use serde::Deserialize;
use unum_sdk::{DataType, Invalid};

use super::columns::Columns;
use super::probe::{self, Fields};

/// Finds the fields of a row type, given its table's name.
type Probe = fn(&str) -> Result<Fields, Invalid>;

/// The columns of a table whose rows are of type `R`, for [`NodeBuilder::table_with`](crate::NodeBuilder::table_with).
#[must_use]
pub struct TableOptions<R> {
    /// Without it, the rows reveal the fields.
    probe: Option<Probe>,
    declared: Vec<(String, DataType)>,
    row: PhantomData<fn(R)>,
}

impl<R: Deserialize<'static>> TableOptions<R> {
    /// Takes the columns from the `Deserialize` implementation of `R`, which reveals them even if there are no rows.
    pub fn new() -> Self {
        Self { probe: Some(probe::fields_of::<R>), ..Self::from_rows() }
    }
}

impl<R: Deserialize<'static>> Default for TableOptions<R> {
    fn default() -> Self {
        Self::new()
    }
}

impl<R> TableOptions<R> {
    /// Takes the columns from the rows, which need only `Serialize`. They can also be maps, or use `#[serde(flatten)]`.
    ///
    /// A column that is not declared appears with its first value, and keeps that value's type. The table is first
    /// pushed when it has a column.
    pub fn from_rows() -> Self {
        Self { probe: None, declared: Vec::new(), row: PhantomData }
    }

    /// Declares a column's type, such as `Timestamp` for a time that serializes as RFC 3339 text, or `Float64` for a
    /// decimal. A value that does not convert makes the table stale.
    pub fn column(mut self, name: impl Into<String>, data_type: DataType) -> Self {
        self.declared.push((name.into(), data_type));
        self
    }

    pub(super) fn columns(self, table: &str) -> Result<Columns, Invalid> {
        match self.probe {
            Some(probe) => Columns::of_fields(table, probe(table)?, &self.declared),
            None => Columns::from_rows(table, &self.declared),
        }
    }
}

impl<R> fmt::Debug for TableOptions<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TableOptions").field("declared", &self.declared).finish_non_exhaustive()
    }
}
