//! Reads the server-wide tables on the agent's own connection.

use std::time::Instant;

use tokio_postgres::Error;
use unum_proto::schemas;

use super::gaps::Gap;
use super::locks::Waits;
use super::session::Session;
use super::summary::Extension;
use super::{Memory, Postgres, parts, queries, replication, settings, status, workload};
use crate::readers::redact::Dialect;
use crate::readers::rows::text_ref;
use crate::readers::samples::Samples;
use crate::source::{Reading, SourceSpec};

/// The key in `Failures` for the read of `pg_locks` that `processlist` needs.
const BLOCKERS: &str = "blockers";

impl Postgres {
    /// `waits` is filled by the first table of a poll that reads the lock waits.
    pub(super) async fn read_table(
        &self,
        session: &Session,
        memory: &mut Memory,
        waits: &mut Option<Waits>,
        table: &'static str,
        reading: &mut Reading,
    ) -> Result<(), Error> {
        let most = self.spec.rows_max() + 1;
        match table {
            "processlist" => *waits = self.read_sessions(session, memory, reading).await?,
            "transactions" => {
                self.add(table, session.rows(&queries::transactions(&session.server, most)).await?, reading)
            }
            "lock_waits" => {
                let mut rows = match waits.take() {
                    Some(waits) => waits.table(most),
                    None => Waits::read(session).await?.table(most),
                };
                reading.missing.extend(self.name_relations(table, &mut rows, &mut memory.relations).await);
                self.add(table, rows, reading);
            }
            "session_samples" if !memory.samples.is_running() => self.sample_with(session, &mut memory.samples).await?,
            "config" => {
                let (entries, facts) = settings::read(session).await?;
                (reading.config, reading.facts) = (Some(entries), facts);
                settings::missing_privilege(session).await?.into_iter().for_each(|gap| self.context.unavailable(gap));
            }
            "slow_query" => {
                memory.slow.observe(session, &self.spec).await?;
                reading.tables.push(memory.slow.table());
            }
            "statements_summary" => self.read_statements(session, memory, reading).await?,
            "database_sizes" => {
                let sql = workload::database_sizes(&self.list_databases(session).await?);
                self.add(table, session.rows(&sql).await?, reading);
            }
            "database_events" | "database_log" | "database_errors" | "statement_plans" => {
                self.read_evidence(session, memory, table, reading).await?
            }
            _ => self.read_in_parts(session, memory, table, reading).await?,
        }
        Ok(())
    }

    /// Reads `processlist`, and returns the lock waits unless they could not be read.
    async fn read_sessions(
        &self,
        session: &Session,
        memory: &mut Memory,
        reading: &mut Reading,
    ) -> Result<Option<Waits>, Error> {
        let mut rows = session.rows(&queries::processlist(session.server.number, self.spec.rows_max() + 1)).await?;
        let may_wait = rows.len() > self.spec.rows_max()
            || rows.iter().any(|row| text_ref(row, "wait").is_some_and(|wait| wait.starts_with("Lock: ")));
        let mut waits = (!may_wait).then(Waits::default);
        if may_wait && !memory.failures.is_paused(BLOCKERS, Instant::now()) {
            match Waits::read(session).await {
                Ok(read) => {
                    memory.failures.clear(BLOCKERS);
                    read.mark(&mut rows);
                    waits = Some(read);
                }
                Err(error) => {
                    let gap = Gap::of("processlist", &error, session).ok_or(error)?;
                    memory.failures.record(BLOCKERS, gap, Instant::now());
                }
            }
        }
        self.report(memory.failures.gap(BLOCKERS).filter(|_| may_wait), reading);
        self.add("processlist", rows, reading);
        Ok(waits)
    }

    async fn read_in_parts(
        &self,
        session: &Session,
        memory: &mut Memory,
        table: &'static str,
        reading: &mut Reading,
    ) -> Result<(), Error> {
        let server = &session.server;
        let queries = match table {
            "status" => {
                let info = Extension::find(session).await?.ok().and_then(|extension| extension.info());
                status::queries(server).into_iter().chain(info).collect()
            }
            "replication" => replication::queries(server),
            "replication_topology" => replication::topology_queries(server),
            "io_stats" => Vec::from_iter(workload::io_stats(server.number)),
            "maintenance_progress" => vec![workload::maintenance_progress(server)],
            _ => return Ok(()),
        };
        // A slow query can run twice: first in a union with the others, and then alone.
        let (rows, gaps) = parts::read(session, &mut memory.failures, table, &queries, self.spec.timeout / 5).await?;
        self.report(gaps, reading);
        let Some(mut rows) = rows else { return Ok(()) };
        match table {
            "status" => {
                let mut variables = memory.database_counters.variables(&rows);
                variables.push(("writes.logged_errors".to_owned(), self.context.failed_writes().to_string()).into());
                if let Some(rate) = memory.writes_per_second.take() {
                    variables.push(("writes.completed_per_second".to_owned(), format!("{rate:.3}")).into());
                }
                reading.tables.push(memory.counters.table(variables, self.context.servers()));
                return Ok(());
            }
            "replication" if server.is_standby => memory.standby.bound_lag(&mut rows),
            "replication" => {
                memory.copies.mark_failing(&mut rows, Instant::now());
                // Redaction would drop `error`, which has only the agent's own words here.
                let spec = SourceSpec { redact: false, ..self.spec.clone() };
                if let Some(schema) = schemas::current::table(table) {
                    reading.add(schema, rows, Dialect::Postgres, &spec);
                }
                return Ok(());
            }
            "replication_topology" => rows = memory.standby.topology(rows, server),
            "maintenance_progress" => {
                reading.missing.extend(self.name_relations(table, &mut rows, &mut memory.relations).await)
            }
            _ => {}
        }
        self.add(table, rows, reading);
        Ok(())
    }

    /// The runtime builds these tables from events and the log.
    async fn read_evidence(
        &self,
        session: &Session,
        memory: &mut Memory,
        table: &'static str,
        reading: &mut Reading,
    ) -> Result<(), Error> {
        // Only deadlock events need the log.
        let is_events = table == "database_events";
        if is_events && let Some(crash) = memory.crashes.observe(session).await? {
            self.context.event(crash);
        }
        let missing = memory.log.follow(table, session, &self.context, self.is_local(&session.server)).await?;
        let gap = if self.context.is_requested(table) { Gap::Missing } else { Gap::Unavailable };
        self.report(missing.filter(|_| !is_events).map(gap), reading);
        Ok(())
    }

    async fn read_statements(
        &self,
        session: &Session,
        memory: &mut Memory,
        reading: &mut Reading,
    ) -> Result<(), Error> {
        let extension = match Extension::find(session).await? {
            Ok(extension) => extension,
            Err(missing) => {
                reading.missing.push(missing);
                return Ok(());
            }
        };
        let collector_user = self.context.spec().collector_user();
        let (table, gap) =
            memory.summary.read(session, &extension, &mut memory.failures, &self.spec, collector_user).await?;
        self.report(gap, reading);
        reading.tables.push(table);
        if !session.server.has_query_ids() {
            memory.digests.update(&reading.tables);
        }
        Ok(())
    }

    pub(super) async fn sample_with(&self, session: &Session, samples: &mut Samples) -> Result<(), Error> {
        samples.begin();
        let sessions = session.rows(&workload::active_sessions(&session.server)).await?;
        samples.add(&sessions, Dialect::Postgres, self.spec.rows_max(), Instant::now());
        Ok(())
    }
}
