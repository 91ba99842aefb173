//! Deltas, which express a table snapshot as changes to the node's previous one.
//!
//! A delta yields exactly the rows of the full snapshot, in the same order. `diff` computes it in the publisher, and
//! `patch` applies it in the catalog. `TableDelta` in `ingest.proto` specifies the encoding, which is also a disk
//! format, because the Raft log stores deltas as they were sent.

mod diff;
mod error;
pub mod operations;
mod patch;
#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};

pub use self::error::PatchError;
pub use self::patch::{PatchTarget, Patched};
use super::invalid::at_most;
use super::limits::{COLUMNS_MAX, PUSH_TABLES_MAX};
use super::{ColumnName, Invalid, Push, TableName};

/// The maximum number of rows in a table before or after a delta is applied.
pub const DELTA_ROWS_MAX: usize = 100_000;

/// The maximum packed size in bytes of a table before or after a delta is applied. The table is one record of a Raft
/// snapshot, and records are limited to 16 MiB.
pub const DELTA_TABLE_BYTES_MAX: usize = 12 * 1024 * 1024;

// Operation codes, stored in the two low bits of an operation's first varint.
const COPY: u64 = 0;
const UPDATE: u64 = 1;
const INSERT: u64 = 2;

// Value tags that only deltas use. The tag is followed by a difference to add to the old value, which must have that
// type.
const ADD_INT64: u8 = 8;
const ADD_UINT64: u8 = 9;
const ADD_TIMESTAMP: u8 = 10;

/// The changes to one node's rows of a table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TableDelta {
    /// The table.
    pub table: TableName,
    /// The revision of the push that stored the base rows.
    pub base_revision: u64,
    /// The number of base rows.
    pub base_rows: u32,
    /// The collection time by the node's clock, in microseconds since the Unix epoch.
    pub collected_at_us: i64,
    /// The encoded row operations.
    pub operations: Vec<u8>,
    /// The encoded new values of each column that changes.
    pub columns: Vec<(ColumnName, Vec<u8>)>,
}

impl TableDelta {
    /// An upper bound on the encoded size in bytes, before compression.
    pub fn bytes_at_most(&self) -> usize {
        const FIELDS_BYTES: usize = 48;
        const COLUMN_BYTES: usize = 12;
        let columns = self.columns.iter().map(|(name, values)| name.as_str().len() + values.len() + COLUMN_BYTES);
        self.table.as_str().len() + self.operations.len() + columns.sum::<usize>() + FIELDS_BYTES
    }
}

/// A push and the deltas that are applied atomically with it.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct DeltaPush {
    /// The node, its sequence number and the tables that are not deltas.
    pub push: Push,
    /// The tables that are sent as deltas.
    pub deltas: Vec<TableDelta>,
    /// Whether a program waits for the push, which therefore does not wait for a batch to fill.
    pub is_urgent: bool,
}

impl From<Push> for DeltaPush {
    fn from(push: Push) -> Self {
        Self { push, deltas: Vec::new(), is_urgent: false }
    }
}

impl DeltaPush {
    /// Adds deltas to a push.
    ///
    /// # Errors
    /// Those of [`Push::check_deltas`].
    pub fn new(push: Push, deltas: Vec<TableDelta>) -> Result<Self, Invalid> {
        push.check_deltas(&deltas)?;
        Ok(Self { push, deltas, is_urgent: false })
    }
}

impl Push {
    /// Checks that these deltas can accompany the push. Their operations are checked when they are applied.
    ///
    /// # Errors
    /// If there are too many tables or columns, or a table appears twice.
    pub fn check_deltas(&self, deltas: &[TableDelta]) -> Result<(), Invalid> {
        if deltas.is_empty() {
            return Ok(());
        }
        let node = &self.node.key;
        let tables = self.tables.len() + self.refused.len() + self.unchanged.len() + deltas.len();
        at_most(format_args!("a push of node {node}"), tables, PUSH_TABLES_MAX, "tables")?;
        for (position, TableDelta { table, columns, .. }) in deltas.iter().enumerate() {
            at_most(format_args!("the delta of table {table}"), columns.len(), COLUMNS_MAX, "columns")?;
            if self.tables.iter().any(|other| other.schema.name == *table)
                || self.unchanged.iter().any(|other| other.table == *table)
                || deltas[..position].iter().any(|other| other.table == *table)
            {
                return Err(super::push::duplicate_table(table, node));
            }
        }
        Ok(())
    }
}
