//! Reads `statements_summary`. Scanning the digest table is the agent's most expensive query, whatever the filter.
//! Most polls therefore scan it only once, for the statements that ran since the previous poll. A statement's
//! texts are read once.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::time::{Duration, Instant};

use mysql_async::Error;
use unum_proto::model::TableSnapshot;

use super::flavor::Flavor;
use super::gaps::Parts;
use super::prepared::Prepared;
use super::session::{Server, integer, rows};
use crate::readers::context::Context;
use crate::readers::redact::Dialect;
use crate::readers::rows::{Named, text_ref};
use crate::readers::statements::{Poll, Statements, TOTALS_MAX, key as statement_key, mark_collectors};
use crate::source::SourceSpec;

/// All totals are read at least this often, in case the server's clock was set back.
const TOTALS_AGE_MAX: Duration = Duration::from_secs(60);

/// The number of columns in [`DIGEST_TOTALS`].
const TOTALS_COLUMNS: usize = 5;

#[derive(Debug)]
struct Totals {
    rows: Vec<Named>,
    /// The server's time just before the totals were last updated, in seconds since the epoch.
    as_of_s: u64,
    read_at: Instant,
}

impl Totals {
    /// Merges `changed` into the cached totals. Returns false if none of the changed rows was cached, which suggests
    /// that the server's table was truncated: otherwise `changed` always includes the agent's own, already cached
    /// statements.
    fn update(&mut self, changed: &[Named]) -> bool {
        fn key(row: &Named) -> [Option<&str>; 2] {
            ["schema_name", "digest"].map(|column| text_ref(row, column))
        }
        let index: HashMap<_, _> = self.rows.iter().map(key).zip(0usize..).collect();
        let positions: Vec<_> = changed.iter().map(|row| index.get(&key(row)).copied()).collect();
        for (row, position) in changed.iter().zip(&positions) {
            let totals = row.iter().take(TOTALS_COLUMNS).cloned().collect();
            match *position {
                Some(at) if text_ref(&self.rows[at], "first_seen") != text_ref(row, "first_seen") => return false,
                Some(at) => self.rows[at] = totals,
                None => self.rows.push(totals),
            }
        }
        positions.iter().any(Option::is_some)
    }
}

const TEXT_COLUMNS: [&str; 2] = ["digest_text", "query_sample_text"];

/// The [`TEXT_COLUMNS`] of recently published statements, by key.
#[derive(Debug, Default)]
struct Texts(HashMap<String, Named>);

impl Texts {
    /// Keeps the texts that the rows have, and adds them to the others. Drops rows whose texts are unknown.
    fn complete(&mut self, mut details: Vec<Named>) -> Vec<Named> {
        let is_text = |name: &str| TEXT_COLUMNS.contains(&name);
        details.retain_mut(|row| {
            let key = statement_key(row);
            if integer(row, "has_texts") == 1 {
                self.0.insert(key, row.iter().filter(|(name, _)| is_text(name)).cloned().collect());
                return true;
            }
            let Some(texts) = self.0.get(&key) else { return false };
            row.retain(|(name, _)| !is_text(name));
            row.extend(texts.iter().cloned());
            true
        });
        details
    }

    /// An SQL condition for the outdated statements whose texts are unknown.
    fn condition(&self, poll: &Poll) -> String {
        let unknown = poll.outdated().filter(|(key, _)| !self.0.contains_key(*key));
        let digests: BTreeSet<&str> = unknown.map(|(_, digest)| digest).collect();
        format!("DIGEST IN ('{}')", Vec::from_iter(digests).join("', '"))
    }

