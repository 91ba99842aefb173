//! The replicated state as one immutable value.
//!
//! The maps are persistent (structurally shared), so a clone copies a few pointers, and a reader sees a single revision
//! for as long as it holds an `Arc<State>`.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};
use unum_proto::model::{ChangeId, FeatureLevel, NodeKey, NodeName, TableName, UserName, Who, limits};
use unum_proto::stored::{
    Appended, Declarations, DeclaredTypes, Kill, Level, OmittedColumns, Pace, Producer, PublisherIdentity, Refusals,
    Rollout, TableOptions, TargetDetails, View,
};

use crate::access::{Account, EnrolmentGrant, TokenHash};
use crate::apply::change::ChangeKeys;
use crate::apply::past::Sizes;
use crate::encoding::record_kind::{
    APPENDED, DECLARATIONS, DECLARED_TYPES, OMITTED_COLUMNS, PACE, PRODUCER, TABLE_OPTIONS,
};
use crate::encoding::record_map::RecordMap;
use crate::encoding::state_hash::{Hashed, Part};
use crate::history::History;
use crate::nodes::addresses::Addresses;
use crate::nodes::fences::Fences;
use crate::nodes::node::{Node, NodeStatus};
use crate::nodes::publisher::Publisher;
use crate::replay::HeldTypeValues;
use crate::rules::Rules;
use crate::settings::{Config, Setting, TypeValues};
use crate::tables::collectors::Collectors;
use crate::tables::columnar::chunks::Chunks;
use crate::tables::producers::Ended;
use crate::tables::schema::KnownSchema;
use crate::tables::segments::{Pieces, Unfinished};
use crate::tables::stored::StoredRows;
use crate::tables::unused::Unused;

/// The whole replicated catalog at one revision.
#[derive(Debug, Clone, Default)]
pub struct State {
    /// The index of the last applied log entry; 0 before the first.
    pub revision: u64,
    /// The hash and size of all records. Equal on all replicas at the same revision.
    pub(super) whole: Part,
    /// All nodes by name. Removed ones stay as tombstones, so that their old epochs are rejected.
    pub nodes: OrdMap<NodeKey, Arc<Hashed<Node>>>,
    /// The removed nodes by the time of their removal. Derived from `nodes`.
    pub(super) tombstones: OrdSet<(i64, NodeKey)>,
    /// Node counts by address.
    pub addresses: Addresses,
    /// The lease on each registered node name.
    pub publishers: OrdMap<NodeKey, Arc<Hashed<Publisher>>>,
    /// From level 4 on, who pushes under the leases in `publishers`, if authentication is enabled.
    pub(super) publisher_identities: OrdMap<NodeKey, Arc<Hashed<PublisherIdentity>>>,
    /// All pushed tables by name.
    pub tables: OrdMap<TableName, Arc<Table>>,
    /// Unfinished multipart uploads.
    pub(super) unfinished: OrdMap<(NodeKey, TableName), Arc<Unfinished>>,
    /// Since when tables and columns have been unused.
    pub unused: OrdMap<TableName, Arc<Hashed<Unused>>>,
    /// Configuration changes, desired values and past values.
    pub config: Config,
    /// From level 2 on, extra fields for the change targets in `config`: a warning, override flags and type values.
    pub(super) target_details: OrdMap<(ChangeId, Setting), Arc<Hashed<TargetDetails>>>,
    /// All open targets. Derived from `config`.
    pub(super) open_targets: OrdSet<(Setting, ChangeId)>,
    /// At level 4, the values of node types. Derived from `target_details`.
    pub(super) held_type_values: HeldTypeValues,
    /// From level 5 on, the values of node types.
    pub(super) type_values: TypeValues,
    /// From level 5 on, the settings of each service.
    pub(super) declarations: RecordMap<DECLARATIONS, NodeName, Declarations>,
    /// From level 5 on, the columns that nodes do not publish.
    pub(super) omitted_columns: RecordMap<OMITTED_COLUMNS, (NodeKey, TableName), OmittedColumns>,
    /// From level 5 on, the keys, counters and reservations of tables.
    pub(super) table_options: RecordMap<TABLE_OPTIONS, TableName, TableOptions>,
    /// From level 6 on, the columns whose types were declared.
    pub(super) declared_types: RecordMap<DECLARED_TYPES, TableName, DeclaredTypes>,
    /// From level 6 on, the segments that were appended instead of uploaded in parts.
    pub(super) appended: RecordMap<APPENDED, (NodeKey, TableName), Appended>,
    /// From level 5 on, the process behind each node's rows of a declared table.
    pub(super) producers: RecordMap<PRODUCER, (NodeKey, TableName), Producer>,
    /// From level 5 on, the last counters of the processes that ended recently.
    pub(super) ended: Ended,
    /// From level 5 on, the epochs of deleted tombstones.
    pub(super) fences: Fences,
    /// From level 5 on, the pace.
    pub(super) pace: RecordMap<PACE, (), Pace>,
    /// Derived from the records of changes and removed nodes.
    pub(super) sizes: Sizes,
    /// The idempotency keys of recent catalog changes.
    pub change_keys: ChangeKeys,
    /// Users and roles.
    pub accounts: OrdMap<UserName, Arc<Hashed<Account>>>,
    /// Revocation cutoffs: certificates issued up to this time (microseconds, leader's clock) are invalid.
    pub revoked: OrdMap<Who, Arc<Hashed<i64>>>,
    /// Enrollment tokens.
    pub tokens: OrdMap<TokenHash, Arc<Hashed<EnrolmentGrant>>>,
    /// The feature level; absent at level 1.
    pub(super) level: Option<Hashed<Level>>,
    /// From level 2 on, the tables that `apply` left out of each node's last push.
    pub(super) refusals: OrdMap<NodeKey, Arc<Hashed<Refusals>>>,
    /// From level 2 on, the views by name.
    pub(super) views: OrdMap<TableName, Arc<Hashed<View>>>,
    /// From level 4 on, the current and the dropped collectors by name.
    pub(super) collectors: Collectors,
    /// From level 2 on, the latest kill requests by the revision that created them.
    pub(super) kills: OrdMap<u64, Arc<Hashed<Kill>>>,
    /// From level 3 on, the guarded rollouts by change ID.
    pub(super) rollouts: OrdMap<u64, Arc<Hashed<Rollout>>>,
    /// From level 2 on, the index of samples.
    pub(super) history: History,
    /// From level 2 on, the rules and their findings.
    pub(super) rules: Rules,
}

