//! The `QueryRegistry` type: running queries, the history of finished ones, and the tables built from both.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use unum_catalog::State;
use unum_catalog::access::ActiveRoles;
use unum_common::clock;
use unum_common::tunable::Tunable;
use unum_proto::model::{Invalid, QueryId, ReplicaId, Row, TableSnapshot};
use unum_raft::transport::Kill;
use unum_sdk::Table;
use unum_sql::SharedMemory;
use unum_sql::tables::read_context::Columns;
use xxhash_rust::xxh3::xxh3_64;

use super::admission::{AdmissionError, HELD_MAX, Statements};
use super::connections::{Connections, OpenConnection};
use super::end::End;
use super::followers::{Followers, ListedFollower};
use super::handle::{Ended, QueryHandle, Request, SENDS_ROWS};
use super::processlist::ProcessRow;
use super::slow_query::SlowQueries;
use super::snapshots::{SnapshotError, Snapshots};
use super::statements_summary::Summaries;
use super::{processlist, slow_query, statements_summary};

/// Minimum age of a statement before it is killed because its login is no longer valid.
const INVALID_LOGIN_GRACE: Duration = Duration::from_secs(3);

/// Query limits and the slow query threshold.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    /// Maximum concurrent queries. Further queries are rejected.
    pub queries_max: usize,
    /// The memory limit for all queries together.
    pub memory_bytes_max: usize,
    /// The duration from which a query counts as slow.
    pub slow_threshold: Duration,
}

/// The replica's queries. Clones share them.
#[derive(Debug, Clone)]
pub struct QueryRegistry(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    replica: ReplicaId,
    options: Tunable<Options>,
    started: Instant,
    /// The first query ID. It differs between restarts, so that a late `KILL` does not hit a new query.
    first: u64,
    count: AtomicU64,
    slow_count: AtomicU64,
    redacts: AtomicBool,
    statements: Mutex<Statements>,
    connections: Connections,
    followers: Followers,
    memory: Arc<SharedMemory>,
    slow: Mutex<SlowQueries>,
    summaries: Mutex<Summaries>,
}

fn table(name: &str, columns: Columns, rows: Vec<Row>) -> Result<TableSnapshot, Invalid> {
    Ok(rows.into_iter().fold(Table::new(name, columns)?, Table::row).snapshot())
}

impl QueryRegistry {
    /// Creates an empty log.
    pub fn new(replica: ReplicaId, options: Tunable<Options>) -> Self {
        let memory = Arc::new(SharedMemory::new(options.get().memory_bytes_max));
        Self(Arc::new(Inner {
            replica,
            options,
            started: Instant::now(),
            first: xxh3_64(&clock::now_us().to_le_bytes()),
            count: AtomicU64::new(0),
            slow_count: AtomicU64::new(0),
            redacts: AtomicBool::new(false),
            statements: Mutex::default(),
            connections: Connections::default(),
            followers: Followers::default(),
            memory,
            slow: Mutex::default(),
            summaries: Mutex::default(),
        }))
    }

    /// Registers a statement until the returned guard is dropped.
    ///
    /// # Errors
    /// When there are too many.
    pub(crate) fn begin(&self, request: Request) -> Result<Tracked, AdmissionError> {
        let Inner { replica, options, first, count, statements, memory, .. } = self.0.as_ref();
        memory.set_max(options.get().memory_bytes_max);
        let mut statements = statements.lock();
        let may_read = statements.has_room(*replica, request.client())?;
        let number = first.wrapping_add(count.fetch_add(1, Ordering::Relaxed));
        let id = request.connection.unwrap_or_else(|| QueryId::new(*replica, number));
        let query = Arc::new(QueryHandle::new(id, request, may_read, Arc::clone(memory)));
        statements.all.insert(id, Arc::clone(&query));
        Ok(Tracked { log: self.clone(), query, is_withdrawn: false })
    }

    /// Begins a rule evaluation. It uses no slot and no shared memory, so queries cannot starve it. The caller must
    /// evaluate one rule at a time.
    pub(crate) fn begin_rule(&self, request: Request) -> Tracked {
        let Inner { replica, options, first, count, statements, .. } = self.0.as_ref();
        let id = QueryId::new(*replica, first.wrapping_add(count.fetch_add(1, Ordering::Relaxed)));
        // The request's memory limit covers only the operators. Scan buffers grow with the fleet, so allow at least the
        // replica's query memory limit, which also grows with it.
        let bytes_max = options.get().memory_bytes_max.max(request.memory_bytes_max.saturating_mul(2));
        let query = Arc::new(QueryHandle::of_rule(id, request, bytes_max));
        statements.lock().all.insert(id, Arc::clone(&query));
        Tracked { log: self.clone(), query, is_withdrawn: false }
    }

