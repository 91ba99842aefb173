//! Source for PostgreSQL 12+.
//!
//! Minimum privileges:
//!
//! - `GRANT pg_monitor TO unum`
//! - For `statements_summary`: the `pg_stat_statements` extension in the URL's database
//! - For `SET CONFIG`: superuser, or on 15+ `GRANT ALTER SYSTEM ON PARAMETER … TO unum` and
//!   `GRANT EXECUTE ON FUNCTION pg_reload_conf TO unum`

mod activity;
mod cancel;
mod collector;
mod collector_role;
mod connection;
mod crashes;
mod databases;
mod definitions;
mod engine;
mod failures;
mod gaps;
mod grants;
mod kill;
mod locks;
pub(super) mod log;
pub(crate) mod login;
mod message_files;
mod parts;
mod queries;
mod quoting;
mod relations;
mod remedies;
mod replication;
mod session;
mod settings;
mod slow;
mod status;
mod subscriptions;
mod summary;
mod tables;
mod url;
mod workload;

use async_trait::async_trait;
use tokio::sync::Mutex;
use tokio::time::Instant;
use unum_host::Program;
use unum_host::process::ProcessSelector;
use unum_proto::schemas;
use unum_sdk::config::{ConfigRequest, ConfigUpdate};

use self::crashes::Crashes;
use self::databases::Databases;
pub(super) use self::engine::PostgresEngine;
use self::failures::Failures;
use self::gaps::Gap;
use self::log::LogLocation;
use self::login::Login;
use self::relations::RelationNames;
use self::replication::Standby;
use self::session::{OpenError, Server, Session};
use self::slow::SlowQueries;
use self::status::DatabaseCounters;
use self::subscriptions::Copies;
use self::summary::Summary;
use crate::readers::context::Context;
use crate::readers::digest::Digests;
use crate::readers::redact::Dialect;
use crate::readers::rows::Named;
use crate::readers::samples::Samples;
use crate::readers::settings::set_by_update;
use crate::readers::status::{Counters, Names, writes};
use crate::source::adapter::Target;
use crate::source::{Reading, SetOutcome, Source, SourceError, SourceSpec, TableSelection, Updated};
use crate::transaction::apply_once;

/// The names of the server's processes.
const PROGRAMS: [&str; 2] = ["postgres", "postmaster"];

#[derive(Debug)]
struct Postgres {
    login: Login,
    spec: SourceSpec,
    context: Context,
    /// Locked during a poll or a sample. None before the first poll and after a failure.
    session: Mutex<Option<Session>>,
    memory: Mutex<Memory>,
    /// Locked separately, so that sampling continues while other databases are read.
    databases: Mutex<Databases>,
}

/// State that lasts between polls.
#[derive(Debug)]
struct Memory {
    counters: Counters,
    database_counters: DatabaseCounters,
    summary: Summary,
    /// The rate of successful writes in the latest `statements_summary`, until `status` has published it.
    writes_per_second: Option<f64>,
    samples: Samples,
    digests: Digests,
    slow: SlowQueries,
    standby: Standby,
    copies: Copies,
    crashes: Crashes,
    failures: Failures,
    relations: RelationNames,
    log: LogLocation,
}

impl Memory {
    fn new(context: &Context, samples: Samples) -> Self {
        Self {
            counters: Counters::new(Names::Postgres),
            database_counters: DatabaseCounters::default(),
            summary: Summary::default(),
            writes_per_second: None,
            samples,
            digests: Digests::new(Dialect::Postgres),
            slow: SlowQueries::default(),
            standby: Standby::default(),
            copies: Copies::default(),
            crashes: Crashes::default(),
            failures: Failures::default(),
            relations: RelationNames::default(),
            log: LogLocation::new(context),
        }
    }
}

impl Postgres {
    fn new(spec: &SourceSpec, _program: &Program, context: Context) -> Result<Self, String> {
        Ok(Self {
            login: Login::new(spec)?,
            spec: spec.clone(),
            memory: Mutex::new(Memory::new(&context, Samples::default())),
            context,
            session: Mutex::new(None),
            databases: Mutex::default(),
        })
    }

    async fn open(&self, database: Option<&str>) -> Result<Session, OpenError> {
        self.login.open(database, &self.context.spec().search_path).await
    }

    /// Replaces a connection that the server has closed.
    async fn resume(&self, previous: Option<Session>) -> Result<Session, OpenError> {
        if let Some(mut session) = previous
            && session.refresh().await.is_ok()
        {
            return Ok(session);
        }
        let session = self.open(None).await?;
        self.memory.lock().await.counters.restart();
        Ok(session)
    }

    /// Returns whether `server` has replaced another. If so, forgets that one, except for the samples, which the agent
    /// counts itself.
    async fn observe(&self, server: &Server) -> bool {
        // Nothing is awaited after the observation, so a cancelled poll cannot leave the old server's state behind.
        let memory = &mut *self.memory.lock().await;
        let databases = &mut *self.databases.lock().await;
        let is_replaced = self.context.servers().observe(server.identity());
        if is_replaced {
            *memory = Memory::new(&self.context, std::mem::take(&mut memory.samples));
            databases.forget();
        }
        memory.failures.observe(server);
        is_replaced
    }