/// A pushed table over all nodes.
#[derive(Debug, Clone)]
pub struct Table {
    /// The union of all nodes' columns.
    pub schema: Arc<Hashed<KnownSchema>>,
    /// The rows by the node that pushed them.
    pub snapshots: OrdMap<NodeKey, Arc<Hashed<Snapshot>>>,
    /// Each node's segments, if its rows arrived in several pushes. Its table snapshot is then empty.
    pub(super) pieces: OrdMap<NodeKey, Pieces>,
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

/// The maximum number of nodes: ten times the largest benchmarked fleet.
pub const NODES_MAX: usize = 100_000;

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
    /// The cluster's feature level.
    pub fn level(&self) -> FeatureLevel {
        FeatureLevel::new(self.level.as_ref().map_or(0, |record| record.level))
    }

    /// The revision that set the feature level; 0 at level 1.
    pub fn level_revision(&self) -> u64 {
        self.level.as_ref().map_or(0, |record| record.revision)
    }

    /// The state hash: equal on all replicas at equal revision.
    pub fn hash(&self) -> u64 {
        self.whole.hash
    }

    /// The estimated size in memory: the encoded records plus a fixed overhead per row.
    pub fn bytes(&self) -> u64 {
        self.whole.bytes
    }

    /// Inserts or deletes a node and updates the derived indexes. Returns the previous record.
    pub(super) fn set_node(&mut self, key: &NodeKey, node: Option<Arc<Hashed<Node>>>) -> Option<Arc<Hashed<Node>>> {
        let before = match &node {
            Some(node) => self.nodes.insert(key.clone(), Arc::clone(node)),
            None => self.nodes.remove(key),
        };
        self.addresses.replaced(before.as_ref().map(|node| node.value()), node.as_ref().map(|node| node.value()));
        if let Some(replaced) = before.as_ref().filter(|node| node.status == NodeStatus::Removed) {
            self.tombstones.remove(&(replaced.status_since_us, key.clone()));
            self.sizes.tombstones -= replaced.part().bytes;
        }
        if let Some(added) = node.filter(|node| node.status == NodeStatus::Removed) {
            self.tombstones.insert((added.status_since_us, key.clone()));
            self.sizes.tombstones += added.part().bytes;
        }
        before
    }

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
            self.tables.insert(name.clone(), Arc::new(table));
        }
    }
}

// The largest row must fit in a push.
const _: () = assert!(limits::ROW_BYTES_MAX < limits::PUSH_BYTES_MAX);
