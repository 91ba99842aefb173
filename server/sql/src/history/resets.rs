//! Detects restarts, statistics resets and replacements of a database server from its `status` table.
//!
//! A counter that was reset can overtake its old value between two samples, so a decrease alone is not enough.

use std::collections::HashMap;

use unum_catalog::State;
use unum_catalog::history::{BLOCK_SAMPLES, History, Sample};
use unum_history::{NodeHistory, Reading, ScanRequest, Store, scan_state};
use unum_proto::model::{NodeKey, TableName, ValueRef};
use unum_proto::schemas::counters::{MONOTONIC_TOTALS, UPTIMES};

use super::files;
use super::functions::is_stored;
use crate::Error;
use crate::history::history_error;

/// The tolerance, in seconds, for detecting a restart from uptimes. An uptime has a resolution of one second, and is
/// read shortly before the recorded collection time.
const UPTIME_ERROR_S: f64 = 2.0;

/// The number of samples to search for resets before the start of an interval. If a table is collected less often than
/// `status`, a reset appears in it later than in `status`.
const LOOKBACK_SAMPLES: u64 = BLOCK_SAMPLES;

/// The rows in which the agent identifies the server. The baseline changes when the agent sees another server, and the
/// run with every start. The start time is by the node's clock.
const BASELINE: &str = "agent.baseline";
const RUN: &str = "agent.server_run";
const STARTED_AT: &str = "agent.server_started_at_us";

/// What happened to a server's counters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// MySQL or Redis restarted, which resets all counters. PostgreSQL keeps its counters across restarts and reports
    /// no uptime.
    Restart,
    /// `pg_stat_statements` or Redis's command statistics were reset.
    StatementsReset,
    /// Some other statistics were reset.
    PartialReset,
    /// Another server began to answer at the node's address. Its counters started neither at zero nor at the old values.
    Replacement,
}

/// An event that reset a server's counters.
#[derive(Debug, Clone, Copy)]
pub(super) struct Reset {
    /// The estimated time of the reset, by the node's clock. For a replacement, it is the latest possible time.
    pub(super) at_us: i64,
    pub(super) cause: Cause,
    /// The IDs of the two samples between which the reset was detected.
    samples: (u64, u64),
}

impl Reset {
    /// Whether this reset was detected between `LOOKBACK_SAMPLES` samples before `start` and `end`. The fixed window
    /// makes an interval's increase independent of the queried range.
    pub(super) fn is_known_between(&self, start: &Sample, end: &Sample) -> bool {
        self.samples.0 + LOOKBACK_SAMPLES >= start.id && self.samples.1 <= end.id
    }
}

/// The status variables of one reading that reveal a reset.
#[derive(Debug)]
struct Markers {
    reading: Reading,
    uptime_s: Option<f64>,
    statements_reset: Option<String>,
    other_resets: Vec<(String, String)>,
    totals: [Option<u64>; MONOTONIC_TOTALS.len()],
    baseline: Option<String>,
    run: Option<String>,
    started_at_us: Option<i64>,
}

fn is_marker(name: &str) -> bool {
    matches!(name, BASELINE | RUN | STARTED_AT)
        || UPTIMES.contains(&name)
        || name.ends_with(".stats_reset")
        || MONOTONIC_TOTALS.contains(&name)
}

fn markers(item: &NodeHistory) -> impl Iterator<Item = Markers> {
    let marker = |(row, version): (usize, &unum_history::Version)| match item.value(0, row) {
        ValueRef::Text(name) if is_marker(name) => match item.value(1, row) {
            ValueRef::Text(value) => Some((version.first_sample..=version.last_sample, name, value)),
            _ => None,
        },
        _ => None,
    };
    let versions: Vec<_> = item.versions.iter().enumerate().filter_map(marker).collect();
    item.readings.iter().map(move |&reading| {
        let mut markers = Markers {
            reading,
            uptime_s: None,
            statements_reset: None,
            other_resets: Vec::new(),
            totals: Default::default(),
            baseline: None,
            run: None,
            started_at_us: None,
        };
        for &(_, name, value) in versions.iter().filter(|(samples, ..)| samples.contains(&reading.sample)) {
            match name {
                _ if UPTIMES.contains(&name) => markers.uptime_s = value.parse().ok(),
                "statements.stats_reset" => markers.statements_reset = Some(value.to_owned()),
                BASELINE => markers.baseline = Some(value.to_owned()),
                RUN => markers.run = Some(value.to_owned()),
                STARTED_AT => markers.started_at_us = value.parse().ok(),
                _ => match MONOTONIC_TOTALS.iter().position(|total| *total == name) {
                    Some(position) => markers.totals[position] = value.parse().ok(),
                    None => markers.other_resets.push((name.to_owned(), value.to_owned())),
                },
            }
        }
        markers.other_resets.sort_unstable();
        markers
    })
}

/// Whether a marker is present in both readings, with different values.
fn has_changed(old: &Option<String>, new: &Option<String>) -> bool {
    old.is_some() && new.is_some() && old != new
}

