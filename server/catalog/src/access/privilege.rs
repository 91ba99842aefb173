//! Grantable privileges and their scopes.

use std::fmt;

use serde::{Deserialize, Serialize};
use unum_proto::model::{CLUSTER_PREFIX, ColumnName, NodeKey, NodeName, RESERVED_TABLES, TableName};

/// A grantable privilege. The order of the variants is a disk format.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Privilege {
    /// Read tables.
    Select(Tables),
    /// See and change the configuration of nodes.
    Config(Scope),
    /// Push on behalf of nodes.
    Push(Scope),
    /// View other users' statements.
    Process,
    /// Kill other users' statements and sessions of monitored databases.
    ConnectionAdmin,
    /// Change the cluster's membership and leader, and finalize upgrades.
    ReplicationAdmin,
    /// Drop nodes, tables and columns, and manage views, rules and the history.
    NodeAdmin,
    /// Back up the whole catalog and export the history.
    Backup,
    /// Manage users and roles, and grant the privileges that the grantor holds.
    UserAdmin,
    /// Read the audit log.
    Audit,
    /// Read and change the rows of an operator table.
    Write(TableName),
}

/// The scope of a `SELECT` privilege.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Tables {
    /// All tables except those that expose other users' statements, settings or the audit log.
    All,
    /// One table, even if `All` excludes it. Pushed tables are named without the `cluster_` prefix.
    Named(TableName),
    /// One column of a pushed table, plus the provenance of its rows.
    Column(TableName, ColumnName),
}

/// The nodes to which a privilege applies.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Scope {
    /// All nodes.
    All,
    /// The nodes of one type.
    Type(NodeName),
    /// A single node.
    Node(NodeKey),
}

/// The entry of `WRITE`. It is not in [`KINDS`], whose names no account may have.
pub const WRITE: (&str, &str, &str) = ("WRITE", "an operator table", "Read, insert, update and delete its rows");

/// Each other privilege's SQL name, object kind and description.
pub const KINDS: [(&str, &str, &str); 10] = [
    (
        "SELECT",
        "tables or columns",
        "Read tables; ON * alone does not cover other users' statements, settings or the audit log",
    ),
    ("CONFIG", "nodes", "View and change node configuration"),
    ("PUSH", "nodes", "Act as these nodes: push data and receive their configuration, including secrets"),
    ("PROCESS", "", "View other users' statements"),
    ("CONNECTION_ADMIN", "", "Kill other users' statements, and sessions of monitored databases"),
    ("REPLICATION_ADMIN", "", "Change cluster membership, transfer leadership and finalize upgrades"),
    (
        "NODE_ADMIN",
        "",
        "Drop nodes, tables and columns; manage operator tables, views, rules, findings and the history",
    ),
    ("BACKUP", "", "Back up the entire catalog and export the history, including data that no other privilege exposes"),
    ("USER_ADMIN", "", "Create and drop users and roles, and grant privileges that the grantor holds"),
    ("AUDIT", "", "Read cluster_audit_log"),
];

impl Privilege {
    /// Every privilege, with its widest scope. Together they include `WRITE`.
    pub fn all() -> [Self; 10] {
        [
            Self::Select(Tables::All),
            Self::Config(Scope::All),
            Self::Push(Scope::All),
            Self::Process,
            Self::ConnectionAdmin,
            Self::ReplicationAdmin,
            Self::NodeAdmin,
            Self::Backup,
            Self::UserAdmin,
            Self::Audit,
        ]
    }

    /// Its name in SQL.
    pub fn name(&self) -> &'static str {
        let position = match self {
            Self::Select(_) => 0,
            Self::Config(_) => 1,
            Self::Push(_) => 2,
            Self::Process => 3,
            Self::ConnectionAdmin => 4,
            Self::ReplicationAdmin => 5,
            Self::NodeAdmin => 6,
            Self::Backup => 7,
            Self::UserAdmin => 8,
            Self::Audit => 9,
            Self::Write(_) => return WRITE.0,
        };
        KINDS[position].0
    }

    /// The privilege's object in `GRANT` syntax; empty for a global privilege.
    pub fn object(&self) -> String {
        match self {
            Self::Select(tables) => tables.to_string(),
            Self::Config(scope) | Self::Push(scope) => scope.to_string(),
            Self::Write(table) => table.to_string(),
            _ => String::new(),
        }
    }
}

/// Uses `GRANT` syntax.
impl fmt::Display for Privilege {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Select(Tables::Column(table, column)) => write!(f, "SELECT ({column}) ON {}", GrantTableName(table)),
            Self::Select(_) | Self::Config(_) | Self::Write(_) => write!(f, "{} ON {}", self.name(), self.object()),
            Self::Push(_) => write!(f, "{} AS {}", self.name(), self.object()),
            _ => f.write_str(self.name()),
        }
    }
}

/// Displays a table's name as in `GRANT`, with the `cluster_` prefix for pushed tables.
struct GrantTableName<'a>(&'a TableName);

impl fmt::Display for GrantTableName<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_own = RESERVED_TABLES.contains(&self.0.as_str());
        write!(f, "{}{}", if is_own { "" } else { CLUSTER_PREFIX }, self.0)
    }
}

impl fmt::Display for Tables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => f.write_str("*"),
            Self::Named(name) => GrantTableName(name).fmt(f),
            Self::Column(name, column) => write!(f, "{} ({column})", GrantTableName(name)),
        }
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => f.write_str("ALL"),
            Self::Type(name) => write!(f, "TYPE {name}"),
            Self::Node(node) => write!(f, "NODE '{node}'"),
        }
    }
}

impl Scope {
    /// Whether the scope includes `node`.
    pub fn has(&self, node: &NodeKey) -> bool {
        match self {
            Self::All => true,
            Self::Type(name) => node.node_type == *name,
            Self::Node(key) => key == node,
        }
    }

    /// Whether this scope includes all of `other`.
    pub fn includes(&self, other: &Self) -> bool {
        match other {
            Self::All => *self == Self::All,
            Self::Type(_) => *self == Self::All || self == other,
            Self::Node(node) => self.has(node),
        }
    }
}
