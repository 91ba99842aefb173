//! Source for MySQL 8.0+, MariaDB 10.6+ and TiDB's SQL interface.
//!
//! Minimum privileges:
//!
//! - `GRANT PROCESS, REPLICATION CLIENT ON *.* TO unum` (MariaDB: `PROCESS, SLAVE MONITOR`)
//! - `GRANT SELECT ON performance_schema.* TO unum`
//! - `GRANT SELECT ON mysql.slow_log TO unum`
//! - For table sizes: `SELECT` on those tables
//! - For `SET CONFIG`: `SYSTEM_VARIABLES_ADMIN` (MariaDB: `SUPER`)
//!
//! A missing privilege is reported with the grant that fixes it.

mod kill;
mod queries;
mod replication;
mod session;
mod settings;
mod slow;
mod url;

use std::time::Instant;

use async_trait::async_trait;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, DriverError, Opts, OptsBuilder};
use tokio::sync::Mutex;
use unum_host::Program;
use unum_host::process::{FoundBy, ProcessFacts};
use unum_proto::model::TableSnapshot;
use unum_sdk::config::ConfigRequest;

use self::queries::Query;
use self::session::{Flavor, Session, is_forbidden, is_refusal, rows, told};
use self::slow::SlowQueries;
use super::redact::{self, Dialect};
use super::rows::Rows;
use super::source::{Missing, Reading, Settled, Source, Wanted, cut};
use super::spec::SourceSpec;
use super::status::Counters;

/// A server, and how it is read.
#[derive(Debug)]
pub(super) struct Mysql {
    opts: Opts,
    allows_plain: bool,
    spec: SourceSpec,
    /// None before the first reading, after one that failed, and while one runs.
    session: Mutex<Option<Session>>,
    /// What is since the last reading.
    memory: Mutex<Memory>,
}

#[derive(Debug)]
struct Memory {
    slow: SlowQueries,
    counters: Counters,
}

impl Mysql {
    pub(super) fn new(spec: &SourceSpec, program: &Program) -> Result<Self, String> {
        let (opts, allows_plain) = url::parse(spec)?;
        let memory = Memory { slow: SlowQueries::new(spec, program), counters: Counters::default() };
        Ok(Self { opts, allows_plain, spec: spec.clone(), session: Mutex::new(None), memory: Mutex::new(memory) })
    }

    async fn open(&self) -> Result<Session, String> {
        let mut opts = OptsBuilder::from_opts(self.opts.clone());
        if let Some(password) = self.spec.password().await? {
            opts = opts.pass(Some(password));
        }
        let conn = match Conn::new(opts.clone()).await {
            Err(mysql_async::Error::Driver(DriverError::NoClientSslFlagFromServer)) if self.allows_plain => {
                Conn::new(opts.ssl_opts(None)).await
            }
            conn => conn,
        };
        Session::open(conn.map_err(|e| told(&e))?, self.spec.timeout / 2).await
    }

    async fn read_with(&self, session: &mut Session, wanted: &Wanted) -> Result<Reading, String> {
        let mut reading = Reading { version: Some(session.server.version.clone()), ..Reading::default() };
        for table in wanted.names() {
            let began = Instant::now();
            self.read_table(session, table, &mut reading).await?;
            tracing::trace!(table, took = ?began.elapsed(), "read");
        }
        if self.spec.is_local() {
            let found_by = FoundBy::PidFile(session.server.pid_file.clone(), self.opts.tcp_port());
            reading.process = ProcessFacts { found_by: Some(found_by), ..ProcessFacts::default() };
        }
        reading.process.started_at_us = session.server.started_at_us;
        if session.server.flavor == Flavor::Mariadb {
            super::digest::link(&mut reading, Dialect::MySql);
        }
        Ok(reading)
    }
}

#[async_trait]
impl Source for Mysql {
    async fn read(&self, wanted: &Wanted) -> Result<Reading, String> {
        // It is put back when all went well: what was cut off in the middle is never used again.
        let open = self.session.lock().await.take();
        if let Some(mut session) = open {
            // Servers close what is idle.
            if session.conn.ping().await.is_ok() {
                let reading = self.read_with(&mut session, wanted).await?;
                *self.session.lock().await = Some(session);
                return Ok(reading);
            }
        }
        let mut session = self.open().await?;
        let reading = self.read_with(&mut session, wanted).await?;
        *self.session.lock().await = Some(session);
        Ok(reading)
    }

