//! What the state machine needs from a database or file.

use std::collections::BTreeMap;

use async_trait::async_trait;
use unum_proto::model::ChangeId;
use unum_sdk::config::{ConfigOutcome, ConfigUpdate};

use super::Updated;
use super::setting::{Setting, Settings, Value};

/// A database or file whose settings can be changed.
#[async_trait]
pub trait Target: Send + Sync {
    /// Opens the connection that is kept for one transaction. If the server refuses new connections, it borrows the
    /// polling one, which can still undo the cause.
    async fn connect<'a>(&'a self) -> Result<Box<dyn Adapter + 'a>, String>;
}

/// One connection to a [`Target`].
#[async_trait]
pub trait Adapter: Send {
    /// The running values of all settings, except those that change by themselves. Only `keys` need their other fields.
    async fn read(&mut self, keys: &[String]) -> Result<Snapshot, Fault>;

    /// Validates the values and puts them into effect. Returns one result for each, in order.
    async fn set(&mut self, updates: &[ConfigUpdate]) -> Result<Vec<Written>, Fault>;

    /// Whether [`Self::set`] also persists the values.
    fn persists_at_once(&self) -> bool {
        false
    }

    /// Opens another connection and runs a statement. The first call precedes the change.
    async fn log_in(&mut self) -> Result<(), String> {
        Ok(())
    }

    /// The problems that the server has logged for the last write. Each is returned once.
    async fn complaints(&mut self) -> Vec<String> {
        Vec::new()
    }

    /// Makes the values that passed the checks survive a restart, and updates their results.
    async fn persist(&mut self, _updates: &[ConfigUpdate], _results: &mut [Updated]) -> Result<(), Fault> {
        Ok(())
    }

    /// Whether [`Self::persist_effects`] writes anything.
    fn persists_effects(&self) -> bool {
        false
    }

    /// Precedes [`Self::persist`] with the settings that have changed along with the requested ones.
    async fn persist_effects(&mut self, _effects: &Settings) -> Result<(), Fault> {
        Ok(())
    }

    /// Tests the next start, once `changes` have been persisted.
    async fn test_start(&mut self, _changes: &[Changed]) -> NextStart {
        NextStart::Passes
    }

    /// Writes recorded states back, on behalf of an attempt of `change`. The machine reads the result itself.
    async fn restore(&mut self, change: ChangeId, attempt: u32, goals: &[Goal]) -> Result<Remarks, Fault>;

    /// The checks that were impossible so far, each with its cause.
    fn unchecked(&self) -> Vec<&'static str> {
        Vec::new()
    }

    /// Disconnects, or returns a borrowed connection.
    async fn close(self: Box<Self>);
}

/// An error that concerns a whole call.
#[derive(Debug)]
pub enum Fault {
    /// The connection is lost. The call may have had any part of its effect.
    Unreachable(String),
    /// The server answered with an error.
    Refused(String),
}

/// The state of a target at one moment.
#[derive(Debug, Default)]
pub struct Snapshot {
    /// By key. A requested key keeps the request's spelling.
    pub settings: Settings,
    /// The keys with edits by others, which any write would put into effect.
    pub pending_edits: Vec<String>,
    /// When the server started.
    pub started_at_us: Option<i64>,
    /// The number of keys that the server has evicted since then.
    pub evicted_keys: Option<u64>,
}

impl Snapshot {
    /// Adds a setting, under its spelling in `keys` if it is one of them.
    pub(crate) fn add(&mut self, keys: &[String], name: &str, setting: Setting) {
        let key = keys.iter().map(String::as_str).find(|key| key.eq_ignore_ascii_case(name)).unwrap_or(name);
        self.settings.insert(key.to_owned(), setting);
    }
}

/// The result of [`Adapter::set`] for one key.
#[derive(Debug)]
pub enum Written {
    /// The result, unless a check fails. A rejection means that nothing was written.
    Done(Updated),
    /// The server took another value than the requested one, so the write must be undone.
    Wrong {
        /// What happened.
        why: String,
        /// What the user can do.
        remedy: &'static str,
    },
}

impl Written {
    pub(crate) fn adjusted(made: &str) -> Self {
        let remedy = "check the setting's range, step and unit (a size without a unit is often in bytes)";
        Self::Wrong { why: format!("the server adjusted the value to {made}"), remedy }
    }
}

/// A value that a server must have after its next start.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Changed {
    /// The setting's name.
    pub key: String,
    /// The value, as the server shows it.
    pub value: String,
    /// Whether the server has not run with it yet.
    pub is_static: bool,
}

/// The result of [`Adapter::test_start`].
#[derive(Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum NextStart {
    /// The server will start with the values.
    Passes,
    /// The same, but the test had to leave out these keys.
    Omits(Vec<String>),
    /// No test was possible, for this reason.
    Untested(String),
    /// The server will start, but with another value.
    Differs {
        /// The setting's name.
        key: String,
        /// Its value after the start.
        value: String,
    },
    /// The change must be undone. The text says why.
    Fails(String),
}

/// What [`Adapter::restore`] says about some keys. `Rejected` explains a difference, if one remains. `Failed` and
/// `NeedsRestart` count even without one, for a target whose running values cannot be read.
pub type Remarks = BTreeMap<String, ConfigOutcome>;

/// A setting to restore.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Goal {
    /// The setting's name.
    pub key: String,
    /// Its current state.
    pub now: Setting,
    /// Its recorded state.
    pub wanted: Setting,
    /// Whether the change named it. Otherwise it is a side effect.
    pub is_requested: bool,
}

impl Goal {
    /// The running value to set, if any.
    pub(crate) fn running(&self) -> Option<&Value> {
        due(&self.now.running, &self.wanted.running).filter(|_| !self.wanted.is_static)
    }

    /// The entry to write or remove, if any.
    pub(crate) fn entry(&self) -> Option<&Value> {
        due(&self.now.entry, &self.wanted.entry)
    }

    /// Whether an entry remains that the change added, but with the earlier running value. Some servers or accounts
    /// cannot remove one.
    pub(crate) fn has_leftover(&self) -> bool {
        let earlier = self.wanted.running.text().unwrap_or_default();
        self.wanted.entry == Value::Absent
            && self.wanted.running != Value::Unknown
            && self.now.entry.text() == Some(earlier)
    }

    /// The first place that differs, with its current and its recorded value.
    pub(crate) fn difference(&self) -> Option<(&'static str, &Value, &Value)> {
        let Self { now, wanted, .. } = self;
        let places = [
            (!wanted.is_static).then_some(("value", &now.running, &wanted.running)),
            (!self.has_leftover()).then_some(("persisted value", &now.entry, &wanted.entry)),
            Some(("config_file value", &now.line, &wanted.line)),
        ];
        places.into_iter().flatten().find(|(_, now, wanted)| !now.matches(wanted))
    }
}

fn due<'a>(now: &Value, wanted: &'a Value) -> Option<&'a Value> {
    (*wanted != Value::Unknown && now != wanted).then_some(wanted)
}
