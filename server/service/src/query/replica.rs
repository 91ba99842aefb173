//! A query's interface to its replica: state at the requested consistency, the SQL engine, the query log and `KILL`.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::time::Instant;
use unum_catalog::State;
use unum_common::tunable::Tunable;
use unum_proto::model::{Consistency, Query, QueryId, ResultHeader};
use unum_raft::Group;
use unum_raft::transport::{Destination, Kill, PeerError};
use unum_sql::Application;
use unum_sql::Coverage;

use super::Error;
use super::live::LiveReplica;
use super::time_limit::TimeLimit;
use crate::audit::{AuditLog, Entry, Outcome};
use crate::auth::principal::Requester;
use crate::history::HistoryService;
use crate::mutation::replica_settings::LocalReplica;
use crate::query_registry::{QueryHandle, QueryRegistry, Request};

/// Timeout for a `KILL` forwarded to the replica that runs the query.
const KILL_TIMEOUT: Duration = Duration::from_secs(2);

/// How long to wait for a revision that a client has seen before checking that it exists.
const CATCH_UP: Duration = Duration::from_secs(1);

/// The local replica, as seen by queries.
#[derive(Debug)]
pub(super) struct Replica {
    pub(super) group: Group,
    pub(super) own: LocalReplica,
    pub(super) engine: Arc<unum_sql::Engine>,
    pub(super) log: QueryRegistry,
    pub(super) audit: AuditLog,
    pub(super) history: Arc<HistoryService>,
    pub(super) application: &'static dyn Application,
    pub(super) live: Arc<LiveReplica>,
    /// Held by the write that the leader evaluates or commits. Waiting writes get it in order.
    pub(super) write_turn: tokio::sync::Mutex<()>,
    /// The histogram of read barrier latency, cached to avoid a metrics registry lookup for each query.
    barrier_seconds: OnceLock<metrics::Histogram>,
}

impl Replica {
    pub(super) fn new(
        group: Group,
        own: LocalReplica,
        limits: Tunable<unum_sql::Limits>,
        log: QueryRegistry,
        audit: AuditLog,
        history: HistoryService,
        application: &'static dyn Application,
    ) -> Self {
        let history = Arc::new(history);
        let engine = Arc::new(unum_sql::Engine::new(limits));
        let analyzer = application.analyzer(Arc::clone(&engine));
        let live = Arc::new(LiveReplica {
            group: group.clone(),
            log: log.clone(),
            history: Arc::clone(&history),
            analyzer,
            overdue: Arc::default(),
        });
        Self {
            group,
            own,
            engine,
            log,
            audit,
            history,
            application,
            live,
            write_turn: Default::default(),
            barrier_seconds: OnceLock::new(),
        }
    }

    /// Waits for the state that a query reads, at most until its deadline, and records the wait.
    pub(super) async fn fresh_state(
        &self,
        query: &Query,
        handle: &QueryHandle,
        limit: &TimeLimit,
    ) -> Result<Arc<State>, Error> {
        handle.set_stage("waiting for the read barrier");
        let state = self.state(query, limit.deadline()).await?;
        let waited = limit.started().elapsed();
        handle.set_barrier_time(waited);
        self.barrier_seconds
            .get_or_init(|| metrics::histogram!("unum_read_barrier_seconds"))
            .record(waited.as_secs_f64());
        Ok(state)
    }

    /// Records a statement's outcome in the audit log.
    pub(super) fn record(&self, query: &Query, handle: &QueryHandle, outcome: Outcome) {
        let (user, address) = (query.user.clone(), handle.address().to_owned());
        self.audit.record(Entry { user, address, statement: handle.audited(), outcome });
    }

    /// Builds the query log's description of a request.
    pub(super) fn request(&self, query: &Query, requester: &Requester) -> Request {
        Request {
            who: requester.who.clone(),
            user: query.user.clone(),
            host: requester.host.clone(),
            connection: requester.connection,
            schema: unum_sql::current_schema(&query.session).to_owned(),
            memory_bytes_max: self.memory_bytes_max(query),
        }
    }

