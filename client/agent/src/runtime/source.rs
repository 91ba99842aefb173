//! Polling of a node's database sources.
//!
//! Each source is polled independently, with a timeout. One that fails or hangs backs off without affecting the others.
//! The node's tables `sources`, `source_problems` and `source_costs` report their status.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::Mutex;
use tokio::time::MissedTickBehavior;
use unum_host::process::CpuMeter;
use unum_proto::model::Row;
use unum_proto::schemas;
use unum_proto::schemas::current::{SOURCE_COSTS, SOURCE_PROBLEMS};
use unum_sdk::config::{ConfigEntry, config_table};
use unum_sdk::{Invalid, Table, TableSnapshot, Value};

use super::config::table_with_facts;
use super::feed::Feeder;
use super::lifecycle::Lifecycle;
use super::logins::{self, Logins};
use super::outages::{self, Outages};
use super::poll::{self, Numbered, Poll, supervised};
use super::settings::add_option_values;
use super::update::FeedUpdate;
use crate::setup::{capability, remedies};
use crate::sources::budget::{self, SAMPLER};
use crate::sources::{Cluster, Facts, Missing, ProcessFacts, Reading, SAMPLE_INTERVAL, TableSelection, now_us};

/// Maximum backoff before a failing source is retried.
const BACK_OFF_MAX: Duration = Duration::from_secs(60);

/// How long a table is skipped after a read of it took a long time and then failed.
const SLOW_TABLE_PAUSE: Duration = Duration::from_secs(60);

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
struct State {
    name: String,
    kind: String,
    address: String,
    version: Option<String>,
    message: Option<String>,
    last_success_us: Option<i64>,
    failures: u64,
    next_try_us: Option<i64>,
    /// The row and byte counts of each table at its last read.
    tables: BTreeMap<String, (u64, u64)>,
    /// Problems by table name. Kept across polls, because some tables are read infrequently.
    missing: BTreeMap<&'static str, Vec<Missing>>,
    /// The problems that `message` describes. The failure of the whole source has no table.
    problems: Vec<Missing>,
    duration: Duration,
    cpu: CpuMeter,
    /// The CPU usage between the last two polls, in percent of one core.
    cpu_percent: Option<f64>,
    unavailable: Vec<Missing>,
    /// The `capabilities` column as of the last successful poll.
    capabilities: Option<Value>,
    /// The source's rows of `source_costs`.
    costs: Vec<Row>,
}

