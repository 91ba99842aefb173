//! Totals of the statements that clients prepare through the protocol, if the digest summary omits them.
//!
//! The server counts per handle, and discards the counts when a handle is closed. This adds up their growth by statement.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Error};

use super::session::{id_list, integer, named, rows};
use crate::readers::budget::timed;
use crate::readers::redact::{self, Dialect};
use crate::readers::rows::{Named, text};
use crate::source::now_us;

/// The maximum number of prepared statement handles read per query. It equals the default of `max_prepared_stmt_count`.
const HANDLES_MAX: usize = 16_382;

/// Columns of `statements_summary` and their sources. The first two are the executions and their time.
const COUNTERS: [(&str, &str); 8] = [
    ("exec_count", "COUNT_EXECUTE"),
    ("sum_latency", "SUM_TIMER_EXECUTE DIV 1000"),
    ("sum_errors", "SUM_ERRORS"),
    ("sum_lock_time", "SUM_LOCK_TIME DIV 1000"),
    ("sum_rows_examined", "SUM_ROWS_EXAMINED"),
    ("sum_result_rows", "SUM_ROWS_SENT"),
    ("sum_affected_rows", "SUM_ROWS_AFFECTED"),
    ("sum_no_index_used", "SUM_NO_INDEX_USED"),
];

const HANDLES: &str = "performance_schema.prepared_statements_instances";

/// A filter for unnamed prepared statements that have been executed. Named ones are run with `EXECUTE`, which already
/// has a digest. `COALESCE` is needed because MySQL's index on the name finds no row for `IS NULL`.
const IS_EXECUTED: &str = "COALESCE(STATEMENT_NAME, '') = '' AND COUNT_EXECUTE > 0";

/// An SQL expression that identifies a prepared statement handle. The checksum tells statements apart when a restarted
/// server reuses the IDs.
const HANDLE_ID: &str = "CONCAT_WS(':', OWNER_THREAD_ID, STATEMENT_ID, CRC32(SQL_TEXT)) AS handle";

/// When run as a prepared statement, this query returns a row if the server records digests for prepared statements.
/// MySQL 9.6 does, but 8.4 does not.
const HAS_DIGEST: &str = "SELECT 1 FROM performance_schema.events_statements_current JOIN performance_schema.threads \
    USING (THREAD_ID) WHERE PROCESSLIST_ID = CONNECTION_ID() AND DIGEST_TEXT LIKE 'EXECUTE %'";

type Counts = [u64; COUNTERS.len()];

/// A schema and a digest.
type Key = (Option<String>, String);

#[derive(Debug)]
struct Statement {
    text: String,
    counts: Counts,
    first_seen_us: i64,
    last_seen_us: i64,
}

#[derive(Debug, Default)]
pub(super) struct Prepared {
    /// Whether the server records digests for prepared statements. Probed once per connection.
    pub(super) have_digests: Option<bool>,
    /// The counts of each open handle at the last poll.
    handles: HashMap<String, (Key, Counts)>,
    statements: BTreeMap<Key, Statement>,
}

impl Prepared {
    /// Adds the executions since the last call. Keeps at most `closed_max` statements that have no open handle.
    pub(super) async fn update(&mut self, conn: &mut Conn, closed_max: usize) -> Result<(), Error> {
        if self.have_digests.is_none() {
            let probe = conn.prep(HAS_DIGEST).await?;
            let found = conn.exec_first::<mysql_async::Row, _, _>(&probe, ()).await;
            conn.close(probe).await?;
            self.have_digests = Some(found?.is_some());
        }
        if self.have_digests == Some(true) {
            return Ok(());
        }
        // One column for all counters, because a connection pool has thousands of handles.
        let counters = COUNTERS.map(|(_, source)| source).join(", ");
        let sql = format!(
            "SELECT {HANDLE_ID}, CONCAT_WS(' ', {counters}) AS counts FROM {HANDLES} WHERE {IS_EXECUTED} LIMIT {HANDLES_MAX}"
        );
        let open: HashMap<String, String> = timed(conn.query::<(String, String), _>(sql)).await?.into_iter().collect();
        let new = open.keys().filter(|id| !self.handles.contains_key(*id));
        let threads: BTreeSet<u64> = new.filter_map(|id| id.split(':').next()?.parse().ok()).collect();
        if !threads.is_empty() {
            self.add_handles(conn, &threads).await?;
        }
        let now_us = now_us();
        self.handles.retain(|id, (key, before)| {
            let Some((counts, statement)) = open.get(id).zip(self.statements.get_mut(key)) else { return false };
            let mut counts = counts.split(' ').map(|count| count.parse().unwrap_or(0));
            let counts: Counts = std::array::from_fn(|_| counts.next().unwrap_or(0));
            let base = if counts[0] < before[0] { Counts::default() } else { *before };
            for (sum, (count, base)) in statement.counts.iter_mut().zip(counts.into_iter().zip(base)) {
                *sum = sum.saturating_add(count.saturating_sub(base));
            }
            if std::mem::replace(before, counts) != counts {
                statement.last_seen_us = now_us;
            }
            true
        });
        self.evict(closed_max);
        Ok(())
    }

