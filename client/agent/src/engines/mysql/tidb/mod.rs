//! The tables of TiDB's SQL port. TiDB has no Performance Schema; its memory tables are in `information_schema`.

mod catalog;
mod errors;
mod jobs;
mod locks;
mod members;
mod plan;
mod schedule;
mod settings;
mod slow;
mod status;
mod storage;
mod summary;
mod tables;
mod views;
mod windows;

use std::path::PathBuf;

use mysql_async::{Conn, Error};
use unum_host::Program;
use unum_proto::schemas::current;

use self::catalog::Catalog;
use self::jobs::Jobs;
use self::locks::Locks;
pub(crate) use self::members::{MEMBERS_MAX, Member, members};
pub(super) use self::schedule::SAMPLE_INTERVAL;
use self::settings::Settings;
pub(super) use self::settings::check_change;
use self::slow::SlowLog;
use self::status::GlobalStatus;
use self::storage::Storage;
use self::summary::Summary;
use self::views::Views;
use super::session::{Session, error_text, is_refusal, rows};
use crate::engines::unified_log;
use crate::readers::context::Context;
use crate::readers::rows::{Named, text_ref};
use crate::readers::status::{Counters, Names, started_at_us};
use crate::source::Scope;
use crate::source::{Missing, Reading, SourceSpec, URGENT};

/// Start times are computed from uptimes, so they vary this much without a restart.
const START_JITTER_US: u64 = 5_000_000;

const LAST_WINDOW: &str = "statements_summary_history";

/// The state that is kept between polls of one server.
#[derive(Debug)]
pub(super) struct Tidb {
    spec: SourceSpec,
    context: Context,
    slow: SlowLog,
    catalog: Catalog,
    jobs: Jobs,
    locks: Locks,
    storage: Storage,
    status: GlobalStatus,
    /// The table before which this poll checks the storage and the server's start time.
    check_before: Option<&'static str>,
    run: Run,
}

/// The state that ends with the server's process.
#[derive(Debug)]
struct Run {
    started_at_us: Option<i64>,
    views: Views,
    summary: Summary,
    /// The window that was open when [`LAST_WINDOW`] was read.
    window_at_last_read: Option<i64>,
    settings: Settings,
    counters: Counters,
    files: Option<LocalFiles>,
    last_deadlock: u64,
}

/// The server's logs, if they are on this host.
#[derive(Debug, Clone, Default)]
struct LocalFiles {
    log: Option<PathBuf>,
    slow_log: Option<PathBuf>,
}

impl Run {
    fn new(started_at_us: Option<i64>) -> Self {
        let counters = Counters::new(Names::Mysql);
        Self {
            started_at_us,
            views: Views::default(),
            summary: Summary::default(),
            window_at_last_read: None,
            settings: Settings::default(),
            counters,
            files: None,
            last_deadlock: 0,
        }
    }
}

impl Tidb {
    pub(super) fn new(spec: &SourceSpec, program: &Program, context: Context) -> Self {
        Self {
            spec: spec.clone(),
            context,
            slow: SlowLog::new(spec, program),
            catalog: Catalog::default(),
            jobs: Jobs::default(),
            locks: Locks::default(),
            storage: Storage::default(),
            status: GlobalStatus::default(),
            check_before: None,
            run: Run::new(None),
        }
    }

    pub(super) fn connection_lost(&mut self) {
        self.storage.connection_lost();
        (self.status, self.run.views) = Default::default();
    }

