//! Counts failed statements by error code, user and statement.
//!
//! No table of the server has all three. The number of failures is exact, and is attributed as precisely as possible:
//! first to the failures that open sessions still have in their history, then to the counters that grew. MySQL has
//! counters by user and code, and MariaDB by statement.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use mysql_async::Error;
use unum_proto::model::Value;

use super::flavor::Flavor;
use super::gaps::Parts;
use super::session::{integer, named, rows};
use super::status::Status;
use crate::readers::context::Context;
use crate::readers::rows::{Named, text, text_ref};
use crate::source::{SourceSpec, now_us};

/// After reading the counters, pause for `PAUSE_FACTOR` times the duration of the read, up to a maximum number of
/// polls.
const PAUSE_FACTOR: u32 = 500;
const PAUSE_POLLS_MAX: u32 = 6;

/// Selects error counts by user and error code. The per-user summary table has thousands of rows for each user, so it
/// is read only for the codes that occurred.
const BY_CODE: &str = "SELECT STRAIGHT_JOIN e.USER AS user, e.ERROR_NUMBER AS code, e.ERROR_NAME AS error_name, \
    e.SUM_ERROR_RAISED - LEAST(e.SUM_ERROR_HANDLED, e.SUM_ERROR_RAISED) AS count \
    FROM performance_schema.events_errors_summary_global_by_error g JOIN performance_schema.users u \
    JOIN performance_schema.events_errors_summary_by_user_by_error e ON e.USER = u.USER AND e.ERROR_NUMBER = g.ERROR_NUMBER \
    WHERE g.SUM_ERROR_RAISED > 0 AND e.SUM_ERROR_RAISED > 0 LIMIT 10000";

const BY_STATEMENT: &str = "SELECT SCHEMA_NAME, DIGEST, DIGEST_TEXT, SUM_ERRORS AS count, COUNT_STAR AS exec_count \
    FROM performance_schema.events_statements_summary_by_digest WHERE SUM_ERRORS > 0 LIMIT 10000";

const RECENT: &str = "SELECT THREAD_ID, h.EVENT_ID, h.MYSQL_ERRNO AS code, h.CURRENT_SCHEMA AS schema_name, \
    t.PROCESSLIST_USER AS user, h.DIGEST, h.DIGEST_TEXT, h.MESSAGE_TEXT AS message \
    FROM performance_schema.events_statements_history h \
    JOIN performance_schema.threads t USING (THREAD_ID) WHERE h.ERRORS > 0 AND h.NESTING_EVENT_LEVEL = 0 LIMIT 10000";

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    code: Option<String>,
    user: Option<String>,
    schema: Option<String>,
    digest: Option<String>,
}

impl Key {
    fn of(row: &Named) -> Self {
        let [code, user, schema, digest] = ["code", "user", "schema_name", "digest"].map(|column| text(row, column));
        Self { code, user, schema, digest }
    }

    /// The key of the server's counter that includes this failure.
    fn counter(self, flavor: Flavor) -> Self {
        match flavor {
            Flavor::Mysql => Self { schema: None, digest: None, ..self },
            _ => Self { code: None, user: None, ..self },
        }
    }
}

/// One reading of the server. Statements keep failing between its queries, which run in the order of these fields.
#[derive(Debug, Default)]
struct Observed {
    /// The number of failures before the reading, all of which the counters include.
    settled: u64,
    counters: BTreeMap<Key, Named>,
    /// Recent errors, keyed by thread ID and event ID.
    recent: BTreeMap<(u64, u64), Named>,
    /// The number of failures after the reading. [`attribute`] lowers it by those that it leaves to the next one.
    failures: u64,
    /// For each counter, the failures in `recent` that it did not include yet. Set by [`attribute`].
    ahead: BTreeMap<Key, u64>,
}

#[derive(Debug)]
struct Counted {
    labels: Named,
    count: u64,
    first_seen_us: i64,
    last_seen_us: i64,
}

