//! Metrics of the history, and the alarms for late samples, lost samples and early expiry.
//!
//! Every replica tracks lost samples and early expiry, so that their alarms survive a failover, but only the leader
//! raises them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use metrics::gauge;
use tokio::time::Instant;
use unum_catalog::history::{BLOCK_SAMPLES, History, SAMPLES_MAX, Sample, samples_of};
use unum_common::ticker;
use unum_history::{Store, nodes_table};
use unum_proto::model::TableName;
use unum_raft::AlarmKind;

use super::HistoryService;

const INTERVAL: Duration = Duration::from_secs(1);

/// How long an alarm stays raised after its last cause. A lost sample may be unrecoverable, and must not keep alerting
/// for the whole retention period.
const ALARM_DURATION: Duration = Duration::from_secs(3600);

/// The minimum write delay at which a sample counts as late. It keeps a brief host stall from raising an alarm when the
/// sample interval is short.
const LATE_AFTER_MIN: Duration = Duration::from_secs(10);

/// The number of largest tables that get their own size metric.
const TABLE_METRICS_MAX: usize = 10;

pub(super) async fn run(service: HistoryService) {
    let (mut losses, mut retention) = (Losses::default(), Retention::default());
    let (mut tables, mut measured_bytes) = (Vec::new(), 0);
    let mut lag = Lag::default();
    // Measure now, because the `space` task may not have run before the first iteration.
    service.space().await;
    loop {
        ticker::next(INTERVAL).await;
        let (history, bytes, now) = (service.index(), service.store.disk_bytes(), Instant::now());
        let (policy, window) = (history.policy(), Window::of(&history));
        if std::mem::replace(&mut measured_bytes, bytes) != bytes {
            tables = export_largest_tables(&service.store, &tables);
        }
        losses.observe(history.samples().filter(|sample| sample.is_lost).map(|sample| sample.id).collect(), now);
        gauge!("unum_history_bytes").set(bytes as f64);
        gauge!("unum_history_limit_bytes").set(policy.bytes_max as f64);
        gauge!("unum_history_age_seconds").set(window.age_s as f64);
        gauge!("unum_history_retention_seconds").set(policy.retention_s as f64);
        gauge!("unum_history_lost_samples").set(losses.ids.len() as f64);

        let late_after = Duration::from_secs(policy.interval_s).max(LATE_AFTER_MIN);
        let late_s = lag.observe(history.latest_id(), service.settled_through(), late_after, now);
        service.group.raise(AlarmKind::HistoryBehind, late_s);

        let disk_bytes = service.free_bytes() + bytes;
        let limits = Limits { size_bytes: policy.bytes_max, disk_bytes, is_disk_low: service.is_low_on_space() };
        let is_near_limit =
            limits.is_disk_low || bytes > policy.bytes_max / 2 || window.samples > SAMPLES_MAX as u64 / 2;
        // While a size limit forces early expiry, an old block expires whenever a new one fills. Keep the alarm raised
        // in between.
        let until = now + ALARM_DURATION.max(Duration::from_secs(2 * BLOCK_SAMPLES * policy.interval_s));
        if retention.observe(window, limits, is_near_limit, until) {
            service.group.set_alarm_detail(AlarmKind::HistoryRetention, describe(&service, tables.first()).await);
        }
        let (is_unmet, leads) = (retention.is_unmet(now), service.group.leads_with_majority());
        gauge!("unum_history_retention_unmet").set(f64::from(u8::from(is_unmet)));
        service.group.raise(AlarmKind::HistoryRetention, (leads && is_unmet).then_some(window.age_s));
        service.group.raise(AlarmKind::HistoryLost, losses.alarm(now).filter(|_| leads));
    }
}

/// Sets the metrics of the largest tables, and returns them in descending order.
fn export_largest_tables(store: &Store, previous: &[(TableName, u64)]) -> Vec<(TableName, u64)> {
    let mut totals = BTreeMap::<TableName, u64>::new();
    store.usage().into_iter().for_each(|usage| *totals.entry(usage.table).or_default() += usage.bytes);
    let mut tables: Vec<_> = totals.into_iter().collect();
    tables.sort_by_key(|(_, bytes)| Reverse(*bytes));
    tables.truncate(TABLE_METRICS_MAX);
    for (table, _) in previous.iter().chain(&tables) {
        let bytes = tables.iter().find(|(listed, _)| listed == table).map_or(0, |(_, bytes)| *bytes);
        gauge!("unum_history_table_bytes", "table" => table.to_string()).set(bytes as f64);
    }
    tables
}

