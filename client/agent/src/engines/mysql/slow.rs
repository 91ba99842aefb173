//! Slow query collection from `mysql.slow_log` or a readable slow log file.
//!
//! Recent entries are cached so that only new ones are fetched.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use mysql_async::Conn;
use mysql_async::prelude::Queryable;
use unum_host::Program;
use unum_proto::model::{Row, TableSnapshot, Value};
use unum_proto::schemas;
use unum_proto::schemas::PublishedTable;

use super::flavor::Flavor;
use super::session::{Session, TEXT_CHARS, is_refusal, one, rows};
use super::slow_file::{SlowFile, at_end_time};
use crate::readers::budget::timed;
use crate::readers::redact::{self, Dialect};
use crate::readers::rows::{Named, Rows, text};
use crate::source::{Missing, SourceSpec};

/// The last slow queries of a server.
#[derive(Debug)]
pub(super) struct SlowQueries {
    program: Program,
    kept: VecDeque<Row>,
    /// Entries that were fetched but have no digest yet.
    new: VecDeque<Named>,
    file: Option<SlowFile>,
    rows_max: usize,
    /// The number of `mysql.slow_log` rows already read.
    seen: Option<u64>,
    throttle: Throttle,
}

/// Spaces out the queries that make a server scan its log.
#[derive(Debug, Default)]
pub(super) struct Throttle(Option<Instant>);

impl Throttle {
    pub(super) fn is_due(&self) -> bool {
        self.0.is_none_or(|next| Instant::now() >= next)
    }

    pub(super) fn rest_after(&mut self, began: Instant, at_most: Duration) {
        let took = began.elapsed();
        self.0 = (took > SLOW_READ_THRESHOLD).then(|| Instant::now() + (took * REST).min(at_most));
    }
}

const SLOW_QUERY: &PublishedTable = &schemas::slow_query::TABLE;

/// After a read that takes longer than this, pause for `REST` times its duration, up to `REST_MAX`.
const SLOW_READ_THRESHOLD: Duration = Duration::from_millis(20);
const REST: u32 = 100;
const REST_MAX: Duration = Duration::from_secs(60);

type Found = Result<(), Missing>;

impl SlowQueries {
    pub(super) fn new(spec: &SourceSpec, program: &Program) -> Self {
        let file = spec.slow_log.clone().map(|path| SlowFile::new(program, path, spec.rows_max()));
        Self {
            program: program.clone(),
            kept: VecDeque::new(),
            new: VecDeque::new(),
            file,
            rows_max: spec.rows_max(),
            seen: None,
            throttle: Throttle::default(),
        }
    }

    pub(super) async fn read(
        &mut self,
        session: &mut Session,
        spec: &SourceSpec,
        is_local: bool,
    ) -> Result<Result<TableSnapshot, Missing>, mysql_async::Error> {
        let fetched = self.fetch(session, spec, is_local).await?;
        self.new.drain(..self.new.len().saturating_sub(spec.rows_max()));
        let has_digests = session.server.flavor == Flavor::Mysql && session.server.number >= 800;
        // A backlog is spread over several polls.
        let deadline = Instant::now() + spec.timeout / 4;
        while let Some(mut entry) = self.new.front().filter(|_| Instant::now() < deadline).cloned() {
            if let Some(query) = text(&entry, "query").filter(|query| has_digests && query.len() < TEXT_CHARS) {
                let query = mysql_async::Value::from(query.trim_end_matches(';')).as_sql(false);
                match rows(&mut session.conn, &format!("SELECT STATEMENT_DIGEST({query}) AS digest")).await {
                    // The server cannot parse the statement, so the agent computes its digest.
                    Err(error) if is_refusal(&error) => {}
                    digest => entry.extend(digest?.into_iter().flatten()),
                }
            }
            self.keep(entry, spec);
            self.new.pop_front();
        }
        Ok(fetched.map(|()| self.table()))
    }

    /// Removes the entries that were read from the file, and returns the last `rows_max` of them.
    pub(super) fn take_new(&mut self, rows_max: usize) -> impl Iterator<Item = Named> {
        let excess = self.new.len().saturating_sub(rows_max);
        self.new.drain(..).skip(excess)
    }

    /// The table after adding `entries`, for a server that logs its digests.
    pub(super) fn table_with(&mut self, entries: Vec<Named>, spec: &SourceSpec) -> TableSnapshot {
        entries.into_iter().for_each(|entry| self.keep(entry, spec));
        self.table()
    }

    fn keep(&mut self, entry: Named, spec: &SourceSpec) {
        let mut row = Rows::of(SLOW_QUERY);
        row.add_named(&redact::row(with_user(entry), Dialect::MySql, spec.redact));
        self.kept.extend(row.into_rows());
        self.kept.drain(..self.kept.len().saturating_sub(spec.rows_max()));
    }

    fn table(&self) -> TableSnapshot {
        Rows::with(SLOW_QUERY, self.kept.iter().cloned().collect()).snapshot()
    }

