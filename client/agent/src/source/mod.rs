//! What all engines have in common: the [`Source`] trait, its requests and results, and the traits for accounts and
//! settings.
//!
//! [`SourceSpec`] holds a source's address and options. A read returns a [`Reading`] with:
//!
//! - tables whose column names and units are the same for every engine;
//! - the data that could not be read, with the missing grants;
//! - the resource usage of the database process.
//!
//! Sources wait on external systems, so the caller must apply a timeout. Dropping the future cancels the call.

pub mod adapter;
mod capability;
mod error;
pub(crate) mod grants;
mod masked_settings;
mod secret;
pub mod setting;
mod spec;
mod time;
pub(crate) mod wildcard;

use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use unum_host::process::ProcessFacts;
use unum_proto::model::{ConfigOutcome, DiagnosticCode, NodeKey, ReportDetails, TableSnapshot};
use unum_sdk::config::{ConfigEntry, ConfigRequest, ConfigUpdate, SettingFacts};

use self::adapter::Target;
pub(crate) use self::capability::Capability;
pub use self::error::SourceError;
pub(crate) use self::error::{Cause, Refusal};
pub use self::masked_settings::MaskedSettings;
pub use self::secret::Secret;
pub use self::spec::{Account, Kind, Release, Scope, SourceSpec, Tls, duration};
pub(crate) use self::time::{now_us, within};

/// The facts of a source's settings, by key.
pub(crate) type Facts = BTreeMap<String, SettingFacts>;

/// The result of reading a source once.
#[derive(Debug, Default)]
pub struct Reading {
    /// The tables that were read successfully.
    pub tables: Vec<TableSnapshot>,
    /// The source's settings, if requested. They are published as the node's `config` table.
    pub config: Option<Vec<ConfigEntry>>,
    /// What else is known about the settings in `config`. Empty unless their changes are transactions.
    pub(crate) facts: Facts,
    /// Tables that are missing or incomplete.
    pub missing: Vec<Missing>,
    /// The resource usage of the source's process.
    pub process: ProcessFacts,
    /// The server's version.
    pub version: Option<String>,
    /// Data that describes the source's cluster rather than its node.
    pub cluster: Option<Cluster>,
}

/// Cluster-wide data, which a source reports only while its node is the leader.
#[derive(Debug)]
pub struct Cluster {
    /// The node under which the cluster is published.
    pub node: NodeKey,
    /// The cluster-wide tables.
    pub tables: Vec<TableSnapshot>,
    /// The cluster-wide settings, if requested.
    pub config: Option<Vec<ConfigEntry>>,
}

/// A table that is missing or incomplete.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Missing {
    /// The table's name.
    pub table: &'static str,
    /// The cause, for display.
    pub why: String,
    /// A fix that can be pasted, such as a grant or a setting. Empty if unknown.
    pub remedy: String,
    pub(crate) code: DiagnosticCode,
    /// The settings that a read-only account can change nevertheless, separated by spaces.
    pub(crate) exceptions: String,
}

impl Missing {
    pub(crate) fn new(table: &'static str, why: impl fmt::Display, remedy: impl Into<String>) -> Self {
        let code = DiagnosticCode::DataMissing;
        Self { table, why: why.to_string(), remedy: remedy.into(), code, exceptions: String::new() }
    }

    /// Data that the grant in `remedy` provides.
    pub(crate) fn denied(table: &'static str, why: impl fmt::Display, remedy: impl Into<String>) -> Self {
        Self::new(table, why, remedy).with_code(DiagnosticCode::MissingPrivilege)
    }

    pub(crate) fn with_code(self, code: DiagnosticCode) -> Self {
        Self { code, ..self }
    }

    pub(crate) fn needs_grant(&self) -> bool {
        self.code == DiagnosticCode::MissingPrivilege
    }
}

impl Reading {
    /// Moves the tables of a later part of the same poll into this reading. They replace those of the same name.
    pub(crate) fn append(&mut self, later: &mut Self) {
        self.tables.retain(|table| !later.has(table.schema.name.as_str()));
        self.tables.append(&mut later.tables);
        self.missing.append(&mut later.missing);
        self.config = later.config.take().or(self.config.take());
        self.facts.append(&mut later.facts);
        self.version.clone_from(&later.version);
        self.process.clone_from(&later.process);
    }

