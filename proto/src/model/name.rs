//! Names of nodes, users, tables and columns, validated once when they are parsed.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, de};

use super::invalid::quoted;
use super::limits::{IDENTIFIER_CHARS_MAX, NODE_NAME_CHARS_MAX, USER_NAME_CHARS_MAX};
use super::short_text::ShortText;
use super::{Invalid, ReplicaId};

/// The columns that describe each row's origin. They are appended to a pushed table `t` to form `cluster_t`, so pushed
/// tables cannot use these names.
///
/// `status` is also appended, but is too common a name to reserve: a table may have its own `status` column if its
/// first push includes one.
pub const PROVENANCE_COLUMNS: [&str; 5] = ["node_type", "node_id", "collected_at", "received_at", "revision"];

/// The node type under which replicas publish themselves.
pub const REPLICA_TYPE: &str = "unum";

/// The ID of [`NodeKey::of_operator_tables`]. It is not a valid name, so no release has accepted a node with it.
const OPERATOR_TABLES_ID: &str = "#operator_tables";

macro_rules! text_newtype {
    ($(#[$doc:meta])* $name:ident($text:ty), $check:expr) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
        pub struct $name($text);

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                deserializer.deserialize_str(NameVisitor($check, |text| Self(text.into())))
            }
        }

        impl $name {
            /// Returns the name as a string slice.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
    };
}

/// A serde visitor that validates a name, because data from disk or another replica may be invalid.
struct NameVisitor<T>(fn(&str) -> Result<(), Invalid>, fn(&str) -> T);

impl<T> de::Visitor<'_> for NameVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<T, E> {
        (self.0)(text).map_err(E::custom)?;
        Ok((self.1)(text))
    }
}

text_newtype!(
    /// A node type or a node's id: `[a-z0-9_.-]{1,64}`.
    NodeName(ShortText),
    |text| if text == OPERATOR_TABLES_ID { Ok(()) } else { node_name(text) }
);
text_newtype!(
    /// The name of a user: `[A-Za-z0-9_.-]{1,32}`.
    UserName(Arc<str>),
    user_name
);
text_newtype!(
    /// The name of a pushed table: `[a-z_][a-z0-9_]{0,63}`, excluding reserved names and the `cluster_` prefix.
    TableName(Arc<str>),
    // Stored records may contain reserved names; see `of_record`.
    |text| identifier("table", text)
);
text_newtype!(
    /// The name of a column: `[a-z_][a-z0-9_]{0,63}`.
    ColumnName(Arc<str>),
    |text| identifier("column", text)
);

impl FromStr for NodeName {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        node_name(text)?;
        Ok(Self(text.into()))
    }
}

impl FromStr for UserName {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        user_name(text)?;
        Ok(Self(text.into()))
    }
}

fn user_name(text: &str) -> Result<(), Invalid> {
    let legal = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
    match (1..=USER_NAME_CHARS_MAX).contains(&text.len()) && text.chars().all(legal) {
        true => Ok(()),
        false => Err(Invalid::new(
            format!("{} is not a valid user name", quoted(text)),
            format!("use 1 to {USER_NAME_CHARS_MAX} characters of a-z, A-Z, 0-9, '_', '.' and '-'"),
        )),
    }
}

fn node_name(text: &str) -> Result<(), Invalid> {
    let legal = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "_.-".contains(c);
    if text.is_empty() || text.len() > NODE_NAME_CHARS_MAX || !text.chars().all(legal) {
        return Err(Invalid::new(
            format!("{} is not a node type or node id", quoted(text)),
            format!("use 1 to {NODE_NAME_CHARS_MAX} characters of a-z, 0-9, '_', '.' and '-'"),
        ));
    }
    Ok(())
}

/// System tables in the `unum` schema that [`CLUSTER_PREFIX`] does not already reserve. They would shadow pushed tables
/// of the same name. A server test checks this list against the actual tables.
pub const RESERVED_TABLES: [&str; 13] = [
    "alarms",
    "nodes",
    "replicas",
    "tables",
    "columns",
    "catalog_usage",
    "agents",
    "publishers",
    "node_infos",
    "config_changes",
    "config_change_nodes",
    "config_history",
    "config_drift",
];

/// The prefix of cluster-wide tables. A pushed table's name must not start with it.
pub const CLUSTER_PREFIX: &str = "cluster_";

