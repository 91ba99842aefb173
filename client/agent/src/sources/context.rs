//! What a source shares with the runtime besides the result of a poll: options, progress and evidence.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use serde::Deserialize;
use unum_host::Program;
use unum_proto::model::TableSnapshot;
use unum_proto::schemas::evidence::{ERRORS, EVENTS, LOG, PLANS};

use super::evidence::{Event, Evidence, LogEntry, Plan};
use super::logs::{LogFile, LogFormat, Record};
use super::source::{Missing, Reading, TableSelection};
use super::spec::SourceSpec;
use crate::parsers::Columns;

/// The time limit for reading a local server's configuration files or log.
const FILES_TIMEOUT: Duration = Duration::from_secs(3);

/// Source options that cannot be added to [`SourceSpec`], because that struct is already part of the released API.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Options {
    /// The database's log file, or a directory of them.
    pub error_log: Option<PathBuf>,
    /// Whether to collect execution plans.
    pub plans: bool,
    /// The declared columns of a command or file source.
    pub schema: Option<Columns>,
    pub scope: Option<Scope>,
    /// Patterns of the PostgreSQL databases to which the agent does not connect.
    pub exclude_databases: Vec<String>,
    /// Overrides whether the database runs on this host, for misleading addresses such as that of a tunnel.
    pub local: Option<bool>,
    /// An earlier release whose rows a PostgreSQL source publishes in `table_sizes` and `sequence_usage`.
    pub compatibility: Option<Release>,
    /// The trusted PostgreSQL schemas in which the agent's queries look up names. Empty means only `pg_catalog`.
    pub search_path: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
pub(crate) enum Release {
    #[serde(rename = "0.2")]
    V0_2,
}

impl Options {
    /// Whether the database's processes and files are on this host.
    pub(crate) fn is_local(&self, spec: &SourceSpec) -> bool {
        self.local.unwrap_or_else(|| spec.is_local())
    }

    pub(crate) fn excludes(&self, database: &str) -> bool {
        self.exclude_databases.iter().any(|pattern| super::metrics::matches(pattern, database))
    }
}

/// Whether a source describes one member of a TiDB cluster or the whole cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Scope {
    Server,
    Cluster,
}

/// The finished part of a poll. It survives the poll's cancellation.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    pub reading: Reading,
    /// The tables that the poll has started to read, in order, each with its start time.
    pub begun: Vec<(&'static str, Instant)>,
}

tokio::task_local! {
    /// Marks a task that is running a regular poll. Set by [`Context::observe`].
    static OBSERVED: ();
}

#[derive(Debug, Clone)]
pub(crate) struct Context(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    options: Options,
    /// The source's `tables` option.
    named: Vec<String>,
    state: Mutex<State>,
    log_file: tokio::sync::Mutex<Option<LogFile>>,
    /// Held by the thread that runs [`Context::read_files`].
    reading_files: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Debug)]
struct State {
    progress: Progress,
    evidence: Evidence,
    log: Option<(PathBuf, &'static LogFormat)>,
    /// The tables that have been built at least once from the collected log entries, events and plans.
    published: BTreeSet<&'static str>,
    unavailable: BTreeMap<&'static str, Vec<Missing>>,
    periods: BTreeMap<&'static str, u32>,
}

/// The methods that a source calls.
impl Context {
    pub(crate) fn new(spec: &SourceSpec, options: Options) -> Self {
        let state = Mutex::new(State {
            progress: Progress::default(),
            evidence: Evidence::new(spec, options.plans),
            log: None,
            published: BTreeSet::new(),
            unavailable: BTreeMap::new(),
            periods: BTreeMap::new(),
        });
        let named = spec.tables.clone().unwrap_or_default();
        Self(Arc::new(Shared {
            options,
            named,
            state,
            log_file: tokio::sync::Mutex::default(),
            reading_files: Arc::default(),
        }))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // A source's panic fails only its poll.
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn options(&self) -> &Options {
        &self.0.options
    }

    /// Whether the configuration asks for this table explicitly.
    pub(crate) fn is_requested(&self, table: &str) -> bool {
        self.0.named.iter().any(|name| name == table)
            || (table == PLANS.name && self.options().plans)
            || ([LOG.name, ERRORS.name].contains(&table) && self.options().error_log.is_some())
    }

    /// Records that the poll is starting to read `table`, and moves the finished tables from `reading` to the runtime,
    /// which may publish them immediately.
    pub(crate) fn begin(&self, table: &'static str, reading: &mut Reading) {
        if OBSERVED.try_with(|()| ()).is_ok() {
            let progress = &mut self.state().progress;
            progress.begun.push((table, Instant::now()));
            progress.reading.append(reading);
        }
    }

    /// Records an event. Repeating it changes only its duration.
    pub(crate) fn event(&self, event: Event) {
        self.state().evidence.add_event(event);
    }

    /// Records an entry of a log that the source reads itself.
    pub(crate) fn log(&self, entry: LogEntry, format: &LogFormat) {
        self.state().evidence.add(Record::Log(entry), format, false);
    }

    pub(crate) fn plan(&self, plan: Plan) {
        self.state().evidence.add_plan(plan);
    }

    /// Whether [`Self::plan`] would need this plan's text.
    pub(crate) fn would_store(&self, plan: &Plan) -> bool {
        self.state().evidence.would_store(plan)
    }

    /// Overrides how often tables are read, in poll intervals.
    pub(crate) fn set_periods(&self, periods: BTreeMap<&'static str, u32>) {
        self.state().periods = periods;
    }

    /// Sets the log file or directory that is read after each poll, even while the database is down.
    pub(crate) fn follow(&self, path: PathBuf, format: &'static LogFormat) {
        self.state().log = Some((path, format));
    }

    /// The log file or directory that is followed.
    pub(crate) fn log_path(&self) -> Option<PathBuf> {
        self.state().log.as_ref().map(|(path, _)| path.clone())
    }

    /// Runs a blocking read of the server's files. Returns `None` if it does not finish in time. A hung mount holds at
    /// most one thread per source.
    pub(crate) async fn read_files<T: Send + 'static>(&self, read: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        let turn = Arc::clone(&self.0.reading_files);
        let run = async move {
            let turn = turn.lock_owned().await;
            let thread = tokio::task::spawn_blocking(move || {
                let result = read();
                drop(turn);
                result
            });
            thread.await.ok()
        };
        tokio::time::timeout(FILES_TIMEOUT, run).await.ok().flatten()
    }

