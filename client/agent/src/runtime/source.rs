//! Polling of a node's database sources.
//!
//! Each source is polled independently, with a timeout. One that fails or hangs backs off without affecting the others.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use tokio::time::MissedTickBehavior;
use unum_proto::schemas;
use unum_sdk::TableSnapshot;
use unum_sdk::config::config_table;

use super::feed::Feeder;
use super::lifecycle::Lifecycle;
use super::outages::{self, Outages};
use super::poll::{self, Numbered, Poll, supervised};
use super::source_state::{Shared, State, listed};
use super::update::FeedUpdate;
use super::{capabilities, logins};
use crate::engines::remedies;
use crate::readers::budget::{self, SAMPLER};
use crate::readers::samples::SAMPLE_INTERVAL;
use crate::source::{Cluster, Missing, Reading, TableSelection, now_us};

/// Maximum backoff before a failing source is retried.
const BACK_OFF_MAX: Duration = Duration::from_secs(60);

/// How long a table is skipped after a read of it took a long time and then failed.
const SLOW_TABLE_PAUSE: Duration = Duration::from_secs(60);

/// Sends a source's index and its cluster-wide data, or `None` while it has none.
pub(super) type Clusters = tokio::sync::mpsc::Sender<(usize, Option<Cluster>)>;

/// Reads a source outside its regular polls. A timeout or panic is a failure; the next poll uses a new connection.
pub(super) async fn read(source: &Numbered, wanted: &TableSelection) -> Result<Reading, String> {
    let mut reading = supervised(source, source.source.read(wanted)).await.map_err(|abort| abort.to_string())??;
    source.spec.mask_settings.apply(&mut reading);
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
        kind: source.engine.name().to_owned(),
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
        let is_slowed = |table: &str| source.budget.defers(table, &read_at, began + source.spec.interval / 2);
        let mut wanted = due.clone().without(|table| is_slowed(table) && !source.context.is_catching_up(table));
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
                outages.succeeded(source.engine, &wanted, &mut reading, began);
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
                let remedy = state
                    .last_success_us
                    .is_none()
                    .then(|| remedies::remedy(source.engine, &source.spec, &why))
                    .flatten();
                state.problems =
                    vec![Missing::new("", &why, remedy.as_deref().unwrap_or_default()).with_code(why.code())];
                let why = remedy.map_or_else(|| why.to_string(), |remedy| format!("{why}; {remedy}"));
                if state.failures == 0 {
                    tracing::warn!(node = %source.node, source = source.name, address = state.address, why, "cannot read source");
                }
                outages.failed(source.engine, &source.spec, &source.wanted, began);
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
                if source.engine.has_cluster_tables() {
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
            let allow_collectors = source.spec.collector.is_some();
            state.capabilities = Some(capabilities::column(
                source.engine,
                source.spec.allow_kill,
                allow_collectors,
                &source.wanted,
                &gaps,
            ));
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
    if source.engine.has_cluster_tables() {
        // Sending fails only during shutdown.
        let _ = clusters.send((source.number, cluster)).await;
    }
    shared.set_process(source.number, process, version).await;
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
