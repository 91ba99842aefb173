//! The queries that several symptoms or causes share. Each reads one node, and has a row limit.
//!
//! `SELECT *` keeps a query working with older agents, whose tables lack columns.

use unum_proto::stored_text;

use super::case::{Case, Evidence, Outcome, heaviest};
use super::text::{mentions, shape};
use crate::model::Link;
use crate::sql::quote_all;
use crate::{Record, events};

/// The maximum time by which an event or log message may predate the range in which it is first sampled.
pub(super) const EVENT_DELAY_S: f64 = 90.0;

/// The kinds of source that read a database.
pub(super) const DATABASE_KINDS: &str = "'mysql', 'postgres', 'redis', 'tidb', 'tikv', 'pd'";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Engine {
    /// MySQL or MariaDB.
    Mysql,
    Postgres,
    Redis,
    Tidb,
    Other,
}

/// The database time of a range, by statement, client and wait.
pub(super) struct Activity<'a> {
    pub(super) evidence: &'a Evidence,
    /// Each row, with the seconds by which it exceeds the prediction from the reference period.
    pub(super) extra: Vec<(&'a Record, f64)>,
}

impl<'a> Activity<'a> {
    pub(super) fn seconds(&self, test: impl Fn(&Record) -> bool) -> f64 {
        self.extra.iter().filter(|(row, _)| test(row)).fold(0.0, |sum, (_, seconds)| sum + seconds)
    }

    /// The fraction of the extra database time in the rows that pass `test`. It is 0 if there are too few session
    /// samples to be significant.
    pub(super) fn share(&self, test: impl Fn(&Record) -> bool) -> f64 {
        let seconds = self.seconds(test);
        if seconds < 2.5 { 0.0 } else { seconds / self.seconds(|_| true) }
    }

    pub(super) fn top(&self, test: impl Fn(&Record) -> bool) -> Option<&'a Record> {
        heaviest(self.extra.iter().filter(|(row, _)| test(row)), |(_, seconds)| *seconds).map(|(row, _)| *row)
    }

    /// Only the rows of one statement.
    pub(super) fn of(mut self, statement: &str, digest: Option<&str>) -> Self {
        let wanted = shape(statement);
        self.extra.retain(|(row, _)| {
            digest.is_some() && row.text("digest") == digest || shape(row.string("digest_text")) == wanted
        });
        self
    }
}

pub(super) fn in_class(classes: &[&str]) -> impl Fn(&Record) -> bool + Copy {
    move |row| classes.contains(&row.string("wait_class"))
}

pub(super) fn in_event(parts: &[&str]) -> impl Fn(&Record) -> bool + Copy {
    move |row| mentions(row.string("wait_event"), parts)
}

/// Pairs each row of `now` with the amount by which it exceeds the prediction from the rows with the same key in
/// `usual`.
fn excess<'a>(now: &'a Evidence, usual: &Evidence, key: &[&str], counter: &str) -> Vec<(&'a Record, f64)> {
    let rows = now.rows.iter().map(|row| {
        let rate = |evidence: &Evidence| -> f64 {
            let same = evidence.rows.iter().filter(|other| key.iter().all(|part| other.text(part) == row.text(part)));
            same.map(|other| other.ratio(counter, "interval_s")).sum()
        };
        (row, row.value(counter) * (1.0 - rate(usual) / rate(now)))
    });
    rows.filter(|(_, extra)| *extra > 0.0).collect()
}

