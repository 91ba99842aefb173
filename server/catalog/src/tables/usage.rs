//! Quota usage: the tables, rows and bytes that each node holds in the catalog.

use std::collections::BTreeMap;
use std::ops::AddAssign;

use unum_proto::model::{NodeKey, TableName};

use crate::{Hashed, Snapshot, State, Table};

/// The quota usage of one or more nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct QuotaUsage {
    /// The number of tables, counted once per node.
    pub tables: u64,
    /// The number of rows.
    pub rows: u64,
    /// Their estimated size in memory.
    pub bytes: u64,
}

impl AddAssign for QuotaUsage {
    fn add_assign(&mut self, other: Self) {
        self.tables += other.tables;
        self.rows += other.rows;
        self.bytes += other.bytes;
    }
}

impl Table {
    /// A node's usage in this table; zero if it has not pushed the table.
    pub fn held_by(&self, node: &NodeKey) -> QuotaUsage {
        self.snapshots.get(node).map_or_else(QuotaUsage::default, |snapshot| self.held_with(node, snapshot))
    }

    /// Like [`Self::held_by`], for a caller that has found the node's table snapshot.
    pub(crate) fn held_with(&self, node: &NodeKey, snapshot: &Hashed<Snapshot>) -> QuotaUsage {
        let (rows, bytes) = self.pieces.get(node).map_or((0, 0), |pieces| (pieces.rows(), pieces.kept_bytes()));
        QuotaUsage { tables: 1, rows: rows + snapshot.rows.len() as u64, bytes: bytes + snapshot.part().bytes }
    }
}

impl State {
    /// A node's usage in one table.
    pub fn held_of(&self, table: &TableName, node: &NodeKey) -> QuotaUsage {
        self.tables.get(table).map_or_else(QuotaUsage::default, |table| table.held_by(node))
    }

    /// A node's usage across all tables.
    pub fn held_by(&self, node: &NodeKey) -> QuotaUsage {
        let mut held = QuotaUsage::default();
        self.tables.values().for_each(|table| held += table.held_by(node));
        held
    }

    /// The size of a node's unfinished uploads.
    pub fn unfinished_bytes(&self, node: &NodeKey) -> u64 {
        let own = self.tables.uploads.iter().filter(|((owner, _), _)| owner == node);
        own.map(|(_, unfinished)| unfinished.pieces().kept_bytes()).sum()
    }

    /// The usage of every node that has a table.
    pub fn held(&self) -> BTreeMap<&NodeKey, QuotaUsage> {
        let mut all = BTreeMap::<_, QuotaUsage>::new();
        for table in self.tables.values() {
            table.snapshots.keys().for_each(|node| *all.entry(node).or_default() += table.held_by(node));
        }
        all
    }

    /// The total number of columns and the encoded size of all schemas.
    pub fn schema_size(&self) -> (usize, u64) {
        let one = |(columns, bytes), table: &std::sync::Arc<Table>| {
            (columns + table.schema.columns.len(), bytes + table.schema.part().bytes)
        };
        self.tables.values().fold((0, 0), one)
    }
}