impl Shared {
    /// The merged process data of all sources, and the first reported version.
    pub(super) async fn process(&self) -> (ProcessFacts, Option<String>) {
        let known = self.0.lock().await;
        let facts = known.process.values().cloned().fold(ProcessFacts::default(), ProcessFacts::or);
        (facts, known.versions.values().next().cloned())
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
    async fn set_state(&self, source: usize, state: State) {
        let mut known = self.0.lock().await;
        if state.failures == 0 {
            known.logins.entry(source).or_default();
        } else {
            known.logins.remove(&source);
        }
        known.states.insert(source, state);
    }

    async fn table(&self) -> Option<TableSnapshot> {
        let known = self.0.lock().await;
        let mut table = Table::new(schemas::SOURCES.name, schemas::current::SOURCES.columns).ok()?;
        for (number, state) in &known.states {
            table = table.row(state.row(known.notes.get(number), known.logins.get(number)));
        }
        Some(table.snapshot())
    }

    async fn problems(&self) -> Option<TableSnapshot> {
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
    async fn costs(&self) -> Option<TableSnapshot> {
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
    fn add_config(&mut self, table: Result<TableSnapshot, Invalid>, tables: &mut Vec<TableSnapshot>) {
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
fn listed(problems: &[Missing]) -> String {
    problems.iter().map(Missing::to_string).collect::<Vec<_>>().join("; ")
}

/// Sends a source's index and its cluster-wide data, or `None` while it has none.
pub(super) type Clusters = tokio::sync::mpsc::Sender<(usize, Option<Cluster>)>;

/// Reads a source outside its regular polls. A timeout or panic is a failure; the next poll uses a new connection.
pub(super) async fn read(source: &Numbered, wanted: &TableSelection) -> Result<Reading, String> {
    let mut reading = supervised(source, source.source.read(wanted)).await.map_err(|abort| abort.to_string())??;
    source.mask_settings.apply(&mut reading);
    Ok(reading)
}

/// Polls and samples a source, and checks its logins, until the future is dropped.
pub(super) async fn feed(source: Numbered, shared: Shared, feeder: Feeder, clusters: Clusters) {
    let log_in = logins::check(source.clone(), shared.clone(), feeder.clone());
    tokio::join!(sample(source.clone()), log_in, poll(source, shared, feeder, clusters));
}

/// Samples the active sessions, also while a push waits for the cluster.
async fn sample(source: Numbered) {
    if !source.wanted.has(schemas::workload::SESSION_SAMPLES.name) {
        return;
    }
    // Sample slightly faster than once a second. At exactly one second, a timer-driven workload would appear in every
    // sample or in none.
    let period = SAMPLE_INTERVAL.mul_f64(0.9817);
    let mut ticks = tokio::time::interval_at(tokio::time::Instant::now() + period / 2, period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    // A source with a longer interval of its own lets some chances pass.
    let mut chances = 0;
    loop {
        for _ in 0..source.budget.slowdown(SAMPLER) {
            ticks.tick().await;
        }
        let (result, requests) = budget::measured(supervised(&source, source.source.sample())).await;
        if let Err(why) = result {
            tracing::warn!(node = %source.node, source = source.name, %why, "cannot sample sessions");
        }
        chances += 1;
        if !requests.is_empty() {
            source.budget.charge(SAMPLER, &requests, SAMPLE_INTERVAL * std::mem::take(&mut chances));
        }
    }
}

/// Reads a source every interval, and publishes its tables and its state.
async fn poll(source: Numbered, shared: Shared, feeder: Feeder, clusters: Clusters) {
    let mut rounds = feeder.rounds(source.spec.interval);
    let mut read_at: BTreeMap<&'static str, Instant> = BTreeMap::new();
    let mut paused_at: BTreeMap<&'static str, Instant> = BTreeMap::new();
    let mut outages = Outages::default();
    let mut lifecycle = Lifecycle::default();
    let mut state = State {
        name: source.name.clone(),
        kind: source.spec.kind.to_string(),
        address: source.spec.address(),
        ..State::default()
    };
    loop {
        rounds.next().await;
        paused_at.retain(|_, at| at.elapsed() < SLOW_TABLE_PAUSE);
        let began = Instant::now();
        let due =
            source.context.due(&source.wanted, &read_at, &source.spec).without(|table| paused_at.contains_key(table));
        // Allow for polls that start slightly early.
        let mut wanted =
            due.clone().without(|table| source.budget.defers(table, &read_at, began + source.spec.interval / 2));
        let deferred = due.without(|table| wanted.has(table) || !outages.was_read(table));
        let publish = |tables| feeder.push(FeedUpdate { tables, ..FeedUpdate::default() });
        let (read, published) = poll::run_publishing(&source, &wanted, publish).await;
        state.duration = began.elapsed();
        state.cpu_percent = state.cpu.measure(read.as_ref().ok().and_then(|poll| poll.reading.process.cpu_s), began);
        let mut news = FeedUpdate::default();
        let pause = match read {
            Ok(Poll { mut reading, interrupted_at, slow }) => {
                if let Some(time_us) = source.context.servers().take_change() {
                    source.context.event(lifecycle.replaced(time_us));
                    // The stored tables describe the previous server. Read them all again, and empty those that
                    // cannot be read.
                    read_at.clear();
                    paused_at.clear();
                    outages = Outages::default();
                }
                paused_at.extend(slow.into_iter().map(|table| (table, began)));
                lifecycle.succeeded(&reading, began).into_iter().for_each(|event| source.context.event(event));
                source.context.add_evidence(&source.program, &wanted, interrupted_at.is_none(), &mut reading).await;
                if let Some(table) = interrupted_at {
                    wanted = report_unreached(wanted, table, &outages, &mut reading);
                }
                outages.succeeded(source.spec.kind, &wanted, &mut reading, began);
                // Retry missing settings and unreached tables in the next poll.
                let is_read = |table: &&&str| match interrupted_at {
                    Some(_) => reading.has(table),
                    None => **table != "config" || !reading.lacks(table),
                };
                read_at.extend(wanted.names().iter().filter(is_read).map(|table| (*table, began)));
                if state.failures > 0 {
                    tracing::info!(node = %source.node, source = source.name, "source recovered");
                }
                news.tables = take((&source, &wanted), &shared, &mut state, reading, &clusters).await;
                news.tables.retain(|table| !published.contains(table));
                None
            }
            Err(why) => {
                // Suggest a configuration fix only if the source has never worked. Otherwise it is more likely down
                // than misconfigured.
                let remedy = state.last_success_us.is_none().then(|| remedies::remedy(&source.spec, &why)).flatten();
                state.problems =
                    vec![Missing::new("", &why, remedy.as_deref().unwrap_or_default()).with_code(why.code())];
                let why = remedy.map_or_else(|| why.to_string(), |remedy| format!("{why}; {remedy}"));
                if state.failures == 0 {
                    tracing::warn!(node = %source.node, source = source.name, address = state.address, why, "cannot read source");
                }
                outages.failed(&source.spec, &source.wanted, began);
                lifecycle.failed(&why, began).into_iter().for_each(|event| source.context.event(event));
                // The log often has the cause.
                let mut evidence = Reading::default();
                source.context.add_evidence(&source.program, &source.wanted, false, &mut evidence).await;
                outages.exempt(&evidence);
                news.tables = evidence.tables;
                read_at.clear();
                paused_at.clear();
                state.failures += 1;
                state.message = Some(why);
                let doubled = source.spec.interval * 2u32.saturating_pow(state.failures.min(16) as u32);
                let pause = doubled.min(BACK_OFF_MAX).max(source.spec.interval);
                if source.has_clusters() {
                    // Leave the cluster's tables to the current leader's agent. Sending fails only during shutdown.
                    let _ = clusters.send((source.number, None)).await;
                }
                state.next_try_us = Some(now_us() + i64::try_from(pause.as_micros()).unwrap_or(0));
                Some(pause)
            }
        };
        state.unavailable = source.context.unavailable_data();
        if state.failures == 0 {
            let gaps: Vec<_> = state.problems.iter().chain(&state.unavailable).collect();
            state.capabilities = Some(capability::column(source.spec.kind, source.allow_kill, &source.wanted, &gaps));
        }
        state.costs = source.budget.rows(&source.name);
        shared.set_state(source.number, state.clone()).await;
        news.tables.extend(shared.table().await);
        news.tables.extend(shared.problems().await);
        news.tables.extend(shared.costs().await);
        let overdue = deferred
            .names()
            .iter()
            .filter_map(|table| outages::overdue(table, *read_at.get(table)? + source.period(table)));
        news.outages = vec![(source.number, overdue.chain(outages.all()).collect())];
        rounds.push(news).await;
        if let Some(pause) = pause {
            rounds.wait(pause).await;
        }
    }
}

/// Reports the tables that an interrupted poll did not refresh. Returns the tables whose state is now known.
fn report_unreached(
    wanted: TableSelection,
    interrupted_at: &str,
    outages: &Outages,
    reading: &mut Reading,
) -> TableSelection {
    for table in wanted.names() {
        if outages.was_read(table) && !reading.has(table) && !reading.lacks(table) {
            reading.missing.push(Missing::new(table, format!("skipped after {interrupted_at} timed out"), ""));
        }
    }
    wanted.without(|table| !reading.has(table) && !reading.lacks(table))
}

/// Updates the shared state from a reading and forwards its cluster-wide data. Returns the node's own tables.
async fn take(
    (source, wanted): (&Numbered, &TableSelection),
    shared: &Shared,
    state: &mut State,
    reading: Reading,
    clusters: &Clusters,
) -> Vec<TableSnapshot> {
    let Reading { mut tables, config, facts, missing, process, version, mut cluster } = reading;
    wanted.names().iter().for_each(|table| drop(state.missing.remove(table)));
    for missing in missing.into_iter().filter(|missing| wanted.has(missing.table)) {
        state.missing.entry(missing.table).or_default().push(missing);
    }
    state.problems = state.missing.values().flatten().cloned().collect();
    state.message = (!state.problems.is_empty()).then(|| listed(&state.problems));
    (state.failures, state.next_try_us, state.last_success_us) = (0, None, Some(now_us()));
    state.version.clone_from(&version);
    if let Some(Cluster { tables, config: Some(entries), .. }) = &mut cluster {
        state.add_config(config_table(entries.clone()), tables);
    }
    if source.has_clusters() {
        // Sending fails only during shutdown.
        let _ = clusters.send((source.number, cluster)).await;
    }
    {
        let mut known = shared.0.lock().await;
        known.process.insert(source.number, process);
        known.versions.extend(version.map(|version| (source.number, version)));
    }
    if let Some(entries) = config {
        shared.set_config(source, entries, facts).await;
        let table = shared.config_table().await;
        state.add_config(table, &mut tables);
    }
    state.tables.extend(tables.iter().map(|table| {
        let bytes = table.rows.iter().flatten().map(|value| value.bytes() as u64).sum();
        (table.schema.name.to_string(), (table.rows.len() as u64, bytes))
    }));
    tables
}

#[cfg(test)]
mod tests;