    async fn set(&self, requests: &[ConfigRequest]) -> Vec<Settled> {
        match self.open().await {
            Ok(mut session) => settings::set(&mut session, requests).await,
            Err(why) => Settled::failed(&why, requests.len()),
        }
    }
}

impl Mysql {
    /// One table into the reading, or why not. An error is of the connection: there is no next table.
    async fn read_table(
        &self,
        session: &mut Session,
        table: &'static str,
        reading: &mut Reading,
    ) -> Result<(), String> {
        let server = session.server.clone();
        let server = &server;
        let conn = &mut session.conn;
        let needs_performance_schema = matches!(
            (table, server.flavor),
            ("statements_summary", Flavor::Mysql | Flavor::Mariadb) | ("lock_waits", Flavor::Mysql)
        );
        if needs_performance_schema && !server.has_performance_schema {
            reading.missing.push(Missing::new(table, "performance_schema is OFF", "enable it and restart the server"));
            return Ok(());
        }
        let read = match table {
            "config" => settings::read(conn, server).await.map(|entries| reading.config = Some(entries)),
            "status" => {
                let found = rows(conn, "SHOW GLOBAL STATUS").await;
                let counters = &mut self.memory.lock().await.counters;
                found.map(|rows| reading.tables.push(counters.of_rows(rows)))
            }
            "slow_query" => {
                let mut memory = self.memory.lock().await;
                let found = memory.slow.read(session, &self.spec).await;
                found.map(|found| match found {
                    Ok(table) => reading.tables.push(table),
                    Err(missing) => reading.missing.push(missing),
                })
            }
            "replication" if server.flavor == Flavor::Tidb => Ok(()),
            "replication" => {
                replication::read(conn, server, self.spec.redact).await.map(|table| reading.tables.push(table))
            }
            _ => match queries::of(table, server, self.spec.rows_max + 1) {
                Some(query) => self.answer(session, &query, &mut reading.missing).await.map(|found| match found {
                    Ok(mut table) => {
                        reading.missing.extend(cut(&mut table, self.spec.rows_max));
                        reading.tables.push(table);
                    }
                    Err(missing) => reading.missing.push(missing),
                }),
                // Nothing that this server has.
                None => Ok(()),
            },
        };
        if table == "processlist" && !server.sees_all {
            let grant = queries::grant(table, server);
            reading.missing.push(Missing::new(table, "only the monitoring user's own sessions are visible", grant));
        }
        match read {
            Ok(()) => Ok(()),
            Err(error) if is_refusal(&error) => {
                let remedy = if is_forbidden(&error) { queries::grant(table, server) } else { String::new() };
                reading.missing.push(Missing::new(table, told(&error), remedy));
                Ok(())
            }
            Err(error) => Err(told(&error)),
        }
    }

    async fn answer(
        &self,
        session: &mut Session,
        query: &Query,
        missing: &mut Vec<Missing>,
    ) -> Result<Found, mysql_async::Error> {
        let sql = match &query.sql {
            queries::Sql::Text(sql) => sql.clone(),
            queries::Sql::Columns { of, rest } => match session.select(of, query.table).await? {
                Some(select) => format!("{select} {rest}"),
                None => {
                    let why = format!("this server has no {of}");
                    return Ok(Err(Missing::new(query.table.name, why, "omit it from the source's `tables` list")));
                }
            },
        };
        let mut table = Rows::of(query.table);
        let mut found = rows(&mut session.conn, &sql).await?;
        if query.table.name == "lock_waits" {
            match rows(&mut session.conn, &format!("{} LIMIT {}", queries::METADATA_LOCK_WAITS, self.spec.rows_max + 1))
                .await
            {
                Err(error) if is_forbidden(&error) => missing.push(Missing::new(
                    "lock_waits",
                    "metadata locks are not visible",
                    queries::grant("lock_waits", &session.server),
                )),
                waits => found.extend(waits?),
            }
        }
        found
            .into_iter()
            .map(|row| redact::row(row, Dialect::MySql, self.spec.redact))
            .for_each(|row| table.add_named(&row));
        Ok(Ok(table.snapshot()))
    }
}

/// A table, or why it is not there.
type Found = Result<TableSnapshot, Missing>;
