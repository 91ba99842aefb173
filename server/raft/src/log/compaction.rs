//! Log compaction: when to build a Raft snapshot, and how much log to retain.
//!
//! Both thresholds count bytes as well as entries, because an entry ranges from a few bytes to half a megabyte.
//! openraft's policies count only entries, so they are disabled and this loop triggers snapshots and purges.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use tokio::time::Instant;
use unum_common::ticker;
use unum_common::tunable::Tunable;

use super::store::LogUsage;
use crate::applied_state::AppliedState;
use crate::snapshot::log_pin::LogPins;
use crate::snapshot::store::SavedSnapshot;
use crate::state_machine::Raft;

/// How often the thresholds are checked.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The log may grow to this multiple of the snapshot's size, which limits the share of writes that snapshots cause.
/// Startup replays that much log.
const LOG_TO_SNAPSHOT_RATIO: u64 = 5;

/// Replaying a push takes about as long as replaying this much log, however few bytes its delta has.
const BYTES_PER_PUSH: u64 = 512;

/// The pushes per node from which their number alone makes a snapshot due. A snapshot costs about one push per node.
const PUSHES_PER_NODE_MIN: u64 = 4;

/// The range of the random percentage of the thresholds at which a snapshot is due. All replicas have the same log, so
/// without this jitter they would build snapshots at the same time. The percentage never exceeds 100, because the
/// thresholds bound the time until purged data is erased.
const STAGGER_PERCENT: RangeInclusive<u64> = 80..=100;

/// The catalog size from which snapshots start together with history samples instead of being staggered. Both jobs keep
/// the old copies of rows that change while they run, and can share those copies if they start from the same state.
const ALIGNED_CATALOG_BYTES_MIN: u64 = 128 * 1024 * 1024;

/// A snapshot is rebuilt to reclaim disk space when its state exceeds twice the current catalog by this much.
const SHRUNK_BYTES: u64 = 1024 * 1024;

/// The least log that makes a snapshot due while disk space is short.
const SHORT_SNAPSHOT_BYTES_MIN: u64 = 1024 * 1024;

/// The interval between log cache sweeps. An entry is evicted after one to two intervals.
const WARM_FOR: Duration = Duration::from_secs(60);

/// The usual number of entries purged in one step. Deleting an entry takes up to a millisecond, during which pushes wait.
const PURGE_ENTRIES: u64 = 16;

/// A step purges at least this fraction of the due entries, so that purging keeps up with any rate of writes.
const PURGE_DIVISOR: u64 = 1024;

/// The pause between purge steps.
const PURGE_PAUSE: Duration = Duration::from_millis(10);

/// The thresholds of log compaction.
#[derive(Debug, Clone, Copy)]
pub struct Bounds {
    /// The number of new entries that triggers a Raft snapshot.
    pub snapshot_entries: u64,
    /// The total size of new entries that triggers a Raft snapshot. The threshold is raised if the last snapshot is
    /// large.
    pub snapshot_bytes: u64,
    /// The maximum number of entries that are retained for lagging followers.
    pub kept_entries: u64,
    /// The maximum total size of the entries retained for lagging followers.
    pub kept_bytes: u64,
}

impl Bounds {
    /// The log's growth since the last snapshot, as a percentage of the entry or byte threshold, whichever is closer.
    /// `encoded_bytes` is that snapshot's size.
    fn percent_reached(&self, entries: u64, bytes: u64, encoded_bytes: u64) -> u64 {
        (100 * entries / self.snapshot_entries.max(1)).max(100 * bytes / self.bytes_max(encoded_bytes))
    }

    /// Like [`Bounds::percent_reached`], for the time that it takes to replay many small pushes.
    fn percent_of_pushes(&self, pushes: u64, nodes: u64, encoded_bytes: u64) -> u64 {
        100 * pushes / (self.bytes_max(encoded_bytes) / BYTES_PER_PUSH).max(PUSHES_PER_NODE_MIN * nodes).max(1)
    }

    fn bytes_max(&self, encoded_bytes: u64) -> u64 {
        self.snapshot_bytes.max(LOG_TO_SNAPSHOT_RATIO * encoded_bytes).max(1)
    }

    /// The most log that is retained for one follower. One that lags further is sent a snapshot, which is smaller.
    fn lag_bytes_max(&self, encoded_bytes: u64) -> u64 {
        self.kept_bytes + self.bytes_max(encoded_bytes)
    }

