//! A pushed table, and one node's rows of it.

use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use unum_proto::model::{NodeKey, TableName, limits};

use super::columnar::chunks::Chunks;
use crate::{Hashed, KnownSchema, Node, Pieces, State, StoredRows};

/// A pushed table over all nodes.
#[derive(Debug, Clone)]
pub struct Table {
    /// The union of all nodes' columns.
    pub schema: Arc<Hashed<KnownSchema>>,
    /// The rows by the node that pushed them.
    pub snapshots: OrdMap<NodeKey, Arc<Hashed<Snapshot>>>,
    /// Each node's segments, if its rows arrived in several pushes. Its table snapshot is then empty.
    pub(crate) pieces: OrdMap<NodeKey, Pieces>,
    /// The lazily built Arrow cache.
    pub(super) columnar: Chunks,
}

/// One node's rows of one table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// The rows, in the schema's column order. A row may omit trailing columns, and its values may have narrower types
    /// than their columns.
    pub rows: StoredRows,
    /// The node's wall clock when it read the rows, microseconds since the epoch.
    pub collected_at_us: i64,
    /// The leader's wall clock when it received them.
    pub received_at_us: i64,
    /// The revision at which the rows became visible.
    pub revision: u64,
}

/// The maximum number of tables, because query planning lists them all. At the limit, unused tables are evicted.
pub const TABLES_MAX: usize = 1_000;

/// The maximum number of segments in one node's append-only table.
pub(crate) const PIECES_MAX: usize = 100_000;

/// The maximum number of unfinished uploads per node.
pub(crate) const UNFINISHED_MAX: usize = limits::PUSH_TABLES_MAX;

/// The maximum number of tables per node. Tables accumulate across pushes until they are dropped.
pub(crate) const TABLES_PER_NODE_MAX: usize = 256;

impl Table {
    /// A table without rows.
    pub fn new(schema: Hashed<KnownSchema>) -> Self {
        let (snapshots, pieces) = Default::default();
        Self { schema: Arc::new(schema), snapshots, pieces, columnar: Chunks::default() }
    }

    /// A copy with only the rows of the nodes that match `is_one`.
    #[must_use]
    pub fn of_nodes(&self, is_one: impl Fn(&NodeKey) -> bool) -> Self {
        let snapshots = self.snapshots.iter().filter(|(node, _)| is_one(node));
        let snapshots = snapshots.map(|(node, snapshot)| (node.clone(), Arc::clone(snapshot))).collect();
        let pieces = self.pieces.iter().filter(|(node, _)| is_one(node));
        let pieces = pieces.map(|(node, pieces)| (node.clone(), pieces.clone())).collect();
        let columnar = Chunks::of(&snapshots, &pieces);
        Self { schema: Arc::clone(&self.schema), snapshots, pieces, columnar }
    }

    /// Whether a node's rows arrived in several pushes.
    pub fn has_segments(&self, node: &NodeKey) -> bool {
        self.pieces.contains_key(node)
    }

    /// The number of rows across all nodes.
    pub fn rows(&self) -> usize {
        let own = self.snapshots.values().map(|snapshot| snapshot.rows.len()).sum::<usize>();
        own + self.pieces.values().map(|pieces| pieces.rows() as usize).sum::<usize>()
    }

    /// The total size of all values.
    pub fn bytes(&self) -> u64 {
        let own = self.snapshots.values().map(|snapshot| snapshot.rows.value_bytes()).sum::<u64>();
        own + self.pieces.values().map(Pieces::bytes).sum::<u64>()
    }
}

impl State {
    /// The nodes with rows in a table.
    pub fn nodes_of<'a>(&'a self, table: &'a Table) -> impl Iterator<Item = &'a Node> {
        table.snapshots.keys().filter_map(|key| self.nodes.get(key).map(|node| node.value()))
    }

    /// Fault injection: restores table snapshots that `older` has and this state lacks.
    pub fn keep_rows_of(&mut self, older: &Self) {
        for (name, of_older) in &older.tables {
            let Some(mut table) = self.tables.get(name).map(|table| Table::clone(table)) else { continue };
            for (node, rows) in &of_older.snapshots {
                if !table.snapshots.contains_key(node) {
                    table.snapshots.insert(node.clone(), Arc::clone(rows));
                    table.columnar.changed(node, true, &table.snapshots, &table.pieces);
                }
            }
            self.tables.by_name.insert(name.clone(), Arc::new(table));
        }
    }

    /// The tables that a node has rows in.
    pub(crate) fn tables_of(&self, node: &NodeKey) -> Vec<TableName> {
        let own =
            self.tables.iter().filter(|(_, table)| table.snapshots.contains_key(node) && !table.is_operator_table());
        own.map(|(name, _)| name.clone()).collect()
    }
}

// The largest row must fit in a push.
const _: () = assert!(limits::ROW_BYTES_MAX < limits::PUSH_BYTES_MAX);
