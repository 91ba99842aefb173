//! The `/v1/watch` endpoint: the changes of a query's result as server-sent events, one event for each batch.

use std::convert::Infallible;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Extension, Request, State};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use tokio::sync::{Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use unum_service::query;
use unum_service::watch::{self, Batch, Interval, Watch};

use super::api::QueryApi;
use super::auth::Caller;
use super::events::{self, ChangeList};
use super::problem::Problem;
use super::request::ParsedRequest;
use super::response::{BigInt, warning_fields};
use crate::mysql::error::{Failure, TOO_MANY, number_and_state_of_watch};

/// Maximum concurrent watch streams. Each occupies one of the port's 256 connections, and the remaining connections are
/// left for health checks and queries.
const STREAMS_MAX: usize = 128;

#[derive(Debug, Clone)]
struct WatchApi {
    api: QueryApi,
    slots: Arc<Semaphore>,
    stop: CancellationToken,
}

/// `/v1/watch`. Its streams end at `stop`.
pub(super) fn routes(api: QueryApi, stop: CancellationToken) -> Router {
    let state = WatchApi { api, slots: Arc::new(Semaphore::new(STREAMS_MAX)), stop };
    Router::new().route("/v1/watch", get(open).post(open)).with_state(state)
}

async fn open(
    State(WatchApi { api, slots, stop }): State<WatchApi>,
    Extension(caller): Extension<Caller>,
    request: Request,
) -> Result<Response, Problem> {
    let (head, body) = request.into_parts();
    let (requester, ParsedRequest { query, bigint, interval_ms, .. }) =
        events::read_request(&api, &caller, &head, body).await?;
    let interval = Interval::from_ms(interval_ms).map_err(watch::Error::from)?;
    let request = watch::Request { query, interval, resume: events::resume_token(&head.headers)? };
    let slot = slots.try_acquire_owned().map_err(|_| {
        let message = format!("this replica already serves {STREAMS_MAX} watches over HTTP; use another replica");
        Problem::new(StatusCode::TOO_MANY_REQUESTS, Failure { code: TOO_MANY.0, state: TOO_MANY.1, message })
    })?;
    let mut watch = Watch::open(Arc::clone(&api.queries), request, requester, stop).await?;
    // A failure of the first run gets an HTTP status.
    let first = watch.next().await?;

    let (sender, pieces) = mpsc::channel(1);
    let stream = EventStream { api, caller, head, bigint, sender };
    tokio::spawn(async move {
        tokio::select! {
            () = stream.run(watch, first) => {}
            () = stream.sender.closed() => {}
        }
        drop(slot);
    });
    Ok((events::HEADERS, Body::from_stream(ReceiverStream::new(pieces))).into_response())
}

/// One response, and the request that it answers.
struct EventStream {
    api: QueryApi,
    caller: Caller,
    head: Parts,
    bigint: BigInt,
    sender: mpsc::Sender<Result<Vec<u8>, Infallible>>,
}

impl EventStream {
    async fn run(&self, mut watch: Watch, mut batch: Batch) {
        // After a failure inside an event, the stream just ends: a blank line would complete the partial event.
        while let Ok(Ok(())) = watch.deliver(self.send(batch)).await {
            batch = match self.next(&mut watch).await {
                Ok(batch) => batch,
                Err(problem) => {
                    // The channel is empty after a batch, so this fails only if the client has disconnected.
                    let _ = self.sender.try_send(Ok(events::error(&problem)));
                    return;
                }
            };
        }
    }

    async fn next(&self, watch: &mut Watch) -> Result<Batch, Problem> {
        let batch = watch.next().await?;
        // The token or session may have expired, or the user may have logged out.
        self.api.admit(&self.caller, &self.head).await?;
        Ok(batch)
    }

    async fn send(&self, batch: Batch) -> Result<(), query::Error> {
        let start = events::start(batch.is_snapshot, batch.rows.rows());
        let counts = events::counts(batch.header, batch.footer.rows);
        let mut piece = format!("{start}{counts},{},\"changes\":[", warning_fields(&batch.footer)).into_bytes();
        let mut list = ChangeList::new(batch.header, batch.rows.rows(), self.bigint)?;
        let mut members = batch.rows.counts().iter().map(|count| format!("\"diff\":{count}"));
        while list.write_some(&mut members, &mut piece)? {
            self.put(std::mem::take(&mut piece)).await?;
        }
        piece.extend_from_slice(format!("]}}\nid: {}\n\n", batch.token).as_bytes());
        self.put(piece).await
    }

    /// Returns when the connection has taken the piece.
    async fn put(&self, piece: Vec<u8>) -> Result<(), query::Error> {
        self.sender.send(Ok(piece)).await.map_err(|_| query::Error::Gone)?;
        self.sender.reserve().await.map(drop).map_err(|_| query::Error::Gone)
    }
}

impl From<watch::Error> for Problem {
    fn from(error: watch::Error) -> Self {
        let status = match error {
            watch::Error::Query(error) => return error.into(),
            watch::Error::TooMany(_) | watch::Error::LiveLimit { .. } => StatusCode::TOO_MANY_REQUESTS,
            watch::Error::SchemaChanged => StatusCode::CONFLICT,
            watch::Error::SlowClient(_) | watch::Error::Overtaken => StatusCode::REQUEST_TIMEOUT,
        };
        let (code, state) = number_and_state_of_watch(&error);
        Self::new(status, Failure { code, state, message: error.to_string() }).with_code(error.diagnostic().code)
    }
}
