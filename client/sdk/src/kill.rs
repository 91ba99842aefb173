//! Handling of `KILL … ON NODE` for the sessions that a node publishes in its `processlist` table.
//!
//! See [`Publisher::serve_kills`](crate::Publisher::serve_kills).

use std::time::Duration;

use futures::{StreamExt, stream};
use tokio::time::Instant;
use unum_proto::model::NodeKey;
use unum_proto::model::kill::{ACT_WITHIN, KillReport};
pub use unum_proto::model::kill::{KillOutcome, SessionKill};

use crate::Error;
use crate::attempt::{Attempt, Time};
use crate::reconnect::Reconnector;
use crate::retry::{self, Repeat};
use crate::transport::{self, Endpoint, Endpoints, KillWatch};

/// The maximum number of kill requests that one node handles concurrently.
const CONCURRENT_MAX: usize = 4;

/// The pause after a replica has rejected the stream, as version 0.1.0 does.
const REJECTED_PAUSE: Duration = Duration::from_secs(10);

type Watching = (Reconnector, Option<KillWatch>);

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
        let reconnector = Reconnector::new(self.endpoints.clone(), pause_of_pushes);
        let requests = stream::unfold((reconnector, None), |state| self.next(state));
        requests.for_each_concurrent(CONCURRENT_MAX, |request| self.handle(request, &kill)).await;
    }

    /// Waits for the next request, reconnecting as needed.
    async fn next(&self, (mut reconnector, mut watch): Watching) -> Option<(SessionKill, Watching)> {
        loop {
            let (endpoint, opened) = match watch.take() {
                Some(open) => (open.endpoint.clone(), Ok(open)),
                None => {
                    let endpoint = self.endpoints.current();
                    let opened = KillWatch::open(&endpoint, &self.node, self.timeout).await;
                    (endpoint, opened.inspect(|_| reconnector.opened()))
                }
            };
            let failure = match opened {
                Ok(mut open) => {
                    let received = tokio::select! {
                        received = open.next() => received,
                        left = reconnector.until_left(&endpoint) => Err(left),
                    };
                    match received {
                        Ok(request) => return Some((request, (reconnector, Some(open)))),
                        Err(failure) => failure,
                    }
                }
                Err(failure) => failure,
            };
            tracing::debug!(?failure, "kill request stream disconnected");
            if matches!(failure, Attempt::Final(_)) {
                // Do not fail over: a replica without the kill service still accepts pushes.
                drop(endpoint);
                reconnector.pause(REJECTED_PAUSE).await;
            } else {
                reconnector.fail_over(endpoint, &failure).await;
            }
        }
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