async fn describe(service: &HistoryService, largest: Option<&(TableName, u64)>) -> String {
    let Some((table, _)) = largest.cloned() else { return String::new() };
    let disk = if service.is_low_on_space() { "the disk is nearly full; " } else { "" };
    let prefix = if table == nodes_table() { "" } else { "cluster_" };
    let text = format!("{disk}the largest table is {prefix}{table}");
    match service.blocking(move |store| store.largest_node(&table)).await {
        Ok(Some(node)) => return format!("{text}, where node {node} has the most rows"),
        Ok(None) => {}
        Err(error) => tracing::warn!(%error, "cannot find the largest node in the history"),
    }
    text
}

/// Measures how long a sample waits to be written, including its time behind earlier samples. Tracks one sample at a
/// time.
#[derive(Default)]
struct Lag {
    /// The sample's ID, and when it was first seen.
    timed: Option<(u64, Instant)>,
    /// The wait of the last late sample in seconds, and when it was last seen pending.
    late: Option<(u64, Instant)>,
}

impl Lag {
    /// Returns how many seconds the last late sample waited, or `None` if no alarm is due. To avoid flapping, the alarm
    /// stays raised until the next sample has had time to become late too.
    fn observe(&mut self, latest: u64, settled: u64, late_after: Duration, now: Instant) -> Option<u64> {
        self.timed = self.timed.into_iter().chain([(latest, now)]).find(|(id, _)| *id > settled);
        if let Some(waited) = self.timed.map(|(_, since)| now - since).filter(|waited| *waited >= late_after) {
            self.late = Some((waited.as_secs(), now));
        }
        self.late.take_if(|(_, at)| now - *at >= 2 * late_after);
        self.late.map(|(waited_s, _)| waited_s)
    }
}

#[derive(Default)]
struct Losses {
    ids: BTreeSet<u64>,
    /// When this replica last noticed a newly lost sample.
    noticed_at: Option<Instant>,
}

impl Losses {
    fn observe(&mut self, ids: BTreeSet<u64>, now: Instant) {
        if !ids.is_subset(&self.ids) {
            self.noticed_at = Some(now);
        }
        self.ids = ids;
    }

    fn alarm(&self, now: Instant) -> Option<u64> {
        (!self.ids.is_empty() && now < self.noticed_at? + ALARM_DURATION).then_some(self.ids.len() as u64)
    }
}

/// The unbroken run of samples that ends with the latest sample. It excludes older blocks that only a baseline retains.
#[derive(Clone, Copy, Default)]
struct Window {
    first_id: u64,
    samples: u64,
    /// The age of the first sample. It is measured with the sample index's elapsed time, which a wrong wall clock
    /// cannot advance.
    age_s: u64,
    /// Whether a sample has expired although it is still within the retention period.
    is_short: bool,
}

impl Window {
    fn of(history: &History) -> Self {
        let blocks = history.blocks();
        let run = blocks.chunk_by(|a, b| a + 1 == *b).next_back();
        let ends = run.and_then(|run| history.sample(*samples_of(run[0]).start())).zip(history.latest());
        ends.map(|(first, latest)| Self::between(first, latest, history.policy().retention_s)).unwrap_or_default()
    }

    fn between(first: &Sample, latest: &Sample, retention_s: u64) -> Self {
        let age_s = latest.elapsed_us.saturating_sub(first.elapsed_us) / 1_000_000;
        // The expired sample before the first was at most two intervals older.
        let is_short = first.id > 1 && age_s + 2 * first.interval_s < retention_s;
        Self { first_id: first.id, samples: latest.id - first.id + 1, age_s, is_short }
    }
}

#[derive(Clone, Copy)]
struct Limits {
    size_bytes: u64,
    /// The history's size plus the free space.
    disk_bytes: u64,
    is_disk_low: bool,
}