    /// The query's memory limit: the lowest of the caller's, the session's and the replica's.
    pub(super) fn memory_bytes_max(&self, query: &Query) -> usize {
        let asked = query.memory_bytes_max.and_then(|asked| usize::try_from(asked.get()).ok());
        asked.unwrap_or(usize::MAX).min(self.engine.limits(&query.session).memory_bytes)
    }

    /// Builds the statement's view of the state, restricted by the client's permissions.
    pub(super) fn view(
        &self,
        state: Arc<State>,
        (query, requester): (&Query, &Requester),
        query_id: QueryId,
    ) -> Result<unum_sql::ReadContext, Error> {
        let rights =
            requester.rights(&state, &unum_sql::active_roles(&query.session)).map_err(unum_sql::Error::denied)?;
        Ok(unum_sql::ReadContext {
            application: self.application,
            state,
            own: self.own.node.clone(),
            live: Arc::clone(&self.live) as Arc<dyn unum_sql::Live>,
            session: query.session.clone(),
            user: query.user.clone(),
            query_id,
            limits: self.engine.limits(&query.session),
            reader: unum_sql::Reader::new(rights).authenticated(requester.who.user().is_some()),
        })
    }

    pub(super) fn header(&self, revision: u64, coverage: &Coverage) -> ResultHeader {
        let Coverage { nodes_up, nodes_total, .. } = *coverage;
        ResultHeader { revision, replica: self.group.replica(), nodes_up, nodes_total }
    }

    async fn state(&self, query: &Query, deadline: Instant) -> Result<Arc<State>, Error> {
        // The session variable overrides the request's consistency level.
        let set = query.session.variables.get(unum_sql::CONSISTENCY).and_then(|level| level.parse().ok());
        let state = match set.unwrap_or(query.consistency) {
            Consistency::Linearizable => self.group.read_barrier(deadline).await?,
            Consistency::Bounded(staleness) => self.group.read_bounded(staleness, deadline).await?,
            Consistency::Stale => self.group.read_stale()?,
        };
        match state.revision >= query.min_revision {
            true => Ok(state),
            false => self.caught_up(query.min_revision, deadline).await,
        }
    }

    /// Waits until this replica has applied a revision that the client saw elsewhere.
    async fn caught_up(&self, revision: u64, deadline: Instant) -> Result<Arc<State>, Error> {
        // Leave time for a read barrier, which is needed to report that the revision does not exist.
        let (now, left) = (Instant::now(), deadline.saturating_duration_since(Instant::now()));
        let soon = now + CATCH_UP.min(left / 2);
        if let Ok(state) = self.group.wait_for_revision(revision, soon).await {
            return Ok(state);
        }
        // This state includes every write acknowledged before the query.
        let newest = self.group.read_barrier(deadline).await?;
        match newest.revision >= revision {
            true => Ok(newest),
            false => Err(Error::unknown_revision(revision, newest.revision)),
        }
    }

    /// Kills a query or connection on whichever replica owns it.
    pub(super) async fn kill(&self, kill: Kill<'_>) -> Result<(), Error> {
        let query = kill.id;
        let unknown = || Error::NoQuery(query);
        let member = self.group.members().members.into_iter().find(|member| query.is_of(member.id));
        let Some(member) = member else { return Err(unknown()) };
        let killed = match member.id == self.group.replica() {
            true => self.log.kill(kill),
            false => {
                let asked = self
                    .group
                    .peer_client()
                    .kill(Destination { replica: member.id, addr: &member.addr }, kill, KILL_TIMEOUT)
                    .await;
                asked.map_err(|error| {
                    let (PeerError::NotReached(why) | PeerError::Refused(why) | PeerError::NoAnswer(why)) = error;
                    Error::KillFailed { query, replica: member.id, why }
                })?
            }
        };
        if killed { Ok(()) } else { Err(unknown()) }
    }
}
