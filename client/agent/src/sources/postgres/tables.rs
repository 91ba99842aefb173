//! Reads the server-wide tables on the agent's own connection.

use std::time::Instant;

use tokio_postgres::Error;
use unum_sdk::DiagnosticCode;

use super::gaps::Gap;
use super::session::Session;
use super::workload::Extension;
use super::{Memory, Postgres, queries, replication, settings, status, workload};
use crate::sources::redact::Dialect;
use crate::sources::rows::{Named, text};
use crate::sources::samples::Samples;
use crate::sources::source::{Missing, Reading};

impl Postgres {
    pub(super) async fn read_table(
        &self,
        session: &Session,
        memory: &mut Memory,
        table: &'static str,
        reading: &mut Reading,
    ) -> Result<(), Error> {
        let (version, most) = (session.server.number, self.spec.rows_max + 1);
        match table {
            "processlist" => self.add(table, session.rows(&queries::processlist(version, most)).await?, reading),
            "transactions" => self.add(table, session.rows(&queries::transactions(most)).await?, reading),
            "lock_waits" => {
                let mut rows = session.rows(&queries::lock_waits(version, most)).await?;
                reading.missing.extend(self.name_relations(table, &mut rows).await);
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
                let info = extension(session).await?.and_then(|extension| extension.info());
                status::queries(server).into_iter().chain(info).collect()
            }
            "replication" => replication::queries(server),
            "replication_topology" => replication::topology_queries(server),
            "io_stats" => Vec::from_iter(workload::io_stats(server.number)),
            "maintenance_progress" => vec![workload::maintenance_progress(server.number)],
            _ => return Ok(()),
        };
        // A slow query can run twice: first in a union with the others, and then alone.
        let (rows, gaps) = memory.parts.read(session, table, &queries, self.spec.timeout / 5).await?;
        self.report(gaps, reading);
        let Some(mut rows) = rows else { return Ok(()) };
        match table {
            "status" => {
                reading.tables.push(memory.counters.table(memory.database_counters.variables(&rows)));
                return Ok(());
            }
            "replication" => memory.standby.bound_lag(&mut rows),
            "replication_topology" => rows = memory.standby.topology(rows, server),
            "maintenance_progress" => reading.missing.extend(self.name_relations(table, &mut rows).await),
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
        let Some(extension) = extension(session).await? else {
            let why = "the extension pg_stat_statements is not installed in this database";
            let place = if session.server.is_standby { "on the primary, run " } else { "" };
            let missing =
                Missing::new("statements_summary", why, format!("{place}CREATE EXTENSION pg_stat_statements;"));
            reading.missing.push(missing.with_code(DiagnosticCode::MissingExtension));
            return Ok(());
        };
        let totals = session.rows(&extension.totals()).await?;
        let poll = memory.statements.poll(&totals, self.spec.rows_max, Instant::now());
        let details = match poll.filter("s.queryid") {
            Some(filter) => session.rows(&extension.details(&filter)).await?,
            None => Vec::new(),
        };
        let table;
        (table, memory.statements) = poll.finish(details, Dialect::Postgres, self.spec.redact);
        reading.tables.push(table);
        if !session.server.has_query_ids() {
            memory.digests.update(&reading.tables);
        }
        Ok(())
    }

    pub(super) async fn sample_with(&self, session: &Session, samples: &mut Samples) -> Result<(), Error> {
        samples.begin();
        let sessions = session.rows(&workload::active_sessions(session.server.number)).await?;
        samples.add(&sessions, Dialect::Postgres, self.spec.rows_max, Instant::now());
        Ok(())
    }
}

async fn extension(session: &Session) -> Result<Option<Extension>, Error> {
    let found = session.rows(workload::EXTENSION).await?;
    let extension =
        |row: &Named| Some(Extension { schema: text(row, "schema")?, minor: text(row, "minor")?.parse().ok()? });
    Ok(found.first().and_then(extension))
}
