//! The columns of the `config` table that describe how a setting is stored.

use unum_proto::model::secrets::is_secret_value;
use unum_proto::model::{Invalid, MASK, TableSnapshot, Value};
use unum_proto::schemas::current::CONFIG;

use super::ConfigEntry;
use crate::Table;

/// What a node knows about a setting besides its [`ConfigEntry`]. `DRY RUN` shows it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SettingFacts {
    /// The value that a file or override gives it at the next start, spelled like the running value. `None` if there is
    /// no such entry, or it cannot be read.
    pub persisted: Option<String>,
    /// The unit of a plain number, such as `bytes`, `ms` or `8kB`.
    pub unit: Option<String>,
    /// Whether the running and persisted values differ, and a change of another setting would replace one with the
    /// other.
    pub has_pending_edit: bool,
    /// Whether the node's [`ConfigTransactions`](super::ConfigTransactions) handler records, checks and undoes changes
    /// of this setting.
    pub is_transactional: bool,
}

/// Like [`config_table`](super::config_table), with the facts of each setting.
///
/// # Errors
/// Only if the built-in schema is invalid. Rows are validated when they are pushed.
pub fn config_table_with_facts(
    settings: impl IntoIterator<Item = (ConfigEntry, SettingFacts)>,
) -> Result<TableSnapshot, Invalid> {
    let rows = settings.into_iter().map(|(entry, facts)| {
        let SettingFacts { persisted, unit, has_pending_edit, is_transactional } = facts;
        let persisted =
            persisted.map(|value| if entry.is_secret() || is_secret_value(&value) { MASK.to_owned() } else { value });
        let mut row = entry.into_row();
        row.extend([persisted, unit].map(Value::from));
        row.extend([has_pending_edit, is_transactional].map(Value::from));
        row
    });
    Ok(rows.fold(Table::new(CONFIG.name, CONFIG.columns)?, Table::row).snapshot())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::ConfigType;

    #[test]
    fn persisted_secrets_are_masked() {
        let settings =
            [("db.password", "hush"), ("url", "mysql://user:hush@host"), ("hz", "20")].map(|(key, value)| {
                let facts = SettingFacts { persisted: Some(value.into()), ..SettingFacts::default() };
                (ConfigEntry::new(key, "1", ConfigType::Text), facts)
            });
        let table = config_table_with_facts(settings).unwrap();
        let position = table.schema.position("persisted_value").unwrap();
        let persisted: Vec<Value> = table.rows.iter().map(|row| row[position].clone()).collect();
        assert_eq!(persisted, [MASK, MASK, "20"].map(Value::from));
    }
}
