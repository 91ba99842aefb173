//! The `/v1/query` endpoint: runs a statement and returns the result in the requested format.
//!
//! A result that is complete immediately is sent whole, with all metadata in the headers. Other results are streamed,
//! with the final metadata in trailers. A stream that fails is left unterminated, so that it cannot be mistaken for a
//! complete result.

use std::sync::Arc;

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
use unum_proto::model::ResultFooter;

use super::auth::Caller;
use super::problem::Problem;
use super::request::{Asked, drain};
use super::response::{PIECE_BYTES, Rows, Written};
use crate::service::auth::login::LogInService;
use crate::service::auth::principal::Asker;
use crate::service::query::{Head, Part, Parts, QueryService};

/// What this port serves, in words that programs read.
const OPENAPI: &str = include_str!("openapi.json");

/// Bytes of an answer that goes as a whole, about.
const WHOLE_BYTES_MAX: usize = 1024 * 1024;

/// Bytes of warnings in a header: proxies take some KiB of headers.
const WARNINGS_BYTES_MAX: usize = 1024;

const REVISION: HeaderName = HeaderName::from_static("unum-revision");
const REPLICA: HeaderName = HeaderName::from_static("unum-replica");
const NODES_UP: HeaderName = HeaderName::from_static("unum-nodes-up");
const NODES_TOTAL: HeaderName = HeaderName::from_static("unum-nodes-total");
const ROWS: HeaderName = HeaderName::from_static("unum-rows");
const WARNINGS: HeaderName = HeaderName::from_static("unum-warnings");

/// The services behind the `/v1` routes.
#[derive(Debug, Clone)]
pub struct QueryApi {
    /// Runs statements.
    pub queries: Arc<QueryService>,
    /// Verifies passwords and tokens.
    pub log_ins: LogInService,
    /// Rejects SQL from other hosts. Set without `--certs` and `--insecure`, where the port may be open only for monitoring.
    pub local_only: bool,
}

/// The result breaks off.
#[derive(Debug, thiserror::Error)]
#[error("the result is incomplete")]
struct BrokenOff;

/// `/v1/query` and what describes it.
pub(super) fn routes(api: QueryApi) -> Router {
    let openapi = || async { ([(CONTENT_TYPE, "application/json")], OPENAPI) };
    let routes = Router::new().route("/v1/query", get(ask).post(ask)).with_state(api);
    // As the client takes it: gzip, zstd, or not at all.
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
    let Asked { query, format, bigint, interval_ms } = Asked::read(&head, body, user).await?;
    if interval_ms.is_some() {
        return Err(Problem::wrong("interval_ms applies only to /v1/watch"));
    }
    let asker = Asker { who, host: caller.host(), connection: None };
    let (head, mut parts) = api.queries.execute(query, asker).await?.head().await?;
    let mut written = Written::begin(format, bigint, &head)?;
    let mut headers = known_first(&head);
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(format.media()));
    // Before HTTP/1.1 an answer that breaks off looks whole.
    let (goes_in_pieces, mut has_rows) = (version >= Version::HTTP_11, false);
    while written.len() < WHOLE_BYTES_MAX {
        let part = match parts.ready() {
            Some(part) => part,
            None if has_rows && goes_in_pieces => break,
            // What fails before the first row has a status of its own.
            None => parts.next().await?,
        };
        match part {
            Part::Rows(batch) => {
                has_rows |= batch.num_rows() > 0;
                let mut rows = Rows::of(batch)?;
                while written.some(&mut rows)? {
                    tokio::select! {
                        biased;
                        error = parts.cut_short() => return Err(error.into()),
                        () = tokio::task::yield_now() => {}
                    }
                }
            }
            Part::End(footer) => {
                let footer = without_session(footer);
                written.end(&footer)?;
                headers.extend(known_last(&footer));
                return Ok((headers, written.take()).into_response());
            }
        }
    }
    if !goes_in_pieces {
        let why = "a result of this size requires HTTP/1.1, because HTTP/1.0 clients cannot detect truncation";
        return Err(Problem::wrong(why).with_status(StatusCode::HTTP_VERSION_NOT_SUPPORTED));
    }
    headers.insert(TRAILER, HeaderValue::from_static("unum-rows, unum-warnings"));
    let (sender, pieces) = mpsc::channel(1);
    tokio::spawn(send(parts, written, sender));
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
    if footer.warnings.is_empty() {
        return headers;
    }
    let mut told = 0;
    let fits = |warning: &&String| {
        told += warning.len();
        told <= WARNINGS_BYTES_MAX
    };
    let mut warnings: Vec<String> = footer.warnings.iter().take_while(fits).cloned().collect();
    match footer.warnings.len() - warnings.len() {
        0 => {}
        more => warnings.push(format!("and {more} more")),
    }
    // Headers have ASCII alone.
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

/// Nothing is kept between two requests.
fn without_session(mut footer: ResultFooter) -> ResultFooter {
    if footer.session.is_some() {
        let why =
            "SET does not persist between HTTP requests; pass schema, consistency and timeout_ms with each request";
        footer.warnings.push(why.to_owned());
    }
    footer
}

type Sender = mpsc::Sender<Result<Frame<Bytes>, BrokenOff>>;

/// Sends what comes of a query, for as long as somebody reads it and the query may last.
async fn send(mut parts: Parts, mut written: Written, sender: Sender) {
    let sent = tokio::select! {
        sent = rest(&mut parts, &mut written, &sender) => sent,
        // The query ends with the result.
        () = sender.closed() => return,
    };
    // Whoever reads slowly holds no query.
    drop(parts);
    if let Err(problem) = sent {
        written.break_off(&problem);
        // Who has gone does not hear it.
        let _ = sender.send(Ok(Frame::data(written.take().into()))).await;
        let _ = sender.send(Err(BrokenOff)).await;
    }
}

async fn rest(parts: &mut Parts, written: &mut Written, sender: &Sender) -> Result<(), Problem> {
    loop {
        let part = match parts.ready() {
            Some(part) => part,
            None => {
                // What is there goes before anything is waited for.
                put(parts, written, sender).await?;
                parts.next().await?
            }
        };
        match part {
            Part::Rows(batch) => {
                let mut rows = Rows::of(batch)?;
                while written.some(&mut rows)? {
                    put(parts, written, sender).await?;
                }
            }
            Part::End(footer) => {
                let footer = without_session(footer);
                written.end(&footer)?;
                put(parts, written, sender).await?;
                // Whoever has gone has all that he wanted.
                let _ = sender.send(Ok(Frame::trailers(known_last(&footer)))).await;
                return Ok(());
            }
        }
        if written.len() >= PIECE_BYTES {
            put(parts, written, sender).await?;
        }
    }
}

async fn put(parts: &Parts, written: &mut Written, sender: &Sender) -> Result<(), Problem> {
    let piece = written.take();
    if piece.is_empty() {
        return Ok(());
    }
    tokio::select! {
        biased;
        // Whether somebody takes it is looked at elsewhere.
        _ = sender.send(Ok(Frame::data(piece.into()))) => Ok(()),
        error = parts.cut_short() => Err(error.into()),
    }
}