    /// Whether the table was read, if only in part.
    pub(crate) fn has(&self, table: &str) -> bool {
        self.tables.iter().any(|read| read.schema.name.as_str() == table)
            || (table == "config" && self.config.is_some())
    }

    /// Whether the table was read completely, and is empty.
    pub(crate) fn has_no_rows(&self, name: &str) -> bool {
        !self.lacks(name) && self.tables.iter().any(|table| table.schema.name.as_str() == name && table.rows.is_empty())
    }

    /// Whether the table is reported as missing or incomplete.
    pub(crate) fn lacks(&self, table: &str) -> bool {
        self.missing.iter().any(|missing| missing.table == table)
    }
}

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.table, self.why)?;
        if !self.remedy.is_empty() {
            write!(f, "; {}", self.remedy)?;
        }
        Ok(())
    }
}

/// A database or other system from which the agent reads tables.
#[async_trait]
pub trait Source: fmt::Debug + Send + Sync {
    /// Reads the wanted tables. Fails only if none can be read. The error contains no secrets.
    async fn read(&self, wanted: &TableSelection) -> Result<Reading, SourceError>;

    /// Samples the active sessions. The agent calls this once a second if it publishes `session_samples`. The next
    /// [`Source::read`] reports a lasting failure.
    async fn sample(&self) {}

    /// Opens a new connection with the agent's account and closes it cleanly. Polls reuse their connection, so they do
    /// not notice that the server refuses new ones. The agent calls this about once a minute.
    async fn log_in(&self) -> Result<(), SourceError> {
        Ok(())
    }

    /// Applies one change and returns the outcomes in request order. A value counts as applied only once the source
    /// confirms it.
    async fn set(&self, requests: &[ConfigRequest]) -> Vec<SetOutcome>;

    /// Like [`Source::set`], but also removes overrides and reports how the source spells each value.
    async fn update(&self, updates: &[ConfigUpdate]) -> Vec<Updated> {
        let requests: Vec<_> = updates.iter().map(|update| update.request.clone()).collect();
        self.set(&requests).await.into_iter().map(Into::into).collect()
    }

    /// Gives the source a way to look up the types that its tables have in the cluster.
    fn use_column_types(&self, _types: unum_sdk::ColumnTypes) {}

    /// The source as the target of transactions, if it has an adapter.
    fn target(&self) -> Option<&dyn Target> {
        None
    }
}

/// The result of setting one key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetOutcome {
    /// The outcome to report to the cluster.
    pub outcome: ConfigOutcome,
    /// Whether the value survives a restart.
    pub lasting: Persistence,
}

/// Whether a changed setting survives a restart of the source.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Persistence {
    /// The value is persistent, or nothing was set.
    Kept,
    /// A restart reverts to the value in the configuration file.
    Lost,
    /// The setting is read only from the configuration file, at startup.
    OnlyInFile,
}

impl From<ConfigOutcome> for SetOutcome {
    fn from(outcome: ConfigOutcome) -> Self {
        Self { outcome, lasting: Persistence::Kept }
    }
}

impl SetOutcome {
    /// The same failure for each of `keys` requests.
    pub(crate) fn failed(why: &str, keys: usize) -> Vec<Self> {
        vec![ConfigOutcome::Failed(why.to_owned()).into(); keys]
    }

    /// The same rejection for each of `keys` requests, for sources that cannot change settings.
    pub(crate) fn rejected(why: &str, keys: usize) -> Vec<Self> {
        vec![ConfigOutcome::Rejected(why.to_owned()).into(); keys]
    }
}

/// The tables to read from a source.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TableSelection(Vec<&'static str>);

/// Minimum read intervals for tables that are expensive and change slowly.
const SELDOM: [(&str, Duration); 11] = [
    ("config", Duration::from_secs(15)),
    ("table_sizes", Duration::from_secs(60)),
    ("table_activity", Duration::from_secs(60)),
    ("statements_summary_history", Duration::from_secs(60)),
    ("client_errors", Duration::from_secs(60)),
    ("pd_region_stats", Duration::from_secs(60)),
    ("memory_consumers", Duration::from_secs(60)),
    ("table_definitions", Duration::from_secs(60)),
    ("index_usage", Duration::from_secs(300)),
    ("sequence_usage", Duration::from_secs(300)),
    ("database_sizes", Duration::from_secs(300)),
];

/// Sessions and locks, which matter most during an incident. They are read first.
pub(crate) const URGENT: [&str; 6] =
    ["processlist", "transactions", "lock_waits", "tidb_trx", "session_samples", "session_activity"];

