//! Handling of `KILL … ON NODE` for the sessions that a node publishes in its `processlist` table.
//!
//! See [`Publisher::serve_kills`](crate::Publisher::serve_kills).

use std::time::Duration;

use futures::StreamExt;
use tokio::time::Instant;
use unum_proto::model::NodeKey;
use unum_proto::model::kill::{ACT_WITHIN, KillReport};
pub use unum_proto::model::kill::{KillOutcome, SessionKill};
use unum_proto::wire;

use crate::Error;
use crate::attempt::Time;
use crate::node_messages::follow;
use crate::retry::{self, Repeat};
use crate::transport::{self, Endpoint, Endpoints};

/// The maximum number of kill requests that one node handles concurrently.
const CONCURRENT_MAX: usize = 4;

pub(crate) struct KillServer {
    pub(crate) endpoints: Endpoints,
    pub(crate) node: NodeKey,
    pub(crate) timeout: Duration,
}

impl KillServer {
    pub(crate) async fn run<Fut: Future<Output = KillOutcome>>(
        self,
        pause_of_pushes: Duration,
        kill: impl Fn(SessionKill, Instant) -> Fut,
    ) {
        let requests =
            follow::<wire::SessionKill>(self.endpoints.clone(), self.node.clone(), self.timeout, pause_of_pushes);
        requests.for_each_concurrent(CONCURRENT_MAX, |request| self.handle(request.into(), &kill)).await;
    }

    async fn handle<Fut: Future<Output = KillOutcome>>(
        &self,
        request: SessionKill,
        kill: &impl Fn(SessionKill, Instant) -> Fut,
    ) {
        let (id, session) = (request.id, request.session_id);
        // Start the timer before claiming the request, so that a delayed reply cannot extend the deadline.
        let deadline = Instant::now() + ACT_WITHIN;
        let mut report = KillReport::claim(self.node.clone(), id, rand::random());
        let outcome = match self.report(&report, ACT_WITHIN).await {
            Ok(true) if Instant::now() < deadline => kill(request, deadline).await,
            Ok(true) => KillOutcome::Failed("the request expired before the agent could run it; try again".into()),
            Ok(false) => return tracing::info!(node = %self.node, session, "kill request expired or already claimed"),
            Err(error) => KillOutcome::Failed(format!("the agent could not claim the request: {error}")),
        };
        tracing::info!(node = %self.node, session, ?outcome, "kill request handled");
        report.outcome = Some(outcome);
        if let Err(error) = self.report(&report, self.timeout).await {
            tracing::warn!(node = %self.node, session, %error, "cannot report the outcome of a kill request");
        }
    }

    async fn report(&self, report: &KillReport, timeout: Duration) -> Result<bool, Error> {
        let attempt =
            |endpoint: Endpoint, time: Time| async move { transport::report_kill(&endpoint, report, time.share).await };
        retry::over_endpoints(&self.endpoints, timeout, Repeat::Idempotent, attempt).await
    }
}
