//! Builds `statements_summary` from a server's cumulative statistics.
//!
//! A poll has two steps. It first reads only the totals of every statement, which give exact rates and show what is
//! expensive now. It then reads the other columns of the selected statements whose totals changed. The statements
//! that are not selected are summed up in one row, so that the table still adds up to the server's totals.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use regex::Regex;
use unum_proto::model::{Row, TableSnapshot, Value};
use unum_proto::schemas::current::STATEMENTS_SUMMARY;
use unum_proto::schemas::measures::MONITORING_PATTERN;

use super::redact::{self, Dialect};
use super::rows::{Named, Rows, rounded, text_ref};

/// The maximum number of statements whose totals are read. MySQL's and PostgreSQL's defaults are 10,000 and 5,000.
pub(crate) const TOTALS_MAX: usize = 100_000;

/// Above this many digests, reading all rows is cheaper than filtering them.
const FILTER_DIGESTS_MAX: usize = 2_000;

/// The half-life of past load when selecting the statements to publish.
const HALF_LIFE: Duration = Duration::from_secs(300);

/// The value, in nanoseconds, at which MySQL's latency sums wrap, because it counts picoseconds in 64 bits.
const LATENCY_WRAP_NS: u64 = u64::MAX / 1000;

/// The columns that identify a row within its schema.
const KEY: [&str; 6] =
    ["digest", "is_top_level", "plan_digest", "summary_begin_time", "prev_sample_text", "resource_group"];

/// The cumulative counters of one statement.
#[derive(Debug, Clone, Default, PartialEq)]
struct Totals {
    count: u64,
    latency_ns: u64,
    /// Changes when the server resets the counters.
    first_seen: Option<String>,
}

impl Totals {
    fn of(row: &Named) -> Self {
        let number = |name| text_ref(row, name).and_then(|text| text.parse().ok()).unwrap_or(0);
        let first_seen = text_ref(row, "first_seen").map(str::to_owned);
        Self { count: number("exec_count"), latency_ns: number("sum_latency"), first_seen }
    }

    fn add(&mut self, other: &Self) {
        self.count = self.count.saturating_add(other.count);
        self.latency_ns = self.latency_ns.saturating_add(other.latency_ns);
        self.first_seen = self.first_seen.take().min(other.first_seen.clone());
    }

    /// Executions and nanoseconds since `before`. Counters that were reset count from zero.
    fn since(&self, before: &Self) -> (u64, u64) {
        let whole = (self.count, self.latency_ns);
        let Some(count) = self.count.checked_sub(before.count).filter(|_| self.first_seen == before.first_seen) else {
            return whole;
        };
        match self.latency_ns.checked_sub(before.latency_ns) {
            Some(latency) => (count, latency),
            None if self.first_seen.is_some() && before.latency_ns > LATENCY_WRAP_NS / 2 => {
                (count, self.latency_ns + LATENCY_WRAP_NS.saturating_sub(before.latency_ns))
            }
            None => whole,
        }
    }
}

#[derive(Debug, Default)]
struct Statement {
    /// None for the server's own overflow row, and where the agent may not see the statement.
    digest: Option<String>,
    is_nested: bool,
    totals: Totals,
    /// The totals at the previous poll.
    before: Totals,
    /// Recent nanoseconds of execution, decayed by [`HALF_LIFE`].
    score: f64,
    /// The statement's cached published rows. Cleared when its totals change.
    rows: Vec<Row>,
}

/// The statements of one server as of the previous poll.
#[derive(Debug, Default)]
pub(crate) struct Statements {
    known: HashMap<String, Statement>,
    read_at: Option<Instant>,
}

/// A poll that has read the totals but not yet the details. Dropping it loses only the baseline, so the next poll has
/// no rates.
#[derive(Debug)]
pub(crate) struct Poll {
    statements: HashMap<String, Statement>,
    selected: Vec<String>,
    read_at: Instant,
    elapsed: Option<Duration>,
}

/// Identifies the statement of a row.
pub(crate) fn key(row: &Named) -> String {
    // `entry` has PostgreSQL's database and user OIDs.
    let scope = text_ref(row, "entry").or_else(|| text_ref(row, "schema_name")).unwrap_or_default();
    let mut parts = [scope; KEY.len() + 1];
    parts[1..].copy_from_slice(&KEY.map(|column| text_ref(row, column).unwrap_or_default()));
    parts.join("\0")
}

