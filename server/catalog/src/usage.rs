//! Quota usage: the tables, rows and bytes that each node holds in the catalog.

use std::collections::BTreeMap;
use std::ops::AddAssign;

use unum_proto::model::{NodeKey, TableName};

use crate::{State, Table};

/// What somebody holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Held {
    /// Tables with rows of a node, counted once a node.
    pub tables: u64,
    /// Rows.
    pub rows: u64,
    /// Their bytes, as they are kept.
    pub bytes: u64,
}

impl AddAssign for Held {
    fn add_assign(&mut self, other: Self) {
        self.tables += other.tables;
        self.rows += other.rows;
        self.bytes += other.bytes;
    }
}

impl Table {
    /// What a node holds of it; nothing where it has no rows in it.
    pub fn held_by(&self, node: &NodeKey) -> Held {
        let Some(snapshot) = self.snapshots.get(node) else { return Held::default() };
        let (rows, bytes) = self.pieces.get(node).map_or((0, 0), |pieces| (pieces.rows(), pieces.kept_bytes()));
        Held { tables: 1, rows: rows + snapshot.rows.len() as u64, bytes: bytes + snapshot.part().bytes }
    }
}

impl State {
    /// What a node holds of a table.
    pub fn held_of(&self, table: &TableName, node: &NodeKey) -> Held {
        self.tables.get(table).map_or_else(Held::default, |table| table.held_by(node))
    }

    /// What a node holds.
    pub fn held_by(&self, node: &NodeKey) -> Held {
        let mut held = Held::default();
        self.tables.values().for_each(|table| held += table.held_by(node));
        held
    }

    /// Bytes of parts of a node's tables whose last one has not come.
    pub fn unfinished_bytes(&self, node: &NodeKey) -> u64 {
        let own = self.unfinished.iter().filter(|((owner, _), _)| owner == node);
        own.map(|(_, unfinished)| unfinished.pieces().kept_bytes()).sum()
    }

    /// What each node holds that holds anything.
    pub fn held(&self) -> BTreeMap<&NodeKey, Held> {
        let mut all = BTreeMap::<_, Held>::new();
        for table in self.tables.values() {
            table.snapshots.keys().for_each(|node| *all.entry(node).or_default() += table.held_by(node));
        }
        all
    }

    /// Columns of all tables, and the bytes of their names, types and comments.
    pub fn schema_size(&self) -> (usize, u64) {
        let one = |(columns, bytes), table: &std::sync::Arc<Table>| {
            (columns + table.schema.columns.len(), bytes + table.schema.part().bytes)
        };
        self.tables.values().fold((0, 0), one)
    }
}