    async fn fetch(
        &mut self,
        session: &mut Session,
        spec: &SourceSpec,
        is_local: bool,
    ) -> Result<Found, mysql_async::Error> {
        let flavor = session.server.flavor;
        if spec.slow_log.is_some() {
            return Ok(self.read_file(flavor).await);
        }
        let missing = |why: &str, remedy: &str| Ok(Err(Missing::new(SLOW_QUERY.name, why, remedy)));
        let Session { conn, server, .. } = session;
        let how_to_set = |setting: &str| match &server.provider {
            Some(provider) => provider.how_to_set(setting),
            None => format!("SET GLOBAL {setting};"),
        };
        let setting = async |conn: &mut Conn, name: &str| {
            one(conn, &format!("SELECT @@GLOBAL.{name}")).await.ok().flatten().unwrap_or_default()
        };
        if setting(conn, "slow_query_log").await != "1" {
            return missing("slow_query_log is OFF", &how_to_set("slow_query_log = ON"));
        }
        let output = setting(conn, "log_output").await.to_uppercase();
        if output.contains("NONE") {
            return missing("log_output is NONE", &how_to_set("log_output = 'TABLE'"));
        }
        if output.contains("TABLE") {
            return self.read_log(conn, flavor, spec).await;
        }
        let name = PathBuf::from(setting(conn, "slow_query_log_file").await);
        let path = PathBuf::from(setting(conn, "datadir").await).join(name);
        if !is_local {
            let remedy = how_to_set("log_output = 'FILE,TABLE'");
            return missing("the slow query log is a file on the server's host", &remedy);
        }
        self.follow(path);
        Ok(self.read_file(flavor).await)
    }

    pub(super) fn follow(&mut self, path: PathBuf) {
        if self.file.as_ref().is_none_or(|file| file.path() != path) {
            self.file = Some(SlowFile::new(&self.program, path, self.rows_max));
        }
    }

    /// Reads new rows of `mysql.slow_log` by offset. Timestamps are not ordered: a row is written when its statement
    /// ends, but has the start time in the session's time zone.
    async fn read_log(
        &mut self,
        conn: &mut Conn,
        flavor: Flavor,
        spec: &SourceSpec,
    ) -> Result<Found, mysql_async::Error> {
        if !self.throttle.is_due() {
            return Ok(Ok(()));
        }
        let began = Instant::now();
        let count: Option<u64> = timed(conn.query_first("SELECT COUNT(*) FROM mysql.slow_log")).await?;
        let (count, most) = (count.unwrap_or(0), spec.rows_max() as u64);
        // A lower count means that the table was truncated.
        let seen = self.seen.filter(|seen| *seen <= count).unwrap_or(0).max(count.saturating_sub(most));
        if seen < count {
            let found = rows(conn, &format!("{FROM_TABLE} LIMIT {seen}, {}", count - seen)).await?;
            self.new.extend(
                found.into_iter().map(|entry| if flavor == Flavor::Mariadb { at_end_time(entry) } else { entry }),
            );
        }
        self.seen = Some(count);
        self.throttle.rest_after(began, REST_MAX);
        Ok(Ok(()))
    }

    pub(super) async fn read_file(&mut self, flavor: Flavor) -> Found {
        let Some(file) = &mut self.file else { return Ok(()) };
        file.read(flavor, &mut self.new).await
    }
}

/// Splits `root[root] @ localhost [127.0.0.1]` into user and host columns.
fn with_user(mut row: Named) -> Named {
    let found = row.iter().find_map(|(name, value)| match value {
        Value::Text(text) if name == "user_host" => Some(text.clone()),
        _ => None,
    });
    if let Some((user, host)) = found.as_deref().and_then(|text| text.split_once(" @")) {
        let user = user.split('[').next().unwrap_or_default().trim();
        let (name, ip) = host.split_once('[').unwrap_or((host, ""));
        let (name, ip) = (name.trim(), ip.trim().trim_end_matches(']'));
        let host = if name.is_empty() { ip } else { name };
        row.extend([("user".to_owned(), user.into()), ("host".to_owned(), host.into())]);
    }
    row
}

/// Selects the entries of `mysql.slow_log` in insertion order.
const FROM_TABLE: &str = "SELECT UNIX_TIMESTAMP(start_time) AS time, user_host, thread_id AS conn_id, \
    FLOOR(TIME_TO_SEC(query_time)) + MICROSECOND(query_time) / 1000000 AS query_time, \
    FLOOR(TIME_TO_SEC(lock_time)) + MICROSECOND(lock_time) / 1000000 AS lock_time, NULLIF(db, '') AS db, rows_sent AS result_rows, \
    rows_examined, CONVERT(LEFT(sql_text, 16384) USING utf8mb4) AS query FROM mysql.slow_log";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_name_may_contain_an_at_sign() {
        let row = with_user(vec![("user_host".to_owned(), "shop@eu[shop@eu] @  [192.0.2.7]".into())]);
        assert_eq!(["user", "host"].map(|name| text(&row, name).unwrap()), ["shop@eu", "192.0.2.7"]);
    }
}
