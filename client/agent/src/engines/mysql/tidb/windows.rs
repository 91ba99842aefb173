//! Statement totals that continue across TiDB's summary windows.
//!
//! TiDB counts from zero in each window. A series adds up the increases of one statement, plan and resource group, and
//! keeps the start of its first window, which history uses as part of its key.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use unum_proto::model::Value;

use crate::readers::redact::{self, Dialect};
use crate::readers::rows::{Named, number, text, text_ref};

/// The cumulative columns, starting with the count and the time.
const COUNTERS: [&str; 10] = [
    "exec_count",
    "sum_latency",
    "sum_errors",
    "sum_warnings",
    "sum_cop_task_num",
    "sum_exec_retry",
    "sum_exec_retry_time",
    "sum_backoff_times",
    "plan_cache_hits",
    CPU_TIME,
];

/// The column for total CPU time. TiDB lacks it, so it is derived from [`CPU_AVERAGES`].
const CPU_TIME: &str = "sum_cpu_time";

/// The columns for average CPU nanoseconds per execution. `avg_tidb_cpu_time` is 0 unless Top SQL is active, and older
/// versions lack both columns.
const CPU_AVERAGES: [&str; 2] = ["avg_tidb_cpu_time", "avg_tikv_cpu_time"];

/// The columns that a series keeps from its first row.
const IDENTITY: [&str; 7] =
    ["schema_name", "digest", "plan_digest", "resource_group", "prev_sample_text", "summary_begin_time", "first_seen"];

/// How long a series is kept after TiDB last listed it, so that history samples its final counts.
const IDLE_MAX: Duration = Duration::from_secs(3600);

/// Above this many series, only those that TiDB lists are kept. It lists at most 3,000 by default.
const SERIES_MAX: usize = 10_000;

type Counts = [u64; COUNTERS.len()];

#[derive(Debug)]
struct Series {
    identity: Named,
    total: Counts,
    last: Listing,
    listed_at: Instant,
    has_grown: bool,
}

/// A statement's counts in one window.
#[derive(Debug, Default)]
struct Listing {
    window: i64,
    first_seen: Option<String>,
    counts: Counts,
}

#[derive(Debug, Default)]
pub(super) struct Windows {
    /// The series without a key has the statements that TiDB evicted.
    series: HashMap<Option<String>, Series>,
    /// The start of the window that was open at the last poll.
    open: Option<i64>,
    /// The increases of all series since the first poll.
    load: Option<Counts>,
}

/// Whether [`Windows::add`] needs this column.
pub(super) fn is_needed(column: &str) -> bool {
    is_from_series(column) || CPU_AVERAGES.contains(&column)
}

fn is_from_series(column: &str) -> bool {
    COUNTERS.contains(&column) || IDENTITY.contains(&column)
}

pub(super) fn window(row: &Named) -> i64 {
    number(row, "summary_begin_time").unwrap_or_default() as i64
}

fn key(row: &Named) -> Option<String> {
    text_ref(row, "digest").filter(|digest| !digest.is_empty())?;
    // TiDB counts a COMMIT per preceding statement, but shows only an example of that statement.
    let previous = text_ref(row, "prev_sample_text").filter(|text| !text.is_empty());
    let previous = previous.map(|text| redact::digest(text, Dialect::MySql)).unwrap_or_default();
    Some(IDENTITY[..4].iter().fold(previous, |key, column| key + "\0" + text_ref(row, column).unwrap_or_default()))
}

fn counts_of(row: &Named) -> Counts {
    let cell = |name: &str| -> u64 { text_ref(row, name).and_then(|text| text.parse().ok()).unwrap_or(0) };
    let cpu_time = cell(CPU_AVERAGES[0]).saturating_add(cell(CPU_AVERAGES[1])).saturating_mul(cell("exec_count"));
    COUNTERS.map(|name| if name == CPU_TIME { cpu_time } else { cell(name) })
}

fn plus(a: Counts, b: Counts) -> Counts {
    std::array::from_fn(|at| a[at].saturating_add(b[at]))
}