    /// Sets whether [`Self::running_table`] and [`Self::history_tables`] omit literals.
    pub fn set_redaction(&self, redact: bool) {
        self.0.redacts.store(redact, Ordering::Relaxed);
    }

    /// Lists the follower of a live query until the returned registration is dropped.
    pub(crate) fn list_follower(&self, request: Request, is_watch: bool) -> ListedFollower {
        let Inner { replica, first, count, memory, .. } = self.0.as_ref();
        let id = QueryId::new(*replica, first.wrapping_add(count.fetch_add(1, Ordering::Relaxed)));
        self.0.followers.add(QueryHandle::new(id, request, true, Arc::clone(memory)), is_watch)
    }

    /// Whether a query may wait for the state that it reads.
    ///
    /// # Errors
    /// If too many statements are waiting.
    pub(crate) fn admit_waiting(&self, query: &QueryHandle) -> Result<(), AdmissionError> {
        if query.may_read { Ok(()) } else { Err(Statements::too_many(self.0.replica)) }
    }

    /// Gives a query an execution slot until it ends.
    ///
    /// # Errors
    /// If no slot is available.
    pub(crate) fn acquire_slot(&self, query: &QueryHandle) -> Result<(), AdmissionError> {
        self.0.statements.lock().run(self.0.replica, query, self.0.options.get().queries_max)
    }

    /// Records how many threads are blocked by ended queries.
    pub(crate) fn set_held(&self, threads: usize) {
        self.0.statements.lock().held = threads;
    }

    /// The reason, if this replica currently rejects queries from all clients.
    pub(crate) fn rejection_reason(&self) -> Option<AdmissionError> {
        let held = self.0.statements.lock().held;
        (held >= HELD_MAX).then_some(AdmissionError::Held { replica: self.0.replica, threads: held })
    }

    /// Whether no statement is in progress.
    pub(crate) fn is_idle(&self) -> bool {
        self.0.statements.lock().all.is_empty()
    }

    /// The memory budget shared by all queries.
    pub(crate) fn memory(&self) -> &SharedMemory {
        &self.0.memory
    }

    /// Registers a connection and assigns its ID.
    pub(crate) fn connect(&self) -> OpenConnection {
        self.0.connections.open(self.0.replica)
    }

    /// Pins a state for a connection's snapshot transaction.
    pub(crate) fn pin(&self, connection: QueryId, state: Arc<State>) -> Result<(), SnapshotError> {
        self.0.connections.pin(connection, state)
    }

    /// The pinned states.
    pub(crate) fn snapshots(&self) -> &Snapshots {
        &self.0.connections.snapshots
    }

    /// Kills a local query or connection, and returns whether it existed.
    pub(crate) fn kill(&self, Kill { id, connection, only_of }: Kill<'_>) -> bool {
        let is_connected = self.0.connections.kill(id, only_of, connection);
        let query = self.0.statements.lock().all.get(&id).cloned();
        let mut is_killed = is_connected;
        for query in self.0.followers.get(id).into_iter().chain(query) {
            if only_of.is_none_or(|user| query.request.user == user) {
                query.end.set(End::Killed);
                query.set_stage("ending");
                is_killed = true;
            }
        }
        is_killed
    }

    /// Kills the statements of users who were dropped or whose password changed.
    pub(crate) fn kill_invalid_logins(&self, state: &State) {
        // Skip waiting queries: a lagging replica may not know their user yet.
        let is_gone = |query: &&Arc<QueryHandle>| {
            query.stage() == SENDS_ROWS
                && query.started.elapsed() >= INVALID_LOGIN_GRACE
                && state.rights(&query.request.who, &ActiveRoles::All).is_err()
        };
        for query in self.0.statements.lock().all.values().filter(is_gone) {
            query.end.set(End::Killed);
            query.set_stage("ending");
        }
    }

    /// The [`processlist`] rows for running queries, followers and idle connections.
    pub(crate) fn running(&self) -> Vec<Row> {
        let mut idle: BTreeMap<QueryId, _> = self.0.connections.logged_in().into_iter().collect();
        let running = self.queries(self.0.followers.all());
        running.iter().for_each(|(_, query)| drop(idle.remove(&query.id)));
        let idle = idle.iter().map(|(id, guest)| ProcessRow::idle(*id, guest));
        let running = running
            .iter()
            .map(|(command, query)| ProcessRow::query(command, query, processlist::INFO_BYTES_MAX, false));
        running.chain(idle).map(|shown| processlist::row(&shown)).collect()
    }

    /// The running queries and open watches in ID order, each with its process list command. A watch's entry replaces
    /// that of the query it is currently running.
    fn queries(&self, followers: Vec<Arc<QueryHandle>>) -> Vec<(&'static str, Arc<QueryHandle>)> {
        let mut listed: BTreeMap<_, _> =
            self.0.statements.lock().all.iter().map(|(id, query)| (*id, ("Query", Arc::clone(query)))).collect();
        listed.extend(followers.into_iter().map(|watch| (watch.id, ("Watch", watch))));
        listed.into_values().collect()
    }

