//! What a node's sources last reported, and the tables `sources`, `source_problems` and `source_costs` that show it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use unum_host::process::CpuMeter;
use unum_host::process::ProcessFacts;
use unum_proto::model::Row;
use unum_proto::schemas;
use unum_proto::schemas::current::{SOURCE_COSTS, SOURCE_PROBLEMS};
use unum_sdk::config::{ConfigEntry, config_table};
use unum_sdk::{Invalid, Table, TableSnapshot, Value};

use super::config::table_with_facts;
use super::logins::Logins;
use super::poll::Numbered;
use super::settings::add_option_values;
use crate::source::{Facts, Missing, now_us};

/// Length limit for a source's status message.
const MESSAGE_CHARS_MAX: usize = 4_000;

/// State shared by a node's sources.
#[derive(Debug, Clone, Default)]
pub(super) struct Shared(Arc<Mutex<Known>>);

#[derive(Debug, Default)]
struct Known {
    /// All maps are keyed by source index.
    states: BTreeMap<usize, State>,
    process: BTreeMap<usize, ProcessFacts>,
    versions: BTreeMap<usize, String>,
    config: BTreeMap<usize, Vec<ConfigEntry>>,
    facts: BTreeMap<usize, Facts>,
    /// Additional messages about each source's settings.
    notes: BTreeMap<usize, String>,
    /// Only for sources whose last poll succeeded.
    logins: BTreeMap<usize, Logins>,
}

impl Known {
    /// Whether a command or file source publishes `table`. It may have had the name before the agent did.
    fn is_taken(&self, table: &str) -> bool {
        self.states.values().any(|state| state.tables.contains_key(table))
    }
}

/// A source's status, as published in the `sources` table.
#[derive(Debug, Clone, Default)]
pub(super) struct State {
    pub name: String,
    pub kind: String,
    pub address: String,
    pub version: Option<String>,
    pub message: Option<String>,
    pub last_success_us: Option<i64>,
    pub failures: u64,
    pub next_try_us: Option<i64>,
    /// The row and byte counts of each table at its last read.
    pub tables: BTreeMap<String, (u64, u64)>,
    /// Problems by table name. Kept across polls, because some tables are read infrequently.
    pub missing: BTreeMap<&'static str, Vec<Missing>>,
    /// The problems that `message` describes. The failure of the whole source has no table.
    pub problems: Vec<Missing>,
    pub duration: Duration,
    pub cpu: CpuMeter,
    /// The CPU usage between the last two polls, in percent of one core.
    pub cpu_percent: Option<f64>,
    pub unavailable: Vec<Missing>,
    /// The `capabilities` column as of the last successful poll.
    pub capabilities: Option<Value>,
    /// The source's rows of `source_costs`.
    pub costs: Vec<Row>,
}

impl Shared {
    /// The merged process data of all sources, and the first reported version.
    pub(super) async fn process(&self) -> (ProcessFacts, Option<String>) {
        let known = self.0.lock().await;
        let facts = known.process.values().cloned().fold(ProcessFacts::default(), ProcessFacts::or);
        (facts, known.versions.values().next().cloned())
    }

    /// Stores a source's process data. Without a version, the previous one stays.
    pub(super) async fn set_process(&self, source: usize, process: ProcessFacts, version: Option<String>) {
        let mut known = self.0.lock().await;
        known.process.insert(source, process);
        known.versions.extend(version.map(|version| (source, version)));
    }

    /// The CPU usage that a source reports. It is measured between that source's polls, which may be further apart
    /// than the node's.
    pub(super) async fn cpu_percent(&self) -> Option<f64> {
        self.0.lock().await.states.values().find_map(|state| state.cpu_percent)
    }

    /// The node's settings, each with its source index. If sources share a key, the first wins.
    pub(super) async fn config(&self) -> BTreeMap<String, (usize, ConfigEntry)> {
        let mut merged = BTreeMap::new();
        for (source, entries) in &self.0.lock().await.config {
            for entry in entries {
                merged.entry(entry.key.clone()).or_insert_with(|| (*source, entry.clone()));
            }
        }
        merged
    }

    /// Replaces a source's cached settings.
    pub(super) async fn set_config(&self, source: &Numbered, entries: Vec<ConfigEntry>, mut facts: Facts) {
        add_option_values(source, &entries, &mut facts).await;
        let mut known = self.0.lock().await;
        known.config.insert(source.number, entries);
        known.facts.insert(source.number, facts);
    }

    pub(super) async fn facts(&self, source: usize) -> Facts {
        self.0.lock().await.facts.get(&source).cloned().unwrap_or_default()
    }

    /// The node's `config` table.
    pub(super) async fn config_table(&self) -> Result<TableSnapshot, Invalid> {
        let merged = self.config().await;
        let known = self.0.lock().await;
        if known.facts.values().all(Facts::is_empty) {
            return config_table(merged.into_values().map(|(_, entry)| entry));
        }
        let with_facts = merged.into_values().map(|(source, entry)| {
            let facts = known.facts.get(&source).and_then(|facts| facts.get(&entry.key));
            (entry, facts.cloned().unwrap_or_default())
        });
        table_with_facts(with_facts.collect())
    }

    /// Sets or clears the message about a source's settings.
    pub(super) async fn note(&self, source: usize, note: Option<String>) {
        let mut known = self.0.lock().await;
        match note {
            Some(note) => drop(known.notes.insert(source, note)),
            None => drop(known.notes.remove(&source)),
        }
    }

