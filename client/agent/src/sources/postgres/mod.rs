//! Source for PostgreSQL 12+.
//!
//! Minimum privileges:
//!
//! - `GRANT pg_monitor TO unum`
//! - For `statements_summary`: the `pg_stat_statements` extension in the URL's database
//! - For `SET CONFIG`: superuser, or on 15+ `GRANT ALTER SYSTEM ON PARAMETER … TO unum` and
//!   `GRANT EXECUTE ON FUNCTION pg_reload_conf TO unum`
//!
//! PostgreSQL has no slow query table, so the source reports queries that it saw running for at least `SLOW`, with the
//! observed duration.

mod databases;
mod kill;
mod queries;
mod session;
mod settings;
mod url;

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use tokio::sync::Mutex;
use tokio_postgres::Config;
use tokio_postgres::error::SqlState;
use tokio_postgres_rustls::MakeRustlsConnect;
use unum_host::Program;
use unum_host::process::{FoundBy, ProcessFacts};
use unum_proto::model::{Row, TableSnapshot};
use unum_proto::schemas;
use unum_sdk::config::ConfigRequest;

use self::session::{MakeTls, Session, limited, rows, told};
use super::redact::{self, Dialect};
use super::rows::{Named, Rows, text};
use super::source::{Missing, Reading, Settled, Source, Wanted, cut};
use super::spec::{SourceSpec, Tls};
use super::status::Counters;
use super::tls;

/// How long a statement runs before it is a slow query.
const SLOW: Duration = Duration::from_secs(1);

/// A server, and how it is read.
#[derive(Debug)]
pub(super) struct Postgres {
    config: Config,
    tls: Option<(Tls, tls::Verify)>,
    spec: SourceSpec,
    /// None before the first reading, after one that failed, and while one runs.
    session: Mutex<Option<Session>>,
    memory: Mutex<Memory>,
}

/// What is since the last readings.
#[derive(Debug, Default)]
struct Memory {
    counters: Counters,
    /// Slow statements that ran the last time, by session and begin.
    running: BTreeMap<String, Row>,
    /// Those that have ended.
    ended: VecDeque<Row>,
    /// When this standby last had no lag.
    caught_up_at: Option<Instant>,
}

impl Postgres {
    pub(super) fn new(spec: &SourceSpec, _program: &Program) -> Result<Self, String> {
        let (mut config, tls) = url::parse(spec)?;
        config.application_name("unum agent").connect_timeout(spec.timeout);
        Ok(Self { config, tls, spec: spec.clone(), session: Mutex::new(None), memory: Mutex::default() })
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
        Session::open(&config, tls.as_ref()).await
    }

    async fn read_with(&self, session: &Session, wanted: &Wanted) -> Result<Reading, String> {
        let mut reading = Reading { version: Some(session.version.clone()), ..Reading::default() };
        for table in wanted.names() {
            self.read_table(session, table, &mut reading).await?;
        }
        if self.spec.is_local() {
            reading.process = ProcessFacts {
                found_by: Some(FoundBy::Child(session.pid, "postgres".into())),
                ..ProcessFacts::default()
            };
        }
        reading.process.started_at_us = session.started_at_us;
        if session.number < 140_000 {
            super::digest::link(&mut reading, Dialect::Postgres);
        }
        Ok(reading)
    }
}

#[async_trait]
impl Source for Postgres {
    async fn read(&self, wanted: &Wanted) -> Result<Reading, String> {
        let open = self.session.lock().await.take();
        if let Some(session) = open {
            // Servers close what is idle.
            if session.client.check_connection().await.is_ok() {
                let reading = self.read_with(&session, wanted).await?;
                *self.session.lock().await = Some(session);
                return Ok(reading);
            }
        }
        let session = self.open(None).await?;
        let reading = self.read_with(&session, wanted).await?;
        *self.session.lock().await = Some(session);
        Ok(reading)
    }

    async fn set(&self, requests: &[ConfigRequest]) -> Vec<Settled> {
        match self.open(None).await {
            Ok(session) => {
                let settled = settings::set(&session, requests).await;
                // A session that is open may have the old ones.
                *self.session.lock().await = None;
                settled
            }
            Err(why) => Settled::failed(&why, requests.len()),
        }
    }
}

