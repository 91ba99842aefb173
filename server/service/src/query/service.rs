//! The query service's entry point: starts a query and returns its result.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::sync::{Notify, mpsc};
use tokio::time::Instant;
use unum_catalog::State;
use unum_common::tunable::Tunable;
use unum_proto::model::{Query, Value};
use unum_raft::Group;
use unum_raft::transport::Kill;
use unum_sql::Application;
use unum_sql::LookupEligibility;
use unum_sql::running::{Running, scope};
use unum_sql::tables::tracking::Trace;

use super::error_code::{self, counted};
use super::lifecycle::ResultMode;
use super::lookup::{Answer, LookupAttempt, QueryStage};
use super::replica::Replica;
use super::result::{Described, EVENTS_AHEAD_MAX, EventSource, ResultStream};
use super::task::QueryTask;
use super::thread_pool::Threads;
use super::{Error, watchdog};
use crate::audit::AuditLog;
use crate::auth::principal::Requester;
use crate::cluster::peer_monitor;
use crate::cpu_time::CpuMeter;
use crate::history::HistoryService;
use crate::mutation::replica_settings::LocalReplica;
use crate::query_registry::{ListedFollower, OpenConnection, QueryRegistry};

/// How often snapshots are checked against their age limit.
const SNAPSHOT_EXPIRY_INTERVAL: Duration = Duration::from_secs(1);

/// Answers queries on one replica.
#[derive(Debug)]
pub struct QueryService {
    pub(super) replica: Arc<Replica>,
    pub(super) threads: Threads,
    /// Wakes the watchdog when a query starts on a thread pool.
    pub(super) begun: Arc<Notify>,
    /// The counters of failed and started queries.
    outcomes: [OnceLock<metrics::Counter>; 2],
}

impl QueryService {
    /// A service that runs its queries on these threads. `own` is the replica as a node.
    pub fn new(
        group: Group,
        own: LocalReplica,
        limits: Tunable<unum_sql::Limits>,
        logs: (QueryRegistry, AuditLog),
        threads: Threads,
        history: HistoryService,
        application: &'static dyn Application,
    ) -> Arc<Self> {
        error_code::register();
        let (log, audit) = logs;
        let replica = Arc::new(Replica::new(group, own, limits, log, audit, history, application));
        Arc::new(Self { replica, threads, begun: Arc::default(), outcomes: Default::default() })
    }