    /// Orders a poll's tables. The load in `status` is derived from the statements, so it follows them.
    pub(super) fn begin_poll(&mut self, tables: &mut [&'static str]) {
        self.locks.begin_poll();
        tables.sort_by_key(|table| (!URGENT.contains(table), *table != "statements_summary"));
        self.check_before = tables.iter().find(|table| !URGENT.contains(table)).or(tables.first()).copied();
    }

    /// Tells the runtime when each table is due again.
    pub(super) fn end_poll(&self) {
        let mut periods = Vec::from(schedule::TABLES);
        let catalog_period = self.catalog.period();
        periods.extend(catalog::TABLES.map(|table| (table, catalog_period)));
        if self.run.window_at_last_read.is_some() && self.run.window_at_last_read == self.run.summary.open_window() {
            periods.push((LAST_WINDOW, schedule::UNCHANGED_WINDOW));
        }
        if !self.storage.is_available() {
            // Make the storage-dependent tables due at every poll. Skipping them costs nothing, and they should be read
            // as soon as the storage recovers.
            periods.extend(storage::tables().map(|table| (table, 1)));
        }
        self.context.set_periods(periods.into_iter().collect());
    }

    /// The last known start time. A new connection cannot read it while the storage is down.
    pub(super) fn started_at_us(&self) -> Option<i64> {
        self.run.started_at_us
    }

    /// On a new connection, detects an outage of the storage and a restart. TiDB cannot start without its storage.
    async fn check(&mut self, session: &mut Session) -> Result<(), Error> {
        self.storage.check(&self.spec).await;
        if self.storage.is_available() && session.server.started_at_us.is_none() {
            let variables = self.status.get(&mut session.conn, self.spec.interval).await?;
            let started = variables.get(status::UPTIME).and_then(|seconds| started_at_us(seconds));
            if started.zip(self.run.started_at_us).is_some_and(|(new, old)| new.abs_diff(old) > START_JITTER_US) {
                self.run = Run::new(started);
            }
            (session.server.started_at_us, self.run.started_at_us) = (started, started);
        }
        Ok(())
    }

    /// Returns a table's raw rows, or adds the finished table to the reading. Cancelling the call loses no counts.
    pub(super) async fn read_table(
        &mut self,
        session: &mut Session,
        table: &'static str,
        reading: &mut Reading,
    ) -> Result<Option<Vec<Named>>, Error> {
        if self.check_before == Some(table) {
            self.check(session).await?;
        }
        let Session { conn, server, .. } = session;
        let scope = self.context.spec().scope;
        match table {
            _ if !self.storage.is_available() && storage::tables().any(|name| name == table) => {
                reading.missing.push(storage::missing(table))
            }
            "config" => {
                reading.config = Some(self.run.settings.read(conn, server, scope).await?);
                // Member discovery has no status of its own, so report its errors on the node that represents the
                // cluster.
                if scope == Some(Scope::Cluster)
                    && let Err(why) = members::list(conn, &self.spec).await
                {
                    reading.missing.push(Missing::new(table, format!("cannot list the cluster's members: {why}"), ""));
                }
            }
            "status" => self.read_status(conn, reading).await?,
            "statements_summary" => {
                let Run { summary, views, .. } = &mut self.run;
                reading.tables.push(summary.read(conn, views, &server.user, &self.spec, &self.context).await?);
            }
            "slow_query" => {
                let file = self.files(conn).await?.slow_log;
                match self.slow.read(conn, &mut self.run.views, &self.spec, file).await? {
                    Ok(table) => reading.tables.push(table),
                    Err(missing) => reading.missing.push(missing),
                }
            }
            "database_log" => unified_log::follow(&self.context.clone(), self.files(conn).await?.log, reading),
            "database_events" => {
                if scope != Some(Scope::Server) {
                    match self.storage.is_available() {
                        true => self.jobs.refresh(conn, &self.spec, &self.context).await?,
                        false => reading.missing.push(storage::missing(table)),
                    }
                }
                if scope != Some(Scope::Cluster) {
                    let deadlocks = errors::deadlocks(conn, &mut self.run.last_deadlock).await?;
                    deadlocks.into_iter().for_each(|event| self.context.event(event));
                }
            }
            _ => {
                let Some(schema) = current::table(table) else { return Ok(None) };
                let most = self.spec.rows_max() + 1;
                let found = match table {
                    "lock_waits" => {
                        Some(self.locks.waits(conn, &server.user, &self.storage, most, &mut reading.missing).await?)
                    }
                    "maintenance_progress" => Some(self.jobs.progress(conn, &self.spec, &self.context).await?),
                    _ if catalog::TABLES.contains(&table) => {
                        Some(self.catalog.read(conn, table, &self.spec, &self.context, &mut reading.missing).await?)
                    }
                    "database_errors" => Some(errors::counts(conn, most).await?),
                    _ => tables::read(conn, &mut self.run.views, schema, &self.spec).await?,
                };
                if let Some(complete) = found.as_ref().filter(|rows| rows.len() < most) {
                    self.locks.observe(table, complete);
                }
                if table == LAST_WINDOW {
                    self.run.window_at_last_read = self.run.summary.open_window();
                }
                return Ok(found);
            }
        }
        Ok(None)
    }

    /// The sessions that are running a statement, with their wait class.
    pub(super) async fn active_sessions(&self, conn: &mut Conn) -> Result<Vec<Named>, Error> {
        self.locks.active_sessions(conn).await
    }

    /// TiDB's few status variables, and the load figures that it lacks under MySQL's names.
    async fn read_status(&mut self, conn: &mut Conn, reading: &mut Reading) -> Result<(), Error> {
        let mut variables = status::variables(conn, status::CONNECTIONS).await?;
        variables.extend(self.run.summary.take_load());
        match self.storage.is_available() {
            true => variables.extend(self.status.get(conn, self.spec.period(schedule::GLOBAL_STATUS)).await?),
            false => reading.missing.push(storage::missing("status")),
        }
        reading.tables.push(self.run.counters.table(variables, self.context.servers()));
        Ok(())
    }

    async fn files(&mut self, conn: &mut Conn) -> Result<LocalFiles, Error> {
        if self.run.files.is_none() && self.spec.is_local() {
            let found = match rows(conn, "SELECT @@hostname AS host, @@tidb_config AS config").await {
                // Security enhanced mode hides both variables.
                Err(error) if is_refusal(&error) => {
                    tracing::debug!(why = error_text(&error), "cannot find TiDB's log files");
                    Vec::new()
                }
                found => found?,
            };
            self.run.files = Some(found.first().and_then(LocalFiles::of).unwrap_or_default());
        }
        Ok(self.run.files.clone().unwrap_or_default())
    }
}

impl LocalFiles {
    fn of(row: &Named) -> Option<Self> {
        // A local port may lead to a tunnel or a container, whose paths mean nothing here.
        sysinfo::System::host_name().ok().filter(|own| text_ref(row, "host") == Some(own))?;
        let config: serde_json::Value = serde_json::from_str(text_ref(row, "config")?).ok()?;
        let slow_log = config["log"]["slow-query-file"].as_str().map(PathBuf::from).filter(|path| path.is_absolute());
        Some(Self { log: unified_log::path(&config), slow_log })
    }
}
