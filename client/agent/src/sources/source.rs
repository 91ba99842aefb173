//! The `Source` trait and its request and result types.

use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use unum_host::process::ProcessFacts;
use unum_proto::model::{ConfigOutcome, NodeKey, TableSnapshot};
use unum_proto::schemas::PublishedTable;

use super::redact::{self, Dialect};
use super::rows::{Named, Rows};
use super::spec::{Kind, SourceSpec};
use unum_sdk::config::{ConfigEntry, ConfigRequest, ConfigUpdate};

use super::config::Updated;

/// What a source said at one time.
#[derive(Debug, Default)]
pub struct Reading {
    /// The tables that it could read.
    pub tables: Vec<TableSnapshot>,
    /// Its settings, if they were asked for: the node's table `config`.
    pub config: Option<Vec<ConfigEntry>>,
    /// What it could not read, or not whole.
    pub missing: Vec<Missing>,
    /// What its process takes of its host.
    pub process: ProcessFacts,
    /// The version of what answers.
    pub version: Option<String>,
    /// What is no node's own but the cluster's.
    pub cluster: Option<Cluster>,
}

/// What a source says of the cluster that its node is of. It has it now and then: while its node leads.
#[derive(Debug)]
pub struct Cluster {
    /// The node that the cluster is.
    pub node: NodeKey,
    /// Its tables.
    pub tables: Vec<TableSnapshot>,
    /// Its settings, if they were asked for.
    pub config: Option<Vec<ConfigEntry>>,
}

/// A table that a source does not give, or not whole.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Missing {
    /// Which.
    pub table: &'static str,
    /// Why.
    pub why: String,
    /// What mends it, as it can be pasted: a grant, a setting. Empty if nothing here knows.
    pub remedy: String,
}

impl Missing {
    pub(super) fn new(table: &'static str, why: impl fmt::Display, remedy: impl Into<String>) -> Self {
        Self { table, why: why.to_string(), remedy: remedy.into() }
    }
}

impl Reading {
    /// Adds a table of at most `rows_max` redacted rows.
    pub(super) fn add(
        &mut self,
        schema: &'static PublishedTable,
        rows: Vec<Named>,
        dialect: Dialect,
        spec: &SourceSpec,
    ) {
        let mut table = Rows::of(schema);
        rows.into_iter().for_each(|row| table.add_named(&redact::row(row, dialect, spec.redact)));
        let mut table = table.snapshot();
        self.missing.extend(cut(&mut table, spec.rows_max));
        self.tables.push(table);
    }
}

/// Cuts a table that has a row too many, and tells it of lists. Of other tables the first are meant to be all: the slowest, the largest.
fn cut(table: &mut TableSnapshot, most: usize) -> Option<Missing> {
    let is_cut = table.rows.len() > most;
    table.rows.truncate(most);
    let lists = ["processlist", "transactions", "lock_waits", "table_activity", "index_usage", "client_errors"];
    let name = lists.into_iter().find(|name| table.schema.name.as_str() == *name).filter(|_| is_cut)?;
    Some(Missing::new(name, format!("truncated to {most} rows"), "raise rows_max"))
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

/// A database, or whatever else is asked for tables.
#[async_trait]
pub trait Source: fmt::Debug + Send + Sync {
    /// Reads the tables that are wanted. An error says why there is none at all; it has no secret in it.
    async fn read(&self, wanted: &Wanted) -> Result<Reading, String>;

    /// Samples the active sessions. The agent calls this once a second if it publishes `session_samples`. The next
    /// [`Source::read`] reports a lasting failure.
    async fn sample(&self) {}

    /// Sets keys of one change, and says what came of each, in their order. A value counts as set when the source itself says so.
    async fn set(&self, requests: &[ConfigRequest]) -> Vec<Settled>;

    /// Like [`Source::set`], but also removes overrides and reports how the source spells each value.
    async fn update(&self, updates: &[ConfigUpdate]) -> Vec<Updated> {
        let requests: Vec<_> = updates.iter().map(|update| update.request.clone()).collect();
        self.set(&requests).await.into_iter().map(Into::into).collect()
    }
}

/// What came of a key that was set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settled {
    /// As it is reported.
    pub outcome: ConfigOutcome,
    /// What a restart does with it.
    pub lasting: Lasting,
}

