//! Live queries: streams of a SELECT's result, which share their runs, and run only when their inputs change. A watch is
//! a live query with a shortest interval.
//!
//! The followers of equal statements with equal privileges are the members of one `feed`. One task, the `hub`, owns all
//! feeds. It compares successive states, starts the runs that are due, and leaves each new `version` in the members'
//! mailboxes. It never waits for a client: a [`Follower`] takes the latest version when its connection has room.
//!
//! `docs/design/live-queries.md` gives the reasons.

mod budget;
mod delta;
mod encoding;
mod error;
mod feed;
mod feeds;
mod follower;
mod hub;
mod interval;
mod mailbox;
mod member;
mod quota;
mod result;
mod run;
#[cfg(test)]
mod tests;
mod token;
mod version;

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use unum_proto::model::Query;
use unum_sql::watch::select_digest;

pub use self::encoding::{BatchEnd, Content, Encoding, Form, PIECE_BYTES, Pieces};
pub use self::error::Error;
pub use self::follower::Follower;
pub use self::interval::Interval;
use self::member::Member;
pub use self::member::NEXT_BATCH_WITHIN;
use self::quota::Quotas;
use self::run::Run;
pub use self::token::ResumeToken;
use crate::auth::principal::Requester;
use crate::cpu_time::CpuMeter;
use crate::query::{self, QueryService};

/// The most input that is tokenized, compared or encoded on a thread that serves requests.
const INLINE_BYTES_MAX: usize = 4096;

/// How long a live query waits for a quorum. This is longer than an election, yet short enough for the client to leave an
/// isolated replica soon.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(5);

/// What a client asks for.
#[derive(Debug)]
pub struct Request {
    /// Its timeout applies to each run, and its consistency level is ignored.
    pub query: Query,
    pub requester: Requester,
    /// The token of the last batch that the client applied.
    pub resume: Option<ResumeToken>,
    /// Makes it a watch, which also ends if its columns change.
    pub interval: Option<Interval>,
}

/// A replica's live queries. Clones share them.
#[derive(Debug, Clone)]
pub struct LiveQueries {
    queries: Arc<QueryService>,
    quotas: Quotas,
    /// Bounded by the quota of followers.
    joining: mpsc::UnboundedSender<Member>,
}

impl LiveQueries {
    /// Returns the service and its task, which the caller must run. The task ends all followers at `stop`.
    pub fn new(queries: Arc<QueryService>, stop: CancellationToken) -> (Self, BoxFuture<'static, ()>) {
        let (joining, members) = mpsc::unbounded_channel();
        let quotas = Quotas::new(queries.group().replica());
        let hub = hub::run(Arc::clone(&queries), quotas.clone(), members);
        let task = Box::pin(async move {
            stop.run_until_cancelled(hub).await;
        });
        (Self { queries, quotas, joining }, task)
    }

    /// Lists a follower in the process list and passes its read barrier, without waiting for the first result.
    pub async fn follow(&self, request: Request, encoding: &'static Encoding) -> Result<Follower, Error> {
        let Request { mut query, requester, resume, interval } = request;
        let group = self.queries.group();
        if let Some(token) = &resume {
            token.apply_to(&mut query, group.cluster_id())?;
        }
        let listed = self.queries.list_follower(&query, &requester, interval.is_some());
        let member = Member::new(query, requester, interval, listed, &self.quotas)?;
        let sql = member.query.sql.clone();
        let digest = inline_if_small(sql.len(), move || Ok(select_digest(&sql)?)).await?;
        member.handle().set_text(&member.query.sql, digest.into());

        member.handle().set_stage("waiting for the read barrier");
        let deadline = Instant::now() + BARRIER_TIMEOUT.min(member.query.timeout);
        let newest = group.read_barrier(deadline).await.map_err(query::Error::from)?.revision;
        if newest < member.query.min_revision {
            return Err(query::Error::unknown_revision(member.query.min_revision, newest).into());
        }
        let follower = Follower::new(member.mailbox(), group.cluster_id(), resume.map(|token| token.hash), encoding);
        let follower = if interval.is_some() { follower.with_fixed_columns() } else { follower };
        self.joining.send(member).map_err(|_| query::Error::Stopping { replica: group.replica() })?;
        Ok(follower)
    }

    /// Runs a statement once on this replica's own state, for a follower that starts while there is no quorum.
    pub async fn read_without_quorum(&self, request: Request, encoding: &'static Encoding) -> Result<Follower, Error> {
        let Request { query, requester, .. } = request;
        let group = self.queries.group();
        if group.has_quorum_contact() {
            let why = format!("replica {} has a quorum; follow the query without only_stale", group.replica());
            return Err(unum_sql::Error::Invalid(why).into());
        }
        let state = group.read_stale().map_err(query::Error::from)?;
        let (revision, listed) = (state.revision, self.queries.list_follower(&query, &requester, false));
        let member = Member::new(query, requester, None, listed, &self.quotas)?;
        let sql = member.query.sql.clone();
        inline_if_small(sql.len(), move || Ok(select_digest(&sql)?)).await?;

        let run = Run {
            feed: 0,
            query: member.query.clone(),
            requester: member.requester.clone(),
            owner: Arc::clone(&member.owner),
            state,
            previous: None,
            cpu: CpuMeter::default(),
            abandoned: CancellationToken::new(),
        };
        let version = run.execute(Arc::clone(&self.queries), Arc::clone(&self.quotas.result_bytes)).await.version?;
        Ok(Follower::of_stale(version, revision, group.cluster_id(), encoding))
    }
}

async fn inline_if_small<T: Send + 'static>(
    bytes: usize,
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    if bytes <= INLINE_BYTES_MAX {
        return work();
    }
    tokio::task::spawn_blocking(work).await.map_err(|error| unum_sql::Error::Internal(error.to_string()))?
}
