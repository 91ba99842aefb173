//! The `/v1/push` endpoint: publishes the request body as a table of a node, like `unum push`.

mod body;
pub(super) mod memory;
mod parameters;

use std::path::Path;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Extension, Request, State};
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use serde_json::json;
use unum_parsers::{Existing, LazyRows, ParseError, Parsed, TEXT_BYTES_MAX, unmatched};
use unum_proto::model::{DiagnosticCode, Invalid, NodeDescription, Principal};
use unum_sdk::Table;
use unum_service::ingest::quota::Limits;
use unum_service::ingest::upload::{Upload, UploadError, UploadService};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use self::memory::{Busy, Pool, Reservation};
use self::parameters::Parameters;
use super::api::QueryApi;
use super::auth::Caller;
use super::problem::Problem;
use super::query::REVISION;
use super::request::{change_key, check_encoding, drain_up_to};

pub(super) const PATH: &str = "/v1/push";

type ParseResult = Result<(Parsed, LazyRows), ParseError>;

#[derive(Debug)]
struct PushApi {
    api: QueryApi,
    uploads: UploadService,
    memory: Arc<Pool>,
}

pub(super) fn routes(api: QueryApi, uploads: UploadService, memory: Arc<Pool>) -> Router {
    let state = PushApi { api, uploads, memory };
    Router::new().route(PATH, post(push)).with_state(Arc::new(state))
}

async fn push(State(api): State<Arc<PushApi>>, Extension(caller): Extension<Caller>, request: Request) -> Response {
    let (head, mut body) = request.into_parts();
    let response = api.push(&caller, head, &mut body).await.into_response();
    drain_up_to(body, TEXT_BYTES_MAX).await;
    response
}

impl PushApi {
    async fn push(&self, caller: &Caller, head: Parts, body: &mut Body) -> Result<Response, Problem> {
        let who = self.api.admit_publisher(caller, &head).await?;
        let (input, reservation) = self.receive(caller, &who, head, body).await?;
        let (input, mut reservation, parsed) = self.parse(caller, input, reservation).await?;
        let (table, rows, notes, mut warnings) = match parsed {
            Ok((Parsed { table, notes, warnings, .. }, rows)) => (Some(table), Some(rows), notes, warnings),
            Err(ParseError::EmptyList) => (None, None, Vec::new(), Vec::new()),
            Err(error @ ParseError::TooLarge(_)) => {
                let why = format!("{error}, or raise limits.table_rows_max and limits.table_bytes_max");
                return Err(Problem::wrong(why).with_status(StatusCode::PAYLOAD_TOO_LARGE));
            }
            Err(error) => return Err(Problem::wrong(error.to_string())),
        };
        let identity = unum_host::identity_warnings(input.node.key.node_type.as_str(), Some(&input.node.ip));
        warnings.extend(identity.map(str::to_owned));
        if table.is_none() {
            warnings.push("the input has no rows and the table does not exist; pass schema to create it".to_owned());
        }
        reservation.shrink_to(input.body.capacity() + rows.as_ref().map_or(0, LazyRows::memory_bytes));
        let (prepared, _reservation) = blocking(move || (input.into_upload(table, rows), reservation)).await?;
        let (upload, rows) = prepared?;
        let receipt = self.uploads.run(&who, &caller.host(), upload).await?;
        warnings.extend(receipt.notes);
        let (revision, duplicate) = (receipt.revision, receipt.is_duplicate);
        let result =
            json!({"revision": revision, "rows": rows, "duplicate": duplicate, "notes": notes, "warnings": warnings});
        let headers = [(CONTENT_TYPE, "application/json"), (CACHE_CONTROL, "no-store")];
        Ok((headers, [(REVISION, revision)], format!("{result}\n")).into_response())
    }

    /// Checks everything that does not need the body, then reads it.
    async fn receive(
        &self,
        caller: &Caller,
        who: &Principal,
        head: Parts,
        body: &mut Body,
    ) -> Result<(Input, Reservation), Problem> {
        let uri = head.uri.clone();
        // Compiling a line pattern can take long.
        let parameters = blocking(move || Parameters::of(uri.query().unwrap_or_default())).await?.map_err(invalid)?;
        let (node, edit) = parameters.node(caller.host()).map_err(invalid)?;
        self.uploads.authorize(who, &node.key).await?;
        if change_key(&head.headers)?.is_none() && parameters.since_revision.is_some() {
            return Err(Problem::wrong("since_revision requires an Idempotency-Key header; send both or neither"));
        }
        if media_type(&head).starts_with("multipart/") {
            let why = "multipart forms are not supported; send the file as the body, with curl --data-binary @FILE";
            return Err(Problem::wrong(why).with_status(StatusCode::UNSUPPORTED_MEDIA_TYPE));
        }
        if media_type(&head).ends_with("protobuf") {
            let why = "protobuf, Prometheus remote write and OTLP are not supported; send CSV, JSON or Prometheus text \
                       (in Go, expfmt.TypeTextPlain), or scrape the metrics with an agent's prometheus source";
            return Err(Problem::wrong(why).with_status(StatusCode::UNSUPPORTED_MEDIA_TYPE));
        }
        check_encoding(&head)?;
        let (body, reservation) = body::receive(body, &self.memory, &caller.host()).await?;

        let stored = self.uploads.stored_table(&node.key, &parameters.table).await?;
        parameters.append.check(&stored).map_err(invalid)?;
        let (node, existing) = (edit.apply(node, stored.node.as_ref()), parameters.append.existing(&stored));
        Ok((Input { head, parameters, node, body, limits: self.uploads.limits(), existing }, reservation))
    }