    /// Sets the time zone of the log.
    pub(crate) fn set_utc_offset(&self, seconds: i32) {
        self.state().evidence.utc_offset_s = Some(seconds);
    }

    /// Reports optional data as missing if the configuration asks for it, and otherwise as unavailable.
    pub(crate) fn lacks(&self, missing: Missing, reading: &mut Reading) {
        if self.is_requested(missing.table) { reading.missing.push(missing) } else { self.unavailable(missing) }
    }

    /// Reports optional data that the server does not provide, until the table's next poll. The source stays `ok`.
    pub(crate) fn unavailable(&self, missing: Missing) {
        let mut state = self.state();
        let known = state.unavailable.entry(missing.table).or_default();
        if !known.contains(&missing) {
            known.push(missing);
        }
    }
}

/// The methods that the runtime calls.
impl Context {
    /// The tables that are due, given when each was last read.
    pub(crate) fn due(
        &self,
        tables: &TableSelection,
        read_at: &BTreeMap<&'static str, Instant>,
        spec: &SourceSpec,
    ) -> TableSelection {
        let (by_default, state) = (tables.due(read_at), self.state());
        tables.clone().without(|table| match state.periods.get(table) {
            Some(polls) => !spec.is_due(read_at.get(table).copied(), *polls),
            None => !by_default.has(table),
        })
    }

    /// Runs `poll` and returns its result with the progress that `begin` recorded. In other reads of the source, such
    /// as for `SET CONFIG`, `begin` leaves the tables in the caller's `Reading`.
    pub(crate) async fn observe<T>(&self, wanted: &TableSelection, poll: impl Future<Output = T>) -> (T, Progress) {
        self.state().unavailable.retain(|table, _| !wanted.has(table));
        let result = OBSERVED.scope((), poll).await;
        (result, std::mem::take(&mut self.state().progress))
    }

    /// The tables that the running poll has finished, except those already `published`.
    pub(crate) fn finished_tables(&self, published: &[TableSnapshot]) -> Vec<TableSnapshot> {
        self.state().progress.reading.tables.iter().filter(|table| !published.contains(table)).cloned().collect()
    }

    pub(crate) fn unavailable_data(&self) -> Vec<Missing> {
        self.state().unavailable.values().flatten().cloned().collect()
    }

    /// Reads the log file, and adds the tables built from log entries, events and plans to `reading`. If `is_complete`
    /// is false, adds only the tables that do not depend on the database.
    pub(crate) async fn add_evidence(
        &self,
        program: &Program,
        wanted: &TableSelection,
        is_complete: bool,
        reading: &mut Reading,
    ) {
        let mut tables = vec![EVENTS.name];
        tables.extend(is_complete.then_some(PLANS.name));
        let log = self.state().log.clone();
        match log.filter(|_| [LOG, ERRORS, EVENTS, PLANS].iter().any(|table| wanted.has(table.name))) {
            Some((path, format)) => {
                // The server may have stopped writing to a file that was found earlier.
                let lost =
                    self.unavailable_data().iter().chain(&reading.missing).find(|gap| gap.table == LOG.name).cloned();
                let (is_read, problem) = match lost.filter(|_| self.options().error_log.is_none()) {
                    Some(lost) => (false, Some(lost)),
                    None => self.read_log(program, path, format).await,
                };
                let filled = [LOG.name].into_iter().chain(format.counts_errors.then_some(ERRORS.name));
                for table in filled.filter(|table| wanted.has(table)) {
                    tables.extend(is_read.then_some(table));
                    let Some(missing) = problem.clone().map(|problem| Missing { table, ..problem }) else { continue };
                    if reading.missing.contains(&missing) {
                        continue;
                    }
                    let has_stale_rows = !is_read && self.state().published.contains(table);
                    if has_stale_rows { reading.missing.push(missing) } else { self.lacks(missing, reading) }
                }
            }
            None if is_complete && !reading.lacks(LOG.name) && self.state().evidence.has_log() => tables.push(LOG.name),
            None => {}
        }
        let mut state = self.state();
        tables.retain(|table| wanted.has(table) && !reading.has(table));
        reading.tables.extend(tables.iter().filter_map(|table| state.evidence.table(table)));
        state.published.extend(tables);
    }

    /// Returns whether the log was read, and what is missing from it.
    async fn read_log(&self, program: &Program, path: PathBuf, format: &'static LogFormat) -> (bool, Option<Missing>) {
        let mut slot = self.0.log_file.lock().await;
        slot.take_if(|file| !file.is(&path, format));
        let file = slot.get_or_insert_with(|| LogFile::new(program, path, format));
        match file.read(|record, is_backlog| self.state().evidence.add(record, format, is_backlog)).await {
            Ok(()) => (true, file.gap()),
            Err(why) => {
                let remedy = "error_log sets the path, and docs/EVIDENCE.md lists the server's log settings";
                (false, Some(Missing::new(LOG.name, why, remedy)))
            }
        }
    }
}