impl Markers {
    fn is_other_server_than(&self, before: &Self) -> bool {
        // An agent that has just started cannot tell two identical containers apart. But a run that had already begun
        // at the previous reading is not a restart of the one that was read.
        let read_at_us = before.reading.came.collected_at_us.saturating_sub((UPTIME_ERROR_S * 1e6) as i64);
        let was_running = self.started_at_us.is_some_and(|started_at_us| started_at_us < read_at_us);
        has_changed(&before.baseline, &self.baseline) || (was_running && has_changed(&before.run, &self.run))
    }

    fn resets_since(&self, before: &Self) -> impl Iterator<Item = Reset> + use<> {
        let (start, end) = (before.reading.came, self.reading.came);
        let samples = (before.reading.sample, self.reading.sample);
        let restart = before.uptime_s.zip(self.uptime_s).and_then(|(uptime_before_s, uptime_s)| {
            // Use the shorter of the elapsed times on the node and on the replica, so that a jump of one clock is not
            // mistaken for a restart.
            let by_node = end.collected_at_us.saturating_sub(start.collected_at_us);
            let elapsed_s = by_node.min(end.received_at_us.saturating_sub(start.received_at_us)) as f64 / 1e6;
            let started_at_us = end.collected_at_us.saturating_sub((uptime_s * 1e6) as i64);
            let at_us = started_at_us.max(start.collected_at_us.saturating_add(1));
            (uptime_s + UPTIME_ERROR_S < elapsed_s.max(uptime_before_s)).then_some(Reset {
                at_us,
                cause: Cause::Restart,
                samples,
            })
        });
        // Use the middle of the interval, because the reported reset times come from the database's clock, not the
        // node's.
        let at_us = start.collected_at_us.midpoint(end.collected_at_us);
        let mut totals = before.totals.iter().zip(&self.totals);
        let have_totals_fallen = restart.is_none() && totals.any(|(old, new)| new.is_some() && new < old);
        let reset = |cause, happened: bool| (happened || have_totals_fallen).then_some(Reset { at_us, cause, samples });
        let statements = reset(Cause::StatementsReset, has_changed(&before.statements_reset, &self.statements_reset));
        let others = reset(Cause::PartialReset, before.other_resets != self.other_resets);
        let replacement = Reset { at_us: end.collected_at_us, cause: Cause::Replacement, samples };
        [restart, statements, others, self.is_other_server_than(before).then_some(replacement)].into_iter().flatten()
    }
}

/// For each node, its latest reset-related status variables and the resets detected so far.
#[derive(Debug, Default)]
pub(super) struct Resets(HashMap<NodeKey, (Markers, Vec<Reset>)>);

fn status_table() -> TableName {
    "status".parse().expect("the name is valid")
}

fn marker_columns() -> Vec<String> {
    vec!["name".to_owned(), "value".to_owned()]
}

impl Resets {
    /// Finds the resets for the nodes and intervals that `request` reads. Performs blocking I/O.
    pub(super) fn read(store: &Store, history: &History, request: &ScanRequest) -> Result<Self, Error> {
        let (mut resets, table) = (Self::default(), status_table());
        let Some((first, last)) = request.samples.first().zip(request.samples.last()) else { return Ok(resets) };
        let samples = history.samples_in(first.id.saturating_sub(LOOKBACK_SAMPLES)..=last.id).filter(|sample| {
            !sample.is_lost
                && is_stored(history, &table, sample)
                && (sample.id >= first.id || store.has((*sample).into()))
        });
        let samples = files::references(samples);
        for item in store
            .scan(ScanRequest { table, samples, columns: marker_columns(), ..request.clone() })
            .map_err(history_error)?
        {
            resets.add(&item.map_err(history_error)?);
        }
        Ok(resets)
    }

    /// Finds the resets of all nodes up to `sample`. Add later samples with [`Self::add_state`]. Performs blocking I/O.
    pub(super) fn through(store: &Store, history: &History, sample: &Sample) -> Result<Self, Error> {
        Self::read(store, history, &ScanRequest::new(status_table(), vec![sample.into()]))
    }

    /// Adds the next sample, and discards resets that are too old to affect later intervals.
    pub(super) fn add_state(&mut self, state: &State, sample: &Sample) -> Result<(), Error> {
        let is_recent = |id: u64| id + LOOKBACK_SAMPLES + 1 >= sample.id;
        self.0.retain(|_, (markers, resets)| {
            resets.retain(|reset| is_recent(reset.samples.0));
            is_recent(markers.reading.sample)
        });
        let name = status_table();
        if let Some(table) = state.tables.get(&name).filter(|_| is_stored(state.history(), &name, sample)) {
            for item in scan_state(state, table, sample.id, &marker_columns()) {
                self.add(&item.map_err(history_error)?);
            }
        }
        Ok(())
    }

    fn add(&mut self, item: &NodeHistory) {
        let (mut before, resets) = self.0.remove(&item.node).unzip();
        let mut resets = resets.unwrap_or_default();
        for now in markers(item) {
            resets.extend(before.iter().flat_map(|before| now.resets_since(before)));
            before = Some(now);
        }
        self.0.extend(before.map(|markers| (item.node.clone(), (markers, resets))));
    }

    pub(super) fn of(&self, node: &NodeKey) -> Vec<Reset> {
        self.0.get(node).map(|(_, resets)| resets.clone()).unwrap_or_default()
    }
}