#[derive(Debug, Default)]
pub(super) struct Errors {
    before: Option<Observed>,
    next_read: Option<Instant>,
    counted: BTreeMap<Key, Counted>,
}

impl Errors {
    /// Makes the next reading a baseline, and keeps the failures that were counted.
    pub(super) fn server_changed(&mut self) {
        (self.before, self.next_read) = (None, None);
    }

    /// The failures since the first call.
    pub(super) async fn read(
        &mut self,
        parts: &mut Parts<'_>,
        status: &mut Status,
        spec: &SourceSpec,
        context: &Context,
    ) -> Result<Vec<Named>, Error> {
        let failures =
            status.current(parts).await?.get("statements.errors").and_then(|count| count.parse::<u64>().ok());
        let is_unchanged = self.before.as_ref().is_some_and(|before| Some(before.failures) == failures);
        let began = Instant::now();
        if !is_unchanged && self.next_read.is_none_or(|next| began >= next) {
            let mut now = observe(parts, status, context, failures).await?;
            if let Some(before) = self.before.take() {
                self.next_read = Some(began + (began.elapsed() * PAUSE_FACTOR).min(spec.interval * PAUSE_POLLS_MAX));
                let before = if now.failures < before.failures { Observed::default() } else { before };
                for (labels, count) in attribute(&before, &mut now, parts.server.flavor) {
                    self.add(labels, count, spec.rows_max());
                }
            }
            self.before = Some(now);
        }
        let row = |counted: &Counted| {
            let figures = named([
                ("error_count", counted.count.into()),
                ("first_seen", Value::Timestamp(counted.first_seen_us)),
                ("last_seen", Value::Timestamp(counted.last_seen_us)),
            ]);
            [counted.labels.clone(), figures].concat()
        };
        Ok(self.counted.values().map(row).collect())
    }

    fn add(&mut self, labels: Named, count: u64, rows_max: usize) {
        let (key, now_us) = (Key::of(&labels), now_us());
        let counted =
            self.counted.entry(key).or_insert(Counted { labels, count: 0, first_seen_us: now_us, last_seen_us: 0 });
        (counted.count, counted.last_seen_us) = (counted.count.saturating_add(count), now_us);
        if self.counted.len() > rows_max
            && let Some(oldest) =
                self.counted.iter().min_by_key(|(_, row)| row.last_seen_us).map(|(key, _)| key.clone())
        {
            self.counted.remove(&oldest);
        }
    }
}

async fn observe(
    parts: &mut Parts<'_>,
    status: &mut Status,
    context: &Context,
    settled: Option<u64>,
) -> Result<Observed, Error> {
    let mut counters =
        rows(parts.conn, if parts.server.flavor == Flavor::Mysql { BY_CODE } else { BY_STATEMENT }).await?;
    let mut recent = parts.optional("the latest failed statements", RECENT).await?;
    let is_collector = |row: &Named| match text_ref(row, "user") {
        Some(user) => Some(user) == context.spec().collector_user(),
        None => context.is_collector(row),
    };
    counters.retain(|row| !is_collector(row));
    recent.retain(|row| !is_collector(row));
    for row in &mut recent {
        let (code, statement) = (integer(row, "code"), text(row, "digest_text"));
        if let Some((_, Value::Text(message))) = row.iter_mut().find(|(name, _)| name == "message") {
            *message = context.error_message(code, statement.as_deref(), message);
        }
    }
    let failures = integer(&status.totals.read(parts).await?, "errors");
    Ok(Observed {
        settled: settled.unwrap_or(failures).min(failures),
        failures,
        ahead: BTreeMap::new(),
        counters: counters.into_iter().map(|row| (Key::of(&row), row)).collect(),
        recent: recent.into_iter().map(|row| ((integer(&row, "thread_id"), integer(&row, "event_id")), row)).collect(),
    })
}

