//! The `/v1/watch` endpoint: the changes of a query's result as server-sent events, one event for each batch.
//!
//! An event's ID is the batch's resume token. Clients discard an event that does not end, so batches are atomic.

use std::convert::Infallible;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Extension, Request, State};
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderName};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use serde_json::{Value as Json, json};
use tokio::sync::{Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use unum_proto::model::Diagnostic;
use unum_repl::output::unique_names;
use unum_sql::Origins;
use unum_sql::values::Type;

use super::api::QueryApi;
use super::auth::Caller;
use super::problem::Problem;
use super::request::{ParsedRequest, drain};
use super::response::{BigInt, Format, ResultEncoder, Rows, warning_fields};
use crate::frontend::mysql::error::{Failure, TOO_MANY, number_and_state_of_watch};
use crate::service::auth::principal::Requester;
use crate::service::query::{self, Head};
use crate::service::watch::{self, Batch, Interval, ResumeToken, Watch};

/// Maximum concurrent watch streams. Each occupies one of the port's 256 connections, and the remaining connections are
/// left for health checks and queries.
const STREAMS_MAX: usize = 128;

const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");

/// Keeps nginx from buffering the events.
pub(super) const ACCEL_BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");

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
    let (who, user) = match api.admit(&caller, &head).await {
        Ok(admitted) => admitted,
        Err(refused) => {
            drain(body).await;
            return Err(refused);
        }
    };
    let ParsedRequest { query, format, bigint, interval_ms } = ParsedRequest::read(&head, body, user).await?;
    if format != Format::Json {
        return Err(Problem::wrong("/v1/watch sends only JSON events; omit format, and accept text/event-stream"));
    }
    let interval = Interval::from_ms(interval_ms).map_err(watch::Error::from)?;
    let request = watch::Request { query, interval, resume: resume_token(&head.headers)? };
    let slot = slots.try_acquire_owned().map_err(|_| {
        let message = format!("this replica already serves {STREAMS_MAX} watches over HTTP; use another replica");
        Problem::new(StatusCode::TOO_MANY_REQUESTS, Failure { code: TOO_MANY.0, state: TOO_MANY.1, message })
    })?;
    let requester = Requester { who, host: caller.host(), connection: None };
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
    let headers = [(CONTENT_TYPE, "text/event-stream"), (CACHE_CONTROL, "no-store"), (ACCEL_BUFFERING, "no")];
    Ok((headers, Body::from_stream(ReceiverStream::new(pieces))).into_response())
}

fn resume_token(headers: &HeaderMap) -> Result<Option<ResumeToken>, watch::Error> {
    let header = headers.get(LAST_EVENT_ID).filter(|header| !header.is_empty());
    Ok(header.map(|header| String::from_utf8_lossy(header.as_bytes()).parse::<ResumeToken>()).transpose()?)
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
        while let Ok(Ok(())) = watch.deliver(self.send(batch, &watch.diagnostics)).await {
            batch = match self.next(&mut watch).await {
                Ok(batch) => batch,
                Err(problem) => {
                    let event = [&b"event: error\ndata: "[..], &problem.to_json(), b"\n"].concat();
                    // The channel is empty after a batch, so this fails only if the client has disconnected.
                    let _ = self.sender.try_send(Ok(event));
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

    /// Sends an event in pieces, because its JSON repeats the column names in every row.
    async fn send(&self, batch: Batch, diagnostics: &[Diagnostic]) -> Result<(), query::Error> {
        let head = Head { header: batch.header, schema: batch.rows.rows().schema(), origins: Origins::default() };
        let mut written = ResultEncoder::begin(Format::Ndjson, self.bigint, &head)?;
        let (mut rows, mut counts) = (Rows::of(batch.rows.rows().clone())?, batch.rows.counts().iter());
        let (mut piece, mut separator) = (event_start(&batch, diagnostics).into_bytes(), "");
        loop {
            let has_more = written.some(&mut rows)?;
            let lines = written.take();
            for (row, count) in lines.split_inclusive(|byte| *byte == b'\n').zip(&mut counts) {
                piece.extend_from_slice(format!("{separator}{{\"diff\":{count},\"row\":").as_bytes());
                piece.extend_from_slice(row.trim_ascii_end());
                piece.push(b'}');
                separator = ",";
            }
            if !has_more {
                break;
            }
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

/// Formats the start of a server-sent event, up to the opening bracket of its `changes` array.
fn event_start(batch: &Batch, diagnostics: &[Diagnostic]) -> String {
    let Batch { header, footer, is_snapshot, rows, .. } = batch;
    let (name, columns) = if *is_snapshot {
        let fields = rows.rows().schema_ref().fields();
        let names = unique_names(&fields.iter().map(|field| field.name().as_str()).collect::<Vec<_>>());
        let types = fields.iter().map(|field| Type::from(field.data_type()).plain().name());
        let columns: Json = names.iter().zip(types).map(|(name, of)| json!({"name": name, "type": of})).collect();
        ("snapshot", format!("\"columns\":{columns},"))
    } else {
        (if rows.counts().is_empty() { "progress" } else { "changes" }, String::new())
    };
    format!(
        "event: {name}\ndata: {{{columns}\"revision\":{},\"replica\":{},\"nodes_up\":{},\"nodes_total\":{},\
         \"row_count\":{},{},\"changes\":[",
        header.revision,
        header.replica,
        header.nodes_up,
        header.nodes_total,
        footer.rows,
        warning_fields(footer, diagnostics),
    )
}

impl From<watch::Error> for Problem {
    fn from(error: watch::Error) -> Self {
        let status = match error {
            watch::Error::Query(error) => return error.into(),
            watch::Error::TooMany(_) => StatusCode::TOO_MANY_REQUESTS,
            watch::Error::SchemaChanged => StatusCode::CONFLICT,
            watch::Error::SlowClient(_) => StatusCode::REQUEST_TIMEOUT,
        };
        let (code, state) = number_and_state_of_watch(&error);
        Self::new(status, Failure { code, state, message: error.to_string() }).with_code(error.diagnostic().code)
    }
}