impl Postgres {
    /// The rows of a table that needs no history. Adds what they lack to `missing`.
    async fn query(
        &self,
        session: &Session,
        table: &str,
        missing: &mut Vec<Missing>,
    ) -> Result<Vec<Named>, tokio_postgres::Error> {
        let Session { client, number: version, .. } = session;
        let most = self.spec.rows_max + 1;
        let sql = match table {
            "processlist" => queries::processlist(*version, most),
            "statements_summary" => {
                let schema = rows(client, queries::EXTENSION).await?.first().and_then(|row| text(row, "schema"));
                queries::digests(*version, schema.as_deref().unwrap_or("public"), most)
            }
            "replication" => queries::REPLICATION.to_owned(),
            "transactions" => queries::transactions(most),
            "lock_waits" => queries::lock_waits(*version, most),
            "table_sizes" => format!("{} LIMIT {most}", queries::TABLE_SIZES),
            _ => return Ok(Vec::new()),
        };
        let mut found = limited(client, &sql, self.spec.timeout / 2).await?;
        match table {
            "replication" => self.memory.lock().await.bound_lag(&mut found),
            "lock_waits" => missing.extend(self.name_relations(&mut found).await),
            "table_sizes" => {
                let databases = rows(client, queries::OTHER_DATABASES).await?;
                missing.extend(self.add_table_sizes(&mut found, &databases).await);
            }
            _ => {}
        }
        Ok(found)
    }

    /// One table into the reading, or why not. An error is of the connection: there is no next table.
    async fn read_table(&self, session: &Session, table: &'static str, reading: &mut Reading) -> Result<(), String> {
        let client = &session.client;
        let read = match table {
            "config" => settings::read(client).await.map(|entries| reading.config = Some(entries)),
            "status" => {
                let found = rows(client, &queries::status(session.number)).await;
                let counters = &mut self.memory.lock().await.counters;
                found.map(|rows| reading.tables.push(counters.of_rows(rows)))
            }
            "slow_query" => {
                let found = rows(client, &queries::slow(session.number, SLOW, self.spec.rows_max)).await;
                let mut memory = self.memory.lock().await;
                found.map(|rows| reading.tables.push(memory.slow(rows, &self.spec)))
            }
            _ => self.query(session, table, &mut reading.missing).await.map(|found| {
                let Some(schema) = schemas::ALL.iter().find(|schema| schema.name == table) else { return };
                let mut table = Rows::of(schema);
                found
                    .into_iter()
                    .map(|row| redact::row(row, Dialect::Postgres, self.spec.redact))
                    .for_each(|row| table.add_named(&row));
                let mut table = table.snapshot();
                reading.missing.extend(cut(&mut table, self.spec.rows_max));
                reading.tables.push(table);
            }),
        };
        if table == "processlist" && !session.sees_all {
            let grant = format!("GRANT pg_monitor TO {};", session.user);
            reading.missing.push(Missing::new(table, "other users' activity is not visible", grant));
        }
        match read {
            Err(error) if error.as_db_error().is_some() => {
                reading.missing.push(missing(table, &error, session));
                Ok(())
            }
            read => read.map_err(|error| told(&error)),
        }
    }
}

/// Why a table is not there, and what mends it.
fn missing(table: &'static str, error: &tokio_postgres::Error, session: &Session) -> Missing {
    let user = &session.user;
    let remedy = match error.code() {
        Some(code) if *code == SqlState::UNDEFINED_TABLE && table == "statements_summary" => {
            "CREATE EXTENSION pg_stat_statements;".to_owned()
        }
        Some(code) if *code == SqlState::UNDEFINED_COLUMN && table == "statements_summary" => {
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

    /// The slow queries that were seen: those that run still, and the last that have ended.
    fn slow(&mut self, running: Vec<Named>, spec: &SourceSpec) -> TableSnapshot {
        let mut now = BTreeMap::new();
        for row in running {
            let key =
                row.iter().find(|(name, _)| name == "key").map(|(_, value)| format!("{value:?}")).unwrap_or_default();
            let mut made = Rows::of(&schemas::slow_query::TABLE);
            made.add_named(&redact::row(row, Dialect::Postgres, spec.redact));
            now.extend(made.into_rows().pop().map(|row| (key, row)));
        }
        let before = std::mem::take(&mut self.running);
        self.ended.extend(before.into_iter().filter(|(key, _)| !now.contains_key(key)).map(|(_, row)| row));
        let over = self.ended.len().saturating_sub(spec.rows_max);
        self.ended.drain(..over);
        self.running = now;
        let rows = self.ended.iter().chain(self.running.values()).cloned().collect();
        Rows::with(&schemas::slow_query::TABLE, rows).snapshot()
    }
}