/// Splits the failures between two readings into labelled counts.
fn attribute(before: &Observed, now: &mut Observed, flavor: Flavor) -> Vec<(Named, u64)> {
    let growth = |key: &Key, row: &Named| {
        let count = integer(row, "count");
        let grown = count.checked_sub(before.counters.get(key).map_or(0, |row| integer(row, "count"))).unwrap_or(count);
        grown.saturating_sub(before.ahead.get(key).copied().unwrap_or(0))
    };
    let mut grown: BTreeMap<&Key, u64> = now.counters.iter().map(|(key, row)| (key, growth(key, row))).collect();
    let (mut shares, mut confirmed) = (Vec::new(), BTreeSet::new());
    for (_, row) in now.recent.iter().filter(|(id, _)| !before.recent.contains_key(id)) {
        let counter = Key::of(row).counter(flavor);
        match grown.get_mut(&counter).filter(|count| **count > 0) {
            Some(count) => *count -= 1,
            None => *now.ahead.entry(counter.clone()).or_default() += 1,
        }
        let name = now.counters.get(&counter).and_then(|row| text(row, "error_name"));
        shares.push(([row.clone(), named([("error_name", name.into())])].concat(), 1));
        confirmed.insert(counter);
    }
    // MySQL's per-code counters include warnings. Attribute failures first to codes seen in failed statements, then to
    // codes whose increase is closest to the total number of failures.
    let mut left = now.failures - before.failures;
    let mut grown: Vec<_> = grown.into_iter().filter(|(_, count)| *count > 0).collect();
    grown.sort_by_cached_key(|(key, count)| {
        let name = text(&now.counters[*key], "error_name").unwrap_or_default();
        let is_often_warning = ["WARN", "TRUNCATED", "DEPRECATED", "ER_YES"].iter().any(|word| name.contains(word));
        (Reverse(confirmed.contains(*key)), is_often_warning, count.abs_diff(left))
    });
    shares.extend(grown.into_iter().map(|(key, count)| (now.counters[key].clone(), count)));
    shares.retain_mut(|(_, count)| {
        *count = left.min(*count);
        left -= *count;
        *count > 0
    });
    // The counters of the next reading may still explain the failures that happened during this one.
    let postponed = left.min(now.failures - now.settled);
    now.failures -= postponed;
    shares.extend((left > postponed).then(|| (Named::new(), left - postponed)));
    shares
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A reading whose four queries each see the first so many of `codes`.
    fn observed(codes: &[&str], [settled, counted, listed, failures]: [usize; 4]) -> Observed {
        let row = |code: &str| {
            let count = codes[..counted].iter().filter(|other| **other == code).count();
            named([("code", code.into()), ("count", count.to_string().into())])
        };
        Observed {
            settled: settled as u64,
            counters: codes[..counted].iter().map(|code| (Key::of(&row(code)), row(code))).collect(),
            recent: (0..).zip(&codes[..listed]).map(|(event, code)| ((1, event), row(code))).collect(),
            failures: failures as u64,
            ahead: BTreeMap::new(),
        }
    }

    #[test]
    fn failures_during_a_reading_are_counted_once_under_their_own_codes() {
        let codes = ["1062", "1062", "1048", "1048", "1406", "1406", "1264"];
        for torn in [[1, 1, 1, 1], [0, 1, 3, 5], [1, 1, 1, 6], [2, 3, 7, 7], [0, 0, 4, 4]] {
            let (mut before, mut found) = (Observed::default(), Vec::new());
            for mut now in [observed(&codes, torn), observed(&codes, [7; 4])] {
                for (labels, count) in attribute(&before, &mut now, Flavor::Mysql) {
                    found.extend((0..count).map(|_| text(&labels, "code").unwrap_or_default()));
                }
                before = now;
            }
            found.sort();
            assert_eq!(found, ["1048", "1048", "1062", "1062", "1264", "1406", "1406"], "{torn:?}");
        }
    }

    #[test]
    fn a_failure_that_nothing_explains_is_counted_without_labels() {
        let mut now = Observed { settled: 2, failures: 3, ..Observed::default() };
        assert_eq!(attribute(&Observed::default(), &mut now, Flavor::Mysql), [(Named::new(), 2)]);
        assert_eq!(now.failures, 2);
    }
}