impl Statements {
    /// Starts a poll from the totals of all statements, and selects at most `rows_max` of them.
    pub(crate) fn poll(&mut self, totals: &[Named], rows_max: usize, now: Instant) -> Poll {
        let Self { mut known, read_at } = std::mem::take(self);
        let elapsed = read_at.map(|at| now - at);
        let decay = 0.5f64.powf(elapsed.unwrap_or_default().as_secs_f64() / HALF_LIFE.as_secs_f64());
        let mut statements: HashMap<String, Statement> = HashMap::with_capacity(totals.len());
        for row in totals {
            let totals = Totals::of(row);
            let digest = text_ref(row, "digest").filter(|digest| is_digest(digest)).map(str::to_owned);
            let is_nested = text_ref(row, "is_top_level") == Some("f");
            // Sum the rows that share a key. This happens when PostgreSQL hides the IDs of statements that the agent
            // may not see.
            let repeat = |statement: &mut Statement| statement.totals.add(&totals);
            let first = || Statement { digest, is_nested, totals: totals.clone(), ..Statement::default() };
            statements.entry(key(row)).and_modify(repeat).or_insert_with(first);
        }
        for (key, statement) in &mut statements {
            let old = known.remove(key).unwrap_or_default();
            let grown = if elapsed.is_some() { statement.totals.since(&old.totals).1 } else { 0 };
            statement.score = old.score * decay + grown as f64;
            statement.rows = if statement.totals == old.totals { old.rows } else { Vec::new() };
            statement.before = old.totals;
        }
        let selected = select(&statements, rows_max);
        Poll { statements, selected, read_at: now, elapsed }
    }

    /// The digests of the published statements that have run since the first poll, and so are likely to run again.
    pub(crate) fn active_digests(&self) -> BTreeSet<&str> {
        let active = self.known.values().filter(|statement| statement.score > 0.0 && !statement.rows.is_empty());
        active.filter_map(|statement| statement.digest.as_deref()).collect()
    }
}

/// Whether the text is safe to put between quotes in a statement.
fn is_digest(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.|:".contains(&byte))
}

/// Selects the keys of the statements to publish. Half of the rows go to the statements with the highest recent load,
/// and the rest to those with the highest total time.
fn select(statements: &HashMap<String, Statement>, rows_max: usize) -> Vec<String> {
    let mut ranked: Vec<_> = statements.iter().filter(|(_, statement)| statement.digest.is_some()).collect();
    // Reserve a row for the sum of the statements that are not selected.
    let slots = if statements.len() > rows_max { rows_max.saturating_sub(1) } else { rows_max };
    if ranked.len() > slots {
        let by_load = |a: &(&String, &Statement), b: &(&String, &Statement)| b.1.score.total_cmp(&a.1.score);
        let (busiest, ..) = ranked.select_nth_unstable_by(slots.div_ceil(2), by_load);
        busiest.sort_unstable_by(by_load);
        let recent = busiest.iter().take_while(|(_, statement)| statement.score > 0.0).count();
        ranked[recent..].select_nth_unstable_by_key(slots - recent, |(key, statement)| {
            (u64::MAX - statement.totals.latency_ns, *key)
        });
        ranked.truncate(slots);
    }
    let mut keys: Vec<String> = ranked.into_iter().map(|(key, _)| key.clone()).collect();
    keys.sort_unstable();
    keys
}