impl<'a> Case<'a> {
    /// The node's database sources, at the end of the range.
    pub(super) fn sources(self) -> Outcome<&'a Evidence> {
        let (sample, own) = (self.range.last_sample, self.own());
        let from = format!("history.sources WHERE sample_id = {sample} AND {own} AND kind IN ({DATABASE_KINDS})");
        self.query("Sources", format!("SELECT * FROM {from} ORDER BY kind LIMIT 10"))
    }

    /// Whether the node's database does not provide a table, or a part of it.
    pub(super) fn is_unavailable(self, table: &str) -> Outcome<bool> {
        if self.history.has_problem_rows {
            let (sample, own) = (self.range.last_sample, self.own());
            let from = format!("history.source_problems WHERE sample_id = {sample} AND {own} AND is_optional");
            let problems = self.query("Source problems", format!("SELECT DISTINCT table_name FROM {from}"))?;
            // A node without rows may have an older agent.
            if !problems.rows.is_empty() {
                return Ok(problems.find(|row| row.string("table_name") == table).is_some());
            }
        }
        Ok(self.sources()?.find(|row| stored_text::is_unavailable(row.string("unavailable"), table)).is_some())
    }

    /// Whether the node reports its errors with their codes.
    pub(super) fn has_error_codes(self) -> Outcome<bool> {
        let is_listed = self.sources()?.find(|row| row.string("tables").contains("database_errors")).is_some();
        Ok(is_listed && !self.is_unavailable("database_errors")?)
    }

    pub(super) fn engine(self) -> Outcome<Engine> {
        let source = self.sources()?.rows.first();
        Ok(match source.map_or(self.node.split('/').next().unwrap_or_default(), |row| row.string("kind")) {
            _ if source.is_some_and(|row| mentions(row.string("version"), &["tidb"])) => Engine::Tidb,
            "mysql" | "mariadb" => Engine::Mysql,
            "postgres" => Engine::Postgres,
            "redis" | "valkey" => Engine::Redis,
            "tidb" | "tikv" | "pd" => Engine::Tidb,
            _ => Engine::Other,
        })
    }

    /// Why the agent could not read the database, the earliest reason first.
    pub(super) fn failures(self) -> Outcome<&'a Evidence> {
        let sql = format!(
            "SELECT message, MIN(last_success) AS last_success FROM history.sources
WHERE {} AND kind IN ({DATABASE_KINDS}) AND state = 'failing' GROUP BY message ORDER BY MIN(sample_id) LIMIT 10",
            self.sampled()
        );
        self.query("Source failures", sql)
    }

    /// The status counters that grew: `name`, `total` and `per_second`.
    pub(super) fn counters(self) -> Outcome<&'a Evidence> {
        let sql = format!(
            "SELECT metric AS name, SUM(number) AS total, SUM(number / interval_s) AS per_second,
  MAX(is_lower_bound) AS is_lower_bound FROM {} t
WHERE {} AND number > 0 AND interval_s > 0 GROUP BY metric ORDER BY metric LIMIT 1000",
            self.range.call("totals", "status"),
            self.own()
        );
        self.query("Status counters", sql)
    }

    /// Returns the combined per-second rate of the named counters, in the reference period and in the analyzed range.
    pub(super) fn rates(self, names: &[&str]) -> Outcome<(f64, f64)> {
        Ok((self.usual().counters()?.named(names, "per_second"), self.counters()?.named(names, "per_second")))
    }

    /// Status values: `name`, `low`, `high`, and `text`, the first in sort order.
    pub(super) fn gauges(self, names: &[&str]) -> Outcome<&'a Evidence> {
        let sql = format!(
            "SELECT metric AS name, MIN(number) AS low, MAX(number) AS high, MIN(value) AS text FROM history.status
WHERE {} AND metric IN ({}) GROUP BY metric ORDER BY metric",
            self.sampled(),
            quote_all(names.iter().copied())
        );
        self.query("Status values", sql)
    }

    /// Settings at the end of the range: `name` and `value`.
    pub(super) fn settings(self, names: &[&str]) -> Outcome<&'a Evidence> {
        let sql = format!(
            "SELECT `key` AS name, value FROM history.config WHERE sample_id = {} AND {} AND `key` IN ({}) ORDER BY 1",
            self.range.last_sample,
            self.own(),
            quote_all(names.iter().copied())
        );
        self.query("Settings", sql)
    }

    pub(super) fn changed_settings(self) -> Outcome<&'a Evidence> {
        let sql = events::settings_sql(&self.range, &self.with_cluster()?);
        self.query(events::SETTINGS.title, format!("{sql} LIMIT 100"))
    }

    fn sampled_time(self, has_clients: bool) -> Outcome<&'a Evidence> {
        let (subject, totals) = match has_clients {
            true => ("Session activity", self.range.call("totals", "session_activity")),
            false => ("Session samples", self.range.call("totals", "session_samples")),
        };
        let order = "ORDER BY db_time_s DESC, digest, wait_event LIMIT 200";
        self.query(subject, format!("SELECT * FROM {totals} t WHERE {} AND db_time_s > 0 {order}", self.own()))
    }

    pub(super) fn activity(self) -> Outcome<Activity<'a>> {
        let has_clients = !self.sampled_time(true)?.rows.is_empty();
        let (evidence, usual) = (self.sampled_time(has_clients)?, self.usual().sampled_time(has_clients)?);
        Ok(Activity { evidence, extra: excess(evidence, usual, &["digest", "wait_class"], "db_time_s") })
    }

    pub(super) fn errors(self) -> Outcome<&'a Evidence> {
        let (totals, own) = (self.range.call("totals", "database_errors"), self.own());
        let order = "ORDER BY error_count DESC, code, digest LIMIT 100";
        self.query("Errors", format!("SELECT * FROM {totals} WHERE {own} AND error_count > 0 {order}"))
    }

    /// The errors that at least doubled, with their extra counts.
    pub(super) fn new_errors(self) -> Outcome<Vec<(&'a Record, f64)>> {
        if let Some(wanted) = self.steady_failure.map(shape) {
            let is_own = |row: &&Record| row.text("digest_text").is_none_or(|text| shape(text) == wanted);
            return Ok(self.errors()?.rows.iter().filter(is_own).map(|row| (row, row.value("error_count"))).collect());
        }
        let mut rows = excess(self.errors()?, self.usual().errors()?, &["code", "digest"], "error_count");
        rows.retain(|(row, extra)| 2.0 * extra >= row.value("error_count"));
        Ok(rows)
    }

    /// Queries the rows that were added during the range to a table of recent entries, such as `database_log`.
    fn arrivals(self, subject: &'static str, table: &str, order: &str) -> Outcome<&'a Evidence> {
        let sql = format!(
            "SELECT * FROM {} WHERE {} AND change_type = 'added' AND time >= {} ORDER BY {order} LIMIT 200",
            self.range.call("changes", table),
            self.own(),
            self.range.from.plus(-EVENT_DELAY_S).literal()
        );
        self.query(subject, sql)
    }

    pub(super) fn events(self) -> Outcome<&'a Evidence> {
        self.arrivals("Events", "database_events", "kind IN ('deadlock', 'ddl', 'plan_change'), time, sample_id DESC")
    }

    pub(super) fn event(self, kind: &str) -> Outcome<Option<&'a Record>> {
        Ok(self.events()?.find(|row| row.string("kind") == kind))
    }

    pub(super) fn slow_queries(self) -> Outcome<&'a Evidence> {
        self.arrivals("Slow queries", "slow_query", "query_time DESC")
    }

    /// The first log message that contains one of the lowercase substrings.
    pub(super) fn logged(self, parts: &[&str]) -> Outcome<Option<Link>> {
        let log = self.arrivals("Log", "database_log", "time, message")?;
        Ok(log.find(|row| mentions(row.string("message"), parts)).map(|row| {
            let text = format!("The server logged \"{}\".", row.string("message"));
            log.claim(text).about(row.text("digest_text")).at(row.time("time")).observed()
        }))
    }

    /// The first poll error that contains one of the lowercase substrings.
    pub(super) fn poll_error(self, parts: &[&str]) -> Outcome<Option<Link>> {
        let matches = |row: &Record| mentions(row.string("message"), parts);
        let (events, failures) = (self.events()?, self.failures()?);
        let outage = events.find(|row| row.string("kind") == "outage" && matches(row));
        let outage = outage.map(|row| events.claim(row.string("message")).at(row.time("time")));
        let failure = |row: &Record| format!("The agent could not read the database: {}", row.string("message"));
        let failure = failures.find(matches).map(|row| failures.claim(failure(row)).at(row.time("last_success")));
        Ok(outage.or(failure).map(Link::observed))
    }

    /// The sessions that were not idle, the longest first, with a row for each sample.
    pub(super) fn sessions(self) -> Outcome<&'a Evidence> {
        let sql = format!(
            "SELECT * FROM history.processlist WHERE {} AND command <> 'Sleep'
  AND (state <> 'idle' OR info IS NOT NULL OR command = 'startup') ORDER BY time DESC, id LIMIT 500",
            self.sampled()
        );
        self.query("Sessions", sql)
    }

    /// One session in one sample.
    pub(super) fn session(self, id: u64, sample: u64) -> Outcome<&'a Evidence> {
        let own = self.own();
        let sql =
            format!("SELECT * FROM history.processlist WHERE sample_id = {sample} AND {own} AND id = {id} LIMIT 1");
        self.query("Session", sql)
    }

    /// Queries each client's peak number of sessions and of idle sessions per sample.
    pub(super) fn clients(self) -> Outcome<&'a Evidence> {
        let sql = format!(
            "SELECT `user`, application, MIN(host) AS host, MAX(sessions) AS sessions, MAX(idle) AS idle,
  MAX(in_transaction) AS in_transaction
FROM (SELECT `user`, COALESCE(NULLIF(session_alias, ''), application) AS application, COUNT(*) AS sessions,
    IF(COUNT(DISTINCT REGEXP_REPLACE(host, ':[0-9]{{4,5}}$', '')) = 1, MIN(REGEXP_REPLACE(host, ':[0-9]{{4,5}}$', '')), NULL) AS host,
    SUM(IF(info IS NULL AND NOT (state <=> 'blocked'), 1, 0)) AS idle, SUM(IF(state LIKE 'idle in%', 1, 0)) AS in_transaction
  FROM history.processlist WHERE {} AND `user` IS NOT NULL GROUP BY 1, 2, sample_id) t
GROUP BY 1, 2 ORDER BY sessions DESC, 1, 2 LIMIT 50",
            self.sampled()
        );
        self.query("Clients", sql)
    }

    /// Open transactions, the oldest first, with a row for each sample.
    pub(super) fn transactions(self) -> Outcome<&'a Evidence> {
        let sql =
            format!("SELECT * FROM history.transactions WHERE {} ORDER BY seconds DESC, id LIMIT 200", self.sampled());
        self.query("Transactions", sql)
    }

    /// The replication links in each sample, the latest first.
    pub(super) fn replication(self) -> Outcome<&'a Evidence> {
        let order = "ORDER BY sample_id DESC, channel LIMIT 200";
        self.query("Replication", format!("SELECT * FROM history.replication WHERE {} {order}", self.sampled()))
    }

    /// The state of each table, and how far its counters grew. Agents read them once a minute.
    pub(super) fn tables(self) -> Outcome<&'a Evidence> {
        let sql = format!(
            "SELECT schema_name, table_name, MAX(dead_rows) AS dead_rows, MIN(dead_rows) AS fewest_dead_rows,
  MAX(rows_inserted) - MIN(rows_inserted) AS inserted,
  MAX(rows_updated + rows_deleted) - MIN(rows_updated + rows_deleted) AS changed, MIN(has_primary_key) AS has_primary_key
FROM history.table_activity WHERE {} GROUP BY 1, 2 ORDER BY changed DESC, 1, 2 LIMIT 1000",
            self.since(120.0).widened(1, 1).sampled()
        );
        self.query("Tables", sql)
    }

    /// Queries the resource usage of the node's host and process, aggregated into one row.
    pub(super) fn usage(self) -> Outcome<&'a Evidence> {
        let sql = format!(
            "SELECT AVG(cpu) AS cpu, AVG(cpu_iowait) AS iowait, MAX(memory) AS memory, MAX(swap_used) AS swap, MAX(disk) AS disk,
  MAX(COALESCE(cpu_limit, cores)) AS cores, AVG(process_cpu) AS process_cpu, MAX(process_memory) AS process_memory,
  MAX(booted_at) AS booted_at, MAX(hostname) AS hostname
FROM history.node_info WHERE {}",
            self.sampled()
        );
        self.query("Host usage", sql)
    }
}
