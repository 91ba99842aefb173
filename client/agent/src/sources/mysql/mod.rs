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

mod defaults;
mod kill;
mod queries;
mod replication;
mod session;
mod settings;
mod slow;
mod status;
mod tables;
mod url;
mod workload;

use std::time::Instant;

use async_trait::async_trait;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, DriverError, Opts, OptsBuilder};
use tokio::sync::Mutex;
use unum_host::Program;
use unum_host::process::{FoundBy, ProcessFacts};
use unum_proto::model::TableSnapshot;
use unum_proto::schemas::current;
use unum_sdk::config::{ConfigOutcome, ConfigRequest, ConfigUpdate};

use self::session::{Flavor, Session, is_forbidden, is_refusal, rows, told};
use self::slow::SlowQueries;
use self::status::Status;
use super::config::{Updated, set_by_update};
use super::digest::Digests;
use super::redact::Dialect;
use super::samples::Samples;
use super::source::{Missing, Reading, Settled, Source, Wanted};
use super::spec::SourceSpec;
use super::statements::Statements;

/// A source that reads MySQL, MariaDB or TiDB over the MySQL protocol.
#[derive(Debug)]
pub(super) struct Mysql {
    opts: Opts,
    allows_plain: bool,
    spec: SourceSpec,
    /// Locked during a poll or a sample. None before the first poll and after a failure.
    session: Mutex<Option<Session>>,
    memory: Mutex<Memory>,
}

/// What is kept between polls.
#[derive(Debug)]
struct Memory {
    slow: SlowQueries,
    status: Status,
    statements: Statements,
    samples: Samples,
    digests: Digests,
}

impl Mysql {
    pub(super) fn new(spec: &SourceSpec, program: &Program) -> Result<Self, String> {
        let (opts, allows_plain) = url::parse(spec)?;
        let memory = Memory {
            slow: SlowQueries::new(spec, program),
            status: Status::new(),
            statements: Statements::default(),
            samples: Samples::default(),
            digests: Digests::new(Dialect::MySql),
        };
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
        let memory = &mut *self.memory.lock().await;
        for table in wanted.names() {
            let began = Instant::now();
            self.read_table(session, memory, table, &mut reading).await?;
            tracing::trace!(table, took = ?began.elapsed(), "read");
        }
        if self.spec.is_local() {
            let found_by = FoundBy::PidFile(session.server.pid_file.clone(), self.opts.tcp_port());
            reading.process = ProcessFacts { found_by: Some(found_by), ..ProcessFacts::default() };
        }
        reading.process.started_at_us = session.server.started_at_us;
        if session.server.flavor == Flavor::Mariadb {
            memory.digests.update(&reading.tables);
            memory.digests.link(&mut reading.tables);
        }
        if wanted.has("session_samples") && memory.samples.is_running() {
            reading.tables.push(memory.samples.table(|schema, statement| memory.digests.find(schema, statement)));
        }
        tables::complete_processlist(&mut reading.tables);
        Ok(reading)
    }
}

#[async_trait]
impl Source for Mysql {
    async fn read(&self, wanted: &Wanted) -> Result<Reading, String> {
        // The connection is put back only on success, so one that was interrupted in a response is never reused.
        let mut slot = self.session.lock().await;
        let mut open = slot.take();
        // Servers close idle connections.
        if let Some(session) = &mut open
            && session.conn.ping().await.is_err()
        {
            open = None;
        }
        let mut session = match open {
            Some(session) => session,
            None => {
                self.memory.lock().await.status.counters.restart();
                self.open().await?
            }
        };
        let reading = self.read_with(&mut session, wanted).await?;
        *slot = Some(session);
        Ok(reading)
    }

    async fn sample(&self) {
        let mut slot = self.session.lock().await;
        let samples = &mut self.memory.lock().await.samples;
        let Some(mut session) = slot.take_if(|_| samples.is_running()) else { return };
        let sampled = self.sample_with(&mut session, samples).await;
        if sampled.as_ref().err().is_none_or(is_refusal) {
            *slot = Some(session);
        }
    }

    async fn set(&self, requests: &[ConfigRequest]) -> Vec<Settled> {
        set_by_update(self, requests).await
    }

    async fn update(&self, updates: &[ConfigUpdate]) -> Vec<Updated> {
        match self.open().await {
            Ok(mut session) => settings::update(&mut session, updates, self.spec.config_file.is_some()).await,
            Err(why) => vec![ConfigOutcome::Failed(why).into(); updates.len()],
        }
    }
}

impl Mysql {
    /// Adds a table to the reading, or the reason why it is missing. An error means that the connection failed.
    async fn read_table(
        &self,
        session: &mut Session,
        memory: &mut Memory,
        table: &'static str,
        reading: &mut Reading,
    ) -> Result<(), String> {
        let server = &session.server.clone();
        if queries::needs_performance_schema(table, server) && !server.has_performance_schema {
            reading.missing.push(Missing::new(table, "performance_schema is OFF", "enable it and restart the server"));
            return Ok(());
        }
        let conn = &mut session.conn;
        let read = match table {
            "config" => settings::read(conn, server).await.map(|entries| reading.config = Some(entries)),
            "status" => memory.status.read(conn, server).await.map(|table| reading.tables.push(table)),
            "slow_query" => memory.slow.read(session, &self.spec).await.map(|found| match found {
                Ok(table) => reading.tables.push(table),
                Err(missing) => reading.missing.push(missing),
            }),
            "statements_summary" => {
                self.read_statements(session, &mut memory.statements).await.map(|table| reading.tables.push(table))
            }
            "session_samples" if !memory.samples.is_running() => self.sample_with(session, &mut memory.samples).await,
            "session_samples" => Ok(()),
            "replication" if server.flavor == Flavor::Tidb => Ok(()),
            "replication" => {
                replication::read(conn, server, self.spec.redact).await.map(|table| reading.tables.push(table))
            }
            _ => {
                let Some(schema) = current::table(table) else { return Ok(()) };
                let found = tables::read(session, schema, self.spec.rows_max + 1, &mut reading.missing).await;
                found
                    .map(|rows| rows.into_iter().for_each(|rows| reading.add(schema, rows, Dialect::MySql, &self.spec)))
            }
        };
        if matches!(table, "processlist" | "session_samples") && !server.sees_all {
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

    async fn read_statements(
        &self,
        session: &mut Session,
        statements: &mut Statements,
    ) -> Result<TableSnapshot, mysql_async::Error> {
        let totals = rows(&mut session.conn, &workload::statement_totals(&session.server)).await?;
        let poll = statements.poll(&totals, self.spec.rows_max, Instant::now());
        let sql = match (poll.filter("DIGEST"), session.server.flavor) {
            (None, _) => None,
            (Some(filter), Flavor::Tidb) => {
                let select = session.select("STATEMENTS_SUMMARY", &current::STATEMENTS_SUMMARY).await?;
                select.map(|select| format!("{select} WHERE {filter}"))
            }
            (Some(filter), _) => Some(workload::statement_details(&session.server, &filter)),
        };
        let details = match sql {
            Some(sql) => rows(&mut session.conn, &sql).await?,
            None => Vec::new(),
        };
        let table;
        (table, *statements) = poll.finish(details, Dialect::MySql, self.spec.redact);
        Ok(table)
    }

    async fn sample_with(&self, session: &mut Session, samples: &mut Samples) -> Result<(), mysql_async::Error> {
        samples.begin();
        let sessions = workload::active_sessions(&mut session.conn, &session.server).await?;
        samples.add(&sessions, Dialect::MySql, self.spec.rows_max, Instant::now());
        Ok(())
    }
}
