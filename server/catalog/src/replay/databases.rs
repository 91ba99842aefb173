//! Rules for nodes whose settings belong to a database server.
//!
//! Each server has its own units and aliases, so only the server can tell what a value means. The catalog rejects only
//! values that cannot be valid, and the node reports the canonical form of the others (see `details`).
//!
//! `apply` uses these rules from feature level 2 on, so they are part of the data format. They stay in force at the newest
//! level, because an agent's push says only which kind of source it reads.

use unum_proto::model::config::parse_boolean;
use unum_proto::model::{ConfigType, NodeKey, TableName, ValueRef};

use crate::State;

/// Enumeration values that PostgreSQL accepts but omits from `pg_settings.enumvals`.
const POSTGRES_ALIASES: [&str; 6] = ["archive", "debug", "fatal", "hot_standby", "info", "panic"];

/// A kind of source whose server interprets setting values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Database {
    /// MySQL, MariaDB or TiDB.
    Mysql,
    /// PostgreSQL.
    Postgres,
    /// Redis or Valkey.
    Redis,
}

impl Database {
    /// The first database in the node's `sources` table.
    pub fn of(state: &State, node: &NodeKey) -> Option<Self> {
        let table = state.tables.get(&"sources".parse::<TableName>().ok()?)?;
        let kind = table.schema.position("kind")?;
        table.snapshots.get(node)?.rows.refs().find_map(|row| match row.value(kind) {
            ValueRef::Text("mysql") => Some(Self::Mysql),
            ValueRef::Text("postgres") => Some(Self::Postgres),
            ValueRef::Text("redis") => Some(Self::Redis),
            _ => None,
        })
    }

    /// [`Database::of`], if the feature level allows `apply` to depend on it.
    pub(crate) fn in_apply(state: &State, node: &NodeKey) -> Option<Self> {
        Self::of(state, node).filter(|_| state.apply_rules().knows_databases())
    }

    /// Whether the server may accept a value that fails [`ConfigType::check`].
    pub(crate) fn may_accept(self, data_type: &ConfigType, value: &str) -> bool {
        let value = value.trim().to_ascii_lowercase();
        match (self, data_type) {
            // Redis does not declare types. The agent infers them from the current values.
            (Self::Redis, _) | (_, ConfigType::Text) => true,
            (_, ConfigType::Integer | ConfigType::Number | ConfigType::Duration | ConfigType::Size) => {
                value.trim_start_matches(['+', '-', '.']).starts_with(|c: char| c.is_ascii_digit())
            }
            (Self::Mysql, ConfigType::Boolean) => false,
            (Self::Mysql, ConfigType::Enum(_)) => parse_boolean(&value).is_some() || value.parse::<u8>().is_ok(),
            (Self::Postgres, ConfigType::Boolean) => {
                !value.is_empty() && ["true", "false", "yes", "no", "off"].iter().any(|word| word.starts_with(&value))
            }
            (Self::Postgres, ConfigType::Enum(_)) => {
                parse_boolean(&value).is_some() || POSTGRES_ALIASES.contains(&value.as_str())
            }
        }
    }
}
