//! How a table's columns are found, and what they mean.

use std::fmt;
use std::marker::PhantomData;

use serde::Deserialize;
use unum_proto::model::CounterRoles;
use unum_sdk::{DataType, Invalid};

use super::columns::Columns;
use super::declarations::Declared;
use super::probe::{self, Fields};

/// Finds the fields of a row type, given its table's name.
type Probe = fn(&str) -> Result<Fields, Invalid>;

/// The columns of a table whose rows are of type `R`, for [`NodeBuilder::table_with`](crate::NodeBuilder::table_with).
#[must_use]
pub struct TableOptions<R> {
    /// Without it, the rows reveal the fields.
    probe: Option<Probe>,
    declared: Vec<(String, DataType)>,
    key: Vec<String>,
    counters: Vec<String>,
    /// The counters of requests, failures and seconds.
    roles: [Option<String>; 3],
    is_partial: bool,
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
        Self {
            probe: None,
            declared: Vec::new(),
            key: Vec::new(),
            counters: Vec::new(),
            roles: Default::default(),
            is_partial: false,
            row: PhantomData,
        }
    }

    /// Declares a column's type, such as `Timestamp` for a time that serializes as RFC 3339 text, or `Float64` for a
    /// decimal. A value that does not convert makes the table stale.
    pub fn column(mut self, name: impl Into<String>, data_type: DataType) -> Self {
        self.declared.push((name.into(), data_type));
        self
    }

    /// Declares the columns that identify a row within this node, so that history functions and the console need no
    /// column lists. This requires feature level 5.
    pub fn key<S: Into<String>>(self, columns: impl IntoIterator<Item = S>) -> Self {
        Self { key: columns.into_iter().map(Into::into).collect(), ..self }
    }

    /// Declares cumulative counters. They must start at zero with the node and with each new key, and never decrease.
    /// Without a key, the table has one row.
    ///
    /// The node then pushes once more when it stops, so that `totals()` and `rates()` miss nothing.
    pub fn counters<S: Into<String>>(self, columns: impl IntoIterator<Item = S>) -> Self {
        Self { counters: columns.into_iter().map(Into::into).collect(), ..self }
    }

    /// Declares the counter of requests. A rollout's guard then judges the table without a rule.
    pub fn requests(mut self, column: impl Into<String>) -> Self {
        self.roles[0] = Some(column.into());
        self
    }

    /// Declares the counter of those [requests](Self::requests) that have failed.
    pub fn failures(mut self, column: impl Into<String>) -> Self {
        self.roles[1] = Some(column.into());
        self
    }

    /// Declares the counter of the total time of the [requests](Self::requests), in seconds or as a `Duration`.
    pub fn seconds(mut self, column: impl Into<String>) -> Self {
        self.roles[2] = Some(column.into());
        self
    }

    /// Says that the table omits some keys, as a top ten does. A key that appears may then have older counts.
    pub fn partial(self) -> Self {
        Self { is_partial: true, ..self }
    }

    /// Returns `None` if there is neither a key nor a counter.
    pub(super) fn declaration(&self, table: &str) -> Result<Option<Declared>, Invalid> {
        let parse = |names: &[String]| names.iter().map(|name| name.parse()).collect::<Result<Vec<_>, Invalid>>();
        let roles = CounterRoles::new(table, self.roles.each_ref().map(Option::as_deref))?;
        let mut counters = parse(&self.counters)?;
        for column in roles.iter().flat_map(CounterRoles::columns) {
            if !counters.contains(column) {
                counters.push(column.clone());
            }
        }

        if self.is_partial && counters.is_empty() {
            return Err(Invalid::new(format!("table {table} is partial, but has no counters"), "declare some"));
        }
        if self.key.is_empty() && counters.is_empty() {
            return Ok(None);
        }
        let mut declared = Declared::new(table, parse(&self.key)?, counters)?;
        declared.declaration.is_partial = self.is_partial;
        Ok(Some(Declared { roles, ..declared }))
    }

    pub(super) fn columns(&self, table: &str) -> Result<Columns, Invalid> {
        match self.probe {
            Some(probe) => Columns::of_fields(table, probe(table)?, &self.declared),
            None => Columns::from_rows(table, &self.declared),
        }
    }
}

impl<R> fmt::Debug for TableOptions<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TableOptions")
            .field("declared", &self.declared)
            .field("key", &self.key)
            .field("counters", &self.counters)
            .field("roles", &self.roles)
            .finish_non_exhaustive()
    }
}
