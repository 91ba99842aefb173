//! A node's record: its liveness and its last push.

use serde::{Deserialize, Serialize};
use unum_proto::model::{NodeDescription, TableName, TableRefusal};

use super::refusal::is_mark;

/// A node's liveness. It is replicated, never computed by a reader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeStatus {
    /// The node has pushed within its TTL.
    Up,
    /// The node has not pushed for one TTL, or its process has closed its presence stream.
    Stale,
    /// The node has not pushed for three TTLs.
    Down,
    /// An operator or its publisher removed the node and its rows. It can return only with a new epoch.
    Removed,
    /// Its process has stopped cleanly. Only records of feature level 6 have this variant, so no release reads it.
    Stopped,
}

/// The number of TTLs without a push after which a node is down.
pub const TTLS_UNTIL_DOWN: u32 = 3;

impl NodeStatus {
    /// Every status. History files store positions in this list.
    pub const ALL: [Self; 5] = [Self::Up, Self::Stale, Self::Down, Self::Removed, Self::Stopped];

    /// Whether the node exists, but is not known to push.
    pub fn is_silent(self) -> bool {
        matches!(self, Self::Stale | Self::Stopped | Self::Down)
    }

    /// The name used in SQL.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Up => "up",
            Self::Stale => "stale",
            Self::Down => "down",
            Self::Removed => "removed",
            Self::Stopped => "stopped",
        }
    }
}

/// A node of the catalog.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    /// The description from its last push.
    pub description: NodeDescription,
    /// Whether it still pushes.
    pub status: NodeStatus,
    /// The epoch of its last push, which identifies the publisher's lease.
    pub epoch: u64,
    /// The sequence number of that push within the epoch.
    pub sequence: u64,
    /// The content hash of that push, used to recognize retries.
    pub content_hash: u64,
    /// The leader's wall clock at that push, microseconds since the epoch.
    pub received_at_us: i64,
    /// The revision of that push.
    pub revision: u64,
    /// The leader's wall clock at the last status change.
    pub status_since_us: i64,
    /// The tables refused in the last push with a reason stored as text, and the marks of outdated tables.
    /// [`crate::State::refusals_of`] also returns the refusals stored as codes.
    pub refused: Vec<TableRefusal>,
    /// The tables last declared unchanged, sorted by name. Omitted when empty, to keep the older encoding.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub repeated: Vec<Repeated>,
}

impl Node {
    /// The status that queries show for the node's rows of a table, or for the node itself.
    pub fn status_of(&self, table: Option<&str>) -> NodeStatus {
        let is_marked = self.refused.iter().any(|refusal| is_mark(refusal) && Some(refusal.table.as_str()) == table);
        // `node_info` describes the node itself.
        let table = table.filter(|table| *table != "node_info").unwrap_or_default();
        match self.status {
            NodeStatus::Up if is_marked || self.stale_tables().any(|stale| stale == table) => NodeStatus::Stale,
            status => status,
        }
    }

    /// The tables that the last push declared out of date; see [`TableRefusal::stale`].
    pub(crate) fn stale_tables(&self) -> impl Iterator<Item = &str> {
        self.refused.iter().filter(|refusal| refusal.is_stale()).map(|refusal| refusal.table.as_str())
    }
}

/// When a node last confirmed that its rows of a table are unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repeated {
    pub table: TableName,
    /// When the node last read the unchanged rows, by its own clock, in microseconds since the epoch.
    pub collected_at_us: i64,
    /// The leader's wall clock when it received the confirmation.
    pub received_at_us: i64,
}
