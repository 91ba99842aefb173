//! What a node has stored of one table. A single push decides from it what it must keep.

use std::collections::BTreeMap;

use super::limits::TTL_MS_MAX;
use super::{Column, Invalid, NodeDescription};
use crate::wire;

/// The prefix of the labels that Unum's own publishers set.
const INTERNAL_PREFIX: &str = "unum.";

/// The prefix of the label in which `unum push --append --watch` keeps its position. The table's name follows.
pub const POSITION_LABEL_PREFIX: &str = "unum.position.";

/// A node and its rows of a table. By default, neither exists.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StoredTable {
    /// The node as it last described itself.
    pub node: Option<NodeDescription>,
    /// The table's columns.
    pub columns: Vec<StoredColumn>,
    /// The revision of the node's last complete push of the table, or 0.
    pub revision: u64,
    /// The number of the node's rows, if they were appended.
    pub appended_rows: u64,
}

/// A column of a [`StoredTable`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredColumn {
    /// Its name and type.
    pub column: Column,
    /// False while it has held only NULL.
    pub has_type: bool,
    /// Whether the node has values in it.
    pub is_own: bool,
}

/// The parts of a node's description that a single push specifies.
#[derive(Debug, Clone, Default)]
pub struct DescriptionEdit {
    /// The TTL.
    pub ttl_ms: Option<u32>,
    /// The version.
    pub version: Option<String>,
    /// Labels to set. An empty value removes a label.
    pub labels: BTreeMap<String, String>,
}

impl DescriptionEdit {
    /// Completes `node`, which has the defaults, from the `stored` description and this edit.
    pub fn apply(self, mut node: NodeDescription, stored: Option<&NodeDescription>) -> NodeDescription {
        if let Some(stored) = stored {
            // The longest TTL is the default of a single push, so nobody needs to have chosen it.
            if stored.ttl_ms < TTL_MS_MAX {
                node.ttl_ms = stored.ttl_ms;
            }
            node.version.clone_from(&stored.version);
            node.labels.clone_from(&stored.labels);
            // The other internal labels describe the earlier publisher.
            node.labels.retain(|name, _| !name.starts_with(INTERNAL_PREFIX) || name.starts_with(POSITION_LABEL_PREFIX));
        }

        node.ttl_ms = self.ttl_ms.unwrap_or(node.ttl_ms);
        node.version = self.version.unwrap_or(node.version);
        for (name, value) in self.labels {
            if value.is_empty() {
                node.labels.remove(&name);
            } else {
                node.labels.insert(name, value);
            }
        }
        node
    }
}

impl From<StoredTable> for wire::DescribeReply {
    fn from(StoredTable { node, columns, revision, appended_rows }: StoredTable) -> Self {
        let described = |StoredColumn { column, has_type, is_own }| wire::DescribedColumn {
            column: Some((&column).into()),
            has_type,
            is_own,
        };
        let columns = columns.into_iter().map(described).collect();
        Self { node: node.as_ref().map(Into::into), columns, revision, appended_rows }
    }
}

impl TryFrom<wire::DescribeReply> for StoredTable {
    type Error = Invalid;

    fn try_from(
        wire::DescribeReply { node, columns, revision, appended_rows }: wire::DescribeReply,
    ) -> Result<Self, Invalid> {
        let stored = |wire::DescribedColumn { column, has_type, is_own }| {
            Ok(StoredColumn { column: column.unwrap_or_default().try_into()?, has_type, is_own })
        };
        let columns = columns.into_iter().map(stored).collect::<Result<_, Invalid>>()?;
        Ok(Self { node: node.map(TryInto::try_into).transpose()?, columns, revision, appended_rows })
    }
}
