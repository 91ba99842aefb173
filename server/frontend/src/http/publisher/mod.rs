//! `/v1/ingest` and `/v1/config`: the gRPC services of those names as JSON, for long-running publishers.

mod cell;
mod presence;
mod replies;
mod requests;
mod settings;

use std::sync::Arc;

use axum::extract::{Extension, Request, State};
use axum::http::header::{CACHE_CONTROL, CONNECTION, CONTENT_TYPE, RETRY_AFTER};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Router, middleware};
use serde::de::DeserializeOwned;
use serde_json::{Value as Json, json};
use tokio_util::sync::CancellationToken;
use unum_proto::model::limits::MESSAGE_BYTES_MAX;
use unum_proto::model::{DeltaPush, DiagnosticCode, Invalid, Principal, SchemasSeen, Value};
use unum_proto::wire;
use unum_raft::ProposeError;

use super::api::QueryApi;
use super::auth::Caller;
use super::bodies::FREE_BYTES;
use super::problem::{Problem, overload_delay};
use super::push::blocking;
use super::push::memory::Pool;
use super::query::REVISION;
use super::request::{drain, whole};
use crate::connections::SharedSlots;
use crate::mysql::error::{Failure, TOO_MANY};
use crate::overload::{self, Overload};
use crate::publishing::Publishing;

/// `Push.urgent`. It is a header, because earlier releases reject unknown fields.
const URGENT: &str = "unum-urgent";

/// `PushReply.pace_percent`. It is a header, so that errors carry it too.
const PACE_PERCENT: &str = "unum-pace-percent";

#[derive(Debug)]
struct PublisherApi {
    api: QueryApi,
    publishing: Publishing,
    pool: Arc<Pool>,
    overload: Overload,
    /// The gRPC port's connection slots, which streams use.
    client_slots: SharedSlots,
    /// Ends those streams on shutdown.
    stop: CancellationToken,
}

pub(super) fn routes(
    api: QueryApi,
    publishing: Publishing,
    pool: Arc<Pool>,
    client_slots: SharedSlots,
    stop: CancellationToken,
) -> Router {
    let overload = Overload::new();
    let with_pace = middleware::map_response_with_state(publishing.clone(), with_pace);
    Router::new()
        .route("/v1/ingest/register", post(register))
        .route("/v1/ingest/publish", post(publish).layer(with_pace))
        .route("/v1/ingest/release", post(release))
        .route("/v1/ingest/presence", post(presence::open).layer(middleware::map_response(without_keep_alive)))
        .route("/v1/config/read", post(settings::read))
        .route("/v1/config/watch", post(settings::watch).layer(middleware::map_response(without_keep_alive)))
        .route("/v1/config/report", post(report))
        .with_state(Arc::new(PublisherApi { api, publishing, pool, overload: overload.clone(), client_slots, stop }))
        .layer(middleware::map_response_with_state(overload, slow_down_retries))
}

async fn with_pace(State(publishing): State<Publishing>, mut response: Response) -> Response {
    response.headers_mut().insert(PACE_PERCENT, publishing.pace_percent().into());
    response
}

/// States a delay in the refusals of a retry storm, whatever their cause.
async fn slow_down_retries(State(overload): State<Overload>, mut response: Response) -> Response {
    if response.status() == StatusCode::SERVICE_UNAVAILABLE && overload.is_retry_storm() {
        response.headers_mut().insert(RETRY_AFTER, overload_delay());
    }
    response
}

/// A stream holds its connection's slot, and gives it up when it ends.
async fn without_keep_alive(mut response: Response) -> Response {
    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    response
}

/// An authenticated request.
struct Call {
    who: Principal,
    body: Vec<u8>,
}

impl PublisherApi {
    /// Like [`Self::receive`], for a write that may be shed.
    async fn receive_write(&self, call: &'static str, caller: &Caller, request: Request) -> Result<Call, Problem> {
        if !self.overload.sheds(call) {
            return self.receive(caller, request).await;
        }
        drain(request.into_body()).await;
        Err(Problem::overloaded(overload::MESSAGE))
    }

    async fn receive(&self, caller: &Caller, request: Request) -> Result<Call, Problem> {
        let (head, body) = request.into_parts();
        match self.api.admit_publisher(caller, &head).await {
            Ok(who) => {
                let body = whole(&head, body, MESSAGE_BYTES_MAX, "send a large table in parts").await?;
                Ok(Call { who, body })
            }
            Err(refused) => {
                drain(body).await;
                Err(refused)
            }
        }
    }
}

