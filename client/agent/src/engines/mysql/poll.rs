//! One poll of a server. Each table is passed to the runtime before the next is read, so a query that hangs loses no
//! earlier one.

use std::collections::BTreeMap;
use std::time::Instant;

use mysql_async::Error;
use unum_host::Program;
use unum_host::process::{ProcessFacts, ProcessSelector};
use unum_proto::model::TableSnapshot;
use unum_proto::schemas::current;

use super::catalog::{self, Catalog};
use super::deadlocks::Deadlocks;
use super::error_log::ErrorLog;
use super::errors::Errors;
use super::flavor::Flavor;
use super::gaps::{self, Parts};
use super::locks::{self, RowLocks};
use super::plans::Plans;
use super::process_list::ProcessList;
use super::session::{Session, is_refusal, rows};
use super::sessions::{self, Applications};
use super::slow::SlowQueries;
use super::status::Status;
use super::summary::Summary;
use super::transactions::{LONG_QUEUE, LONG_QUEUE_POLLS, Transactions};
use super::{definitions, identity, memory, replication, settings, tables, tidb, topology, workload};
use crate::readers::budget::SESSION_TABLES;
use crate::readers::context::Context;
use crate::readers::definitions::Definitions;
use crate::readers::digest::Digests;
use crate::readers::redact::Dialect;
use crate::readers::rows::{Named, text_ref};
use crate::readers::samples::{SESSIONS_MAX, Samples};
use crate::source::Scope;
use crate::source::{Missing, Reading, SourceError, SourceSpec, TableSelection};

/// The tables that `exclude_databases` applies to.
const OBJECT_TABLES: [&str; 4] = ["table_sizes", "table_activity", "index_usage", "sequence_usage"];

/// The collectors of one server, with the state that they keep between polls.
#[derive(Debug)]
pub(super) struct Collectors {
    spec: SourceSpec,
    context: Context,
    program: Program,
    applications: Applications,
    catalog: Catalog,
    deadlocks: Deadlocks,
    definitions: Definitions,
    digests: Digests,
    error_log: ErrorLog,
    errors: Errors,
    plans: Plans,
    process_list: ProcessList,
    row_locks: RowLocks,
    samples: Samples,
    settings: settings::Described,
    slow: SlowQueries,
    summary: Summary,
    status: Status,
    tidb: tidb::Tidb,
    transactions: Transactions,
}

impl Collectors {
    pub(super) fn new(spec: &SourceSpec, program: &Program, context: Context) -> Self {
        Self {
            spec: spec.clone(),
            program: program.clone(),
            applications: Applications::default(),
            catalog: Catalog::default(),
            deadlocks: Deadlocks::default(),
            definitions: Definitions::default(),
            digests: Digests::new(Dialect::MySql),
            error_log: ErrorLog::default(),
            errors: Errors::default(),
            plans: Plans::default(),
            process_list: ProcessList::new(context.spec().compatibility.is_some()),
            row_locks: RowLocks::default(),
            samples: Samples::default(),
            settings: settings::Described::default(),
            slow: SlowQueries::new(spec, program),
            summary: Summary::default(),
            status: Status::new(context.spec().collector_user()),
            tidb: tidb::Tidb::new(spec, program, context.clone()),
            transactions: Transactions::default(),
            context,
        }
    }

    /// Forgets the state that a restart of the server would invalidate.
    pub(super) fn connection_lost(&mut self) {
        self.status.counters.restart();
        self.summary.connection_lost();
        self.tidb.connection_lost();
        (self.applications, self.catalog, self.deadlocks) = Default::default();
        (self.row_locks, self.settings, self.transactions) = Default::default();
    }

    /// Whether another server answers than at the last poll. If so, forgets all but what the agent itself has counted.
    pub(super) async fn is_another_server(&mut self, session: &mut Session) -> Result<bool, Error> {
        let is_another = identity::read(session).await?.is_some_and(|found| self.context.servers().observe(found));
        if is_another {
            let fresh = Self::new(&self.spec, &self.program, self.context.clone());
            let old = std::mem::replace(self, fresh);
            (self.errors, self.samples) = (old.errors, old.samples);
            self.errors.server_changed();
        }
        Ok(is_another)
    }

