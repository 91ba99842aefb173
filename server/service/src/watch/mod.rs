//! WATCH: reruns a SELECT periodically and yields the changes of its result.
//!
//! After each batch, the client holds the query's result at that batch's revision. Revisions never decrease.
//!
//! Each run passes the read barrier and then goes through [`QueryService`] like any query, so privileges, limits and the
//! query log need no second implementation. Only the last result is kept between runs, never a `State`. The front end
//! asks for the next batch after the client has taken the previous one, so a slow client gets coarser batches.
//!
//! The watches of `live` share their runs instead, and run on change.

mod error;
pub mod live;
mod pacing;
mod result;
mod token;

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use unum_proto::model::{Consistency, Query, ResultFooter, ResultHeader};
use unum_sdk::multiset::Multiset;
use unum_sql::watch::{HeldMemory, select_digest};

pub use self::error::Error;
pub use self::pacing::Interval;
use self::result::ClientResult;
pub use self::token::ResumeToken;
use crate::auth::principal::Requester;
use crate::cpu_time::CpuMeter;
use crate::query::{self, QueryService};
use crate::query_registry::OpenWatch;

/// How long each run of the query waits for a quorum. This is longer than an election, yet short enough for the client
/// to leave an isolated replica soon.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a client may take to read one batch.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// What a client asks for.
#[derive(Debug)]
pub struct Request {
    /// The watched query. Its timeout applies to each run, and its consistency level is ignored.
    pub query: Query,
    /// The time between runs.
    pub interval: Interval,
    /// The token of the last batch that the client applied.
    pub resume: Option<ResumeToken>,
}

/// The outcome of one run.
#[derive(Debug)]
pub struct Batch {
    /// The revision, replica and node counts.
    pub header: ResultHeader,
    /// The size of the whole result, and its warnings.
    pub footer: ResultFooter,
    /// Whether `rows` replace the client's result. Otherwise they are added to it.
    pub is_snapshot: bool,
    /// Rows with signed counts.
    pub rows: Multiset,
    /// Identifies the result after this batch.
    pub token: ResumeToken,
    /// The longest time until the next batch or error.
    pub next_within: Duration,
}

/// An open watch. Dropping it ends the watch. It must not be used after an error or a cancelled call.
#[derive(Debug)]
pub struct Watch {
    queries: Arc<QueryService>,
    request: Request,
    requester: Requester,
    listed: OpenWatch,
    stop: CancellationToken,
    held: Option<ClientResult>,
    memory: HeldMemory,
    due: Instant,
    /// The stage that the process list shows until the next run.
    idle_stage: &'static str,
}

impl Watch {
    /// Lists the watch in the process list and passes a read barrier, without running the query. `stop` ends the watch
    /// at shutdown.
    pub async fn open(
        queries: Arc<QueryService>,
        mut request: Request,
        mut requester: Requester,
        stop: CancellationToken,
    ) -> Result<Self, Error> {
        let Request { query, resume, .. } = &mut request;
        if let Some(token) = resume {
            token.apply_to(query, queries.group().cluster_id())?;
        }
        // `pass_barrier` sets the minimum revision of each run, which makes the local read linearizable.
        query.consistency = Consistency::Stale;
        query.session.variables.remove(unum_sql::CONSISTENCY);

        let listed = queries.open_watch(query, &requester)?;
        let sql = query.sql.clone();
        let digest = off_runtime(move || Ok(select_digest(&sql)?)).await?;
        listed.handle().set_text(&query.sql, digest.into());
        requester.connection = Some(listed.handle().id);
        let memory = HeldMemory::new(&listed.handle().memory);
        let (due, idle_stage) = (Instant::now(), "starting");
        let watch = Self { queries, request, requester, listed, stop, held: None, memory, due, idle_stage };
        watch.unless_ended(watch.pass_barrier()).await??;
        Ok(watch)
    }