    /// Parses the body, and again if its values exceed the reservation.
    async fn parse(
        &self,
        caller: &Caller,
        mut input: Input,
        mut reservation: Reservation,
    ) -> Result<(Input, Reservation, ParseResult), Problem> {
        loop {
            let parsed;
            // The task owns the reservation, because parsing continues if the client disconnects.
            (parsed, input, reservation) = blocking(move || (input.parse(&reservation), input, reservation)).await?;
            let is_final = reservation.value_bytes_max() >= input.value_bytes_max();
            if is_final || !matches!(parsed, Err(ParseError::TooLarge(_))) {
                return Ok((input, reservation, parsed));
            }
            drop(reservation);
            reservation = self.memory.reserve_large(&caller.host()).await?;
        }
    }
}

/// An authorized request.
struct Input {
    head: Parts,
    parameters: Parameters,
    node: NodeDescription,
    body: Vec<u8>,
    limits: Limits,
    existing: Existing,
}

impl Input {
    /// The lower of the quota and the request's own limit.
    fn value_bytes_max(&self) -> u64 {
        let (_, options) = self.parameters.input.clone().into_parts();
        options.max_bytes.unwrap_or(u64::MAX).min(self.limits.table_bytes)
    }

    fn parse(&self, reservation: &Reservation) -> ParseResult {
        let (reading, mut options) = self.parameters.input.clone().into_parts();
        options.max_rows = Some(options.max_rows.unwrap_or(u64::MAX).min(self.limits.table_rows));
        options.max_bytes = Some(self.value_bytes_max().min(reservation.value_bytes_max()));
        options.existing = self.existing.clone();
        // Map the media type to a dummy file name, whose extension indicates the format.
        let file = match media_type(&self.head).as_str() {
            "text/csv" => Some("body.csv"),
            "text/tab-separated-values" => Some("body.tsv"),
            "application/json" => Some("body.json"),
            "application/x-ndjson" | "application/jsonl" => Some("body.ndjson"),
            _ => None,
        };
        let parsed = reading.parse_lazily(self.parameters.table.as_str(), file.map(Path::new), &self.body, &options);
        parsed.map_err(|error| match error {
            ParseError::NoColumns if !self.body.trim_ascii().is_empty() => {
                Invalid::new("the body has no rows", unmatched::explain(&reading, &self.body)).into()
            }
            other => other,
        })
    }

    /// Returns the upload and its row count. `table` has no rows of its own.
    fn into_upload(self, table: Option<Table>, rows: Option<LazyRows>) -> Result<(Upload, usize), Problem> {
        let Self { head, parameters, node, body, .. } = self;
        let table = table.map(|table| match parameters.append.retention() {
            Some(retention) => table.snapshot().added(retention),
            None => table.snapshot(),
        });
        let count = rows.as_ref().map_or(0, ExactSizeIterator::len);
        // `curl -d @FILE` joins all lines into one. That line would parse as a header without rows, and the push would
        // delete the node's existing rows.
        let is_json = matches!(body.trim_ascii_end().last(), None | Some(b']' | b'}'));
        if count == 0 && !is_json && !body.contains(&b'\n') {
            return Err(Problem::wrong(
                "the body has no rows or line breaks; send rows as in [{\"depth\": 12}], or a file's contents, not its \
                 name: with curl, use --data-binary instead of -d, and @ before a file name",
            ));
        }
        let mut upload = Upload::new(node, table, rows.into_iter().flatten()).map_err(invalid)?;
        (upload.since_revision, upload.take_over) = (parameters.since_revision, parameters.take_over);
        // Hash the table name and body into the idempotency key, so that different data sent with a reused key is not
        // discarded as a duplicate.
        upload.key = change_key(&head.headers)?.map(|key| {
            let parts = [key, parameters.table.as_str().as_bytes(), &body];
            parts.iter().fold(0, |hash, part| xxh3_64_with_seed(part, hash)).into()
        });
        Ok((upload, count))
    }
}

fn media_type(head: &Parts) -> String {
    let header = head.headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    header.and_then(|value| value.split(';').next()).unwrap_or_default().trim().to_ascii_lowercase()
}

pub(super) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Problem> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|error| unum_sql::Error::Internal(format!("cannot parse the push: {error}")).into())
}

fn invalid(error: Invalid) -> Problem {
    Problem::wrong(error.to_string())
}

impl From<Busy> for Problem {
    fn from(_: Busy) -> Self {
        Self::too_many("this replica is busy with other HTTP pushes; retry later, or use another replica")
    }
}

impl From<UploadError> for Problem {
    fn from(error: UploadError) -> Self {
        let problem = Self::wrong(error.to_string());
        match error {
            UploadError::Denied(why) => Self::forbidden(why),
            UploadError::Rejected(_) => problem,
            UploadError::LeaseHeld(_) => problem.with_status(StatusCode::CONFLICT).with_code(DiagnosticCode::LeaseHeld),
            UploadError::KeysForgotten { revision } => problem
                .with_status(StatusCode::PRECONDITION_FAILED)
                .with_code(DiagnosticCode::KeyExpired)
                .with_header(REVISION, revision.into()),
            UploadError::Unavailable(_) => problem.with_status(StatusCode::SERVICE_UNAVAILABLE),
            UploadError::Overloaded(_) => Self::overloaded(error.to_string()),
            UploadError::OutcomeUnknown(_) => {
                problem.with_status(StatusCode::GATEWAY_TIMEOUT).with_code(DiagnosticCode::OutcomeUnknown)
            }
        }
    }
}