    /// Fails only if the connection fails.
    pub(super) async fn poll(
        &mut self,
        session: &mut Session,
        wanted: &TableSelection,
    ) -> Result<Reading, SourceError> {
        // One TiDB table can fail because of another server, so its errors may not last.
        if session.server.flavor != Flavor::Tidb {
            session.server.refusals.interval = self.spec.interval;
        }
        let server = &session.server.clone();
        let mut reading = Reading { version: Some(server.version.clone()), ..Reading::default() };
        reading.process = self.process(session);
        self.status.expire();
        self.process_list.expire();
        self.transactions.expire();
        self.samples.set_interval((server.flavor == Flavor::Tidb).then_some(tidb::SAMPLE_INTERVAL));
        let last_session_table = wanted.names().iter().rfind(|table| SESSION_TABLES.contains(table));
        let mut session_tables = Vec::new();
        let mut order = wanted.names().to_vec();
        if server.flavor == Flavor::Tidb {
            self.tidb.begin_poll(&mut order);
        }
        for table in &order {
            self.context.begin(table, &mut reading);
            let began = Instant::now();
            let read = Box::pin(self.read_table(session, table, wanted, &mut reading));
            let result = server.refusals.attempt(table, read).await;
            match result {
                Ok(()) => {}
                Err(error) if is_refusal(&error) => reading.missing.push(gaps::refused(table, &error, server)),
                Err(error) => return Err(error.into()),
            }
            // TiDB reports its start time only during a poll.
            if session.server.started_at_us != server.started_at_us {
                reading.process = self.process(session);
            }
            tracing::trace!(table, took = ?began.elapsed(), "read");
            if matches!(*table, "processlist" | "session_samples") && !server.sees_all {
                let why = "only the monitoring user's own sessions are visible";
                reading.missing.push(Missing::denied(table, why, gaps::grant("PROCESS ON *.*", server)));
            }
            session.lacks_grant |= reading.missing.iter().any(Missing::needs_grant);
            // Publish the sessions immediately, in case the lock query hangs, and again once their blockers are known.
            let is_named = |found: &TableSnapshot, name: &str| found.schema.name.as_str() == name;
            if SESSION_TABLES.contains(table) {
                session_tables.extend(reading.tables.iter().filter(|found| is_named(found, table)).cloned());
            }
            if last_session_table == Some(table) {
                tables::complete_processlist(&mut session_tables);
                reading.tables.retain(|found| !is_named(found, "processlist"));
                reading.tables.extend(session_tables.drain(..).filter(|found| is_named(found, "processlist")));
            }
        }
        if server.flavor == Flavor::Tidb {
            self.tidb.end_poll();
        } else {
            let mut periods = BTreeMap::new();
            if server.flavor == Flavor::Mariadb && self.transactions.waiters.len() > LONG_QUEUE {
                periods.extend(SESSION_TABLES.map(|table| (table, LONG_QUEUE_POLLS)));
            }
            self.context.set_periods(periods);
        }
        Ok(reading)
    }

    fn process(&self, session: &Session) -> ProcessFacts {
        // Any server may answer for a cluster, so a change of the process is not a restart.
        if self.context.spec().scope == Some(Scope::Cluster) {
            return ProcessFacts::default();
        }
        let Session { conn, server, .. } = session;
        let selector = || ProcessSelector::PidFile(server.pid_file.clone(), server.thread, conn.opts().tcp_port());
        let found_by = self.is_local(session).then(selector);
        ProcessFacts {
            started_at_us: server.started_at_us.or(self.tidb.started_at_us()),
            found_by,
            ..ProcessFacts::default()
        }
    }

    fn is_local(&self, session: &Session) -> bool {
        session.server.provider.is_none() && self.spec.is_local()
    }

    async fn read_table(
        &mut self,
        session: &mut Session,
        table: &'static str,
        wanted: &TableSelection,
        reading: &mut Reading,
    ) -> Result<(), Error> {
        let (server, is_local) = (&session.server.clone(), self.is_local(session));
        match table {
            "session_samples" => {
                if !self.is_sampling() {
                    self.sample(session).await?;
                }
                reading.tables.extend(self.samples.tables(wanted, |schema, sql| self.digests.find(schema, sql)));
            }
            _ if server.flavor == Flavor::Tidb => {
                if let Some(found) = self.tidb.read_table(session, table, reading).await? {
                    self.add(table, found, reading);
                }
            }
            _ if gaps::needs_performance_schema(table, server) && !server.has_performance_schema => {
                reading.missing.push(gaps::no_performance_schema(table, server));
            }
            "config" => {
                let entries = self.settings.read(&mut session.conn, server).await?;
                reading.facts = settings::facts(&mut session.conn, server, &entries).await?;
                reading.config = Some(entries);
                let missing = settings::missing_privilege(&mut session.conn, server).await?;
                missing.into_iter().for_each(|gap| self.context.unavailable(gap));
            }
            "memory_consumers" => memory::read(session, &self.context, reading).await?,
            "slow_query" => match self.slow.read(session, &self.spec, is_local).await? {
                Ok(mut slow) => {
                    self.digests.link(std::slice::from_mut(&mut slow));
                    reading.tables.push(slow);
                }
                Err(missing) => reading.missing.push(missing),
            },
            _ => {
                let parts = &mut Parts { conn: &mut session.conn, server, table, missing: &mut reading.missing };
                let mut found = None;
                match table {
                    "status" => reading.tables.push(self.status.read(parts, self.context.servers()).await?),
                    "statements_summary" => reading.tables.push(self.read_statements(parts).await?),
                    "replication" => {
                        let most = self.sessions_max();
                        let found =
                            self.process_list.current(parts.conn, server, &self.transactions.waiters, most).await;
                        let sessions = parts.or_missing("replicas", found)?;
                        reading.tables.push(replication::read(parts, sessions, self.spec.redact).await?);
                    }
                    "database_log" => self.error_log.read(parts, &mut self.status, &self.context, is_local).await?,
                    "database_events" => self.deadlocks.read(parts, &mut self.status, &self.context).await?,
                    "statement_plans" => self.plans.read(parts, &self.spec, &self.context).await?,
                    "table_definitions" => {
                        let Self { catalog, definitions: known, spec, context, .. } = self;
                        let read = definitions::read(parts, catalog, known, spec, context).await?;
                        reading.tables.push(read);
                    }
                    _ => found = self.read_rows(parts).await?,
                }
                gaps::disabled_consumers(parts).await?.into_iter().for_each(|gap| self.context.unavailable(gap));
                found.into_iter().for_each(|found| self.add(table, found, reading));
            }
        }
        Ok(())
    }

