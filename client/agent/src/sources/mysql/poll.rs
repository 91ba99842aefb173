//! One poll of a server. Each table is passed to the runtime before the next is read, so a query that hangs loses no
//! earlier one.

use std::time::Instant;

use mysql_async::Error;
use unum_host::Program;
use unum_host::process::{ProcessFacts, ProcessSelector};
use unum_proto::model::TableSnapshot;
use unum_proto::schemas::current;

use super::deadlocks::Deadlocks;
use super::error_log::ErrorLog;
use super::errors::Errors;
use super::flavor::Flavor;
use super::gaps::{self, Parts};
use super::plans::Plans;
use super::session::{Session, is_refusal};
use super::sessions::{self, Applications};
use super::slow::SlowQueries;
use super::status::Status;
use super::summary::Summary;
use super::{replication, settings, tables, tidb, topology};
use crate::sources::SourceError;
use crate::sources::context::{Context, Scope};
use crate::sources::digest::Digests;
use crate::sources::redact::Dialect;
use crate::sources::rows::{Named, text_ref};
use crate::sources::samples::Samples;
use crate::sources::source::{Missing, Reading, TableSelection};
use crate::sources::spec::SourceSpec;

/// The tables that are combined in `processlist`.
const SESSION_TABLES: [&str; 3] = ["processlist", "transactions", "lock_waits"];

/// The tables that `exclude_databases` applies to.
const OBJECT_TABLES: [&str; 4] = ["table_sizes", "table_activity", "index_usage", "sequence_usage"];

/// The collectors of one server, with the state that they keep between polls.
#[derive(Debug)]
pub(super) struct Collectors {
    spec: SourceSpec,
    context: Context,
    applications: Applications,
    deadlocks: Deadlocks,
    digests: Digests,
    error_log: ErrorLog,
    errors: Errors,
    plans: Plans,
    samples: Samples,
    slow: SlowQueries,
    summary: Summary,
    status: Status,
    tidb: tidb::Tidb,
}

impl Collectors {
    pub(super) fn new(spec: &SourceSpec, program: &Program, context: Context) -> Self {
        Self {
            spec: spec.clone(),
            applications: Applications::default(),
            deadlocks: Deadlocks::default(),
            digests: Digests::new(Dialect::MySql),
            error_log: ErrorLog::default(),
            errors: Errors::default(),
            plans: Plans::default(),
            samples: Samples::default(),
            slow: SlowQueries::new(spec, program),
            summary: Summary::default(),
            status: Status::new(),
            tidb: tidb::Tidb::new(spec, program, context.clone()),
            context,
        }
    }

    /// Forgets the state that a restart of the server would invalidate.
    pub(super) fn connection_lost(&mut self) {
        self.status.counters.restart();
        self.summary.connection_lost();
        self.tidb.connection_lost();
        (self.applications, self.deadlocks) = Default::default();
    }

    /// Fails only if the connection fails.
    pub(super) async fn poll(
        &mut self,
        session: &mut Session,
        wanted: &TableSelection,
    ) -> Result<Reading, SourceError> {
        let server = &session.server.clone();
        let mut reading = Reading { version: Some(server.version.clone()), ..Reading::default() };
        reading.process = self.process(session);
        self.status.expire();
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
            match self.read_table(session, table, wanted, &mut reading).await {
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
        }
        Ok(reading)
    }

    fn process(&self, session: &Session) -> ProcessFacts {
        // Any server may answer for a cluster, so a change of the process is not a restart.
        if self.context.options().scope == Some(Scope::Cluster) {
            return ProcessFacts::default();
        }
        let Session { conn, server, .. } = session;
        let found_by =
            self.is_local(session).then(|| ProcessSelector::PidFile(server.pid_file.clone(), conn.opts().tcp_port()));
        ProcessFacts {
            started_at_us: server.started_at_us.or(self.tidb.started_at_us()),
            found_by,
            ..ProcessFacts::default()
        }
    }

    fn is_local(&self, session: &Session) -> bool {
        session.server.provider.is_none() && self.context.options().is_local(&self.spec)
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
                let entries = settings::read(&mut session.conn, server).await?;
                reading.facts = settings::facts(&mut session.conn, server, &entries).await?;
                reading.config = Some(entries);
                let missing = settings::missing_privilege(&mut session.conn, server).await?;
                missing.into_iter().for_each(|gap| self.context.unavailable(gap));
            }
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
                    "status" => reading.tables.push(self.status.read(parts).await?),
                    "statements_summary" => reading.tables.push(self.read_statements(parts).await?),
                    "replication" => reading.tables.push(replication::read(parts, self.spec.redact).await?),
                    "database_log" => self.error_log.read(parts, &mut self.status, &self.context, is_local).await?,
                    "database_events" => self.deadlocks.read(parts, &mut self.status, &self.context).await?,
                    "statement_plans" => self.plans.read(parts, &self.spec, &self.context).await?,
                    _ => found = self.read_rows(parts).await?,
                }
                gaps::disabled_consumers(parts).await?.into_iter().for_each(|gap| self.context.unavailable(gap));
                found.into_iter().for_each(|found| self.add(table, found, reading));
            }
        }
        Ok(())
    }

    async fn read_rows(&mut self, parts: &mut Parts<'_>) -> Result<Option<Vec<Named>>, Error> {
        let rows_max = self.spec.rows_max;
        match parts.table {
            "processlist" => {
                let mut found = tables::processlist(parts, rows_max + 1).await?;
                let added = self.applications.add(parts.conn, parts.server, &mut found).await;
                parts.or_missing("applications", added).map(|()| Some(found))
            }
            "replication_topology" => topology::read(parts, &mut self.status).await.map(Some),
            "database_errors" => self.errors.read(parts, &mut self.status, &self.spec).await.map(Some),
            "table_sizes" => {
                let sizes = tables::read(parts, rows_max + 1).await?;
                let checked = gaps::hidden_databases(parts, |name| self.context.options().excludes(name)).await;
                parts.or_missing("databases without a grant", checked).map(|()| sizes)
            }
            _ => tables::read(parts, rows_max + 1).await,
        }
    }

    fn add(&self, table: &str, mut found: Vec<Named>, reading: &mut Reading) {
        if OBJECT_TABLES.contains(&table) {
            found.retain(|row| !text_ref(row, "schema_name").is_some_and(|name| self.context.options().excludes(name)));
        }
        reading.add(current::table(table).expect("a built-in table"), found, Dialect::MySql, &self.spec);
    }

    async fn read_statements(&mut self, parts: &mut Parts<'_>) -> Result<TableSnapshot, Error> {
        let table = self.summary.read(parts, &self.spec).await?;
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
            _ => sessions::active(conn, server, &mut self.applications).await?,
        };
        if self.context.options().plans && server.flavor != Flavor::Tidb {
            self.plans.offer_running(&active, &mut self.digests);
        }
        self.samples.add(&active, Dialect::MySql, self.spec.rows_max, Instant::now());
        Ok(())
    }
}
