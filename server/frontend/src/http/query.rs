//! The `/v1/query` endpoint: runs a statement and returns the result in the requested format.
//!
//! A result that is complete immediately is sent whole, with all metadata in the headers. Other results are streamed,
//! with the final metadata in trailers. A stream that fails is left unterminated, so that it cannot be mistaken for a
//! complete result.

use std::time::{Duration, Instant};

use axum::Router;
use axum::body::Body;
use axum::extract::{Extension, Request, State};
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue, TRAILER};
use axum::http::{StatusCode, Version};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use bytes::Bytes;
use http_body_util::StreamBody;
use hyper::body::Frame;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tower_http::compression::CompressionLayer;
use unum_proto::model::{Diagnostic, ResultFooter};
use unum_service::auth::principal::Requester;
use unum_service::query::{Head, Part, Parts};

use super::api::QueryApi;
use super::auth::Caller;
use super::problem::Problem;
use super::request::{ParsedRequest, drain};
use super::response::{PIECE_BYTES, ResultEncoder, Rows, WHOLE_BYTES_MAX};

/// The OpenAPI description of this port.
const OPENAPI: &str = include_str!("openapi.json");

/// How long a buffered response is encoded before other tasks get a turn. Yielding more often would interleave
/// concurrent responses, which then hold their buffers at the same time.
const ENCODING_TURN: Duration = Duration::from_millis(1);

/// Size limit of the warnings header. Proxies accept only a few KiB of headers.
const WARNINGS_BYTES_MAX: usize = 1024;

pub(super) const REVISION: HeaderName = HeaderName::from_static("unum-revision");
const REPLICA: HeaderName = HeaderName::from_static("unum-replica");
const NODES_UP: HeaderName = HeaderName::from_static("unum-nodes-up");
const NODES_TOTAL: HeaderName = HeaderName::from_static("unum-nodes-total");
const ROWS: HeaderName = HeaderName::from_static("unum-rows");
const AFFECTED_ROWS: HeaderName = HeaderName::from_static("unum-affected-rows");
const WARNINGS: HeaderName = HeaderName::from_static("unum-warnings");

/// Aborts a response body after a failure mid-stream.
#[derive(Debug, thiserror::Error)]
#[error("the result is incomplete")]
struct ResponseAborted;

/// Routes for `/v1/query` and its OpenAPI description.
pub(super) fn routes(api: QueryApi) -> Router {
    let openapi = || async { ([(CONTENT_TYPE, "application/json")], OPENAPI) };
    let routes = Router::new().route("/v1/query", get(ask).post(ask)).with_state(api);
    // Negotiates gzip, zstd or no compression.
    routes.route("/v1/openapi.json", get(openapi)).layer(CompressionLayer::new())
}

async fn ask(State(api): State<QueryApi>, Extension(caller): Extension<Caller>, request: Request) -> Response {
    answer(&api, &caller, request).await.unwrap_or_else(IntoResponse::into_response)
}

async fn answer(api: &QueryApi, caller: &Caller, request: Request) -> Result<Response, Problem> {
    let (head, body) = request.into_parts();
    let (who, user) = match api.admit(caller, &head).await {
        Ok(admitted) => admitted,
        Err(refused) => {
            drain(body).await;
            return Err(refused);
        }
    };
    let version = head.version;
    let ParsedRequest { query, format, bigint, interval_ms } = ParsedRequest::read(&head, body, user).await?;
    if interval_ms.is_some() {
        return Err(Problem::wrong("interval_ms applies only to /v1/watch; omit it"));
    }
    let requester = Requester { who, host: caller.host(), connection: None, keeps_session: false };
    let (head, mut parts) = api.queries.execute(query, requester).await?.head().await?;
    let mut written = ResultEncoder::begin(format, bigint, &head)?;
    let mut headers = known_first(&head);
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(format.media()));
    // Before HTTP/1.1, clients cannot detect a truncated streaming response.
    let (goes_in_pieces, mut has_rows) = (version >= Version::HTTP_11, false);
    let (mut turn_start, mut unsent) = (Instant::now(), None);
    while written.len() < WHOLE_BYTES_MAX {
        let part = match parts.ready() {
            Some(part) => part,
            None if has_rows && goes_in_pieces => break,
            // Wait, so that a failure before the first row gets its own HTTP status.
            None => parts.next().await?,
        };
        match part {
            Part::Rows(batch) => {
                has_rows |= batch.num_rows() > 0;
                let mut rows = Rows::of(batch)?;
                written.reserve(&rows, WHOLE_BYTES_MAX);
                while written.some(&mut rows)? {
                    if written.len() >= WHOLE_BYTES_MAX {
                        unsent = Some(rows);
                        break;
                    }
                    if turn_start.elapsed() >= ENCODING_TURN {
                        tokio::select! {
                            biased;
                            error = parts.cut_short() => return Err(error.into()),
                            () = tokio::task::yield_now() => turn_start = Instant::now(),
                        }
                    }
                }
            }
            Part::End(footer) => {
                let footer = with_http_warnings(footer);
                written.end(&footer)?;
                headers.extend(known_last(&footer));
                return Ok((headers, written.take()).into_response());
            }
        }
    }
    if !goes_in_pieces {
        let why = "a result of this size requires HTTP/1.1, because HTTP/1.0 clients cannot detect truncation; \
                   add a LIMIT, or use HTTP/1.1 (in nginx: proxy_http_version 1.1)";
        return Err(Problem::wrong(why).with_status(StatusCode::HTTP_VERSION_NOT_SUPPORTED));
    }
    headers.insert(TRAILER, HeaderValue::from_static("unum-rows, unum-warnings"));
    let (sender, pieces) = mpsc::channel(1);
    tokio::spawn(send(parts, unsent, written, sender));
    Ok((headers, Body::new(StreamBody::new(ReceiverStream::new(pieces)))).into_response())
}

