//! The requests and server-sent events that `/v1/watch` and `/v1/follow` have in common.
//!
//! An event's ID is the batch's resume token. Clients discard an event that does not end, so batches are atomic.

use arrow::array::RecordBatch;
use axum::body::Body;
use axum::http::HeaderMap;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderName};
use axum::http::request::Parts;
use serde_json::{Value as Json, json};
use unum_proto::model::ResultHeader;
use unum_repl::output::unique_names;
use unum_service::auth::principal::Requester;
use unum_service::query::Head;
use unum_service::watch::{self, ResumeToken};
use unum_sql::Origins;
use unum_sql::values::Type;

use super::api::QueryApi;
use super::auth::Caller;
use super::problem::Problem;
use super::request::{ParsedRequest, drain};
use super::response::{BigInt, Format, ResultEncoder, Rows};

const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");

/// Keeps nginx from buffering the events.
pub(super) const ACCEL_BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");

pub(super) const HEADERS: [(HeaderName, &str); 3] =
    [(CONTENT_TYPE, "text/event-stream"), (CACHE_CONTROL, "no-store"), (ACCEL_BUFFERING, "no")];

/// Authenticates and parses a request.
pub(super) async fn read_request(
    api: &QueryApi,
    caller: &Caller,
    head: &Parts,
    body: Body,
) -> Result<(Requester, ParsedRequest), Problem> {
    let (who, user) = match api.admit(caller, head).await {
        Ok(admitted) => admitted,
        Err(refused) => {
            drain(body).await;
            return Err(refused);
        }
    };
    let request = ParsedRequest::read(head, body, user).await?;
    if request.format != Format::Json {
        let path = head.uri.path();
        return Err(Problem::wrong(format!(
            "{path} sends only JSON events; omit format, and accept text/event-stream"
        )));
    }
    Ok((Requester { who, host: caller.host(), connection: None, keeps_session: false }, request))
}

pub(super) fn resume_token(headers: &HeaderMap) -> Result<Option<ResumeToken>, watch::Error> {
    let header = headers.get(LAST_EVENT_ID).filter(|header| !header.is_empty());
    Ok(header.map(|header| String::from_utf8_lossy(header.as_bytes()).parse::<ResumeToken>()).transpose()?)
}

/// An event's name and the opening of its object, which for a snapshot includes the columns.
pub(super) fn start(is_snapshot: bool, rows: &RecordBatch) -> String {
    if !is_snapshot {
        return format!("event: {}\ndata: {{", if rows.num_rows() == 0 { "progress" } else { "changes" });
    }
    let fields = rows.schema_ref().fields();
    let names = unique_names(&fields.iter().map(|field| field.name().as_str()).collect::<Vec<_>>());
    let types = fields.iter().map(|field| Type::from(field.data_type()).plain().name());
    let columns: Json = names.iter().zip(types).map(|(name, of)| json!({"name": name, "type": of})).collect();
    format!("event: snapshot\ndata: {{\"columns\":{columns},")
}

/// The members that describe the whole result.
pub(super) fn counts(ResultHeader { revision, replica, nodes_up, nodes_total }: ResultHeader, rows: u64) -> String {
    format!(
        "\"revision\":{revision},\"replica\":{replica},\"nodes_up\":{nodes_up},\"nodes_total\":{nodes_total},\
         \"row_count\":{rows}"
    )
}

pub(super) fn error(problem: &Problem) -> Vec<u8> {
    [&b"event: error\ndata: "[..], &problem.to_json(), b"\n"].concat()
}

/// Writes the items of `changes` in pieces, because JSON repeats the column names in every row.
pub(super) struct ChangeList {
    encoder: ResultEncoder,
    rows: Rows,
    separator: &'static str,
}

impl ChangeList {
    pub(super) fn new(header: ResultHeader, rows: &RecordBatch, bigint: BigInt) -> Result<Self, unum_sql::Error> {
        let head = Head { header, schema: rows.schema(), origins: Origins::default() };
        let encoder = ResultEncoder::begin(Format::Ndjson, bigint, &head)?;
        Ok(Self { encoder, rows: Rows::of(rows.clone())?, separator: "" })
    }

    /// Returns whether more items remain. `members` yields each item's members other than `row`.
    pub(super) fn write_some(
        &mut self,
        members: &mut dyn Iterator<Item = String>,
        out: &mut Vec<u8>,
    ) -> Result<bool, unum_sql::Error> {
        let has_more = self.encoder.some(&mut self.rows)?;
        for (row, members) in self.encoder.take().split_inclusive(|byte| *byte == b'\n').zip(members) {
            out.extend_from_slice(format!("{}{{{members},\"row\":", self.separator).as_bytes());
            out.extend_from_slice(row.trim_ascii_end());
            out.push(b'}');
            self.separator = ",";
        }
        Ok(has_more)
    }
}
