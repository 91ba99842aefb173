//! The leader's timer for automatic samples.
//!
//! A marker names the sample that it follows, and `apply` ignores it if there is a later one. A failover therefore
//! creates no duplicates.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use unum_catalog::State;
use unum_catalog::history::History;
use unum_catalog::tables::pushed_rows;
use unum_common::{clock, ticker};
use unum_proto::stored::history_step::Kind as Step;

use super::HistoryService;
use crate::rules::URGENT_RULE;

/// How often to check for a change of the history policy or the leader.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The number of samples taken at a short interval after a source is added, because a chart needs several samples.
const EARLY_SAMPLES: u64 = 3;
const EARLY_INTERVAL_S: u64 = 8;

/// The number of nodes with sources beyond which a new node triggers no `EARLY_SAMPLES`. This bounds the cost of those
/// samples.
const EARLY_NODES_MAX: usize = 20;

fn nodes_with_sources(state: &State) -> usize {
    pushed_rows::table(state, "sources").map_or(0, |table| table.snapshots.len().min(EARLY_NODES_MAX))
}

/// Whether an outage was detected after the latest sample. Its cause can be analyzed only with another one.
fn has_unsampled_outage(state: &State) -> bool {
    let Some(latest) = state.history().latest() else { return false };
    state.rules().open_of(URGENT_RULE).any(|(_, finding)| finding.fired_at_us > Some(latest.at_us))
}

pub(super) async fn run(service: HistoryService) {
    let group = &service.group;
    // Only the default interval is adjusted. Any other was chosen by the operator, and is kept exactly.
    let default_interval_s = History::default().policy().interval_s;
    let (mut scheduled_for, mut due) = (None, Instant::now());
    let (mut most_nodes, mut early_through_id) = (nodes_with_sources(&group.state_reader().newest()), 0);
    // Outages bring at most one sample per interval forward.
    let mut may_hasten_at = Instant::now();
    loop {
        let (policy, latest, nodes, has_outage) = {
            let state = group.state_reader().newest();
            let (history, nodes) = (state.history(), nodes_with_sources(&state));
            (history.policy(), history.latest().copied(), nodes, has_unsampled_outage(&state))
        };
        let after_id = latest.map_or(0, |latest| latest.id);
        if nodes > most_nodes {
            (most_nodes, early_through_id) = (nodes, after_id + EARLY_SAMPLES);
        }
        if has_outage && Instant::now() >= may_hasten_at {
            may_hasten_at = Instant::now() + Duration::from_secs(default_interval_s);
            early_through_id = early_through_id.max(after_id + 1);
        }
        let is_early = after_id < early_through_id && policy.interval_s == default_interval_s;
        let interval_s = if is_early { EARLY_INTERVAL_S } else { policy.interval_s };
        if scheduled_for.replace((after_id, interval_s)) != Some((after_id, interval_s)) {
            let age_us = latest.map_or(0, |latest| clock::now_us().saturating_sub(latest.at_us));
            due = Instant::now() + remaining(interval_s, age_us);
        }
        if Instant::now() < due {
            tokio::select! {
                () = sleep_until(due) => {}
                () = ticker::next(POLL_INTERVAL) => {}
            }
            continue;
        }
        // Waiting for the leader's own writer stretches the interval under load, instead of losing samples.
        let can_sample = !policy.is_paused
            && group.leads_with_majority()
            && service.disk.exhausted().is_none()
            && group.pending_samples().oldest().is_none();
        if !(can_sample && service.propose(Step::SampleAfter(after_id)).await) {
            ticker::next(POLL_INTERVAL).await;
        }
    }
}

/// The wait for the next sample. It is at most one interval, even if the last sample appears to be in the future.
fn remaining(interval_s: u64, age_us: i64) -> Duration {
    Duration::from_secs(interval_s).saturating_sub(Duration::from_micros(u64::try_from(age_us).unwrap_or(0)))
}
