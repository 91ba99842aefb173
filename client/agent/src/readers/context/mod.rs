//! What a source shares with the runtime besides the result of a poll: options, progress and evidence.

mod log;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use unum_host::Program;
use unum_proto::model::TableSnapshot;
use unum_proto::schemas::evidence::{ERRORS, EVENTS, LOG, PLANS};

use self::log::{Following, KnownLogs};
use super::evidence::{Event, Evidence, LogEntry, Plan};
use super::identity::Servers;
use super::logs::{LogFormat, Logging, Record};
use super::redact::Catalog;
use super::rows::{Named, text_ref};
use crate::source::{Missing, Reading, SourceSpec, TableSelection};

/// The time limit for reading a local server's configuration files or log.
const FILES_TIMEOUT: Duration = Duration::from_secs(3);

/// After a poll, the log is read for up to half of the source's interval, or for this time if that is longer.
const LOG_TIME_MIN: Duration = Duration::from_secs(2);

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
    logging: &'static Logging,
    spec: SourceSpec,
    /// A directory that only this source uses. It may not exist yet.
    state_dir: Option<PathBuf>,
    state: Mutex<State>,
    servers: Servers,
    following: tokio::sync::Mutex<Following>,
    /// The configuration for which a saved log position is valid.
    log_owner: String,
    log_time_max: Duration,
    /// Held by the thread that runs [`Context::read_files`].
    reading_files: Arc<tokio::sync::Mutex<()>>,
    /// Held by the thread that uses the state directory, which must not wait for the server's files.
    using_state_dir: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Debug)]
struct State {
    progress: Progress,
    evidence: Evidence,
    logs: KnownLogs,
    collector_queries: super::collector::Queries,
    /// The tables that have been built at least once from the collected log entries, events and plans.
    published: BTreeSet<&'static str>,
    unavailable: BTreeMap<&'static str, Vec<Missing>>,
    periods: BTreeMap<&'static str, u32>,
    /// The number of objects that a table has never read, and whether the last poll has changed it.
    backlogs: BTreeMap<&'static str, (usize, bool)>,
}

/// Runs `work` on a thread that holds `turn`. Returns `None` if it does not finish in time.
async fn run_blocking<T: Send + 'static>(
    turn: &Arc<tokio::sync::Mutex<()>>,
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let turn = Arc::clone(turn);
    let run = async move {
        let turn = turn.lock_owned().await;
        let thread = tokio::task::spawn_blocking(move || {
            let result = work();
            drop(turn);
            result
        });
        thread.await.ok()
    };
    tokio::time::timeout(FILES_TIMEOUT, run).await.ok().flatten()
}