    pub(crate) fn application(&self) -> &'static dyn Application {
        self.replica.application
    }

    /// Returns the background task that supervises queries.
    pub fn oversee(&self) -> impl Future<Output = ()> + Send + 'static {
        let known = (self.replica.log.clone(), self.replica.group.state_reader());
        let watchdog = watchdog::run(self.threads.clone(), known, Arc::clone(&self.begun));
        let snapshots = self.replica.log.snapshots().clone();
        let expiry = async move {
            loop {
                tokio::time::sleep(SNAPSHOT_EXPIRY_INTERVAL).await;
                snapshots.expire(std::time::Instant::now());
            }
        };
        async {
            tokio::select! {
                () = watchdog => {}
                () = expiry => {}
            }
        }
    }

    /// Executes a query at its consistency level. A linearizable result includes every write acknowledged by any
    /// replica before the call.
    pub async fn execute(&self, query: Query, requester: Requester) -> Result<ResultStream, Error> {
        let result = self.begin(query, requester, ResultMode::Rows, None, None).await;
        self.count(result.is_ok());
        result.map_err(counted)
    }

    /// Lists the follower of a live query in the process list.
    pub(crate) fn list_follower(&self, query: &Query, requester: &Requester, is_watch: bool) -> ListedFollower {
        self.replica.log.list_follower(self.replica.request(query, requester), is_watch)
    }

    /// Like [`QueryService::execute`], but reads the given state and records what the result depends on. It rejects
    /// commands and reads of the history.
    pub(crate) async fn execute_traced(
        &self,
        query: Query,
        requester: Requester,
        cpu: &CpuMeter,
        state: Arc<State>,
        trace: &Trace,
    ) -> Result<ResultStream, Error> {
        let result = self.begin(query, requester, ResultMode::WatchedRows, Some(cpu), Some((state, trace))).await;
        self.count(result.is_ok());
        result.map_err(counted)
    }

    /// The number of nodes that queries of `state` would name as overdue.
    pub(crate) fn overdue_nodes(&self, state: &State) -> usize {
        self.replica.live.overdue.count(state, peer_monitor::slowest_clock_us())
    }

    pub(crate) fn group(&self) -> &Group {
        &self.replica.group
    }

    /// Returns a statement's result columns without executing it. Writes have none.
    pub async fn describe(&self, query: Query, requester: Requester) -> Result<Described, Error> {
        self.columns(query, requester).await.map_err(counted)
    }

    async fn columns(&self, query: Query, requester: Requester) -> Result<Described, Error> {
        let (head, _) = self.begin(query, requester, ResultMode::Columns, None, None).await?.head().await?;
        Ok(Described { schema: head.schema, origins: head.origins })
    }

    /// Describes a statement with `values` unbound parameters. Returns no columns if they depend on the values.
    pub async fn describe_prepared(
        &self,
        query: Query,
        values: usize,
        requester: Requester,
    ) -> Result<Described, Error> {
        let with = |value: Value| Query { parameters: vec![value; values], ..query.clone() };
        let described = self.columns(with(Value::Null), requester.clone()).await;
        let Err(error) = described else { return described };
        // Try other placeholder values: `LIMIT` rejects NULL, and `LIKE` rejects numbers.
        for value in [Value::Int64(1), Value::Text("1".to_owned())].into_iter().filter(|_| values > 0) {
            if let Ok(described) = self.columns(with(value), requester.clone()).await {
                return Ok(described);
            }
        }
        match error {
            // The statement may be valid with the real parameters.
            Error::Sql(unum_sql::Error::Invalid(_) | unum_sql::Error::Wrong(..)) if values > 0 => {
                Ok(Described::nothing())
            }
            error => Err(counted(error)),
        }
    }

    /// Executes a statement only if it is a lookup.
    pub async fn look_up(&self, query: Query, requester: &Requester) -> Result<Answer, Error> {
        let replica = &self.replica;
        let lookup = match replica.engine.lookup(&query.sql, &query.parameters, &query.session) {
            LookupEligibility::Lookup(lookup) => lookup,
            LookupEligibility::Other => return Ok(Answer::Other),
            LookupEligibility::Unknown => return Ok(Answer::NotNow),
        };
        let (tracked, limit) = replica.admit(&query, requester).map_err(counted)?;
        tracked.query().set_lookup(&query.sql, &lookup);
        let answer = replica.find((&query, requester), &lookup, tracked.query(), &limit).await;
        if matches!(answer, Ok(Answer::Other | Answer::NotNow)) {
            // The client sends it again as an ordinary query, and it is counted then.
            tracked.withdraw();
            return answer;
        }
        self.count(answer.is_ok());
        replica.complete(&query, tracked, ResultMode::Rows, answer).map_err(counted)
    }

    pub(super) async fn begin(
        &self,
        query: Query,
        requester: Requester,
        result_mode: ResultMode,
        cpu: Option<&CpuMeter>,
        traced: Option<(Arc<State>, &Trace)>,
    ) -> Result<ResultStream, Error> {
        let replica = &self.replica;
        let (tracked, limit) = replica.admit(&query, &requester)?;
        let (handle, limit) = (Arc::clone(tracked.query()), Arc::new(limit));
        if let Some(cpu) = cpu {
            handle.cpu.get_or_init(|| cpu.clone());
        }
        let mut context = Running::new(handle.end.token().clone());
        let attempt = match &traced {
            // A lookup would bypass the trace.
            Some((_, trace)) => {
                trace.attach(&mut context);
                let kept = replica.engine.kept(&query.sql, &query.parameters, &query.session);
                let kept = kept.inspect(|prepared| handle.set_statement(prepared));
                Ok(LookupAttempt::ToRun(kept.map_or(QueryStage::Nothing, QueryStage::Prepared)))
            }
            None => scope(context.clone(), replica.look_up((&query, &requester), &handle, &limit)).await,
        };
        let known = match attempt {
            Ok(LookupAttempt::ToRun(known)) => known,
            Ok(LookupAttempt::Answered(head, parts)) => {
                let result = ResultStream::whole(head, parts, limit);
                return replica.complete(&query, tracked, result_mode, Ok(result));
            }
            Err(error) => return replica.complete(&query, tracked, result_mode, Err(error)),
        };
        let (sender, events) = mpsc::channel(EVENTS_AHEAD_MAX);
        let task = QueryTask {
            replica: Arc::clone(replica),
            query,
            result_mode,
            requester,
            limit: Arc::clone(&limit),
            handle,
            sender,
            running: context,
            state: traced.map(|(state, _)| state),
        };
        let handle = Arc::clone(tracked.query());
        let running = task.start(tracked, known, &self.threads);
        self.begun.notify_one();
        let source = EventSource { events, handle, limit, running, replica: replica.group.replica() };
        ResultStream::begun(source).await
    }

    /// Kills a local query or connection, and returns whether it existed.
    pub fn kill_here(&self, kill: Kill<'_>) -> bool {
        self.replica.log.kill(kill)
    }

    /// Registers a connection. Its statements share its ID.
    pub fn connect(&self) -> OpenConnection {
        self.replica.log.connect()
    }

    /// The reason, if this replica currently rejects queries from all clients.
    pub fn rejection_reason(&self) -> Option<String> {
        self.replica.log.rejection_reason().map(|why| why.to_string())
    }

    /// Whether a linearizable query can be answered within `timeout`.
    ///
    /// # Errors
    /// If the replica is not ready.
    pub async fn ready(&self, timeout: Duration) -> Result<(), Error> {
        if let Some(held) = self.replica.log.rejection_reason() {
            return Err(held.into());
        }
        self.replica.group.read_barrier(Instant::now() + timeout).await?;
        Ok(())
    }

    fn count(&self, has_begun: bool) {
        let outcome = if has_begun { "started" } else { "failed" };
        let register = || metrics::counter!("unum_queries_total", "outcome" => outcome);
        self.outcomes[usize::from(has_begun)].get_or_init(register).increment(1);
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::{Consistency, NodeKey, Principal};
    use unum_raft::test_util::group_of_one;

    use super::*;
    use crate::query_registry::Options;

    impl QueryService {
        /// A service on a cluster of one, and its history directory.
        pub(crate) async fn for_test() -> (Arc<Self>, tempfile::TempDir) {
            let threads = Threads::new().unwrap();
            let options = Options { queries_max: 9, memory_bytes_max: 1 << 28, slow_threshold: Duration::ZERO };
            let logs = (QueryRegistry::new(1.into(), Tunable::new(options)), AuditLog::new(None));
            let limits = unum_sql::Limits { memory_bytes: 1 << 28, rows: 1000, bytes: 1 << 28 };
            let own = LocalReplica {
                node: NodeKey::of_replica(1.into()),
                would_take: |_, _| Ok(()),
                go_together: |_, _| Ok(()),
                limits: Tunable::new(crate::ingest::quota::Limits {
                    nodes: 100,
                    tables: 100,
                    columns: 1000,
                    schema_bytes: 1 << 20,
                    table_rows: 1000,
                    table_bytes: 1 << 20,
                    node_bytes: 1 << 20,
                    catalog_bytes: 1 << 28,
                    node_pushes_per_second: 100,
                    address_pushes_per_second: 100,
                }),
            };
            let (group, dir) = (group_of_one().await, tempfile::tempdir().unwrap());
            let disk = unum_common::disk::DiskSpace::new(dir.path(), Tunable::new(0));
            let history = HistoryService::open(group.clone(), dir.path(), None, Tunable::new(0), disk).await.unwrap();
            let service =
                QueryService::new(group, own, Tunable::new(limits), logs, threads, history, &unum_sql::NoApplication);
            (service, dir)
        }
    }

    #[tokio::test]
    async fn query_interrupted_by_shutdown_reports_the_shutdown() {
        let (service, _dir) = QueryService::for_test().await;
        let threads = &service.threads;
        let mut query = Query::new("SELECT sleep(60)".to_owned(), 60_000).unwrap();
        query.consistency = Consistency::Stale;
        let requester =
            Requester { who: Principal::Anybody, host: "h".to_owned(), connection: None, keeps_session: false };
        let (_, mut parts) = service.execute(query, requester).await.unwrap().head().await.unwrap();

        threads.reads.close();
        let ended = tokio::time::timeout(Duration::from_millis(100), parts.next()).await;
        assert!(ended.is_err(), "{ended:?} arrived before the cause was known");
        threads.commands.close();
        assert!(matches!(parts.next().await, Err(Error::Stopping { .. })));
    }
}