fn minus(a: Counts, b: Counts) -> Counts {
    std::array::from_fn(|at| a[at].saturating_sub(b[at]))
}

/// Groups `rows` by window and key, oldest window first. Returns each group's key, first row and summed counts.
fn listings(rows: &[Named]) -> Vec<(Option<String>, &Named, Listing)> {
    let mut merged = HashMap::with_capacity(rows.len());
    for row in rows {
        let (window, first_seen) = (window(row), text(row, "first_seen"));
        let empty = || (row, Listing { window, first_seen: first_seen.clone(), ..Listing::default() });
        let (_, listing) = merged.entry((window, key(row))).or_insert_with(empty);
        listing.counts = plus(listing.counts, counts_of(row));
        listing.first_seen = listing.first_seen.take().min(first_seen);
    }
    let mut listings: Vec<_> = merged.into_iter().map(|((_, key), (row, listing))| (key, row, listing)).collect();
    listings.sort_by_key(|(.., listing)| listing.window);
    listings
}

impl Windows {
    pub(super) fn open(&self) -> Option<i64> {
        self.open
    }

    /// The start of the last poll's window, if `current` is no longer that window.
    ///
    /// The first poll also reads earlier windows. Otherwise, if the agent restarts early in a window, history would
    /// treat every statement as new and count that window twice.
    pub(super) fn ended(&self, current: Option<i64>) -> Option<i64> {
        self.open.or(current.map(|start| start - IDLE_MAX.as_secs() as i64)).filter(|open| current != Some(*open))
    }

    /// Adds the rows of the current window or, if a window has [`ended`](Self::ended), of all windows since.
    pub(super) fn add(&mut self, rows: &[Named], current: Option<i64>, now: Instant) {
        let is_history = self.ended(current).is_some();
        let [mut grown, mut overflow, mut evicted] = [Counts::default(); 3];
        for (key, row, mut listing) in listings(rows) {
            let is_overflow = key.is_none();
            let series = self.series.entry(key).or_insert_with(|| Series {
                identity: row.iter().filter(|(name, _)| IDENTITY.contains(&name.as_str())).cloned().collect(),
                total: Counts::default(),
                last: Listing::default(),
                listed_at: now,
                has_grown: false,
            });
            series.has_grown &= series.listed_at == now;
            series.listed_at = now;
            let mut increase = listing.counts;
            if listing.window < series.last.window && is_history {
                continue;
            } else if listing.window == series.last.window {
                let is_same = is_overflow || listing.first_seen == series.last.first_seen;
                if is_same && listing.counts[0] >= series.last.counts[0] {
                    increase = minus(listing.counts, series.last.counts);
                    // Rounded averages make the CPU time fluctuate. Keeping its maximum counts each rise once.
                    listing.counts = plus(series.last.counts, increase);
                } else {
                    evicted = plus(evicted, series.last.counts);
                }
            }
            match is_overflow {
                true => overflow = plus(overflow, increase),
                false => (series.total, grown) = (plus(series.total, increase), plus(grown, increase)),
            }
            series.has_grown |= increase[0] > 0;
            series.last = listing;
        }
        // TiDB moves an evicted statement's counts to the overflow row. Subtract them there, because the statement's
        // own series already includes them.
        for series in self.series.values_mut().filter(|series| series.listed_at != now) {
            if Some(series.last.window) >= self.open {
                evicted = plus(evicted, std::mem::take(&mut series.last.counts));
            }
        }
        if let Some(series) = self.series.get_mut(&None) {
            let increase = minus(overflow, evicted);
            (series.total, grown) = (plus(series.total, increase), plus(grown, increase));
        }
        let idle_max = if self.series.len() > SERIES_MAX { Duration::ZERO } else { IDLE_MAX };
        self.series.retain(|_, series| now - series.listed_at <= idle_max);
        self.open = current.or(self.open);
        self.load = Some(self.load.map_or_else(Counts::default, |load| plus(load, grown)));
    }

    /// The identity, count and time of every series.
    pub(super) fn totals(&self) -> Vec<Named> {
        self.series.values().map(|series| series.cells(2).collect()).collect()
    }