impl Limits {
    fn are_raised_since(self, before: Self) -> bool {
        let has_more_disk = before.is_disk_low && !self.is_disk_low && self.disk_bytes > before.disk_bytes / 4 * 5;
        self.size_bytes > before.size_bytes || has_more_disk
    }
}

/// Tracks samples that expire before their retention period ends. A short history alone is not a fault: it is also
/// short after the cause was fixed or `RETENTION` was increased.
#[derive(Default)]
struct Retention {
    first_id: u64,
    /// The limits in effect when samples last expired early, and the time at which the resulting alarm clears.
    unmet: Option<(Limits, Instant)>,
}

impl Retention {
    /// Returns whether samples have expired early since the last call.
    fn observe(&mut self, window: Window, limits: Limits, is_near_limit: bool, until: Instant) -> bool {
        let has_expired = match std::mem::replace(&mut self.first_id, window.first_id) {
            // After startup, the time of the last expiry is unknown, so assume a recent one if history is near its size
            // limit.
            0 => is_near_limit,
            before => window.first_id > before,
        };
        if has_expired {
            self.unmet = Some((limits, until));
        }
        self.unmet.take_if(|(before, _)| !window.is_short || limits.are_raised_since(*before));
        has_expired && window.is_short
    }

    fn is_unmet(&self, now: Instant) -> bool {
        self.unmet.is_some_and(|(_, until)| now < until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lag_alarm_needs_a_sample_that_is_pending_for_an_interval() {
        let (mut lag, start) = (Lag::default(), Instant::now());
        for (second, latest, settled, expected, case) in [
            (0, 1, 0, None, "a new sample"),
            (59, 1, 0, None, "a slow write"),
            (60, 3, 1, None, "two new samples"),
            (125, 4, 2, Some(65), "one has waited behind the other"),
            (130, 4, 4, Some(65), "between samples"),
            (245, 6, 5, None, "two intervals without a late sample"),
            (900, 6, 6, None, "history is off"),
        ] {
            let now = start + Duration::from_secs(second);
            assert_eq!(lag.observe(latest, settled, Duration::from_secs(60), now), expected, "{case}");
        }
    }

    #[test]
    fn loss_alarm_clears_after_an_hour_or_when_the_samples_are_recovered() {
        let (mut losses, start) = (Losses::default(), Instant::now());
        let steps: [(u64, &[u64], _); 5] =
            [(0, &[4, 5], Some(2)), (59, &[5], Some(1)), (60, &[5], None), (61, &[2], Some(1)), (62, &[], None)];
        for (minute, ids, expected) in steps {
            let now = start + Duration::from_secs(60 * minute);
            losses.observe(ids.iter().copied().collect(), now);
            assert_eq!(losses.alarm(now), expected, "minute {minute}");
        }
    }

    #[test]
    fn retention_alarm_is_raised_by_early_expiry_and_clears_once_the_cause_is_fixed() {
        let (mut retention, start) = (Retention::default(), Instant::now());
        let sample = |id| Sample { id, interval_s: 60, elapsed_us: id * 60_000_000, ..Sample::default() };
        for (first, latest, hours, size_bytes, disk_bytes, expected, case) in [
            (1, 100, 2, 10, 1000, false, "a young history"),
            (61, 181, 2, 10, 1000, false, "expiry by age"),
            (61, 182, 24, 10, 1000, false, "a longer retention"),
            (121, 183, 24, 10, 1000, true, "expiry by size"),
            (121, 184, 24, 20, 1000, false, "a larger size"),
            (181, 300, 24, 20, 100, true, "expiry on a full disk"),
            (181, 301, 24, 20, 1000, false, "a larger disk"),
            (241, 302, 24, 20, 1000, true, "another expiry"),
            (241, 303, 1, 20, 1000, false, "a shorter retention"),
            (301, 304, 24, 20, 1000, true, "another expiry"),
            (301, 400, 24, 20, 1000, false, "no further expiry"),
        ] {
            let now = start + Duration::from_secs(60 * latest);
            let window = Window::between(&sample(first), &sample(latest), hours * 3600);
            let limits = Limits { size_bytes, disk_bytes, is_disk_low: disk_bytes < 1000 };
            retention.observe(window, limits, true, now + ALARM_DURATION);
            assert_eq!(retention.is_unmet(now), expected, "{case}");
        }
    }
}
