//! The replicated state as one immutable value.
//!
//! The maps are persistent (structurally shared), so a clone copies a few pointers, and a reader sees a single revision
//! for as long as it holds an `Arc<State>`.

use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use unum_proto::model::{
    ChangeId, FeatureLevel, NodeDescription, NodeKey, PackedRows, TableName, TableRefusal, UserName, Who, limits,
};
use unum_proto::stored::{Kill, Level, Refusals, TargetDetails, View};

use crate::addresses::Addresses;
use crate::change::ChangeKeys;
use crate::columnar::chunks::Chunks;
use crate::config::{Config, Setting};
use crate::history::History;
use crate::publisher::Publisher;
use crate::rbac::{Account, EnrolmentGrant, TokenHash};
use crate::rules::Rules;
use crate::schema::KnownSchema;
use crate::segments::{Pieces, Unfinished};
use crate::state_hash::{Hashed, Part};
use crate::unused::Unused;

/// Everything that is replicated, at one revision: what nodes pushed, changes of their configuration, which changes were made.
#[derive(Debug, Clone, Default)]
pub struct State {
    /// The index of the last applied log entry; 0 before the first.
    pub revision: u64,
    /// What all records add up to: equal on all replicas at equal revision.
    pub(super) whole: Part,
    /// All nodes by name, removed ones included: their epoch must not come back.
    pub nodes: OrdMap<NodeKey, Arc<Hashed<Node>>>,
    /// How many of them each address has.
    pub addresses: Addresses,
    /// Who publishes under the names of nodes that somebody registered.
    pub publishers: OrdMap<NodeKey, Arc<Hashed<Publisher>>>,
    /// All pushed tables by name.
    pub tables: OrdMap<TableName, Arc<Table>>,
    /// Table snapshots whose last part has not come.
    pub(super) unfinished: OrdMap<(NodeKey, TableName), Arc<Unfinished>>,
    /// What of the tables is unused, and since when.
    pub unused: OrdMap<TableName, Arc<Hashed<Unused>>>,
    /// Changes of the nodes' configuration, and its past.
    pub config: Config,
    /// From level 2 on, additions to the targets in `config`.
    pub(super) target_details: OrdMap<(ChangeId, Setting), Arc<Hashed<TargetDetails>>>,
    /// Which other changes were made.
    pub change_keys: ChangeKeys,
    /// Users and roles.
    pub accounts: OrdMap<UserName, Arc<Hashed<Account>>>,
    /// Whose certificates count no more if they were made until then, by the leader's wall clock, microseconds since the epoch.
    pub revoked: OrdMap<Who, Arc<Hashed<i64>>>,
    /// Tokens by which agents get certificates.
    pub tokens: OrdMap<TokenHash, Arc<Hashed<EnrolmentGrant>>>,
    /// The feature level; absent at level 1.
    pub(super) level: Option<Hashed<Level>>,
    /// From level 2 on, the tables that `apply` left out of each node's last push.
    pub(super) refusals: OrdMap<NodeKey, Arc<Hashed<Refusals>>>,
    /// From level 2 on, the views by name.
    pub(super) views: OrdMap<TableName, Arc<Hashed<View>>>,
    /// From level 2 on, the latest kill requests by the revision that created them.
    pub(super) kills: OrdMap<u64, Arc<Hashed<Kill>>>,
    /// From level 2 on, the index of samples.
    pub(super) history: History,
    /// From level 2 on, the rules and their findings.
    pub(super) rules: Rules,
}

/// What the catalog thinks of a node. Replicated, never computed by a reader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeStatus {
    /// It pushes.
    Up,
    /// It was silent for its TTL.
    Stale,
    /// It was silent for three times its TTL. Its last rows stay, marked.
    Down,
    /// It was removed by hand. Its rows are gone, and only a new epoch brings it back.
    Removed,
}

/// A node that was silent for so many TTLs is down.
pub const TTLS_UNTIL_DOWN: u32 = 3;

impl NodeStatus {
    /// As SQL shows it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Up => "up",
            Self::Stale => "stale",
            Self::Down => "down",
            Self::Removed => "removed",
        }
    }
}

/// A node of the catalog.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    /// What it last said of itself.
    pub description: NodeDescription,
    /// Whether it still pushes.
    pub status: NodeStatus,
    /// Its incarnation.
    pub epoch: u64,
    /// The last applied push of that incarnation.
    pub sequence: u64,
    /// The content of that push.
    pub content_hash: u64,
    /// The leader's wall clock at that push, microseconds since the epoch.
    pub received_at_us: i64,
    /// The revision of that push.
    pub revision: u64,
    /// The leader's wall clock when the status became what it is.
    pub status_since_us: i64,
    /// Tables left out of that push whose reason is stored as text. [`State::refusals_of`] returns all.
    pub refused: Vec<TableRefusal>,
    /// Its tables whose rows were pushed again as they were, by name. Without any a node is written as before there was this.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub repeated: Vec<Repeated>,
}

impl Node {
    /// The status that queries show for the node's rows of a table, or for the node itself.
    pub fn status_of(&self, table: Option<&str>) -> NodeStatus {
        // `node_info` describes the node itself.
        let table = table.filter(|table| *table != "node_info").unwrap_or_default();
        match self.status {
            NodeStatus::Up if self.stale_tables().any(|stale| stale == table) => NodeStatus::Stale,
            status => status,
        }
    }

