//! When each collector of a node runs, and the record of its last run.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use tokio::time::Instant;
use unum_proto::schemas::collectors::RUNS;
use unum_proto::wire::Collector;
use unum_sdk::{DiagnosticCode, Table, TableSnapshot, Value};

/// The share of one connection's time that all collectors together may use.
const SHARE_MAX: f64 = 0.05;

/// The longest delay of a first run. It spreads the nodes of a fleet, but `WAIT` has to wait for it.
const JITTER_MAX: Duration = Duration::from_millis(500);

/// The longest interval after a failed login, such as when the agent starts before its database.
const LOGIN_RETRY: Duration = Duration::from_secs(60);

const MESSAGE_BYTES_MAX: usize = 1_000;

#[derive(Debug)]
pub(super) struct Run {
    pub began: Instant,
    pub took: Duration,
    pub ended_at_us: i64,
    pub state: &'static str,
    pub rows: Option<u64>,
    pub problem: Option<(DiagnosticCode, String)>,
    pub has_login_failed: bool,
}

#[derive(Debug)]
struct Entry {
    collector: Collector,
    added_at: Instant,
    last: Option<Run>,
}

impl Entry {
    /// The wanted interval and the last run, if the collector repeats.
    fn cycle(&self) -> Option<(Duration, &Run)> {
        let defined = Duration::from_millis(self.collector.interval_ms);
        let last = self.last.as_ref().filter(|_| !defined.is_zero())?;
        Some((if last.has_login_failed { defined.min(LOGIN_RETRY) } else { defined }, last))
    }

    /// The interval at which it uses at most `share` of a connection's time.
    fn interval(&self, share: f64) -> Option<Duration> {
        self.cycle().map(|(defined, last)| defined.max(last.took.div_f64(share)))
    }
}

#[derive(Debug, Default)]
pub(super) struct Schedule {
    entries: BTreeMap<String, Entry>,
    random: RandomState,
}

impl Schedule {
    /// Adopts a new set, and returns the names of the definitions that have ended.
    pub(super) fn update(&mut self, collectors: Vec<Collector>) -> Vec<String> {
        let ended = self.entries.extract_if(.., |_, entry| !collectors.contains(&entry.collector));
        let ended = ended.map(|(name, _)| name).collect();
        for collector in collectors {
            let name = collector.name.clone();
            self.entries.entry(name).or_insert(Entry { collector, added_at: Instant::now(), last: None });
        }
        ended
    }

    pub(super) fn record(&mut self, name: &str, run: Run) {
        if let Some(entry) = self.entries.get_mut(name) {
            entry.last = Some(run);
        }
    }

    /// The collector that is due first.
    pub(super) fn next(&self) -> Option<(Instant, Collector)> {
        let share = self.share();
        let due = |entry: &Entry| {
            let (from, pause) = match &entry.last {
                None => (entry.added_at, Duration::ZERO),
                Some(last) => (last.began, entry.interval(share)?),
            };
            let jitter = JITTER_MAX.max(pause / 20).mul_f64(self.random.hash_one(from) as f64 / u64::MAX as f64);
            from.checked_add(pause + jitter)
        };
        let all = self.entries.values().filter_map(|entry| Some((due(entry)?, &entry.collector)));
        all.min_by_key(|(at, _)| *at).map(|(at, collector)| (at, collector.clone()))
    }

    /// The most that one collector may use. Cheap collectors keep their intervals, and the others divide the rest.
    fn share(&self) -> f64 {
        let cycles = self.entries.values().filter_map(Entry::cycle);
        let mut wanted: Vec<f64> = cycles.map(|(interval, last)| last.took.div_duration_f64(interval)).collect();
        wanted.sort_by(f64::total_cmp);
        let mut left = SHARE_MAX;
        for (served, share) in wanted.iter().enumerate() {
            let equal = left / (wanted.len() - served) as f64;
            if *share > equal {
                return equal;
            }
            left -= share;
        }
        SHARE_MAX
    }

    /// The table `collector_runs`.
    pub(super) fn table(&self) -> TableSnapshot {
        let (mut table, share) = (Table::new(RUNS.name, RUNS.columns).expect("a built-in schema"), self.share());
        let seconds = |time: Duration| time.as_millis() as f64 / 1e3;
        for (name, entry) in &self.entries {
            let Some(run) = &entry.last else { continue };
            let (interval, problem) = (entry.interval(share), run.problem.as_ref());
            table = table.row([
                name.as_str().into(),
                entry.collector.definition_id.into(),
                run.state.into(),
                run.rows.into(),
                seconds(run.took).into(),
                problem.map(|(code, _)| code.as_str()).into(),
                problem.map(|(_, message)| &message[..message.floor_char_boundary(MESSAGE_BYTES_MAX)]).into(),
                Value::Timestamp(run.ended_at_us),
                interval.map(seconds).into(),
                (interval > entry.cycle().map(|(defined, _)| defined)).into(),
            ]);
        }
        table.snapshot()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Collectors that have run, from their intervals and durations in milliseconds.
    fn after_runs(runs: &[(&str, u64, u64)]) -> (Schedule, Vec<Collector>) {
        let collectors = Vec::from_iter(runs.iter().map(|&(name, interval_ms, _)| Collector {
            name: name.into(),
            interval_ms,
            ..Collector::default()
        }));
        let mut schedule = Schedule::default();
        schedule.update(collectors.clone());
        for &(name, _, took_ms) in runs {
            let (began, took) = (Instant::now(), Duration::from_millis(took_ms));
            schedule.record(
                name,
                Run { began, took, ended_at_us: 0, state: "ok", rows: None, problem: None, has_login_failed: false },
            );
        }
        (schedule, collectors)
    }

    #[test]
    fn expensive_collectors_divide_what_the_cheap_ones_leave() {
        let (schedule, _) = after_runs(&[("a", 10_000, 100), ("b", 10_000, 2_000), ("c", 60_000, 30_000)]);
        let intervals = schedule.entries.values().map(|entry| entry.interval(schedule.share()).unwrap());
        // 1%, 2% and 2%.
        assert_eq!(Vec::from_iter(intervals.map(|interval| interval.as_secs_f64().round())), [10.0, 100.0, 1_500.0]);
        let is_slowed = schedule.table().rows.into_iter().map(|mut row| row.pop().unwrap());
        assert_eq!(Vec::from_iter(is_slowed), [false, true, true].map(Value::Bool));
    }

    #[test]
    fn failed_login_is_retried_before_a_long_interval_ends() {
        let (mut schedule, _) = after_runs(&[("a", 3_600_000, 10)]);
        let is_soon = |schedule: &Schedule| schedule.next().unwrap().0 < Instant::now() + 2 * LOGIN_RETRY;
        assert!(!is_soon(&schedule));
        schedule.entries.get_mut("a").unwrap().last.as_mut().unwrap().has_login_failed = true;
        assert!(is_soon(&schedule));
    }

    #[test]
    fn collector_without_an_interval_runs_once_per_definition() {
        let (mut schedule, mut collectors) = after_runs(&[("a", 0, 100)]);
        assert_eq!((schedule.update(collectors.clone()), schedule.next()), (Vec::new(), None));
        collectors[0].definition_id += 1;
        assert_eq!(schedule.update(collectors), ["a"]);
        assert!(schedule.next().unwrap().0 <= Instant::now() + JITTER_MAX);
    }
}