    /// The bounds while disk space is short: no log is retained, and a snapshot is due as soon as it saves space.
    fn tightened(self, encoded_bytes: u64) -> Self {
        Self { snapshot_bytes: encoded_bytes.max(SHORT_SNAPSHOT_BYTES_MIN), kept_entries: 0, kept_bytes: 0, ..self }
    }
}

/// What has happened since the last snapshot.
#[derive(Debug, Clone, Copy)]
struct Growth {
    /// See [`Bounds::percent_reached`].
    percent: u64,
    age: Duration,
    catalog_bytes: u64,
    catalog_bytes_at_snapshot: u64,
    /// None while history is paused.
    sample_interval: Option<Duration>,
    /// Whether a history sample has started since the last check.
    is_at_sample: bool,
}

impl Growth {
    fn needs_snapshot(&self, staggered_percent: u64) -> bool {
        let is_full = match self.sample_interval.filter(|_| self.catalog_bytes >= ALIGNED_CATALOG_BYTES_MIN) {
            Some(interval) => {
                self.percent >= 100 || self.is_at_sample && fills_within(self.percent, self.age, interval)
            }
            None => self.percent >= staggered_percent,
        };
        is_full || self.catalog_bytes_at_snapshot > 2 * self.catalog_bytes + SHRUNK_BYTES
    }
}

/// Whether the log will reach its snapshot threshold within `ahead`, given that it took `age` to reach `percent` of the
/// threshold.
fn fills_within(percent: u64, age: Duration, ahead: Duration) -> bool {
    // Require at least 50%, so that starting early at most doubles the number of snapshots.
    percent >= 50 && percent as f64 * (age + ahead).as_secs_f64() >= 100.0 * age.as_secs_f64()
}

/// The time after which a snapshot is triggered again. openraft silently ignores a trigger while it is building another
/// snapshot.
const TRIGGER_RETRY: Duration = Duration::from_secs(30);

