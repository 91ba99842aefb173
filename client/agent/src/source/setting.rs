//! The state of a setting, as it is compared and recorded.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Settings by key.
pub type Settings = BTreeMap<String, Setting>;

/// A value in one of the places that hold a setting.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Value {
    /// The place has no value.
    #[default]
    Absent,
    /// The value, in a spelling that can be written back.
    Text(String),
    /// The place cannot be read, or the value is a secret that an earlier process did not store.
    Unknown,
}

impl Value {
    pub(crate) fn text(&self) -> Option<&str> {
        match self {
            Self::Text(text) => Some(text),
            Self::Absent | Self::Unknown => None,
        }
    }

    /// Whether the values are not known to differ.
    pub(crate) fn matches(&self, other: &Self) -> bool {
        self == other || *self == Self::Unknown || *other == Self::Unknown
    }
}

impl From<Option<String>> for Value {
    fn from(text: Option<String>) -> Self {
        text.map_or(Self::Absent, Self::Text)
    }
}

/// One setting of a database or file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Setting {
    /// The value in effect, as the `config` table shows it.
    pub running: Value,
    /// Its entry in the file that the server itself writes, such as `postgresql.auto.conf`.
    pub entry: Value,
    /// Its line in the source's `config_file`.
    pub line: Value,
    /// Whether only a restart changes the running value.
    pub is_static: bool,
    /// The value at the next start, spelled like the running value, if some file is known to set it. It is derived from
    /// all of the server's files, so it is neither recorded nor restored.
    #[serde(skip)]
    pub persisted: Option<String>,
}

impl Setting {
    /// The state of this setting while the server cannot be read.
    pub(crate) fn unread(&self) -> Self {
        Self { running: Value::Unknown, ..self.running_only() }
    }

    /// A side effect concerns only the running value.
    pub(crate) fn running_only(&self) -> Self {
        Self { entry: Value::Unknown, line: Value::Unknown, persisted: None, ..self.clone() }
    }

    pub(crate) fn values(&self) -> [&Value; 3] {
        [&self.running, &self.entry, &self.line]
    }

    pub(crate) fn matches(&self, other: &Self) -> bool {
        self.values().into_iter().zip(other.values()).all(|(own, other)| own.matches(other))
    }
}
