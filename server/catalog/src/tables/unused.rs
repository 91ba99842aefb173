//! Tracking of unused tables and columns for garbage collection.
//!
//! A table without rows on any node, or a column that is NULL on all nodes, is dropped after a retention period. The
//! leader proposes candidates in a command. Whether they are still unused, and for how long, is decided at apply time.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use unum_proto::model::{ColumnName, TableName, ValueRef};

use crate::encoding::codec::{Postcard, Text};
use crate::encoding::record_map::record_map;
use crate::transition::Transition;
use crate::{State, Table};

record_map! {
    /// Since when tables and columns have been unused.
    pub(crate) struct UnusedMarks(RecordMap<b'u', TableName, Unused, Text, Postcard>);
}

/// When a table or its columns became unused, by the leader's clock, in microseconds since the epoch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unused {
    /// When the table was first found to have no publishing node.
    pub table_since_us: Option<i64>,
    /// When each column was first found to be entirely NULL.
    pub columns_since_us: BTreeMap<ColumnName, i64>,
}

/// A table, or a column of one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SchemaObject {
    pub table: TableName,
    /// The column, or `None` for the whole table.
    pub column: Option<ColumnName>,
}

impl Table {
    /// With a column, whether it is entirely NULL in a table that some node publishes. Without one, whether no node
    /// publishes the table.
    pub fn is_unused(&self, column: Option<&ColumnName>) -> bool {
        if self.is_operator_table() {
            return false;
        }
        let Some(column) = column else { return self.snapshots.is_empty() };
        let Some(position) = self.schema.position(column.as_str()) else { return false };
        !self.snapshots.is_empty() && self.row_refs().all(|row| row.value(position) == ValueRef::Null)
    }
}

impl State {
    /// When a sweep first found the table or column unused.
    pub fn unused_since_us(&self, table: &TableName, column: Option<&ColumnName>) -> Option<i64> {
        let unused = self.unused.get(table)?;
        match column {
            None => unused.table_since_us,
            Some(column) => unused.columns_since_us.get(column).copied(),
        }
    }
}

impl Transition<'_> {
    /// Stores a table's unused marks. Deletes the record if there are none.
    pub(super) fn put_unused(&mut self, table: &TableName, unused: Unused) {
        self.state.unused.put(table.clone(), (unused != Unused::default()).then_some(unused));
    }
}
