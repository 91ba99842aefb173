//! The tables of TiDB's SQL port. TiDB has no Performance Schema; its memory tables are in `information_schema`.

mod errors;
mod jobs;
mod locks;
mod members;
mod plan;
mod settings;
mod slow;
mod summary;
mod tables;
mod views;
mod windows;

use std::collections::BTreeMap;
use std::path::PathBuf;

use mysql_async::{Conn, Error};
use unum_host::Program;
use unum_proto::schemas::current;

use self::jobs::Jobs;
use self::locks::Locks;
pub(crate) use self::members::{MEMBERS_MAX, Member, members};
pub(super) use self::settings::check_change;
use self::slow::SlowLog;
use self::summary::Summary;
use self::views::Views;
use super::session::{Session, error_text, is_refusal, rows};
use crate::sources::context::{Context, Scope};
use crate::sources::rows::{Named, text, text_ref};
use crate::sources::source::{Missing, Reading};
use crate::sources::spec::SourceSpec;
use crate::sources::status::{Counters, Names};
use crate::sources::unified_log;

/// Start times are computed from uptimes, so they vary this much without a restart.
const START_JITTER_US: u64 = 5_000_000;

/// The state that is kept between polls of one server.
#[derive(Debug)]
pub(super) struct Tidb {
    spec: SourceSpec,
    context: Context,
    slow: SlowLog,
    jobs: Jobs,
    locks: Locks,
    run: Run,
}

/// The state that ends with the server's process.
#[derive(Debug)]
struct Run {
    started_at_us: Option<i64>,
    views: Views,
    summary: Summary,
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
            counters,
            files: None,
            last_deadlock: 0,
        }
    }
}

impl Tidb {
    pub(super) fn new(spec: &SourceSpec, program: &Program, context: Context) -> Self {
        let (slow, jobs, locks) = (SlowLog::new(spec, program), Jobs::default(), Locks::default());
        Self { spec: spec.clone(), context, slow, jobs, locks, run: Run::new(None) }
    }

    /// Returns a table's raw rows, or adds the finished table to the reading. Cancelling the call loses no counts.
    pub(super) async fn read_table(
        &mut self,
        session: &mut Session,
        table: &'static str,
        reading: &mut Reading,
    ) -> Result<Option<Vec<Named>>, Error> {
        let Session { conn, server, .. } = session;
        if server.started_at_us.unwrap_or(0).abs_diff(self.run.started_at_us.unwrap_or(0)) > START_JITTER_US {
            self.run = Run::new(server.started_at_us);
        }
        let scope = self.context.options().scope;
        match table {
            "config" => {
                reading.config = Some(settings::read(conn, server, scope).await?);
                // Discovery has no status of its own, so the cluster's node shows what makes it fail.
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
                    self.jobs.refresh(conn, &self.context).await?;
                }
                if scope != Some(Scope::Cluster) {
                    let deadlocks = errors::deadlocks(conn, &mut self.run.last_deadlock).await?;
                    deadlocks.into_iter().for_each(|event| self.context.event(event));
                }
            }
            _ => {
                let Some(schema) = current::table(table) else { return Ok(None) };
                let most = self.spec.rows_max + 1;
                let found = match table {
                    "lock_waits" => Some(self.locks.waits(conn, &server.user, most, &mut reading.missing).await?),
                    "maintenance_progress" => Some(self.jobs.progress(conn, &self.context).await?),
                    "database_errors" => Some(errors::counts(conn, most).await?),
                    _ => tables::read(conn, &mut self.run.views, schema, most).await?,
                };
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
        let sessions =
            "SELECT 'Threads_connected' AS variable_name, COUNT(*) AS value FROM information_schema.PROCESSLIST";
        let found = [rows(conn, "SHOW GLOBAL STATUS").await?, rows(conn, sessions).await?].concat();
        let pair = |row: &Named| Some((text(row, "variable_name")?, text(row, "value").unwrap_or_default()));
        let variables: BTreeMap<_, _> =
            self.run.summary.take_load().into_iter().chain(found.iter().filter_map(pair)).collect();
        reading.tables.push(self.run.counters.table(variables));
        Ok(())
    }

    async fn files(&mut self, conn: &mut Conn) -> Result<LocalFiles, Error> {
        if self.run.files.is_none() && self.context.options().is_local(&self.spec) {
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