/// The methods that a source calls.
impl Context {
    pub(crate) fn new(spec: &SourceSpec, state_dir: Option<PathBuf>, logging: &'static Logging) -> Self {
        let mut evidence = Evidence::new(spec, logging.dialect, spec.plans);
        evidence.redacts_logs = spec.redact_logs.unwrap_or(spec.redact);
        evidence.collector_user = spec.collector_user().map(str::to_owned);
        let state = Mutex::new(State {
            progress: Progress::default(),
            evidence,
            logs: KnownLogs::default(),
            collector_queries: super::collector::Queries::default(),
            published: BTreeSet::new(),
            backlogs: BTreeMap::new(),
            unavailable: BTreeMap::new(),
            periods: BTreeMap::new(),
        });
        let log_owner = format!("{:?}", (spec.address(), spec.local, &spec.error_log, &spec.journal_unit));
        Self(Arc::new(Shared {
            logging,
            spec: spec.clone(),
            state_dir,
            state,
            servers: Servers::default(),
            following: tokio::sync::Mutex::default(),
            log_owner,
            log_time_max: (spec.interval / 2).max(LOG_TIME_MIN),
            reading_files: Arc::default(),
            using_state_dir: Arc::default(),
        }))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // A source's panic fails only its poll.
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn spec(&self) -> &SourceSpec {
        &self.0.spec
    }

    /// The servers that have answered at the source's address.
    pub(crate) fn servers(&self) -> &Servers {
        &self.0.servers
    }

    /// Whether the configuration asks for this table explicitly.
    pub(crate) fn is_requested(&self, table: &str) -> bool {
        self.0.spec.tables.iter().flatten().any(|name| name == table)
            || (table == PLANS.name && self.spec().plans)
            || ([LOG.name, ERRORS.name].contains(&table) && self.spec().names_log())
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

    /// The number of failed writes that the log has reported.
    pub(crate) fn failed_writes(&self) -> u64 {
        self.state().evidence.failed_writes()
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

    /// Loads the server's message formats, which make redacted messages readable. Unchanged files are read only once.
    /// Returns false after a timeout; a later call then finds the result.
    pub(crate) async fn load_messages(&self, find_files: impl FnOnce() -> Vec<PathBuf> + Send + 'static) -> bool {
        let Some(catalog) = self.read_files(move || Catalog::load(find_files())).await else { return false };
        self.state().evidence.catalog = Some(catalog);
        true
    }

    /// Redacts the message of a failed statement, as MySQL's `performance_schema` reports it.
    pub(crate) fn error_message(&self, code: u64, statement: Option<&str>, message: &str) -> String {
        self.state().evidence.error_message(code, statement, message)
    }

    /// Runs a blocking read of the server's files. Returns `None` if it does not finish in time. A hung mount holds at
    /// most one thread per source.
    pub(crate) async fn read_files<T: Send + 'static>(&self, read: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        run_blocking(&self.0.reading_files, read).await
    }

    /// Precedes each run of a collector.
    pub(crate) fn expect_collector(&self, collector: &unum_proto::wire::Collector) {
        self.state().collector_queries.count_run(collector, self.0.logging.dialect);
    }

    /// Whether only collectors run a statement. The row has its `schema_name`, `digest_text` and `exec_count`.
    pub(crate) fn is_collector(&self, row: &Named) -> bool {
        let Some(text) = text_ref(row, "digest_text") else { return false };
        let database = text_ref(row, "schema_name").unwrap_or_default();
        let executions = text_ref(row, "exec_count").and_then(|count| count.parse().ok()).unwrap_or(0);
        self.state().collector_queries.is_own(database, text, executions, self.0.logging.dialect)
    }

    /// Records how many objects a table that takes several polls has never read.
    pub(crate) fn note_backlog(&self, table: &'static str, objects: usize) {
        let backlogs = &mut self.state().backlogs;
        let has_changed = backlogs.get(table).is_none_or(|(before, _)| *before != objects);
        backlogs.insert(table, (objects, has_changed));
    }

    /// Whether a table is making progress in its first pass. Its cost then says nothing about later polls.
    pub(crate) fn is_catching_up(&self, table: &str) -> bool {
        self.state().backlogs.get(table).is_some_and(|(objects, has_changed)| *objects > 0 && *has_changed)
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

    /// The time between two reads of `table`, unless the cost budget extends it.
    pub(crate) fn period(&self, table: &str, spec: &SourceSpec) -> Duration {
        let polls = self.state().periods.get(table).copied();
        polls.map_or_else(|| TableSelection::pause(table).max(spec.interval), |polls| spec.period(polls))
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

    /// Reads the log, and adds the tables built from log entries, events and plans to `reading`. If `is_complete`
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
        let log = self.current_log(is_complete).await;
        match log.filter(|_| [LOG, ERRORS, EVENTS, PLANS].iter().any(|table| wanted.has(table.name))) {
            Some(log) => {
                let format = log.format;
                // The server may have stopped writing to a file that was found earlier.
                let lost =
                    self.unavailable_data().iter().chain(&reading.missing).find(|gap| gap.table == LOG.name).cloned();
                let (is_read, problem) = match lost.filter(|_| !self.spec().names_log()) {
                    Some(lost) => (false, Some(lost)),
                    None => self.read_log(program, log).await,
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
}