    /// Counters for `SHOW STATUS`.
    pub(crate) fn status(&self) -> Vec<(&'static str, String)> {
        let Inner { started, count, slow_count, statements, connections, .. } = self.0.as_ref();
        vec![
            ("Queries", count.load(Ordering::Relaxed).to_string()),
            ("Questions", count.load(Ordering::Relaxed).to_string()),
            ("Slow_queries", slow_count.load(Ordering::Relaxed).to_string()),
            ("Threads_connected", connections.count().to_string()),
            ("Threads_running", statements.lock().all.len().to_string()),
            ("Uptime", started.elapsed().as_secs().to_string()),
        ]
    }

    /// The queries that run, as a table that fits into one push.
    pub fn running_table(&self) -> Result<TableSnapshot, Invalid> {
        let running = self.queries(self.0.followers.oldest_watches());
        let redact = self.0.redacts.load(Ordering::Relaxed);
        let info_bytes_max = processlist::pushed_info_bytes(running.len());
        let rows = running
            .iter()
            .map(|(command, query)| processlist::row(&ProcessRow::query(command, query, info_bytes_max, redact)));
        table("processlist", processlist::COLUMNS, rows.collect())
    }

    /// Returns the tables of ended queries that changed after `since`, the mark of the last acknowledged push.
    pub fn history_tables(&self, since: HistoryMark) -> Result<(Vec<TableSnapshot>, HistoryMark), Invalid> {
        let (slow, summaries) = (self.0.slow.lock(), self.0.summaries.lock());
        let redact = self.0.redacts.load(Ordering::Relaxed);
        let since = if since.redact == redact { since } else { HistoryMark::default() };
        let now = HistoryMark { redact, slow: Some(slow.changes()), summaries: Some(summaries.changes()) };
        let mut tables = Vec::new();
        if now.slow != since.slow {
            tables.push(table("slow_query", slow_query::COLUMNS, slow.rows(redact))?);
        }
        if now.summaries != since.summaries {
            tables.push(table("statements_summary", statements_summary::COLUMNS, summaries.rows(redact))?);
        }
        Ok((tables, now))
    }

    fn remove(&self, query: &QueryHandle, end: &End) {
        self.0.statements.lock().remove(query);
        let ended = Ended {
            at_us: clock::now_us(),
            took: query.started.elapsed(),
            times: query.times(),
            rows: query.rows(),
            memory_bytes: query.memory.peak_bytes() as u64,
            end,
        };
        if ended.took >= self.0.options.get().slow_threshold {
            self.0.slow_count.fetch_add(1, Ordering::Relaxed);
            metrics::counter!("unum_slow_queries_total").increment(1);
            self.0.slow.lock().add(query, &ended);
        }
        self.0.summaries.lock().add(query, &ended);
    }
}

/// The versions of the query log's tables in an acknowledged push.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct HistoryMark {
    redact: bool,
    slow: Option<u64>,
    summaries: Option<u64>,
}

/// Keeps a query registered until dropped.
#[derive(Debug)]
pub struct Tracked {
    log: QueryRegistry,
    query: Arc<QueryHandle>,
    is_withdrawn: bool,
}

impl Tracked {
    /// The shared handle to the query.
    pub(crate) fn query(&self) -> &Arc<QueryHandle> {
        &self.query
    }

    /// Unregisters the query without recording it.
    pub(crate) fn withdraw(mut self) {
        self.is_withdrawn = true;
    }

    /// Marks the query as successful.
    pub(crate) fn finish(self) {
        self.query.end.set(End::Finished);
    }
}

