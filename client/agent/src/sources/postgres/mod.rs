//! Source for PostgreSQL 12+.
//!
//! Minimum privileges:
//!
//! - `GRANT pg_monitor TO unum`
//! - For `statements_summary`: the `pg_stat_statements` extension in the URL's database
//! - For `SET CONFIG`: superuser, or on 15+ `GRANT ALTER SYSTEM ON PARAMETER … TO unum` and
//!   `GRANT EXECUTE ON FUNCTION pg_reload_conf TO unum`

mod databases;
mod kill;
mod queries;
mod session;
mod settings;
mod slow;
mod url;
mod workload;

use std::time::Instant;

use async_trait::async_trait;
use tokio::sync::Mutex;
use tokio_postgres::Config;
use tokio_postgres::error::SqlState;
use tokio_postgres_rustls::MakeRustlsConnect;
use unum_host::Program;
use unum_host::process::{FoundBy, ProcessFacts};
use unum_proto::schemas;
use unum_sdk::config::{ConfigOutcome, ConfigRequest, ConfigUpdate};

use self::databases::PerDatabase;
use self::session::{MakeTls, Session, told};
use self::slow::SlowQueries;
use self::workload::Extension;
use super::config::{Updated, set_by_update};
use super::digest::Digests;
use super::redact::Dialect;
use super::rows::{Named, text};
use super::samples::Samples;
use super::source::{Missing, Reading, Settled, Source, Wanted};
use super::spec::{SourceSpec, Tls};
use super::statements::Statements;
use super::status::{Counters, Names, Variable};
use super::tls;

/// A server, and how it is read.
#[derive(Debug)]
pub(super) struct Postgres {
    config: Config,
    tls: Option<(Tls, tls::Verify)>,
    spec: SourceSpec,
    /// Locked during a poll or a sample. None before the first poll and after a failure.
    session: Mutex<Option<Session>>,
    memory: Mutex<Memory>,
}

/// What is kept between polls.
#[derive(Debug)]
struct Memory {
    counters: Counters,
    statements: Statements,
    samples: Samples,
    digests: Digests,
    slow: SlowQueries,
    /// When this standby last had no lag.
    caught_up_at: Option<Instant>,
}

impl Postgres {
    pub(super) fn new(spec: &SourceSpec, _program: &Program) -> Result<Self, String> {
        let (mut config, tls) = url::parse(spec)?;
        config.application_name("unum agent").connect_timeout(spec.timeout);
        let memory = Mutex::new(Memory {
            counters: Counters::new(Names::Postgres),
            statements: Statements::default(),
            samples: Samples::default(),
            digests: Digests::new(Dialect::Postgres),
            slow: SlowQueries::default(),
            caught_up_at: None,
        });
        Ok(Self { config, tls, spec: spec.clone(), session: Mutex::new(None), memory })
    }

    /// With the password and the certificates as they are now: they may change.
    async fn open(&self, database: Option<&str>) -> Result<Session, String> {
        let mut config = self.config.clone();
        if let Some(database) = database {
            config.dbname(database);
        }
        if let Some(password) = self.spec.password().await? {
            config.password(password);
        }
        let tls = match self.tls.clone() {
            Some((files, verify)) => {
                let read = tokio::task::spawn_blocking(move || tls::client_config(&files, verify));
                Some(MakeTls(MakeRustlsConnect::new(read.await.map_err(|e| e.to_string())??)))
            }
            None => None,
        };
        Session::open(&config, tls.as_ref(), self.spec.timeout / 2).await
    }

