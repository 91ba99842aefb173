//! The `/v1/report` endpoint: the report of `unum report`, built on the replica with the caller's privileges.
//!
//! The queries run one at a time in the request's task. When the client disconnects, the task is dropped, which cancels the
//! running query and frees the report's slot.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use axum::Router;
use axum::extract::{self, Extension, State};
use axum::http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE};
use axum::http::{HeaderName, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use chrono::{DateTime, FixedOffset};
use serde::Deserialize;
use tokio::sync::Semaphore;
use tower_http::compression::CompressionLayer;
use unum_common::clock;
use unum_proto::model::Query;
use unum_report::model::Status;
use unum_report::{Failure, Format, Nodes, Reference, Request, Rows, Sql, Timestamp, records_of};
use unum_service::auth::principal::Requester;
use unum_service::query::{self, Part, QueryService};
use unum_sql::Named;

use super::api::QueryApi;
use super::auth::Caller;
use super::problem::Problem;
use super::request::{drain, json_body};

const BODY_BYTES_MAX: usize = 64 * 1024;
const EXAMPLE: &str =
    r#"{"from": "2026-03-01T03:00:00Z", "to": "2026-03-01T04:00:00Z", "nodes": ["TYPE/ID"], "format": "html"}"#;

/// Maximum number of reports that a replica builds concurrently. Further requests are rejected.
const CONCURRENT_MAX: usize = 2;

/// Timeout for all queries of a report together.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Timeout for one query. It is shorter than `TIMEOUT`, so that a slow query fails only its own table of the report.
const QUERY_TIMEOUT_MS: u32 = 60_000;

/// The HTML report has inline styles and SVG, but no scripts.
const POLICY: &str = "sandbox; default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'";

/// The response header that marks an incomplete report. Its value, `failed` or `withheld`, is the status of the missing
/// parts.
const INCOMPLETE: HeaderName = HeaderName::from_static("unum-report-incomplete");

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Body {
    from: String,
    to: String,
    compare_from: Option<String>,
    compare_to: Option<String>,
    baseline: Option<String>,
    nodes: Option<Vec<String>>,
    format: String,
    utc_offset: Option<String>,
}

impl Body {
    fn request(&self) -> Result<Request, Problem> {
        let time = |name: &str, text: &str| {
            let time = DateTime::parse_from_rfc3339(text).map_err(|_| {
                Problem::wrong(format!("{name} is not an RFC 3339 time; use a form such as 2026-03-01T03:12:00Z"))
            });
            time.map(|time| Timestamp(time.timestamp_micros()))
        };
        let (from, to) = (time("from", &self.from)?, time("to", &self.to)?.min(Timestamp(clock::now_us())));
        let reference = match (&self.compare_from, &self.compare_to, &self.baseline) {
            (None, None, None) => Reference::Preceding,
            (None, None, Some(name)) => Reference::Baseline(name.clone()),
            (Some(start), end, None) => {
                let start = time("compare_from", start)?;
                let end = end.as_deref().map(|end| time("compare_to", end)).transpose()?;
                Reference::Range(start, end.unwrap_or(start.plus(to.since(from))))
            }
            (None, Some(_), None) => {
                return Err(Problem::wrong("compare_to requires compare_from; pass both or neither"));
            }
            (.., Some(_)) => return Err(Problem::wrong("specify either a baseline or a range to compare with")),
        };
        Ok(Request { from, to, nodes: Nodes::named(self.nodes.iter().flatten()), reference })
    }

    /// The format and its media type.
    fn format(&self) -> Result<(Format, &'static str), Problem> {
        match self.format.as_str() {
            "html" => Ok((Format::Html, "text/html; charset=utf-8")),
            "markdown" => Ok((Format::Markdown, "text/markdown; charset=utf-8")),
            "json" => Ok((Format::Json, "application/json")),
            other => Err(Problem::wrong(format!("unknown format {other:?}; use html, markdown or json"))),
        }
    }

    fn zone(&self) -> Result<FixedOffset, Problem> {
        let offset = self.utc_offset.as_deref().unwrap_or("+00:00").parse();
        offset.map_err(|_| Problem::wrong("utc_offset is not valid; use a form such as +01:00"))
    }
}

pub(super) fn routes(api: QueryApi) -> Router {
    let slots = Arc::new(Semaphore::new(CONCURRENT_MAX));
    Router::new().route("/v1/report", post(report)).with_state((api, slots)).layer(CompressionLayer::new())
}

async fn report(
    State((api, slots)): State<(QueryApi, Arc<Semaphore>)>,
    Extension(caller): Extension<Caller>,
    request: extract::Request,
) -> Result<Response, Problem> {
    let (head, body) = request.into_parts();
    let (who, user) = match api.admit(&caller, &head).await {
        Ok(admitted) => admitted,
        Err(problem) => {
            drain(body).await;
            return Err(problem);
        }
    };
    let body: Body = json_body(&head, body, BODY_BYTES_MAX, EXAMPLE).await?;
    let (request, (format, media_type), zone) = (body.request()?, body.format()?, body.zone()?);
    let slot = slots.try_acquire_owned().map_err(|_| {
        let why = format!("this replica is already building {CONCURRENT_MAX} reports; retry later or use another one");
        Problem::wrong(why).with_status(StatusCode::TOO_MANY_REQUESTS)
    })?;

    let sql = LocalSql {
        queries: api.queries,
        requester: Requester { who, host: caller.host(), connection: None, keeps_session: false },
        user,
    };
    let mut ignore_progress = |_| {};
    let report = tokio::time::timeout(TIMEOUT, unum_report::collect(&sql, &request, &mut ignore_progress)).await;
    let report = report.map_err(|_| {
        let why = format!("the report took more than {} s; shorten the range or select fewer nodes", TIMEOUT.as_secs());
        Problem::wrong(why).with_status(StatusCode::GATEWAY_TIMEOUT)
    })?;
    let report = report.map_err(|error| match error {
        unum_sdk::Error::NotPermitted(why) => Problem::forbidden(why),
        unum_sdk::Error::Unreachable { last, .. } => Problem::wrong(last).with_status(StatusCode::SERVICE_UNAVAILABLE),
        error => Problem::wrong(error.to_string()),
    })?;

    let marks = [(Status::Failed, "failed"), (Status::Withheld, "withheld")];
    let incomplete = marks.into_iter().find(|(status, _)| report.has(*status)).map(|(_, mark)| [(INCOMPLETE, mark)]);
    let render = move || {
        let _slot = slot;
        unum_report::render(&report, format, zone).map_err(|error| error.to_string())
    };
    let text = tokio::task::spawn_blocking(render).await.unwrap_or_else(|panic| Err(panic.to_string()));
    let headers = [(CONTENT_TYPE, media_type), (CACHE_CONTROL, "no-store"), (CONTENT_SECURITY_POLICY, POLICY)];
    Ok((headers, incomplete, text.map_err(unum_sql::Error::Internal)?).into_response())
}

/// Runs a report's queries on this replica, as the caller.
struct LocalSql {
    queries: Arc<QueryService>,
    requester: Requester,
    user: String,
}

impl LocalSql {
    async fn rows(&self, query: Query) -> Result<Rows, query::Error> {
        let (_, mut parts) = self.queries.execute(query, self.requester.clone()).await?.head().await?;
        let mut records = Vec::new();
        loop {
            let batch = match parts.next().await? {
                Part::Rows(batch) => batch,
                Part::End(footer) => return Ok(Rows { records, warnings: footer.warnings }),
            };
            records.extend(records_of(batch).map_err(unum_sql::Error::Internal)?);
            // Raft shares this thread.
            tokio::task::yield_now().await;
        }
    }
}

#[async_trait]
impl Sql for LocalSql {
    async fn select(&self, sql: &str) -> Result<Rows, Failure> {
        let query = Query::new(sql.to_owned(), QUERY_TIMEOUT_MS);
        let mut query = query.map_err(|invalid| Failure::Failed(invalid.to_string()))?;
        query.user.clone_from(&self.user);
        query
            .session
            .variables
            .extend([unum_sql::READ_ONLY, unum_sql::LAST_KNOWN].map(|flag| (flag.into(), "1".into())));
        self.rows(query).await.map_err(|error| {
            let message = error.to_string();
            match error {
                query::Error::Sql(unum_sql::Error::Denied(_)) => Failure::Denied(message),
                query::Error::Sql(unum_sql::Error::Unknown(Named::Schema | Named::Table | Named::Column, _)) => {
                    Failure::Missing
                }
                query::Error::Barrier(_) | query::Error::Stopping { .. } => {
                    Failure::Fatal(unum_sdk::Error::Unreachable { endpoints: Vec::new(), last: message })
                }
                _ => Failure::Failed(message),
            }
        })
    }
}
