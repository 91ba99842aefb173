//! Detects restarts and statistics resets of a database server from its `status` table.
//!
//! A counter that was reset can overtake its old value between two samples, so a decrease alone is not enough.

use std::collections::HashMap;
use std::sync::Arc;

use unum_history::{NodeHistory, Reading, ScanRequest, Store};
use unum_proto::model::{NodeKey, TableName, ValueRef};

use super::files;
use super::functions::is_stored;
use crate::Error;
use crate::exec::shared_memory::Account;
use crate::tables::view::View;

/// Uptimes are whole seconds, and are read shortly before the reading's time.
const UPTIME_ERROR_S: f64 = 2.0;

/// What happened to a server's counters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// MySQL or Redis restarted, which resets all counters. PostgreSQL keeps them and reports no uptime.
    Restart,
    /// `pg_stat_statements` was reset.
    StatementsReset,
    /// Some other PostgreSQL statistics were reset.
    PartialReset,
}

/// One such event.
#[derive(Debug, Clone, Copy)]
pub(super) struct Reset {
    /// Its estimated time, by the node's clock.
    pub(super) at_us: i64,
    pub(super) cause: Cause,
}

/// The status variables of one reading that reveal a reset.
struct Markers {
    reading: Reading,
    uptime_s: Option<f64>,
    statements_reset: Option<String>,
    other_resets: Vec<(String, String)>,
}

fn is_marker(name: &str) -> bool {
    matches!(name, "Uptime" | "uptime_in_seconds") || name.ends_with(".stats_reset")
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
        let mut markers = Markers { reading, uptime_s: None, statements_reset: None, other_resets: Vec::new() };
        for &(_, name, value) in versions.iter().filter(|(samples, ..)| samples.contains(&reading.sample)) {
            match name {
                "Uptime" | "uptime_in_seconds" => markers.uptime_s = value.parse().ok(),
                "statements.stats_reset" => markers.statements_reset = Some(value.to_owned()),
                _ => markers.other_resets.push((name.to_owned(), value.to_owned())),
            }
        }
        markers.other_resets.sort_unstable();
        markers
    })
}

impl Markers {
    fn resets_since(&self, before: &Self) -> impl Iterator<Item = Reset> + use<> {
        let (start, end) = (before.reading.came, self.reading.came);
        let restart = before.uptime_s.zip(self.uptime_s).and_then(|(uptime_before_s, uptime_s)| {
            // A jump of one clock is not a restart.
            let by_node = end.collected_at_us.saturating_sub(start.collected_at_us);
            let elapsed_s = by_node.min(end.received_at_us.saturating_sub(start.received_at_us)) as f64 / 1e6;
            let started_at_us = end.collected_at_us.saturating_sub((uptime_s * 1e6) as i64);
            let at_us = started_at_us.max(start.collected_at_us.saturating_add(1));
            (uptime_s + UPTIME_ERROR_S < elapsed_s.max(uptime_before_s))
                .then_some(Reset { at_us, cause: Cause::Restart })
        });
        // The reset times themselves are by the server's clock.
        let at_us = start.collected_at_us.midpoint(end.collected_at_us);
        let times = before.statements_reset.as_ref().zip(self.statements_reset.as_ref());
        let statements = times.filter(|(old, new)| old != new).map(|_| Reset { at_us, cause: Cause::StatementsReset });
        let others = (before.other_resets != self.other_resets).then_some(Reset { at_us, cause: Cause::PartialReset });
        [restart, statements, others].into_iter().flatten()
    }
}

/// The resets of the nodes that `request` reads, within its samples.
pub(super) async fn find(
    view: &View,
    store: &Store,
    account: &Arc<Account>,
    request: &ScanRequest,
) -> Result<HashMap<NodeKey, Vec<Reset>>, Error> {
    let history = view.state.history();
    let mut resets: HashMap<NodeKey, Vec<Reset>> = HashMap::new();
    let Ok(status) = "status".parse::<TableName>() else { return Ok(resets) };
    let has_status = |id: u64| history.sample(id).is_some_and(|sample| is_stored(history, &status, sample));
    let samples: Vec<_> = request.samples.iter().copied().filter(|sample| has_status(sample.id)).collect();
    if samples.is_empty() {
        return Ok(resets);
    }
    let mut markers_request = ScanRequest::new(status, samples);
    markers_request.columns = vec!["name".to_owned(), "value".to_owned()];
    markers_request.nodes.clone_from(&request.nodes);
    markers_request.node_bytes_max = request.node_bytes_max;
    markers_request.budget.clone_from(&request.budget);
    let mut scan = Some(store.scan(markers_request)?);
    let mut latest: HashMap<NodeKey, Markers> = HashMap::new();
    while let Some(item) = files::next(account, &mut scan).await? {
        let mut before = latest.remove(&item.node);
        for now in markers(&item) {
            let found = before.iter().flat_map(|before| now.resets_since(before));
            resets.entry(item.node.clone()).or_default().extend(found);
            before = Some(now);
        }
        latest.extend(before.map(|markers| (item.node.clone(), markers)));
    }
    Ok(resets)
}
