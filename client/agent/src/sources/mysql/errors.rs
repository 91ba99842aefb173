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
use super::status::{STATEMENT_TOTALS, Status};
use crate::sources::rows::{Named, now_us, text};
use crate::sources::spec::SourceSpec;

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

const BY_STATEMENT: &str = "SELECT SCHEMA_NAME, DIGEST, DIGEST_TEXT, SUM_ERRORS AS count \
    FROM performance_schema.events_statements_summary_by_digest WHERE SUM_ERRORS > 0 LIMIT 10000";

const RECENT: &str = "SELECT THREAD_ID, h.EVENT_ID, h.MYSQL_ERRNO AS code, h.CURRENT_SCHEMA AS schema_name, \
    t.PROCESSLIST_USER AS user, h.DIGEST, h.DIGEST_TEXT FROM performance_schema.events_statements_history h \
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

/// One reading of the server.
#[derive(Debug, Default)]
struct Observed {
    failures: u64,
    counters: BTreeMap<Key, Named>,
    /// Recent errors, keyed by thread ID and event ID.
    recent: BTreeMap<(u64, u64), Named>,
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
    /// The failures since the first call.
    pub(super) async fn read(
        &mut self,
        parts: &mut Parts<'_>,
        status: &mut Status,
        spec: &SourceSpec,
    ) -> Result<Vec<Named>, Error> {
        let failures =
            status.current(parts).await?.get("statements.errors").and_then(|count| count.parse::<u64>().ok());
        let is_unchanged = self.before.as_ref().is_some_and(|before| Some(before.failures) == failures);
        let began = Instant::now();
        if !is_unchanged && self.next_read.is_none_or(|next| began >= next) {
            let now = observe(parts).await?;
            if let Some(before) = self.before.take() {
                self.next_read = Some(began + (began.elapsed() * PAUSE_FACTOR).min(spec.interval * PAUSE_POLLS_MAX));
                let before = if now.failures < before.failures { Observed::default() } else { before };
                for (labels, count) in attribute(&before, &now, parts.server.flavor) {
                    self.add(labels, count, spec.rows_max);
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

async fn observe(parts: &mut Parts<'_>) -> Result<Observed, Error> {
    let recent = parts.optional("the latest failed statements", RECENT).await?;
    let counters = rows(parts.conn, if parts.server.flavor == Flavor::Mysql { BY_CODE } else { BY_STATEMENT }).await?;
    Ok(Observed {
        failures: integer(&rows(parts.conn, STATEMENT_TOTALS).await?.concat(), "errors"),
        counters: counters.into_iter().map(|row| (Key::of(&row), row)).collect(),
        recent: recent.into_iter().map(|row| ((integer(&row, "thread_id"), integer(&row, "event_id")), row)).collect(),
    })
}

/// Splits the failures between two readings into labelled counts.
fn attribute(before: &Observed, now: &Observed, flavor: Flavor) -> Vec<(Named, u64)> {
    let growth = |key: &Key, row: &Named| {
        let count = integer(row, "count");
        count.checked_sub(before.counters.get(key).map_or(0, |row| integer(row, "count"))).unwrap_or(count)
    };
    let mut grown: BTreeMap<&Key, u64> = now.counters.iter().map(|(key, row)| (key, growth(key, row))).collect();
    let (mut shares, mut confirmed) = (Vec::new(), BTreeSet::new());
    for (_, row) in now.recent.iter().filter(|(id, _)| !before.recent.contains_key(id)) {
        let counter = Key::of(row).counter(flavor);
        if let Some(count) = grown.get_mut(&counter) {
            *count = count.saturating_sub(1);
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
    shares.push((Named::new(), u64::MAX));
    shares.retain_mut(|(_, count)| {
        *count = left.min(*count);
        left -= *count;
        *count > 0
    });
    shares
}
