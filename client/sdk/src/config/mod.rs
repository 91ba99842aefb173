//! Node configuration: publishing current settings and applying `SET CONFIG` changes.
//!
//! - [`config_table`] builds the `config` table and masks secrets before they leave the node.
//! - [`Subscription`] receives desired values, applies them and reports the outcome for each key.
//! - [`ConfigTransactions`] is a handler that can undo a change from its own record.
//! - [`push_requests`] lets a configuration handler wait until the new values are published.

mod facts;
mod in_memory;
mod initial;
mod push_request;
mod reporter;
mod subscriber;
mod subscription;
#[cfg(test)]
mod subscription_tests;
mod transactions;
mod update;

use unum_proto::model::secrets::{is_secret, is_secret_value};
pub use unum_proto::model::{CONFIG_COLUMNS, CONFIG_TABLE, ConfigOutcome, ConfigType, MASK, ReportDetails};
use unum_proto::model::{Invalid, Row, TableSnapshot, Value};

pub use self::facts::{SettingFacts, config_table_with_facts};
pub(crate) use self::in_memory::{InMemory, Reset, WholeMessages};
pub use self::initial::InitialSettings;
pub(crate) use self::initial::opened;
pub use self::push_request::{PushRequest, PushRequester, PushRequests, push_requests};
pub use self::subscription::Subscription;
pub use self::transactions::{ConfigTransactions, UnconfirmedChange};
pub use self::update::{ConfigRequest, ConfigUpdate};
use crate::Table;

/// One setting of a node: a row of the `config` table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigEntry {
    /// The setting's name.
    pub key: String,
    /// The current value, or `None` if unset.
    pub value: Option<String>,
    /// The type that `SET CONFIG` validates new values against.
    pub data_type: ConfigType,
    /// The default value, if any.
    pub default: Option<String>,
    /// Whether a change takes effect without a restart.
    pub dynamic: bool,
    /// Forces masking of the value and the default. Recognized secrets are always masked.
    pub secret: bool,
    /// A human-readable description.
    pub description: String,
}

impl ConfigEntry {
    /// Creates a dynamic setting with no default or description.
    pub fn new(key: impl Into<String>, value: impl Into<String>, data_type: ConfigType) -> Self {
        Self {
            key: key.into(),
            value: Some(value.into()),
            data_type,
            default: None,
            dynamic: true,
            secret: false,
            description: String::new(),
        }
    }
}

impl ConfigEntry {
    /// Whether the setting is masked: `secret` is set, or the key, value or default looks like a secret.
    pub fn is_secret(&self) -> bool {
        let mut values = self.value.iter().chain(&self.default);
        self.secret || is_secret(&self.key) || values.any(|value| is_secret_value(value))
    }

    /// The values of [`CONFIG_COLUMNS`], with secrets masked.
    fn into_row(self) -> Row {
        let secret = self.is_secret();
        let shown = |value: String| Value::from(if secret { MASK.to_owned() } else { value });
        vec![
            self.key.into(),
            self.value.map_or(Value::Null, shown),
            self.data_type.to_string().into(),
            self.default.map_or(Value::Null, shown),
            self.dynamic.into(),
            secret.into(),
            self.description.into(),
        ]
    }
}

/// Builds a snapshot of the node's `config` table. Secrets are masked here, before they leave the node.
///
/// # Errors
/// Only if the built-in schema is invalid. Rows are validated when they are pushed.
pub fn config_table(entries: impl IntoIterator<Item = ConfigEntry>) -> Result<TableSnapshot, Invalid> {
    let rows = entries.into_iter().map(ConfigEntry::into_row);
    let table = rows.fold(Table::new(CONFIG_TABLE, CONFIG_COLUMNS)?, Table::row);
    Ok(table.snapshot())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_do_not_leave_the_node() {
        let entry = |key: &str, secret| ConfigEntry {
            default: Some("hush".into()),
            secret,
            ..ConfigEntry::new(key, "hush", ConfigType::Text)
        };
        let table = config_table([entry("db.password", false), entry("pin", true), entry("log.level", false)]).unwrap();
        let text = format!("{:?}", table.rows[..2].iter().collect::<Vec<_>>());
        assert!(!text.contains("hush") && text.contains(MASK), "{text}");
        assert_eq!(table.rows[2][1], "hush".into());
    }
}