    async fn read_with(&self, session: &Session, wanted: &Wanted) -> Result<Reading, String> {
        let mut reading = Reading { version: Some(session.version.clone()), ..Reading::default() };
        let memory = &mut *self.memory.lock().await;
        let mut per_database = Vec::new();
        for table in wanted.names() {
            let read = match PerDatabase::of(table, session.number, self.spec.rows_max + 1) {
                Some(own) => {
                    let rows = session.rows(&own.sql).await;
                    rows.map(|rows| per_database.push(own.with_rows(rows)))
                }
                None => self.read_table(session, memory, table, &mut reading).await,
            };
            match read {
                Err(error) if error.as_db_error().is_some() => reading.missing.push(missing(table, &error, session)),
                read => read.map_err(|error| told(&error))?,
            }
        }
        if !per_database.is_empty() {
            let databases = session.rows(queries::OTHER_DATABASES).await.map_err(|error| told(&error))?;
            reading.missing.extend(self.add_databases(&mut per_database, &databases).await);
            per_database.into_iter().for_each(|read| self.add(read.table, read.rows, &mut reading));
        }
        if self.spec.is_local() {
            reading.process = ProcessFacts {
                found_by: Some(FoundBy::Child(session.pid, "postgres".into())),
                ..ProcessFacts::default()
            };
        }
        reading.process.started_at_us = session.started_at_us;
        if session.number < 140_000 {
            memory.digests.update(&reading.tables);
            memory.digests.link(&mut reading.tables);
        }
        if wanted.has("session_samples") && memory.samples.is_running() {
            reading.tables.push(memory.samples.table(|schema, statement| memory.digests.find(schema, statement)));
        }
        Ok(reading)
    }
}

#[async_trait]
impl Source for Postgres {
    async fn read(&self, wanted: &Wanted) -> Result<Reading, String> {
        // The connection is put back only on success, so one that was interrupted in a response is never reused.
        let mut slot = self.session.lock().await;
        let session = match slot.take() {
            // Servers close idle connections.
            Some(session) if session.is_open().await => session,
            _ => {
                self.memory.lock().await.counters.restart();
                self.open(None).await?
            }
        };
        let reading = self.read_with(&session, wanted).await?;
        *slot = Some(session);
        Ok(reading)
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

    async fn set(&self, requests: &[ConfigRequest]) -> Vec<Settled> {
        set_by_update(self, requests).await
    }

    async fn update(&self, updates: &[ConfigUpdate]) -> Vec<Updated> {
        match self.open(None).await {
            Ok(session) => {
                let settled = settings::update(self, &session, updates).await;
                // A session that is open may have the old ones.
                *self.session.lock().await = None;
                settled
            }
            Err(why) => vec![ConfigOutcome::Failed(why).into(); updates.len()],
        }
    }
}

impl Postgres {
    fn add(&self, table: &str, rows: Vec<Named>, reading: &mut Reading) {
        if let Some(schema) = schemas::current::table(table) {
            reading.add(schema, rows, Dialect::Postgres, &self.spec);
        }
    }

    /// Adds a server-wide table to the reading.
    async fn read_table(
        &self,
        session: &Session,
        memory: &mut Memory,
        table: &'static str,
        reading: &mut Reading,
    ) -> Result<(), tokio_postgres::Error> {
        let (version, most) = (session.number, self.spec.rows_max + 1);
        if matches!(table, "processlist" | "session_samples" | "maintenance_progress") && !session.sees_all {
            let grant = format!("GRANT pg_monitor TO {};", session.user);
            reading.missing.push(Missing::new(table, "other users' activity is not visible", grant));
        }
        let sql = match table {
            "config" => return settings::read(session).await.map(|entries| reading.config = Some(entries)),
            "status" => return status(session).await.map(|found| reading.tables.push(memory.counters.table(found))),
            "slow_query" => {
                return memory
                    .slow
                    .observe(session, &self.spec)
                    .await
                    .map(|()| reading.tables.push(memory.slow.table()));
            }
            "statements_summary" => return self.read_statements(session, &mut memory.statements, reading).await,
            "session_samples" if !memory.samples.is_running() => {
                return self.sample_with(session, &mut memory.samples).await;
            }
            "processlist" => Some(queries::processlist(version, most)),
            "replication" => Some(queries::REPLICATION.to_owned()),
            "transactions" => Some(queries::transactions(most)),
            "lock_waits" => Some(queries::lock_waits(version, most)),
            "io_stats" => workload::io_stats(version),
            "database_sizes" => Some(workload::DATABASE_SIZES.to_owned()),
            "maintenance_progress" => Some(workload::maintenance_progress(version)),
            _ => None,
        };
        let Some(sql) = sql else { return Ok(()) };
        let mut found = session.rows(&sql).await?;
        match table {
            "replication" => memory.bound_lag(&mut found),
            "lock_waits" | "maintenance_progress" => {
                reading.missing.extend(self.name_relations(table, &mut found).await)
            }
            _ => {}
        }
        self.add(table, found, reading);
        Ok(())
    }