    /// Keeps the latest row of each series, and replaces its identity and counter columns with the series' identity and
    /// running totals.
    pub(super) fn continued(&self, mut rows: Vec<Named>) -> Vec<Named> {
        rows.sort_by_key(window);
        let latest: HashMap<_, _> = rows.into_iter().map(|row| (key(&row), row)).collect();
        let with_totals = |(key, mut row): (Option<String>, Named)| {
            let series = self.series.get(&key)?;
            row.retain(|(name, _)| !is_from_series(name));
            row.extend(series.cells(COUNTERS.len()));
            row.push(("avg_latency".into(), series.total[1].checked_div(series.total[0]).into()));
            Some(row)
        };
        latest.into_iter().filter_map(with_totals).collect()
    }

    /// Whether a listed statement ran with this row's plan between the last two polls.
    pub(super) fn has_run(&self, row: &Named) -> bool {
        self.series.get(&key(row)).is_some_and(|series| series.has_grown)
    }

    /// Executions and nanoseconds since the first poll.
    pub(super) fn load(&self) -> Option<(u64, u64)> {
        self.load.map(|load| (load[0], load[1]))
    }
}

impl Series {
    fn cells(&self, counters: usize) -> impl Iterator<Item = (String, Value)> {
        let measured = COUNTERS.into_iter().zip(self.total).filter(|&(name, total)| name != CPU_TIME || total > 0);
        let totals = measured.map(|(name, total)| (name.to_owned(), Value::from(total.to_string())));
        self.identity.iter().cloned().chain(totals.take(counters))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A window, a digest, `first_seen` and a count.
    type Row = (i64, &'static str, u64, u64);

    /// The sum of all series after these polls.
    fn executions(polls: &[&[Row]]) -> f64 {
        let (mut windows, start) = (Windows::default(), Instant::now());
        for (second, rows) in (0..).zip(polls) {
            let named = |&(window, digest, first_seen, count): &Row| -> Named {
                let names = ["summary_begin_time", "digest", "first_seen", "exec_count"].map(str::to_owned);
                let cells = [window.to_string(), digest.into(), first_seen.to_string(), count.to_string()];
                names.into_iter().zip(cells.map(Into::into)).collect()
            };
            let current = rows.iter().map(|row| row.0).max();
            windows.add(&rows.iter().map(named).collect::<Vec<_>>(), current, start + Duration::from_secs(second));
        }
        windows.totals().iter().filter_map(|row| number(row, "exec_count")).sum()
    }

    #[test]
    fn an_evicted_statement_is_counted_once() {
        let before: &[Row] = &[(10, "a", 11, 5)];
        assert_eq!(executions(&[before, &[(10, "", 11, 7)]]), 7.0);
        assert_eq!(executions(&[before, &[(10, "", 11, 7)], &[(10, "", 11, 7), (10, "a", 15, 6)]]), 13.0);
        assert_eq!(executions(&[before, &[(10, "", 11, 7), (10, "a", 15, 6)]]), 13.0);
    }

    #[test]
    fn rounded_cpu_averages_do_not_inflate_the_total() {
        let mut windows = Windows::default();
        // The true total stays at 100 ns in TiDB and 20 ns in TiKV.
        for count in 1..=10_u64 {
            let names = ["digest", "exec_count", "avg_tidb_cpu_time", "avg_tikv_cpu_time"].map(str::to_owned);
            let cells = [1, count, 100 / count, 20 / count].map(|cell| Value::from(cell.to_string()));
            let rows: Vec<Named> = vec![names.into_iter().zip(cells).collect()];
            windows.add(&rows, Some(0), Instant::now());
            assert_eq!(number(&windows.continued(rows)[0], CPU_TIME), Some(120.0));
        }
    }

    #[test]
    fn executions_in_summary_windows_that_closed_between_two_polls_are_counted() {
        let history: &[Row] = &[(30, "a", 31, 1), (10, "a", 11, 8), (20, "a", 21, 4), (20, "b", 29, 1)];
        assert_eq!(executions(&[&[(10, "a", 11, 5)], history, &[(30, "a", 31, 3)]]), 16.0);
    }
}