    /// Records that a failing source has answered between its polls, and returns the new `sources` table. `None` if the
    /// source was not failing.
    pub(super) async fn end_failure(&self, source: usize) -> Option<TableSnapshot> {
        {
            let mut known = self.0.lock().await;
            let state = known.states.get_mut(&source).filter(|state| state.failures > 0)?;
            (state.failures, state.message, state.next_try_us) = (0, None, None);
            state.last_success_us = Some(now_us());
        }
        self.table().await
    }

    /// The result of a source's recent logins. `None` unless its last poll succeeded.
    pub(super) async fn logins(&self, source: usize) -> Option<Logins> {
        self.0.lock().await.logins.get(&source).cloned()
    }

    pub(super) async fn set_logins(&self, source: usize, logins: Logins) {
        if let Some(known) = self.0.lock().await.logins.get_mut(&source) {
            *known = logins;
        }
    }

    /// Records a source's state after a poll. A failed poll supersedes the result of its logins.
    pub(super) async fn set_state(&self, source: usize, state: State) {
        let mut known = self.0.lock().await;
        if state.failures == 0 {
            known.logins.entry(source).or_default();
        } else {
            known.logins.remove(&source);
        }
        known.states.insert(source, state);
    }

    pub(super) async fn table(&self) -> Option<TableSnapshot> {
        let known = self.0.lock().await;
        let mut table = Table::new(schemas::SOURCES.name, schemas::current::SOURCES.columns).ok()?;
        for (number, state) in &known.states {
            table = table.row(state.row(known.notes.get(number), known.logins.get(number)));
        }
        Some(table.snapshot())
    }

    pub(super) async fn problems(&self) -> Option<TableSnapshot> {
        let known = self.0.lock().await;
        if known.is_taken(SOURCE_PROBLEMS.name) {
            return None;
        }
        let mut table = Table::new(SOURCE_PROBLEMS.name, SOURCE_PROBLEMS.columns).ok()?;
        for state in known.states.values() {
            for (problems, is_optional) in [(&state.problems, false), (&state.unavailable, true)] {
                for Missing { table: name, code, why, remedy, exceptions } in problems {
                    let texts = [state.name.as_str(), *name, code.as_str(), why.as_str(), remedy.as_str()];
                    let mut row = Vec::from(texts.map(|own| text(&own[..own.floor_char_boundary(MESSAGE_CHARS_MAX)])));
                    row.extend([Value::Bool(is_optional), text(exceptions)]);
                    table = table.row(row);
                }
            }
        }
        Some(table.snapshot())
    }

    /// The `source_costs` table, if any source measures its costs.
    pub(super) async fn costs(&self) -> Option<TableSnapshot> {
        let known = self.0.lock().await;
        let rows: Vec<Row> = known.states.values().flat_map(|state| &state.costs).cloned().collect();
        if rows.is_empty() || known.is_taken(SOURCE_COSTS.name) {
            return None;
        }
        let table = Table::new(SOURCE_COSTS.name, SOURCE_COSTS.columns).ok()?;
        Some(rows.into_iter().fold(table, Table::row).snapshot())
    }
}

impl State {
    /// Adds the `config` table to `tables`, or reports why it is invalid.
    pub(super) fn add_config(&mut self, table: Result<TableSnapshot, Invalid>, tables: &mut Vec<TableSnapshot>) {
        match table {
            Ok(table) => tables.push(table),
            Err(error) => {
                self.problems.push(Missing::new("config", error, ""));
                self.message = Some(listed(&self.problems));
            }
        }
    }

    fn row(&self, note: Option<&String>, logins: Option<&Logins>) -> Vec<Value> {
        let texts = self.message.iter().chain(note).map(String::as_str).collect::<Vec<_>>().join("; ");
        let message: String = texts.chars().take(MESSAGE_CHARS_MAX).collect();
        let state = match (self.failures, &self.message) {
            (0, None) => "ok",
            (0, Some(_)) => "partial",
            _ => "failing",
        };
        let time = |at: Option<i64>| at.map_or(Value::Null, Value::Timestamp);
        let login_error = logins.and_then(|logins| logins.error.as_deref()).unwrap_or_default();
        vec![
            self.name.as_str().into(),
            self.kind.as_str().into(),
            text(&self.address),
            self.version.as_deref().map_or(Value::Null, Value::from),
            state.into(),
            text(&message),
            time(self.last_success_us),
            self.failures.into(),
            time(self.next_try_us),
            text(&self.tables.keys().map(String::as_str).collect::<Vec<_>>().join(", ")),
            self.tables.values().map(|(rows, _)| rows).sum::<u64>().into(),
            self.tables.values().map(|(_, bytes)| bytes).sum::<u64>().into(),
            ((self.duration.as_secs_f64() * 1e4).round() / 1e4).into(),
            text(&listed(&self.unavailable)),
            text(&login_error[..login_error.floor_char_boundary(MESSAGE_CHARS_MAX)]),
            time(logins.and_then(|logins| logins.failing_since_us)),
            self.capabilities.clone().unwrap_or(Value::Null),
        ]
    }
}

fn text(text: &str) -> Value {
    if text.is_empty() { Value::Null } else { text.into() }
}

/// Joins problems in the form that replicas, reports and consoles of earlier releases parse.
pub(super) fn listed(problems: &[Missing]) -> String {
    problems.iter().map(Missing::to_string).collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Replicas, reports and consoles before 0.4.0 split this text at `; table: `.
    #[test]
    fn problems_keep_their_released_text() {
        let read_only = Missing::new("config", unum_proto::stored_text::READ_ONLY_ACCOUNT, "GRANT SUPER ON *.* TO u");
        assert_eq!(
            listed(&[read_only, Missing::new("status", "denied", "")]),
            "config: SET CONFIG lacks privileges; GRANT SUPER ON *.* TO u; status: denied"
        );
    }
}