    async fn read_statements(
        &self,
        session: &Session,
        statements: &mut Statements,
        reading: &mut Reading,
    ) -> Result<(), tokio_postgres::Error> {
        let Some(extension) = extension(session).await? else {
            let why = "the extension pg_stat_statements is not installed in this database";
            reading.missing.push(Missing::new("statements_summary", why, "CREATE EXTENSION pg_stat_statements;"));
            return Ok(());
        };
        let totals = session.rows(&extension.totals()).await?;
        let poll = statements.poll(&totals, self.spec.rows_max, Instant::now());
        let details = match poll.filter("s.queryid") {
            Some(filter) => session.rows(&extension.details(&filter)).await?,
            None => Vec::new(),
        };
        let table;
        (table, *statements) = poll.finish(details, Dialect::Postgres, self.spec.redact);
        reading.tables.push(table);
        Ok(())
    }

    async fn sample_with(&self, session: &Session, samples: &mut Samples) -> Result<(), tokio_postgres::Error> {
        samples.begin();
        let sessions = session.rows(&workload::active_sessions(session.number)).await?;
        samples.add(&sessions, Dialect::Postgres, self.spec.rows_max, Instant::now());
        Ok(())
    }
}

async fn extension(session: &Session) -> Result<Option<Extension>, tokio_postgres::Error> {
    let found = session.rows(workload::EXTENSION).await?;
    let extension =
        |row: &Named| Some(Extension { schema: text(row, "schema")?, minor: text(row, "minor")?.parse().ok()? });
    Ok(found.first().and_then(extension))
}

async fn status(session: &Session) -> Result<Vec<Variable>, tokio_postgres::Error> {
    let mut found = session.rows(&queries::status(session.number)).await?;
    if let Some(info) = extension(session).await?.and_then(|extension| extension.info()) {
        match session.rows(&info).await {
            // `statements_summary` fails for the same reason, and reports it.
            Err(error) if error.as_db_error().is_some() => {}
            info => found.extend(info?),
        }
    }
    let variable = |row: &Named| {
        Some(Variable {
            schema: text(row, "schema"),
            name: text(row, "name")?,
            value: text(row, "value").unwrap_or_default(),
        })
    };
    Ok(found.iter().filter_map(variable).collect())
}

/// Why a table is not there, and what mends it.
fn missing(table: &'static str, error: &tokio_postgres::Error, session: &Session) -> Missing {
    let user = &session.user;
    let remedy = match error.code() {
        Some(code)
            if [SqlState::UNDEFINED_COLUMN, SqlState::UNDEFINED_FUNCTION].contains(code)
                && table == "statements_summary" =>
        {
            "ALTER EXTENSION pg_stat_statements UPDATE;".to_owned()
        }
        // It is there, and was not loaded when the server started.
        Some(code) if *code == SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE => {
            "add pg_stat_statements to shared_preload_libraries, and restart the server".to_owned()
        }
        Some(code) if *code == SqlState::INSUFFICIENT_PRIVILEGE => format!("GRANT pg_monitor TO {user};"),
        _ => String::new(),
    };
    Missing::new(table, told(error), remedy)
}

impl Memory {
    /// The age of the last replayed transaction includes idle time, so the lag counts from when the standby last had none.
    fn bound_lag(&mut self, replication: &mut [Named]) {
        let Some(own) = replication.iter_mut().find(|row| text(row, "role").as_deref() == Some("replica")) else {
            return;
        };
        match (text(own, "lag_s").and_then(|lag| lag.parse::<f64>().ok()), self.caught_up_at) {
            (Some(0.0), _) => self.caught_up_at = Some(Instant::now()),
            (lag, Some(at)) => {
                own.push(("lag_s".into(), at.elapsed().as_secs_f64().min(lag.unwrap_or(f64::MAX)).into()))
            }
            _ => {}
        }
    }
}
