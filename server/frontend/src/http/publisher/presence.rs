//! `/v1/ingest/presence`: a process's sign of life, as a response that stays open.
//!
//! Like a stream of settings, it counts as a gRPC client's connection.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Extension, Request, State};
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use futures::{StreamExt, stream};
use serde_json::json;

use super::{PublisherApi, parse, requests, respond, too_many_connections};
use crate::connections::SlotHandle;
use crate::http::auth::Caller;
use crate::http::problem::Problem;

/// An empty line this often keeps a firewall from forgetting the connection, and shows when its other end is gone.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(60);

pub(super) async fn open(
    State(api): State<Arc<PublisherApi>>,
    Extension(caller): Extension<Caller>,
    Extension(connection): Extension<SlotHandle>,
    request: Request,
) -> Result<Response, Problem> {
    let call = api.receive(&caller, request).await?;
    let request: requests::Presence = parse(&call.body)?;
    let Some(presence) = api.publishing.presence(&call.who, request.into(), connection.peer.clone()).await? else {
        return Ok(respond(&json!({"watched": false})));
    };
    let evicted = connection.move_to_free(&api.client_slots).map_err(too_many_connections)?;

    let heartbeats = stream::unfold(presence, async |presence| {
        tokio::time::sleep(HEARTBEAT_INTERVAL).await;
        Some(("\n", presence))
    });
    let lines = stream::iter(["{\"watched\":true}\n"]).chain(heartbeats);
    let lines = lines.take_until(evicted).take_until(api.stop.clone().cancelled_owned());
    let headers = [(CONTENT_TYPE, "application/x-ndjson"), (CACHE_CONTROL, "no-store")];
    Ok((headers, Body::from_stream(lines.map(Ok::<_, Infallible>))).into_response())
}