    async fn read_rows(&mut self, parts: &mut Parts<'_>) -> Result<Option<Vec<Named>>, Error> {
        Ok(Some(match parts.table {
            "processlist" | "transactions" | "lock_waits" | "replication_topology" => {
                return self.read_from_sessions(parts).await;
            }
            "database_errors" => self.errors.read(parts, &mut self.status, &self.spec, &self.context).await?,
            "wait_events" => workload::wait_events(parts.conn, parts.server.flavor).await?,
            "io_stats" => rows(parts.conn, workload::IO_STATS).await?,
            table if catalog::TABLES.contains(&table) => {
                self.catalog.read(parts, self.context.spec(), self.spec.rows_max() + 1).await?
            }
            _ => return Ok(None),
        }))
    }

    /// The number of sessions and transactions to read. Lock chains need more of them than are published.
    fn sessions_max(&self) -> usize {
        SESSIONS_MAX.max(self.spec.rows_max() + 1)
    }

    /// The rows of a table that is built on the process list.
    async fn read_from_sessions(&mut self, parts: &mut Parts<'_>) -> Result<Option<Vec<Named>>, Error> {
        let (most, sessions_max) = (self.spec.rows_max() + 1, self.sessions_max());
        let sessions =
            self.process_list.current(parts.conn, parts.server, &self.transactions.waiters, sessions_max).await?;
        match parts.table {
            "processlist" => {
                let mut found: Vec<Named> = sessions.iter().take(most).cloned().collect();
                let added = self.applications.add(parts.conn, parts.server, &mut found).await;
                parts.or_missing("applications", added).map(|()| Some(found))
            }
            "transactions" => {
                let snapshot = self.transactions.current(parts, sessions, sessions_max).await?;
                Ok(snapshot.map(|snapshot| snapshot.rows(sessions, most)))
            }
            "lock_waits" => locks::read(parts, sessions, &mut self.transactions, &mut self.row_locks, most).await,
            _ => topology::read(parts, &mut self.status, sessions).await.map(Some),
        }
    }

    fn add(&self, table: &str, mut found: Vec<Named>, reading: &mut Reading) {
        if OBJECT_TABLES.contains(&table) {
            found.retain(|row| !text_ref(row, "schema_name").is_some_and(|name| self.context.spec().excludes(name)));
        }
        reading.add(current::table(table).expect("a built-in table"), found, Dialect::MySql, &self.spec);
    }

    async fn read_statements(&mut self, parts: &mut Parts<'_>) -> Result<TableSnapshot, Error> {
        let table = self.summary.read(parts, &self.spec, &self.context).await?;
        if parts.server.flavor == Flavor::Mariadb {
            self.digests.update(std::slice::from_ref(&table));
        }
        Ok(table)
    }

    /// Whether the last session sample succeeded.
    pub(super) fn is_sampling(&self) -> bool {
        self.samples.is_running()
    }

    pub(super) async fn sample(&mut self, session: &mut Session) -> Result<(), Error> {
        if !self.samples.is_due(Instant::now()) {
            return Ok(());
        }
        self.samples.begin();
        let Session { conn, server, .. } = session;
        let active = match server.flavor {
            Flavor::Tidb => self.tidb.active_sessions(conn).await?,
            _ => sessions::active(conn, server, &mut self.applications, &self.transactions.waiters).await?,
        };
        if self.context.spec().plans && server.flavor != Flavor::Tidb {
            self.plans.offer_running(&active, &mut self.digests);
        }
        self.samples.add(&active, Dialect::MySql, self.spec.rows_max(), Instant::now());
        Ok(())
    }
}