    /// A managed server on a local address is behind a proxy.
    fn is_local(&self, server: &Server) -> bool {
        self.spec.is_local() && !server.is_managed
    }

    /// Returns the tables that still need the rows of other databases.
    async fn read_with(
        &self,
        session: &Session,
        wanted: &TableSelection,
        reading: &mut Reading,
    ) -> Result<Vec<&'static str>, tokio_postgres::Error> {
        let memory = &mut *self.memory.lock().await;
        let (mut per_database, mut unlinked) = (Vec::new(), Vec::new());
        let mut waits = None;
        for &table in wanted.names() {
            self.context.begin(table, reading);
            self.report(Gap::hidden(table, session), reading);
            if memory.failures.is_paused(table, std::time::Instant::now()) {
                self.report(memory.failures.gap(table), reading);
                continue;
            }
            let read = if databases::TABLES.contains(&table) {
                self.read_own_database(session, table).await.map(|()| per_database.push(table))
            } else {
                self.read_table(session, memory, &mut waits, table, reading).await
            };
            if read.is_ok() {
                memory.failures.clear(table);
            }
            match (table, read) {
                (_, Err(error)) => {
                    let is_lasting = gaps::is_lasting(&error);
                    let gap = Gap::of(table, &error, session).ok_or(error)?;
                    if is_lasting || matches!(gap, Gap::Unavailable(_)) {
                        memory.failures.record(table, gap.clone(), std::time::Instant::now());
                    }
                    self.report([gap], reading);
                }
                ("statements_summary", _) => memory.writes_per_second = writes::executions_per_second(&reading.tables),
                ("session_samples", _) => {
                    let digest_of = |schema: &str, statement: &str| memory.digests.find(schema, statement);
                    reading.tables.extend(memory.samples.tables(wanted, digest_of));
                }
                // Without query IDs, slow queries get their digests from `statements_summary`, which is read later.
                ("slow_query", _) if !session.server.has_query_ids() => unlinked.extend(reading.tables.pop()),
                _ => {}
            }
        }
        memory.digests.link(&mut unlinked);
        reading.tables.extend(unlinked);
        Ok(per_database)
    }

    fn add(&self, table: &str, rows: Vec<Named>, reading: &mut Reading) {
        if let Some(schema) = schemas::current::table(table) {
            reading.add(schema, rows, Dialect::Postgres, &self.spec);
        }
    }

    fn report(&self, gaps: impl IntoIterator<Item = Gap>, reading: &mut Reading) {
        for gap in gaps {
            match gap {
                Gap::Missing(missing) => reading.missing.push(missing),
                Gap::Unavailable(missing) => self.context.unavailable(missing),
            }
        }
    }
}

#[async_trait]
impl Source for Postgres {
    async fn read(&self, wanted: &TableSelection) -> Result<Reading, SourceError> {
        // Stop visiting databases in time to return the rows that were read.
        let deadline = Instant::now() + self.spec.timeout * 9 / 10;
        // The connection is put back only on success, so one that was interrupted in a response is never reused.
        let mut slot = self.session.lock().await;
        let mut session = self.resume(slot.take()).await?;
        let server = session.server.clone();
        self.observe(&server).await;
        let mut reading = Reading { version: Some(server.version.clone()), ..Reading::default() };
        reading.process.found_by =
            self.is_local(&server).then(|| ProcessSelector::Child(server.pid, "postgres".into()));
        reading.process.started_at_us = server.started_at_us;
        let per_database = self.read_with(&session, wanted, &mut reading).await?;
        // A pooler can switch servers between two queries.
        session.refresh().await?;
        let is_replaced = self.observe(&session.server).await;
        *slot = Some(session);
        drop(slot);
        if is_replaced {
            return Err("another server began to answer during the poll".into());
        }
        if let Some(first) = per_database.first() {
            self.context.begin(first, &mut reading);
            self.read_other_databases(&per_database, &server, deadline, &mut reading).await;
        }
        Ok(reading)
    }

    async fn log_in(&self) -> Result<(), SourceError> {
        self.open(None).await?.close().await;
        Ok(())
    }

    async fn sample(&self) {
        let mut slot = self.session.lock().await;
        let Memory { samples, slow, .. } = &mut *self.memory.lock().await;
        let Some(session) = slot.take_if(|_| samples.is_running()) else { return };
        let mut sampled = self.sample_with(&session, samples).await;
        if sampled.is_ok() && slow.has_running() {
            sampled = slow.observe(&session, &self.spec).await;
        }
        if sampled.err().is_none_or(|error| error.as_db_error().is_some()) {
            *slot = Some(session);
        }
    }

    async fn set(&self, requests: &[ConfigRequest]) -> Vec<SetOutcome> {
        set_by_update(self, requests).await
    }

    async fn update(&self, updates: &[ConfigUpdate]) -> Vec<Updated> {
        apply_once(self, updates).await
    }

    fn target(&self) -> Option<&dyn Target> {
        Some(self)
    }
}