    /// Above `most` texts, keeps only those of the statements to publish.
    fn evict(&mut self, poll: &Poll, most: usize) {
        if self.0.len() > most {
            let selected: HashSet<&str> = poll.selected().map(|(key, _)| key).collect();
            self.0.retain(|key, _| selected.contains(key.as_str()));
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Summary {
    texts: Texts,
    statements: Statements,
    prepared: Prepared,
    totals: Option<Totals>,
    /// The last time that more than `rows_max` statements ran between two polls. In that case, reading the details of
    /// all changed statements costs more than reading the totals first.
    crowded_at: Option<Instant>,
}

impl Summary {
    pub(super) fn connection_lost(&mut self) {
        (self.totals, self.prepared.have_digests) = (None, None);
    }

    pub(super) async fn read(
        &mut self,
        parts: &mut Parts<'_>,
        spec: &SourceSpec,
        context: &Context,
    ) -> Result<TableSnapshot, Error> {
        let update = self.prepared.update(parts.conn, spec.rows_max());
        let updated = parts.server.refusals.attempt("prepared statements", update).await;
        parts.or_missing("prepared statements", updated)?;
        let prepared = self.prepared.rows();
        let (mut totals, changed) = self.read_totals(parts, spec.rows_max()).await?;
        let digests = totals.rows.len();
        totals.rows.extend(prepared);
        let poll = self.statements.poll(&totals.rows, spec.rows_max(), Instant::now());
        let mut details = totals.rows.split_off(digests);
        let prepared = details.len();
        details.extend(self.texts.complete(changed));
        if let Some(filter) = poll.filter("DIGEST").filter(|_| !poll.is_covered_by(&details)) {
            details.truncate(prepared);
            let sql = statement_details(parts.server, &filter, &self.texts.condition(&poll));
            let found = rows(parts.conn, &sql).await?;
            details.extend(self.texts.complete(found));
        }
        mark_collectors(&mut details, |row| context.is_collector(row));
        self.texts.evict(&poll, 2 * spec.rows_max());
        let table;
        (table, self.statements) = poll.finish(details, Dialect::MySql, spec.redact);
        self.totals = Some(totals);
        Ok(table)
    }

    /// The totals of all statements, and the details that were read with them.
    async fn read_totals(&mut self, parts: &mut Parts<'_>, rows_max: usize) -> Result<(Totals, Vec<Named>), Error> {
        // MariaDB's times are whole seconds.
        let as_of_s = integer(&rows(parts.conn, "SELECT UNIX_TIMESTAMP() - 1 AS now").await?.concat(), "now");
        let is_recent = |at: Instant| at.elapsed() < TOTALS_AGE_MAX;
        if let Some(mut totals) = self.totals.take().filter(|totals| is_recent(totals.read_at))
            && !self.crowded_at.is_some_and(is_recent)
        {
            let filter = format!("UNIX_TIMESTAMP(LAST_SEEN) >= {} LIMIT {}", totals.as_of_s, rows_max + 1);
            let is_new = format!("UNIX_TIMESTAMP(FIRST_SEEN) >= {}", totals.as_of_s);
            let changed = rows(parts.conn, &statement_details(parts.server, &filter, &is_new)).await?;
            if changed.len() > rows_max {
                self.crowded_at = Some(Instant::now());
            } else if totals.update(&changed) {
                return Ok((Totals { as_of_s, ..totals }, changed));
            }
        }
        let rows = rows(parts.conn, &statement_totals()).await?;
        Ok((Totals { rows, as_of_s, read_at: Instant::now() }, Vec::new()))
    }
}

const DIGESTS: &str = "performance_schema.events_statements_summary_by_digest";

/// The key and the totals of a statement. Picoseconds become nanoseconds.
const DIGEST_TOTALS: &str = "SCHEMA_NAME AS schema_name, DIGEST AS digest, COUNT_STAR AS exec_count, \
    SUM_TIMER_WAIT DIV 1000 AS sum_latency, UNIX_TIMESTAMP(FIRST_SEEN) AS first_seen";

/// The totals of all statements.
fn statement_totals() -> String {
    format!("SELECT {DIGEST_TOTALS} FROM {DIGESTS} LIMIT {TOTALS_MAX}")
}

/// All columns of the statements that match `filter`. Only those that also match `with_texts` have their texts.
fn statement_details(server: &Server, filter: &str, with_texts: &str) -> String {
    let mut more = String::new();
    if server.flavor == Flavor::Mysql {
        more += &format!(", IF({with_texts}, QUERY_SAMPLE_TEXT, NULL) AS query_sample_text");
        more += ", QUANTILE_95 DIV 1000 AS p95_latency, QUANTILE_99 DIV 1000 AS p99_latency";
        if (server.number, server.patch) >= (800, 28) {
            // The CPU time is 0 unless the consumer events_statements_cpu is enabled.
            more += ", NULLIF(SUM_CPU_TIME, 0) DIV 1000 AS sum_cpu_time";
        }
    }
    format!(
        "SELECT {DIGEST_TOTALS}, {with_texts} AS has_texts, IF({with_texts}, DIGEST_TEXT, NULL) AS digest_text, \
         SUBSTRING_INDEX(DIGEST_TEXT, ' ', 1) AS stmt_type, \
         SUM_ERRORS AS sum_errors, SUM_WARNINGS AS sum_warnings, MAX_TIMER_WAIT DIV 1000 AS max_latency, \
         MIN_TIMER_WAIT DIV 1000 AS min_latency, AVG_TIMER_WAIT DIV 1000 AS avg_latency, \
         SUM_LOCK_TIME DIV 1000 AS sum_lock_time, SUM_ROWS_EXAMINED AS sum_rows_examined, \
         SUM_ROWS_SENT / GREATEST(COUNT_STAR, 1) AS avg_result_rows, SUM_ROWS_SENT AS sum_result_rows, \
         SUM_ROWS_AFFECTED / GREATEST(COUNT_STAR, 1) AS avg_affected_rows, SUM_ROWS_AFFECTED AS sum_affected_rows, \
         SUM_CREATED_TMP_TABLES AS sum_temp_tables, SUM_CREATED_TMP_DISK_TABLES AS sum_temp_disk_tables, \
         SUM_SORT_ROWS AS sum_sort_rows, SUM_SORT_MERGE_PASSES AS sum_sort_merge_passes, \
         SUM_NO_INDEX_USED AS sum_no_index_used, SUM_SELECT_FULL_JOIN AS sum_full_joins, \
         SCHEMA_NAME <=> 'performance_schema' OR DIGEST_TEXT LIKE 'USE `performance_schema`%' \
            OR DIGEST_TEXT LIKE 'EXPLAIN FORMAT = `TRADITIONAL`%' AS is_monitoring, \
         UNIX_TIMESTAMP(LAST_SEEN) AS last_seen{more} \
         FROM {DIGESTS} WHERE {filter}"
    )
}