    async fn add_handles(&mut self, conn: &mut Conn, threads: &BTreeSet<u64>) -> Result<(), Error> {
        let list = id_list(threads.iter().copied());
        let sql =
            format!("SELECT THREAD_ID, PROCESSLIST_DB FROM performance_schema.threads WHERE THREAD_ID IN ({list})");
        let schema = |row: &Named| (integer(row, "thread_id"), text(row, "processlist_db"));
        let schemas: HashMap<_, _> = rows(conn, &sql).await?.iter().map(schema).collect();
        let sql = format!(
            "SELECT {HANDLE_ID}, OWNER_THREAD_ID, SQL_TEXT FROM {HANDLES} \
             WHERE {IS_EXECUTED} AND OWNER_THREAD_ID IN ({list}) LIMIT {HANDLES_MAX}"
        );
        for row in rows(conn, &sql).await? {
            let id = text(&row, "handle").filter(|id| !self.handles.contains_key(id));
            let Some((id, sql)) = id.zip(text(&row, "sql_text")) else { continue };
            let schema = schemas.get(&integer(&row, "owner_thread_id")).cloned().flatten();
            let key = (schema, redact::digest(&sql, Dialect::MySql));
            self.statements.entry(key.clone()).or_insert_with(|| Statement {
                text: redact::without_literals(&sql, Dialect::MySql),
                counts: Counts::default(),
                first_seen_us: now_us(),
                last_seen_us: now_us(),
            });
            self.handles.insert(id, (key, Counts::default()));
        }
        Ok(())
    }

    fn evict(&mut self, closed_max: usize) {
        if self.statements.len() <= closed_max {
            return;
        }
        let open: BTreeSet<&Key> = self.handles.values().map(|(key, _)| key).collect();
        let closed = self.statements.iter().filter(|(key, _)| !open.contains(key));
        let closed: BTreeSet<_> = closed.map(|(key, statement)| (statement.last_seen_us, key.clone())).collect();
        for (_, key) in closed.iter().rev().skip(closed_max) {
            self.statements.remove(key);
        }
    }

    /// Rows of `statements_summary`. Numbers are text, as in a query result.
    pub(super) fn rows(&self) -> Vec<Named> {
        let seconds = |time_us: i64| (time_us as f64 / 1e6).to_string().into();
        let row = |((schema, digest), statement): (&Key, &Statement)| {
            let counts =
                COUNTERS.iter().zip(statement.counts).map(|((name, _), count)| (*name, count.to_string().into()));
            named(counts.chain([
                ("schema_name", schema.clone().into()),
                ("digest", digest.clone().into()),
                ("digest_text", statement.text.clone().into()),
                ("stmt_type", statement.text.split_whitespace().next().map(str::to_uppercase).into()),
                ("avg_latency", statement.counts[1].checked_div(statement.counts[0]).into()),
                ("prepared", true.into()),
                ("is_monitoring", false.into()),
                ("first_seen", seconds(statement.first_seen_us)),
                ("last_seen", seconds(statement.last_seen_us)),
            ]))
        };
        self.statements.iter().map(row).collect()
    }
}