impl Drop for Tracked {
    fn drop(&mut self) {
        if self.is_withdrawn {
            self.log.0.statements.lock().remove(&self.query);
            return;
        }
        let end = if std::thread::panicking() { End::Panicked } else { End::CallerGone };
        let end = self.query.end.set(end).clone();
        self.log.remove(&self.query, &end);
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::{Principal, Who};
    use unum_sql::Digest;

    use super::*;

    fn request() -> Request {
        Request {
            who: Principal::Anybody,
            user: "u".into(),
            host: "h".into(),
            schema: "unum".into(),
            memory_bytes_max: 1000,
            connection: None,
        }
    }

    fn options(queries_max: usize) -> Options {
        Options { queries_max, memory_bytes_max: 1000, slow_threshold: Duration::ZERO }
    }

    #[test]
    fn registry_limits_concurrency_and_records_finished_and_killed_queries() {
        let log = QueryRegistry::new(3.into(), Tunable::new(options(2)));
        let first = log.begin(request()).unwrap();
        let second = log.begin(request()).unwrap();
        let third = log.begin(request()).unwrap();
        for (query, runs) in [(&first, true), (&second, true), (&third, false), (&second, true)] {
            let run = log.acquire_slot(query.query());
            assert_eq!(run.is_ok(), runs, "{run:?}");
        }
        let error = log.acquire_slot(third.query()).unwrap_err().to_string();
        assert!(
            error.contains("replica 3 is already running 2 queries") && error.contains("sql.queries_max"),
            "{error}"
        );
        drop(third);
        assert_eq!(log.running().len(), 2);
        assert!(first.query().id.is_of(3.into()));
        assert!(
            log.kill(Kill { id: second.query().id, connection: false, only_of: None })
                && second.query().end.get() == Some(&End::Killed)
        );
        assert!(!log.kill(Kill { id: 7.into(), connection: false, only_of: None }));
        first.finish();
        drop(second);
        let (tables, published) = log.history_tables(HistoryMark::default()).unwrap();
        let rows = |name: &str| {
            let table = tables.iter().find(|table| table.schema.name.as_str() == name).unwrap();
            (table.rows.len(), table.clone())
        };
        assert_eq!(log.running_table().unwrap().rows.len(), 0);
        assert_eq!((rows("slow_query").0, rows("statements_summary").0), (3, 1));
        let (_, slow) = rows("slow_query");
        let error = slow.schema.position("error").unwrap();
        assert!(slow.rows.iter().any(|row| row[error] == "killed".into()), "{:?}", slow.rows);
        // Nothing new happened.
        assert_eq!(log.history_tables(published).unwrap().0, []);
    }

    #[test]
    fn one_user_cannot_take_all_query_slots_even_from_several_addresses() {
        let log = QueryRegistry::new(3.into(), Tunable::new(options(16)));
        let run = |user: &str, host: usize| {
            let who = Principal::Known(Who::User(user.parse().unwrap()));
            let query = log.begin(Request { who, user: user.into(), host: format!("10.0.0.{host}:1"), ..request() })?;
            log.acquire_slot(query.query()).map(|()| query)
        };
        let fill = |user| (0..16).map_while(|_| run(user, 1).ok()).collect::<Vec<_>>();
        let ann = fill("ann");
        assert!(run("ann", 2).unwrap_err().to_string().contains("running 12 queries from user ann"));
        let (bob, eve) = (fill("bob"), fill("eve"));
        assert_eq!([ann.len(), bob.len(), eve.len()], [12, 3, 1]);
    }

    #[test]
    fn redaction_covers_running_and_earlier_statements_and_their_errors() {
        let log = QueryRegistry::new(3.into(), Tunable::new(options(8)));
        let sql = "SELECT 1 FROM t WHERE info LIKE '%ann@example.org%' -- ann@example.org";
        let [failed, _running] = [(); 2].map(|()| {
            let tracked = log.begin(request()).unwrap();
            tracked.query().set_text(sql, Arc::new(Digest::of(sql)));
            tracked
        });
        failed.query().end.set(End::Failed("'ann@example.org' is not a valid time".into()));
        drop(failed);
        let mut published = HistoryMark::default();
        for redact in [false, true] {
            log.set_redaction(redact);
            let (mut tables, mark) = log.history_tables(published).unwrap();
            published = mark;
            tables.push(log.running_table().unwrap());
            assert_eq!(tables.len(), 3);
            for rows in tables.iter().map(|table| format!("{:?}", table.rows)) {
                assert_eq!(rows.contains("example.org"), !redact, "{rows}");
                assert!(rows.to_lowercase().contains("where info like"), "{rows}");
            }
        }
    }

    #[test]
    fn one_address_cannot_use_all_query_slots() {
        let log = QueryRegistry::new(3.into(), Tunable::new(options(8)));
        let of = |host: &str| log.begin(Request { host: host.into(), ..request() }).unwrap();
        let mut running: Vec<_> = (0..7).map(|port| of(&format!("10.0.0.1:{port}"))).collect();
        let refused =
            running.iter().filter_map(|query| log.acquire_slot(query.query()).err()).map(|error| error.to_string());
        let refused: Vec<_> = refused.collect();
        assert!(matches!(refused.as_slice(), [why] if why.contains("running 6 queries from 10.0.0.1")), "{refused:?}");
        let other = of("10.0.0.2:1");
        log.acquire_slot(other.query()).unwrap();
        // Any client can use a freed slot.
        drop(running.remove(0));
        log.acquire_slot(running[5].query()).unwrap();
        log.set_held(HELD_MAX);
        let late = of("10.0.0.3:1");
        assert!(matches!(log.acquire_slot(late.query()), Err(AdmissionError::Held { .. })));
        assert!(log.rejection_reason().is_some());
    }
}