impl TableName {
    fn unreserved(text: &str) -> Result<Self, Invalid> {
        let name = Self::of_record(text)?;
        if RESERVED_TABLES.contains(&text) || text.starts_with(CLUSTER_PREFIX) {
            return Err(Invalid::new(
                format!("the table name {} is reserved", quoted(text)),
                format!("use a name other than {} or {CLUSTER_PREFIX}…", RESERVED_TABLES.join(", ")),
            ));
        }
        Ok(name)
    }

    /// Parses the name of a stored table. Accepts reserved names, so that reserving a name does not make existing data
    /// unreadable.
    ///
    /// # Errors
    /// If `text` is not a valid identifier.
    pub fn of_record(text: &str) -> Result<Self, Invalid> {
        identifier("table", text)?;
        Ok(Self(text.into()))
    }
}

impl FromStr for TableName {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        Self::unreserved(text)
    }
}

impl FromStr for ColumnName {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        identifier("column", text)?;
        Ok(Self(text.into()))
    }
}

fn identifier(what: &str, text: &str) -> Result<(), Invalid> {
    let first = |c: char| c.is_ascii_lowercase() || c == '_';
    let rest = |c: char| first(c) || c.is_ascii_digit();
    if text.len() <= IDENTIFIER_CHARS_MAX && text.starts_with(first) && text.chars().all(rest) {
        return Ok(());
    }
    Err(Invalid::new(
        format!("{} is not a {what} name", quoted(text)),
        format!("use 1 to {IDENTIFIER_CHARS_MAX} characters of a-z, 0-9 and '_', not starting with a digit"),
    ))
}

/// A node's unique name in the catalog: its type and ID.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct NodeKey {
    /// The node type, for example `tikv` or `unum`.
    pub node_type: NodeName,
    /// The node ID, unique within the type.
    pub id: NodeName,
}

impl NodeKey {
    /// Parses a node type and a node ID.
    ///
    /// ```
    /// # use unum_proto::model::NodeKey;
    /// assert_eq!(NodeKey::parse("tikv", "tikv_1").unwrap().to_string(), "tikv/tikv_1");
    /// assert!(NodeKey::parse("TiKV", "1").unwrap_err().to_string().contains("\"TiKV\""));
    /// ```
    ///
    /// # Errors
    /// If either is not a valid [`NodeName`].
    pub fn parse(node_type: &str, id: &str) -> Result<Self, Invalid> {
        Ok(Self { node_type: node_type.parse()?, id: id.parse()? })
    }

    /// Returns the key under which a replica publishes its own tables: `unum/unum_ID`.
    pub fn of_replica(replica: ReplicaId) -> Self {
        Self::parse(REPLICA_TYPE, &format!("{REPLICA_TYPE}_{replica}")).expect("a number makes a legal name")
    }

    /// Returns the key under which the rows of operator tables are stored. [`NodeKey::parse`] refuses it.
    pub fn of_operator_tables() -> Self {
        Self { node_type: NodeName(REPLICA_TYPE.into()), id: NodeName(OPERATOR_TABLES_ID.into()) }
    }

    /// Like [`NodeKey::parse`], for a stored record. It also accepts [`NodeKey::of_operator_tables`].
    pub fn of_record(node_type: &str, id: &str) -> Result<Self, Invalid> {
        match (node_type, id) {
            (REPLICA_TYPE, OPERATOR_TABLES_ID) => Ok(Self::of_operator_tables()),
            _ => Self::parse(node_type, id),
        }
    }
}

impl fmt::Display for NodeKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.node_type, self.id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check<T: FromStr<Err = Invalid>>(cases: &[(&str, bool)]) {
        for (text, legal) in cases {
            assert_eq!(text.parse::<T>().is_ok(), *legal, "{text:?}");
        }
    }

    #[test]
    fn names_are_validated_against_their_patterns() {
        let (long, too_long) = ("a".repeat(64), "a".repeat(65));
        check::<NodeName>(&[("tikv-1.eu", true), (&long, true), (&too_long, false), ("", false), ("A", false)]);
        check::<ColumnName>(&[("cpu", true), ("_x9", true), ("9x", false), ("a-b", false), (&too_long, false)]);
        check::<TableName>(&[("slow_query", true), ("nodes", false), ("cluster_x", false), ("naïve", false)]);
    }
}