    /// The tables that the last push declared out of date; see [`TableRefusal::stale`].
    pub(crate) fn stale_tables(&self) -> impl Iterator<Item = &str> {
        self.refused.iter().filter(|refusal| refusal.is_stale()).map(|refusal| refusal.table.as_str())
    }
}

/// When a node last said that its rows of a table are those that there are.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repeated {
    /// The table.
    pub table: TableName,
    /// The node's wall clock when it read them again, microseconds since the epoch.
    pub collected_at_us: i64,
    /// The leader's wall clock when it was told.
    pub received_at_us: i64,
}

/// A pushed table over all nodes.
#[derive(Debug, Clone)]
pub struct Table {
    /// Its columns.
    pub schema: Arc<Hashed<KnownSchema>>,
    /// The rows by the node that pushed them.
    pub snapshots: OrdMap<NodeKey, Arc<Hashed<Snapshot>>>,
    /// The rows of nodes whose snapshot has none because they came by more than one push.
    pub(super) pieces: OrdMap<NodeKey, Pieces>,
    /// The table as Arrow, as far as somebody asked.
    pub(super) columnar: Chunks,
}

/// One node's rows of one table.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Snapshot {
    /// In the column order of the table's schema; a row may be shorter than a schema that has grown since, and have values
    /// of types that a column had before it became wider.
    pub rows: PackedRows,
    /// The node's wall clock when it read the rows, microseconds since the epoch.
    pub collected_at_us: i64,
    /// The leader's wall clock when it took them in.
    pub received_at_us: i64,
    /// The revision since which they are visible.
    pub revision: u64,
}

/// Nodes that one catalog holds. Ten times the largest cluster Unum is measured with.
pub const NODES_MAX: usize = 100_000;

/// Tables that one catalog holds: every one is listed in every planning. What no node has rows in makes room for another.
pub const TABLES_MAX: usize = 1_000;

/// Pushes that the rows of one table on one node came by.
pub(crate) const PIECES_MAX: usize = 100_000;

/// Tables of one node whose last part has not come.
pub(crate) const UNFINISHED_MAX: usize = limits::PUSH_TABLES_MAX;

/// Tables that one node has rows in. A push has fewer, and they add up: only DROP TABLE takes one away again.
pub(crate) const TABLES_PER_NODE_MAX: usize = 256;

impl Table {
    /// A table without rows.
    pub fn new(schema: Hashed<KnownSchema>) -> Self {
        let (snapshots, pieces) = Default::default();
        Self { schema: Arc::new(schema), snapshots, pieces, columnar: Chunks::default() }
    }

    /// The same with the rows of some nodes only.
    #[must_use]
    pub fn of_nodes(&self, is_one: impl Fn(&NodeKey) -> bool) -> Self {
        let snapshots = self.snapshots.iter().filter(|(node, _)| is_one(node));
        let snapshots = snapshots.map(|(node, snapshot)| (node.clone(), Arc::clone(snapshot))).collect();
        let pieces = self.pieces.iter().filter(|(node, _)| is_one(node));
        let pieces = pieces.map(|(node, pieces)| (node.clone(), pieces.clone())).collect();
        let columnar = Chunks::of(&snapshots, &pieces);
        Self { schema: Arc::clone(&self.schema), snapshots, pieces, columnar }
    }

    /// Rows over all nodes.
    pub fn rows(&self) -> usize {
        let own = self.snapshots.values().map(|snapshot| snapshot.rows.len()).sum::<usize>();
        own + self.pieces.values().map(|pieces| pieces.rows() as usize).sum::<usize>()
    }

    /// Bytes of the values of these rows.
    pub fn bytes(&self) -> u64 {
        let own = self.snapshots.values().map(|snapshot| snapshot.rows.value_bytes()).sum::<u64>();
        own + self.pieces.values().map(Pieces::bytes).sum::<u64>()
    }
}

impl State {
    /// The cluster's feature level.
    pub fn level(&self) -> FeatureLevel {
        self.level.as_ref().map_or(FeatureLevel::V1, |record| FeatureLevel::new(record.level))
    }

    /// The revision that set the feature level; 0 at level 1.
    pub fn level_revision(&self) -> u64 {
        self.level.as_ref().map_or(0, |record| record.revision)
    }

    /// The state hash: equal on all replicas at equal revision.
    pub fn hash(&self) -> u64 {
        self.whole.hash
    }

    /// Bytes of all that it has, as it is kept.
    pub fn bytes(&self) -> u64 {
        self.whole.bytes
    }

    /// Puts a node in its place, or takes it away; gives the one that was there.
    pub(super) fn set_node(&mut self, key: &NodeKey, node: Option<Arc<Hashed<Node>>>) -> Option<Arc<Hashed<Node>>> {
        let before = match &node {
            Some(node) => self.nodes.insert(key.clone(), Arc::clone(node)),
            None => self.nodes.remove(key),
        };
        self.addresses.replaced(before.as_ref().map(|node| node.value()), node.as_ref().map(|node| node.value()));
        before
    }

    /// The nodes with rows in a table.
    pub fn nodes_of<'a>(&'a self, table: &'a Table) -> impl Iterator<Item = &'a Node> {
        table.snapshots.keys().filter_map(|key| self.nodes.get(key).map(|node| node.value()))
    }

    /// A bug that is planted: rows that an older state had and this one has not stay.
    #[doc(hidden)]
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

// A push has to fit where it is kept.
const _: () = assert!(limits::ROW_BYTES_MAX < limits::PUSH_BYTES_MAX);