impl Poll {
    pub(crate) fn has(&self, key: &str) -> bool {
        self.statements.contains_key(key)
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &str> {
        self.statements.keys().map(String::as_str)
    }

    /// The key and digest of each statement to publish.
    pub(crate) fn selected(&self) -> impl Iterator<Item = (&str, &str)> {
        self.selected.iter().filter_map(|key| Some((key.as_str(), self.statements[key].digest.as_deref()?)))
    }

    /// The part of [`Self::selected`] that must be read in full.
    pub(crate) fn outdated(&self) -> impl Iterator<Item = (&str, &str)> {
        self.selected().filter(|(key, _)| self.statements[*key].rows.is_empty())
    }

    /// The key and digest of each statement that has run since the first poll, by descending recent load.
    pub(crate) fn active(&self) -> impl Iterator<Item = (&str, &str)> {
        let mut active: Vec<_> = self.statements.iter().filter(|(_, statement)| statement.score > 0.0).collect();
        active.sort_unstable_by(|a, b| b.1.score.total_cmp(&a.1.score));
        active.into_iter().filter_map(|(key, statement)| Some((key.as_str(), statement.digest.as_deref()?)))
    }

    /// Makes a statement outdated although its totals have not changed.
    pub(crate) fn discard_rows(&mut self, key: &str) {
        if let Some(statement) = self.statements.get_mut(key) {
            statement.rows.clear();
        }
    }

    /// A condition on the digest `column` for the rows that must be read in full; none if all are up to date.
    pub(crate) fn filter(&self, column: &str) -> Option<String> {
        let digests: BTreeSet<&str> = self.outdated().map(|(_, digest)| digest).collect();
        match digests.len() {
            0 => None,
            1..=FILTER_DIGESTS_MAX => Some(format!("{column} IN ('{}')", Vec::from_iter(digests).join("', '"))),
            _ => Some(format!("{column} IS NOT NULL")),
        }
    }

    /// Whether `details` already has every row that [`Self::filter`] asks for.
    pub(crate) fn is_covered_by(&self, details: &[Named]) -> bool {
        let known: HashSet<String> = details.iter().map(key).collect();
        self.selected.iter().all(|key| !self.statements[key].rows.is_empty() || known.contains(key))
    }

    /// Completes the poll with the rows that [`Self::filter`] asked for.
    pub(crate) fn finish(mut self, details: Vec<Named>, dialect: Dialect, redact: bool) -> (TableSnapshot, Statements) {
        let is_selected = |selected: &[String], key: &String| selected.binary_search(key).is_ok();
        let mut refreshed = HashSet::new();
        for row in details {
            let key = key(&row);
            let Some(statement) = self.statements.get_mut(&key).filter(|_| is_selected(&self.selected, &key)) else {
                continue;
            };
            // The statement may have run again since its totals were read.
            if refreshed.insert(key) {
                (statement.totals, statement.rows) = (Totals::of(&row), Vec::new());
            } else {
                statement.totals.add(&Totals::of(&row));
            }
            let mut made = Rows::of(&STATEMENTS_SUMMARY);
            made.add_named(&mark_monitoring(redact::row(row, dialect, redact)));
            statement.rows.extend(made.into_rows());
        }
        let seconds = self.elapsed.map(|elapsed| elapsed.as_secs_f64()).filter(|seconds| *seconds > 0.0);
        let rates = |(count, latency_ns): (u64, u64)| {
            let rate = |amount: f64| Value::from(seconds.map(|seconds| rounded(amount / seconds)));
            [("exec_per_second", rate(count as f64)), ("db_time_per_second", rate(latency_ns as f64 / 1e9))]
        };
        let mut table = Rows::of(&STATEMENTS_SUMMARY);
        for statement in self.selected.iter().map(|key| &self.statements[key]) {
            // A statement that the server evicted after its totals were read has no details, and is counted in the
            // remainder row.
            let mut grown = statement.totals.since(&statement.before);
            statement.rows.iter().for_each(|row| table.add_to(row.clone(), rates(std::mem::take(&mut grown))));
        }
        let (mut is_truncated, mut total, mut grown) = (false, (0, 0), (0, 0));
        for (key, statement) in &mut self.statements {
            if !statement.rows.is_empty() && !is_selected(&self.selected, key) {
                statement.rows.clear();
            }
            is_truncated |= statement.rows.is_empty();
            if statement.rows.is_empty() && !statement.is_nested {
                add(&mut total, (statement.totals.count, statement.totals.latency_ns));
                add(&mut grown, statement.totals.since(&statement.before));
            }
        }
        if is_truncated {
            let sums = [
                ("digest_text", "(other statements)".into()),
                ("exec_count", total.0.into()),
                ("sum_latency", total.1.into()),
                ("is_top_level", true.into()),
                ("is_monitoring", false.into()),
            ];
            table.add(sums.into_iter().chain(rates(grown)));
        }
        (table.snapshot(), Statements { known: self.statements, read_at: Some(self.read_at) })
    }
}

/// Marks the statements that `is_collector` selects as no part of the application's workload.
pub(crate) fn mark_collectors(rows: &mut [Named], is_collector: impl Fn(&Named) -> bool) {
    for row in rows.iter_mut().filter(|row| is_collector(row)) {
        row.retain(|(name, _)| name != "is_monitoring");
        row.push(("is_monitoring".to_owned(), true.into()));
    }
}

/// Recognizes the agent's statement by its text, if the server cannot tell who ran it.
fn mark_monitoring(mut row: Named) -> Named {
    static MONITORING: LazyLock<Regex> = LazyLock::new(|| Regex::new(MONITORING_PATTERN).expect("a valid pattern"));
    let is_known = row.iter().any(|(name, value)| name == "is_monitoring" && *value != Value::Null);
    if !is_known && text_ref(&row, "digest_text").is_some_and(|text| MONITORING.is_match(text)) {
        row.push(("is_monitoring".to_owned(), true.into()));
    }
    row
}

fn add(sum: &mut (u64, u64), more: (u64, u64)) {
    *sum = (sum.0.saturating_add(more.0), sum.1.saturating_add(more.1));
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND_NS: u64 = 1_000_000_000;

    fn row(digest: &str, count: u64, latency_ns: u64, first_seen: &str) -> Named {
        let cells = [
            ("digest", digest.to_owned()),
            ("exec_count", count.to_string()),
            ("sum_latency", latency_ns.to_string()),
            ("first_seen", first_seen.to_owned()),
        ];
        cells.map(|(name, value)| (name.to_owned(), value.into())).to_vec()
    }

    /// Polls each state two seconds apart. Returns the last filter, and each row's digest, count and rates.
    fn polled(states: &[&[Named]], rows_max: usize) -> (Option<String>, Vec<[Value; 4]>) {
        let (mut statements, start, mut last) = (Statements::default(), Instant::now(), None);
        for (round, state) in (0..).zip(states) {
            let poll = statements.poll(state, rows_max, start + Duration::from_secs(2 * round));
            let (filter, table);
            filter = poll.filter("d");
            (table, statements) = poll.finish(state.to_vec(), Dialect::MySql, true);
            let columns = ["digest", "exec_count", "exec_per_second", "db_time_per_second"];
            let cells = |row: &Row| columns.map(|name| row[table.schema.position(name).unwrap()].clone());
            last = Some((filter, table.rows.iter().map(cells).collect()));
        }
        last.unwrap()
    }

    #[test]
    fn rates_survive_resets_and_wrapped_sums() {
        let almost_wrapped = LATENCY_WRAP_NS - SECOND_NS;
        for (case, before, after, executions, load) in [
            ("growth", row("a", 10, SECOND_NS, "1"), row("a", 14, 2 * SECOND_NS, "1"), 2.0, 0.5),
            ("new", row("b", 1, 1, "1"), row("a", 6, 4 * SECOND_NS, "2"), 3.0, 2.0),
            ("reset", row("a", 10, 9 * SECOND_NS, "1"), row("a", 2, SECOND_NS, "1"), 1.0, 0.5),
            ("reset and overtaken", row("a", 10, SECOND_NS, "1"), row("a", 12, 2 * SECOND_NS, "2"), 6.0, 1.0),
            ("wrapped", row("a", 10, almost_wrapped, "1"), row("a", 12, SECOND_NS, "1"), 1.0, 1.0),
        ] {
            let (_, rows) = polled(&[&[before], &[after]], 10);
            assert_eq!(rows[0][2..], [executions.into(), load.into()], "{case}");
        }
        assert_eq!(polled(&[&[row("a", 10, SECOND_NS, "1")]], 10).1[0][2..], [Value::Null, Value::Null]);
    }

    #[test]
    fn newly_expensive_statement_displaces_statements_with_higher_lifetime_totals() {
        let old = |digest, seconds| row(digest, 1, seconds * SECOND_NS, "1");
        let before = [old("a", 900), old("b", 800), old("c", 700)];
        let after = [old("a", 900), old("b", 800), old("c", 700), row("new", 4, SECOND_NS, "2")];
        let (filter, rows) = polled(&[&before, &after], 3);
        assert_eq!(filter.as_deref(), Some("d IN ('new')"));
        let expected = [
            ["a".into(), 1u64.into(), 0.0.into(), 0.0.into()],
            ["new".into(), 4u64.into(), 2.0.into(), 0.5.into()],
            [Value::Null, 2u64.into(), 0.0.into(), 0.0.into()],
        ];
        assert_eq!(rows, expected);
    }

    #[test]
    fn digest_that_contains_a_quote_is_never_interpolated_into_sql() {
        assert_eq!(polled(&[&[row("a') OR ('1", 1, 1, "1")]], 10).0, None);
    }
}