    /// Waits until the next run is due, and runs the query.
    pub async fn next(&mut self) -> Result<Batch, Error> {
        self.listed.handle().set_stage(self.idle_stage);
        self.unless_ended(tokio::time::sleep_until(self.due)).await?;
        let tick = Instant::now();
        let revision = self.unless_ended(self.pass_barrier()).await??;

        let (cpu, previous) = (CpuMeter::default(), self.held.take());
        let (header, footer, held, changes) = self.unless_ended(self.run(revision, previous, &cpu)).await??;
        let (is_snapshot, rows) = match changes {
            Some(changes) => (false, changes),
            None if self.request.resume.is_some_and(|token| token.hash == held.hash) => (false, held.rows.cleared()),
            None => (true, held.rows.clone()),
        };
        let batch_bytes = if is_snapshot { 0 } else { result::bytes_of(&rows) };
        self.memory.resize(result::bytes_of(&held.rows) + batch_bytes)?;
        self.listed.handle().add_rows(rows.counts().len());
        let cluster = self.queries.group().cluster_id();
        let token = ResumeToken { cluster, revision: header.revision, hash: held.hash };
        self.held = Some(held);
        self.request.query.min_revision = header.revision;

        let interval = self.request.interval;
        let load = interval.load(cpu.total());
        let period = interval.stretched(load, self.listed.report_load(load));
        self.due = tick + period;
        self.idle_stage = if period > interval.0.mul_f64(1.01) { "throttled" } else { "waiting for the next run" };
        let next_within = period + BARRIER_TIMEOUT + self.request.query.timeout;
        Ok(Batch { header, footer, is_snapshot, rows, token, next_within })
    }

    /// Awaits the sending of a batch, unless the client is too slow or the watch ends first.
    pub async fn deliver<T>(&self, sending: impl Future<Output = T>) -> Result<T, Error> {
        self.listed.handle().set_stage("sending changes");
        let sent = self.unless_ended(tokio::time::timeout(DELIVERY_TIMEOUT, sending)).await?;
        sent.map_err(|_| Error::SlowClient(DELIVERY_TIMEOUT))
    }

    /// Returns a revision that includes every write acknowledged so far.
    async fn pass_barrier(&self) -> Result<u64, query::Error> {
        self.listed.handle().set_stage("waiting for the read barrier");
        let deadline = Instant::now() + BARRIER_TIMEOUT.min(self.request.query.timeout);
        Ok(self.queries.group().read_barrier(deadline).await?.revision)
    }

    async fn run(
        &self,
        revision: u64,
        previous: Option<ClientResult>,
        cpu: &CpuMeter,
    ) -> Result<(ResultHeader, ResultFooter, ClientResult, Option<Multiset>), Error> {
        self.listed.handle().set_stage("running");
        let query = Query { min_revision: revision.max(self.request.query.min_revision), ..self.request.query.clone() };
        let (head, mut parts) = self.queries.execute_watched(query, self.requester.clone(), cpu).await?.head().await?;
        let (batches, footer) = result::collect(&mut parts).await?;
        drop(parts);
        let (cpu, compare) = (cpu.clone(), move || ClientResult::compare(previous, &head.schema, &batches));
        let (held, changes) = off_runtime(move || cpu.measure(compare)).await?;
        Ok((head.header, footer, held, changes))
    }

    async fn unless_ended<T>(&self, work: impl Future<Output = T>) -> Result<T, query::Error> {
        let handle = self.listed.handle();
        tokio::select! {
            biased;
            _ = handle.end.cut_short() => Err(query::Error::Killed(handle.id)),
            () = self.stop.cancelled() => Err(query::Error::Stopping { replica: self.queries.group().replica() }),
            done = work => Ok(done),
        }
    }
}

/// Keeps work on megabytes of input away from the threads that serve requests.
async fn off_runtime<T: Send + 'static>(work: impl FnOnce() -> Result<T, Error> + Send + 'static) -> Result<T, Error> {
    tokio::task::spawn_blocking(work).await.map_err(|error| unum_sql::Error::Internal(error.to_string()))?
}