impl TableSelection {
    /// Selects the `named` tables, or by default all tables of `kind`.
    ///
    /// # Errors
    /// Fails on an unknown name. The message lists the available tables.
    pub fn of(kind: Kind, named: Option<&[String]>) -> Result<Self, String> {
        Self::among(kind.tables(), &kind.to_string(), named)
    }

    /// Like [`Self::of`], for a kind of source that has the tables `all`.
    pub(crate) fn among(all: &[&'static str], kind: &str, named: Option<&[String]>) -> Result<Self, String> {
        if all.is_empty() && named.is_some_and(|named| !named.is_empty()) {
            return Err(format!("a {kind} source has one table; replace tables with table = \"NAME\""));
        }
        let find = |name: &String| {
            let found = all.iter().find(|table| **table == name.as_str()).copied();
            found.ok_or_else(|| format!("{kind} has no table {name}; tables selects Unum's monitoring tables, not the database's own, so omit it or choose from: {}", all.join(", ")))
        };
        let mut tables: Vec<&'static str> = match named {
            Some(named) => named.iter().map(find).collect::<Result<_, _>>()?,
            None => all.to_vec(),
        };
        if tables.contains(&"session_activity") && !tables.contains(&"session_samples") {
            return Err("the table session_activity requires session_samples; add it to tables".into());
        }
        tables.sort_by_key(|table| {
            let urgency = URGENT.iter().chain(&["status"]).position(|urgent| urgent == table);
            (urgency.unwrap_or(usize::MAX), Self::pause(table))
        });
        Ok(Self(tables))
    }

    /// The tables that are due, given when each was last read.
    #[must_use]
    pub fn due(&self, read: &BTreeMap<&'static str, Instant>) -> Self {
        self.clone().without(|table| read.get(table).is_some_and(|at| at.elapsed() < Self::pause(table)))
    }

    /// The minimum time between two reads of `table`.
    pub(crate) fn pause(table: &str) -> Duration {
        SELDOM.iter().find(|(seldom, _)| *seldom == table).map_or(Duration::ZERO, |(_, pause)| *pause)
    }

    /// These tables, except the ones that `is_omitted` selects.
    pub(crate) fn without(mut self, is_omitted: impl Fn(&str) -> bool) -> Self {
        self.0.retain(|table| !is_omitted(table));
        self
    }

    /// Whether `table` is selected.
    pub fn has(&self, table: &str) -> bool {
        self.0.contains(&table)
    }

    /// The names of the selected tables, in the order in which to read them.
    pub fn names(&self) -> &[&'static str] {
        &self.0
    }
}

/// The result of [`Source::update`] for one setting.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Updated {
    /// The outcome, and whether it survives a restart.
    pub settled: SetOutcome,
    /// Further results. The canonical value is also the one to write to the source's configuration file.
    pub details: ReportDetails,
    /// False if the server would refuse to start with this setting in its configuration file.
    pub is_startup_option: bool,
}

impl<T: Into<SetOutcome>> From<T> for Updated {
    fn from(settled: T) -> Self {
        Self { settled: settled.into(), details: ReportDetails::default(), is_startup_option: true }
    }
}

impl Updated {
    pub(crate) fn new(outcome: ConfigOutcome, lasting: Persistence, canonical: Option<String>) -> Self {
        let mut updated = Self::from(SetOutcome { outcome, lasting });
        updated.details.canonical = canonical;
        updated
    }

    pub(crate) fn rejected(why: String) -> Self {
        ConfigOutcome::Rejected(why).into()
    }

    /// A setting that the server refused with `why` because it reads it only at startup.
    pub(crate) fn only_in_file(why: &str, canonical: String) -> Self {
        let why = format!("{why}; to change it in the server's configuration file, set config_file for this source");
        Self::new(ConfigOutcome::Rejected(why), Persistence::OnlyInFile, Some(canonical))
    }

    /// Adds to the result's warning.
    pub(crate) fn warn(&mut self, text: &str) {
        let earlier = self.details.warning.take().map(|earlier| format!("{earlier}; ")).unwrap_or_default();
        self.details.warning = Some(earlier + text);
    }

    /// Adds the warning for a restart-only value that could not be checked.
    pub(crate) fn warn_unvalidated(&mut self, why: &str) {
        self.warn(&format!(
            "the value was not validated because {why}; an invalid value can prevent the server from starting"
        ));
    }
}
