//! A node's published configuration, parsed from its rows in the `config` table.

use std::collections::BTreeMap;

use unum_proto::model::{CONFIG_TABLE, ConfigType, ConfigValue, MASK, NodeKey, TableName, TableSchema, ValueRef};

use super::records::Setting;
use crate::replay::Database;
use crate::tables::pushed_rows;
use crate::{State, StoredRow};

/// One published setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigRow<'a> {
    /// Its value, masked if it is a secret.
    pub value: Option<&'a str>,
    /// The type that the node declared.
    pub data_type: ConfigType,
    /// Whether its value is masked.
    pub secret: bool,
}

/// A setting with the columns that a node can add from feature level 4 on.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct SettingFacts<'a> {
    pub key: &'a str,
    /// The running value.
    pub value: Option<&'a str>,
    /// The value that a file or override sets at the next start.
    pub persisted: Option<&'a str>,
    /// The unit of a plain number.
    pub unit: Option<&'a str>,
    /// Whether the node records, checks and undoes changes itself.
    pub is_transactional: bool,
}

/// The facts of a setting, if its node publishes it.
pub fn setting_facts<'a>(state: &'a State, setting: &Setting) -> Option<SettingFacts<'a>> {
    facts_where(state, &setting.node, ("key", ValueRef::Text(&setting.key)), 1)?.pop()
}

/// Up to `limit` settings of a node whose running or persisted value a change of another setting would replace.
pub fn pending_edits<'a>(state: &'a State, node: &NodeKey, limit: usize) -> Vec<SettingFacts<'a>> {
    facts_where(state, node, ("pending_edit", ValueRef::Bool(true)), limit).unwrap_or_default()
}

fn facts_where<'a>(
    state: &'a State,
    node: &NodeKey,
    (column, wanted): (&str, ValueRef<'_>),
    limit: usize,
) -> Option<Vec<SettingFacts<'a>>> {
    let table = state.tables.get(&CONFIG_TABLE.parse::<TableName>().ok()?)?;
    let position = table.schema.position(column)?;
    let facts = |row: StoredRow<'a>| {
        let cell = |name: &str| table.schema.position(name).map(|at| row.value(at));
        let text = |name: &str| if let Some(ValueRef::Text(text)) = cell(name) { Some(text) } else { None };
        Some(SettingFacts {
            key: text("key")?,
            value: text("value"),
            persisted: text("persisted_value"),
            unit: text("unit"),
            is_transactional: cell("transactional") == Some(ValueRef::Bool(true)),
        })
    };
    let rows = table.snapshots.get(node)?.rows.refs().filter(|row| row.value(position) == wanted);
    Some(rows.take(limit).filter_map(facts).collect())
}

/// A node's keys; none if it publishes no configuration.
pub fn config_rows<'a>(state: &'a State, node: &NodeKey) -> Option<BTreeMap<&'a str, ConfigRow<'a>>> {
    let table = state.tables.get(&CONFIG_TABLE.parse::<TableName>().ok()?)?;
    let snapshot = table.snapshots.get(node)?;
    Some(parse(&table.schema, snapshot.rows.refs()))
}

/// Finds one setting of a node without parsing the others.
pub fn config_row<'a>(state: &'a State, node: &NodeKey, key: &str) -> Option<ConfigRow<'a>> {
    let table = state.tables.get(&CONFIG_TABLE.parse::<TableName>().ok()?)?;
    let snapshot = table.snapshots.get(node)?;
    let position = table.schema.position("key")?;
    let row = snapshot.rows.refs().find(|row| row.value(position) == ValueRef::Text(key))?;
    parse(&table.schema, [row]).into_values().next()
}

/// The default that a node publishes for a setting, unless it is masked.
pub(crate) fn default_of<'a>(state: &'a State, setting: &Setting) -> Option<&'a str> {
    pushed_rows::rows(state, &setting.node, CONFIG_TABLE, ["key", "default_value"]).find_map(|row| match row {
        [ValueRef::Text(key), ValueRef::Text(default)] if key == setting.key && default != MASK => Some(default),
        _ => None,
    })
}

/// Parses `config` rows into settings by key, skipping rows without a key.
pub(super) fn parse<'a>(
    schema: &TableSchema,
    rows: impl IntoIterator<Item = StoredRow<'a>>,
) -> BTreeMap<&'a str, ConfigRow<'a>> {
    let position = |name: &str| schema.position(name);
    let (Some(key), Some(value)) = (position("key"), position("value")) else { return BTreeMap::new() };
    let (data_type, secret) = (position("type"), position("secret"));
    let text = |row: StoredRow<'a>, position: Option<usize>| match position.map(|position| row.value(position)) {
        Some(ValueRef::Text(text)) => Some(text),
        _ => None,
    };
    let one = |row: StoredRow<'a>| {
        let shown = text(row, Some(value));
        let is_secret = secret.is_some_and(|at| row.value(at) == ValueRef::Bool(true)) || shown == Some(MASK);
        // Treat an unknown type as text, which accepts any value.
        let data_type = text(row, data_type).and_then(|name| name.parse().ok()).unwrap_or(ConfigType::Text);
        Some((text(row, Some(key))?, ConfigRow { value: shown, data_type, secret: is_secret }))
    };
    rows.into_iter().filter_map(one).collect()
}

impl ConfigRow<'_> {
    /// Whether the setting equals `value`. Returns `None` for secrets, which cannot be compared.
    pub fn has(&self, value: &ConfigValue) -> Option<bool> {
        match value {
            ConfigValue::Plain(value) if !self.secret => {
                Some(self.value.is_some_and(|own| self.data_type.same(own, value)))
            }
            _ => None,
        }
    }
}

impl State {
    /// Whether a database server interprets the node's settings.
    pub fn is_database(&self, node: &NodeKey) -> bool {
        Database::of(self, node).is_some()
    }

    /// The published name of a node's setting. Database settings match regardless of case, and `-` matches `_`.
    pub fn config_key<'a>(&'a self, node: &NodeKey, key: &'a str) -> Option<&'a str> {
        if config_row(self, node, key).is_some() {
            return Some(key);
        }
        Database::of(self, node)?;
        let fold = |byte: u8| if byte == b'-' { b'_' } else { byte.to_ascii_lowercase() };
        config_rows(self, node)?.into_keys().find(|own| own.bytes().map(fold).eq(key.bytes().map(fold)))
    }
}