async fn register(
    State(api): State<Arc<PublisherApi>>,
    Extension(caller): Extension<Caller>,
    request: Request,
) -> Result<Response, Problem> {
    let call = api.receive_write("register", &caller, request).await?;
    let request: requests::Register = parse(&call.body)?;
    let reply = api.publishing.register(&call.who, request.into()).await?;
    Ok(respond(&replies::register(reply)))
}

async fn publish(
    State(api): State<Arc<PublisherApi>>,
    Extension(caller): Extension<Caller>,
    request: Request,
) -> Result<Response, Problem> {
    let is_urgent = request.headers().get(URGENT).is_some_and(|value| value == "1");
    let Call { who, body } = api.receive_write("push", &caller, request).await?;
    let reservation = api.pool.reserve_for_json(body.len()).await?;
    let (decoded, mut reservation) = if body.len() <= FREE_BYTES {
        (decode_push(&body), reservation)
    } else {
        // The task owns the reservation, because parsing continues if the client disconnects.
        blocking(move || (decode_push(&body), reservation)).await?
    };
    let (sequence, mut push) = decoded?;
    if let Ok(push) = &mut push {
        push.is_urgent = is_urgent;
    }
    reservation.shrink_to(push.as_ref().map_or(0, value_count) * size_of::<Value>());
    let reply = api.publishing.publish(&who, &caller.host(), sequence, push).await?;
    let mut response = respond(&replies::push(&reply));
    if let Some(wire::push_reply::Result::Accepted(accepted)) = reply.result {
        response.headers_mut().insert(REVISION, accepted.revision.into());
    }
    Ok(response)
}

/// Returns the sequence number and the push, which is validated as on a gRPC stream.
fn decode_push(body: &[u8]) -> Result<(u64, Result<DeltaPush, Invalid>), Problem> {
    metrics::counter!("unum_push_received_bytes_total").increment(body.len() as u64);
    let message = wire::Push::from(parse::<requests::Push>(body)?);
    Ok((message.sequence, SchemasSeen::default().delta_push(message)))
}

fn value_count(message: &DeltaPush) -> usize {
    message.push.tables.iter().map(|table| table.rows.len() * table.schema.columns.len()).sum()
}

async fn release(
    State(api): State<Arc<PublisherApi>>,
    Extension(caller): Extension<Caller>,
    request: Request,
) -> Result<Response, Problem> {
    let call = api.receive(&caller, request).await?;
    let request: requests::Release = parse(&call.body)?;
    let wire::ReleaseReply { released, removed } = api.publishing.release(&call.who, request.into()).await?;
    Ok(respond(&json!({"released": released, "removed": removed})))
}

async fn report(
    State(api): State<Arc<PublisherApi>>,
    Extension(caller): Extension<Caller>,
    request: Request,
) -> Result<Response, Problem> {
    let call = api.receive_write("report", &caller, request).await?;
    let request: requests::Reports = parse(&call.body)?;
    api.publishing.report(&call.who, request.into()).await?;
    Ok(respond(&json!({})))
}

fn too_many_connections(message: String) -> Problem {
    Problem::new(StatusCode::TOO_MANY_REQUESTS, Failure { code: TOO_MANY.0, state: TOO_MANY.1, message })
}

fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Problem> {
    serde_json::from_slice(body)
        .map_err(|error| Problem::wrong(format!("invalid JSON body: {error}; see /v1/openapi.json")))
}

fn respond(reply: &Json) -> Response {
    ([(CONTENT_TYPE, "application/json"), (CACHE_CONTROL, "no-store")], format!("{reply}\n")).into_response()
}

impl From<ProposeError> for Problem {
    fn from(error: ProposeError) -> Self {
        let problem = Self::wrong(error.to_string());
        match error {
            ProposeError::Denied(_) => Self::forbidden(error.to_string()),
            ProposeError::Refused(_) => problem,
            ProposeError::NotLeader { .. } | ProposeError::Unavailable(_) => {
                problem.with_status(StatusCode::SERVICE_UNAVAILABLE)
            }
            ProposeError::OutcomeUnknown(_) => {
                problem.with_status(StatusCode::GATEWAY_TIMEOUT).with_code(DiagnosticCode::OutcomeUnknown)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn refused_write_states_a_delay_only_in_a_retry_storm() {
        let overload = Overload::new();
        let mut delays: Vec<HeaderValue> = Vec::new();
        while delays.len() < 100_000 && delays.last().is_none_or(|delay| *delay == "1") {
            let refusal = Problem::from(ProposeError::Unavailable("the queue is full".into())).into_response();
            let response = slow_down_retries(State(overload.clone()), refusal).await;
            delays.push(response.headers()[RETRY_AFTER].clone());
        }
        assert_eq!(delays[0], "1");
        assert_eq!(delays[delays.len() - 1], "2");
    }
}