/// Runs until Raft has stopped.
pub(crate) async fn run(
    raft: Raft,
    (log, newest): (LogUsage, Arc<AppliedState>),
    (saved, sending): (SavedSnapshot, LogPins),
    bounds: Tunable<Bounds>,
    is_short_of_disk: Tunable<bool>,
) {
    let mut purges_on = false;
    // The applied index at the last trigger, and its time.
    let mut asked: Option<(u64, Instant)> = None;
    let mut pushes_at_trigger = 0;
    let mut cooled = Instant::now();
    let mut due_percent = rand::random_range(STAGGER_PERCENT);
    let (started, mut seen_sample) = (Instant::now(), newest.state().history().latest_id());
    loop {
        match std::mem::take(&mut purges_on) {
            true => tokio::time::sleep(PURGE_PAUSE).await,
            false => ticker::next(POLL_INTERVAL).await,
        }
        if cooled.elapsed() >= WARM_FOR {
            log.cool();
            cooled = Instant::now();
        }
        let (applied, snapshot, purged) = {
            let metrics = raft.metrics();
            let metrics = metrics.borrow_watched();
            let index = |log_id: Option<crate::types::LogId>| log_id.map(|log_id| log_id.index);
            (index(metrics.last_applied), index(metrics.snapshot), index(metrics.purged))
        };
        let Some(applied) = applied else { continue };
        let bytes = log.bytes_after(snapshot.unwrap_or(0));
        let entries = applied.saturating_sub(snapshot.unwrap_or(0));
        let (encoded, catalog_bytes_at_snapshot) =
            saved.newest().map_or((0, 0), |newest| (newest.content.bytes(), newest.content.state_bytes()));
        let (bounds, encoded) =
            if is_short_of_disk.get() { (bounds.get().tightened(encoded), 0) } else { (bounds.get(), encoded) };
        let growth = {
            let state = newest.state();
            let (policy, sample) = (state.history().policy(), state.history().latest_id());
            let (pushes, nodes) = (newest.pushes() - pushes_at_trigger, state.nodes.len() as u64);
            let percent_of_pushes = bounds.percent_of_pushes(pushes, nodes, encoded);
            Growth {
                percent: bounds.percent_reached(entries, bytes, encoded).max(percent_of_pushes),
                age: asked.map_or(started, |(_, at)| at).elapsed(),
                catalog_bytes: state.bytes(),
                catalog_bytes_at_snapshot,
                sample_interval: (!policy.is_paused).then(|| Duration::from_secs(policy.interval_s)),
                is_at_sample: std::mem::replace(&mut seen_sample, sample) != sample,
            }
        };
        // A transfer needs its snapshot and the log after it.
        let lag_bytes_max = bounds.lag_bytes_max(encoded);
        if sending.oldest().is_some_and(|last| log.bytes_after(last) > lag_bytes_max) {
            sending.give_up();
        }
        let sent = sending.oldest();
        let is_building = asked.is_some_and(|(index, at)| Some(index) > snapshot && at.elapsed() < TRIGGER_RETRY);
        if growth.needs_snapshot(due_percent) && !is_building && sent.is_none() {
            (asked, pushes_at_trigger) = (Some((applied, Instant::now())), newest.pushes());
            due_percent = rand::random_range(STAGGER_PERCENT);
            metrics::counter!("unum_raft_snapshots_asked_total").increment(1);
            if raft.trigger().snapshot().await.is_err() {
                return;
            }
        }
        let purgeable = log.purgeable(bounds.kept_bytes, bounds.kept_entries);
        if let Some(upto) =
            purgeable.min(snapshot).min(sent.or(snapshot)).filter(|upto| purged.is_none_or(|purged| *upto > purged))
        {
            // openraft postpones a purge while it streams those entries to a follower.
            sending.release_through(log.purgeable(lag_bytes_max, u64::MAX - 1).min(Some(upto)));

            let first = purged.map_or(0, |purged| purged + 1);
            let step = upto.min(first + PURGE_ENTRIES.max((upto - first) / PURGE_DIVISOR) - 1);
            purges_on = step < upto;
            if raft.trigger().purge_log(step).await.is_err() {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_large_sampled_catalogs_wait_for_a_sample_before_a_snapshot() {
        let large = Growth {
            percent: 90,
            age: Duration::from_secs(120),
            catalog_bytes: 200 << 20,
            catalog_bytes_at_snapshot: 0,
            sample_interval: Some(Duration::from_secs(60)),
            is_at_sample: false,
        };
        let small = Growth { catalog_bytes: 1 << 20, ..large };
        for (growth, expected) in [
            (large, false),
            (Growth { is_at_sample: true, ..large }, true),
            (Growth { percent: 100, ..large }, true),
            (Growth { sample_interval: None, ..large }, true),
            (small, true),
            (Growth { percent: 84, is_at_sample: true, ..small }, false),
            (Growth { percent: 0, catalog_bytes_at_snapshot: 3 << 20, ..small }, false),
            (Growth { percent: 0, catalog_bytes_at_snapshot: 4 << 20, ..small }, true),
        ] {
            assert_eq!(growth.needs_snapshot(85), expected, "{growth:?}");
        }
    }

    #[test]
    fn a_snapshot_starts_early_only_if_the_log_would_fill_before_the_next_sample() {
        for (percent, age_s, interval_s, expected) in [
            (60, 120, 60, false),
            (70, 120, 60, true),
            (90, 3600, 60, false),
            (50, 60, 3600, true),
            (10, 6, 3600, false),
        ] {
            let [age, interval] = [age_s, interval_s].map(Duration::from_secs);
            assert_eq!(fills_within(percent, age, interval), expected, "{percent}% in {age_s} s");
        }
    }

    #[test]
    fn many_small_pushes_make_a_snapshot_due_unless_it_would_cost_more_than_their_replay() {
        let bounds = Bounds { snapshot_entries: 20_000, snapshot_bytes: 32 << 20, kept_entries: 0, kept_bytes: 0 };
        for (nodes, snapshot_mib, pushes) in [(10_000, 1, 65_536), (60_000, 5, 240_000), (2_000, 100, 1_024_000)] {
            let percent = |pushes: u64| bounds.percent_of_pushes(pushes, nodes, snapshot_mib << 20);
            assert_eq!((percent(pushes - 1), percent(pushes)), (99, 100), "{nodes} nodes");
        }
    }

    #[test]
    fn snapshots_are_staggered_within_the_documented_thresholds() {
        let bounds = Bounds { snapshot_entries: 20_000, snapshot_bytes: 32 << 20, kept_entries: 0, kept_bytes: 0 };
        for (entries, log_mib, snapshot_mib, may_be_due, must_be_due) in [
            (15_999, 25, 1, false, false),
            (16_000, 1, 1, true, false),
            (20_000, 1, 100, true, true),
            (1, 32, 1, true, true),
            (1, 399, 100, false, false),
            (1, 400, 100, true, false),
            (1, 500, 100, true, true),
        ] {
            let percent = bounds.percent_reached(entries, log_mib << 20, snapshot_mib << 20);
            let due = (percent >= *STAGGER_PERCENT.start(), percent >= *STAGGER_PERCENT.end());
            assert_eq!(due, (may_be_due, must_be_due), "{entries} entries, {log_mib} MiB");
        }
    }
}