/// Whether a source has a setting after a restart, too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lasting {
    /// It has, or nothing was set.
    Kept,
    /// It has what its file says.
    Lost,
    /// It takes the setting from its file alone, when it starts.
    OnlyInFile,
}

impl From<ConfigOutcome> for Settled {
    fn from(outcome: ConfigOutcome) -> Self {
        Self { outcome, lasting: Lasting::Kept }
    }
}

impl Settled {
    /// None of so many keys was set.
    pub(super) fn failed(why: &str, keys: usize) -> Vec<Self> {
        vec![ConfigOutcome::Failed(why.to_owned()).into(); keys]
    }

    /// This kind of source has no settings.
    pub(super) fn rejected(why: &str, keys: usize) -> Vec<Self> {
        vec![ConfigOutcome::Rejected(why.to_owned()).into(); keys]
    }
}

/// What is said where a server takes another value than the one that was wanted.
pub(super) fn made_otherwise(made: &str, is_back: bool) -> String {
    match is_back {
        true => format!(
            "the server adjusted the value to {made}, so the previous value was restored; set the \
             adjusted value instead"
        ),
        false => format!("the server adjusted the value to {made}, and the previous value could not be restored"),
    }
}

/// Which tables are wanted of a source.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Wanted(Vec<&'static str>);

/// Between two readings of tables that cost a source more than they change.
const SELDOM: [(&str, Duration); 9] = [
    ("config", Duration::from_secs(15)),
    ("table_sizes", Duration::from_secs(60)),
    ("table_activity", Duration::from_secs(60)),
    ("statements_summary_history", Duration::from_secs(60)),
    ("client_errors", Duration::from_secs(60)),
    ("pd_region_stats", Duration::from_secs(60)),
    ("index_usage", Duration::from_secs(300)),
    ("sequence_usage", Duration::from_secs(300)),
    ("database_sizes", Duration::from_secs(300)),
];

impl Wanted {
    /// These of a kind's tables; all of them if none is named.
    ///
    /// # Errors
    /// When the kind has no table of such a name: with those that it has.
    pub fn of(kind: Kind, named: Option<&[String]>) -> Result<Self, String> {
        let all = kind.tables();
        let Some(named) = named else { return Ok(Self(all.to_vec())) };
        let find = |name: &String| {
            let found = all.iter().find(|table| **table == name.as_str()).copied();
            found.ok_or_else(|| format!("{kind} has no table {name}; available tables: {}", all.join(", ")))
        };
        named.iter().map(find).collect::<Result<_, _>>().map(Self)
    }

    /// Those that are to be read now, by when each was read last.
    #[must_use]
    pub fn due(&self, read: &BTreeMap<&'static str, Instant>) -> Self {
        let is_due = |table: &&&'static str| {
            let pause =
                SELDOM.iter().find(|(seldom, _)| *seldom == **table).map_or(Duration::ZERO, |(_, pause)| *pause);
            read.get(**table).is_none_or(|at| at.elapsed() >= pause)
        };
        Self(self.0.iter().filter(is_due).copied().collect())
    }

    /// These tables, except the ones that `is_omitted` selects.
    pub(crate) fn without(mut self, is_omitted: impl Fn(&str) -> bool) -> Self {
        self.0.retain(|table| !is_omitted(table));
        self
    }

    /// Whether a table is among them.
    pub fn has(&self, table: &str) -> bool {
        self.0.contains(&table)
    }

    /// Their names.
    pub fn names(&self) -> &[&'static str] {
        &self.0
    }
}
