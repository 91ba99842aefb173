//! Catalog changes made by SQL statements, each applied exactly once per change key (an idempotency key).
//!
//! [`CatalogChange`] is frozen; new kinds of change belong in `Change` in `catalog.proto`. Proposing, reporting and
//! deduplication are shared: the key of each applied change is stored as a record. Node configuration changes are
//! asynchronous and have their own lifecycle; see [`crate::settings`].

use serde::{Deserialize, Serialize};
use unum_proto::model::{ColumnName, DataType, NodeKey, ReplicaId, TableName, Who};
use unum_proto::pki::sealed_secret::SealingKey;

use crate::access::{AccountChange, EnrolmentGrant, TokenHash};

/// The number of change keys kept for deduplication. A client retries only until its statement times out, long before
/// this many other changes can be made.
pub const CHANGE_KEYS_MAX: usize = 10_000;

/// What a statement changes in the catalog.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum CatalogChange {
    /// Drops a pushed table with the rows of all nodes. A later push recreates it.
    DropTable {
        /// The table's name, without the `cluster_` prefix.
        table: TableName,
        /// Whether to ignore a missing table.
        if_exists: bool,
    },
    /// Drops a column of a pushed table, with its values on all nodes.
    DropColumn {
        /// The table's name, without the `cluster_` prefix.
        table: TableName,
        column: ColumnName,
        /// Whether to ignore a missing column.
        if_exists: bool,
    },
    /// Changes a column's type, if all its values convert without loss.
    SetType {
        /// The table's name, without the `cluster_` prefix.
        table: TableName,
        column: ColumnName,
        /// The new type.
        data_type: DataType,
    },
    /// Removes a node with its rows and lease. It can return only with a new epoch.
    DropNode {
        /// `type/id`, or just the id if that is unique.
        node: String,
        /// Whether to ignore a missing node.
        if_exists: bool,
    },
    /// Removes a setting's desired value. Nodes keep their current value.
    ForgetSetting {
        /// The affected nodes.
        nodes: Nodes,
        /// The setting's name.
        key: String,
    },
    /// Creates, alters or drops users and roles.
    Account(AccountChange),
    /// Revokes all certificates issued to an identity so far.
    RevokeCertificates {
        /// The certificates' subject.
        of: Who,
    },
    /// Creates an enrollment token, with which agents or a replica can obtain certificates.
    CreateToken {
        /// The hash of the token's secret.
        hash: TokenHash,
        /// The token's scope and limits.
        grant: EnrolmentGrant,
    },
    /// An agent redeems an enrollment token.
    UseToken {
        /// The hash of the token's secret.
        hash: TokenHash,
        /// The enrolling node.
        node: NodeKey,
        /// A hash of the node and its key, so that a retry does not count as another use.
        by: TokenHash,
    },
    /// Revokes all enrollment tokens.
    RevokeTokens,
    /// Registers the public key with which a node's secret settings are encrypted.
    SetSealingKey {
        /// The node that owns the key.
        node: NodeKey,
        /// The public key.
        key: SealingKey,
    },
    /// A replica redeems an enrollment token.
    UseTokenOfReplica {
        /// The hash of the token's secret.
        hash: TokenHash,
        /// The enrolling replica.
        replica: ReplicaId,
        /// A hash of the replica and its key, so that a retry does not count as another use.
        by: TokenHash,
    },
}

impl CatalogChange {
    /// Whether this is an access control change. These use a later format version, so that older binaries reject them.
    pub(crate) fn is_access_control(&self) -> bool {
        match self {
            Self::Account(_)
            | Self::RevokeCertificates { .. }
            | Self::CreateToken { .. }
            | Self::UseToken { .. }
            | Self::UseTokenOfReplica { .. }
            | Self::RevokeTokens
            | Self::SetSealingKey { .. } => true,
            Self::DropTable { .. }
            | Self::DropColumn { .. }
            | Self::SetType { .. }
            | Self::DropNode { .. }
            | Self::ForgetSetting { .. } => false,
        }
    }
}

/// A selection of nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Nodes {
    /// All nodes.
    All,
    /// The nodes of one type.
    OfType(String),
    /// The nodes with this `id` or `type/id`.
    Named(String),
}

impl Nodes {
    /// Whether the selection includes `node`.
    pub fn mean(&self, node: &NodeKey) -> bool {
        match self {
            Self::All => true,
            Self::OfType(name) => node.node_type.as_str() == name,
            Self::Named(name) => node.id.as_str() == name || node.to_string() == *name,
        }
    }
}

/// The outcome of an accepted change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Changed {
    /// The change was applied.
    Made,
    /// An earlier attempt with the same change key was applied.
    Before,
    /// The change had no effect.
    Nothing,
}