fn known_first(head: &Head) -> HeaderMap {
    let header = &head.header;
    HeaderMap::from_iter([
        (REVISION, header.revision.into()),
        (REPLICA, u64::from(header.replica).into()),
        (NODES_UP, header.nodes_up.into()),
        (NODES_TOTAL, header.nodes_total.into()),
        (CACHE_CONTROL, HeaderValue::from_static("no-store")),
    ])
}

fn known_last(footer: &ResultFooter) -> HeaderMap {
    let mut headers = HeaderMap::from_iter([(ROWS, footer.rows.into())]);
    headers.extend(footer.written.map(|written| (AFFECTED_ROWS, written.affected.into())));
    if footer.warnings.is_empty() {
        return headers;
    }
    let mut told = 0;
    let fits = |warning: &String| {
        told += warning.len();
        told <= WARNINGS_BYTES_MAX
    };
    let mut warnings: Vec<String> = footer.warnings.iter().map(Diagnostic::to_string).take_while(fits).collect();
    match footer.warnings.len() - warnings.len() {
        0 => {}
        more => warnings.push(format!("and {more} more")),
    }
    // Header values must be ASCII.
    let escaped = |c: char| match c.is_ascii() && !c.is_control() {
        true => c.to_string(),
        false => c.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")).collect(),
    };
    let warnings: String = serde_json::json!(warnings).to_string().chars().map(escaped).collect();
    if let Ok(warnings) = HeaderValue::try_from(warnings) {
        headers.insert(WARNINGS, warnings);
    }
    headers
}

/// Adds the warning about session changes, which do not persist between requests.
fn with_http_warnings(mut footer: ResultFooter) -> ResultFooter {
    if footer.session.is_some() {
        let why =
            "SET does not persist between HTTP requests; pass schema, consistency and timeout_ms with each request";
        footer.warnings.push(Diagnostic::other(why));
    }
    footer
}

type Sender = mpsc::Sender<Result<Frame<Bytes>, ResponseAborted>>;

/// Streams a result until it ends, times out or the client disconnects. `unsent` is the rest of the current batch.
async fn send(mut parts: Parts, unsent: Option<Rows>, mut written: ResultEncoder, sender: Sender) {
    let sent = tokio::select! {
        sent = rest(&mut parts, unsent, &mut written, &sender) => sent,
        // Dropping the result cancels the query.
        () = sender.closed() => return,
    };
    // Release the query before waiting on a slow reader.
    drop(parts);
    if let Err(problem) = sent {
        written.append_error(&problem);
        // Sending fails only if the client has disconnected.
        let _ = sender.send(Ok(Frame::data(written.take()))).await;
        let _ = sender.send(Err(ResponseAborted)).await;
    }
}

async fn rest(
    parts: &mut Parts,
    mut unsent: Option<Rows>,
    written: &mut ResultEncoder,
    sender: &Sender,
) -> Result<(), Problem> {
    loop {
        if let Some(mut rows) = unsent.take() {
            while written.some(&mut rows)? {
                put(parts, written, sender).await?;
            }
        }
        if written.len() >= PIECE_BYTES {
            put(parts, written, sender).await?;
        }
        let part = match parts.ready() {
            Some(part) => part,
            None => {
                // Flush buffered output before waiting.
                put(parts, written, sender).await?;
                parts.next().await?
            }
        };
        match part {
            Part::Rows(batch) => unsent = Some(Rows::of(batch)?),
            Part::End(footer) => {
                let footer = with_http_warnings(footer);
                written.end(&footer)?;
                put(parts, written, sender).await?;
                // Sending fails only if the client has disconnected.
                let _ = sender.send(Ok(Frame::trailers(known_last(&footer)))).await;
                return Ok(());
            }
        }
    }
}

async fn put(parts: &Parts, written: &mut ResultEncoder, sender: &Sender) -> Result<(), Problem> {
    let piece = written.take();
    if piece.is_empty() {
        return Ok(());
    }
    tokio::select! {
        biased;
        // `send` detects a disconnected client.
        _ = sender.send(Ok(Frame::data(piece))) => Ok(()),
        error = parts.cut_short() => Err(error.into()),
    }
}
