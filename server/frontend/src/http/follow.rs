//! The endpoints `/v1/follow` and `/v1/watch`: a live query as server-sent events.
//!
//! Like a stream of settings, it counts as a gRPC client's connection, and keeps none of the HTTP port's own slots.

use std::convert::Infallible;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Extension, Request, State};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use bytes::Bytes;
use futures::{StreamExt, stream};
use unum_service::live::{self, Error, Follower, Interval, LiveQueries};

use super::api::QueryApi;
use super::auth::Caller;
use super::problem::Problem;
use super::request::ParsedRequest;
use super::{event_encoding, events};
use crate::connections::{SharedSlots, SlotHandle};
use crate::mysql::error::{Failure, number_and_state_of_watch};

#[derive(Debug)]
struct FollowApi {
    api: QueryApi,
    live: LiveQueries,
    client_slots: SharedSlots,
}

pub(super) fn routes(api: QueryApi, live: LiveQueries, client_slots: SharedSlots) -> Router {
    let follow = |state, caller, connection, request| open(Endpoint::Follow, state, caller, connection, request);
    let watch = |state, caller, connection, request| open(Endpoint::Watch, state, caller, connection, request);
    Router::new()
        .route("/v1/follow", get(follow).post(follow))
        .route("/v1/watch", get(watch).post(watch))
        .with_state(Arc::new(FollowApi { api, live, client_slots }))
}

#[derive(Debug, Clone, Copy)]
enum Endpoint {
    Follow,
    Watch,
}

async fn open(
    endpoint: Endpoint,
    State(state): State<Arc<FollowApi>>,
    Extension(caller): Extension<Caller>,
    Extension(connection): Extension<SlotHandle>,
    request: Request,
) -> Result<Response, Problem> {
    let (head, body) = request.into_parts();
    let (requester, ParsedRequest { query, bigint, interval_ms, .. }) =
        events::read_request(&state.api, &caller, &head, body).await?;
    let (interval, encoding) = match endpoint {
        Endpoint::Follow if interval_ms.is_some() => {
            return Err(Problem::wrong("interval_ms applies only to /v1/watch; omit it"));
        }
        Endpoint::Follow => (None, event_encoding::ordered(bigint)),
        Endpoint::Watch => {
            (Some(Interval::from_ms(interval_ms).map_err(Error::from)?), event_encoding::counted(bigint))
        }
    };

    let request = live::Request { query, requester, resume: events::resume_token(&head.headers)?, interval };
    let mut follower = state.live.follow(request, encoding).await?;
    // A failure of the first run gets an HTTP status.
    let first = follower.next_piece().await?;
    let evicted = connection.move_to(&state.client_slots).map_err(Problem::too_many)?;
    let events = Events { state, caller, head, connection, follower };
    let pieces = stream::iter([first]).chain(stream::unfold(Some(Box::new(events)), Events::step)).take_until(evicted);
    // The connection has given up its slot, so it must not serve another request.
    let closing = [(axum::http::header::CONNECTION, "close")];
    Ok((events::HEADERS, closing, Body::from_stream(pieces.map(Ok::<_, Infallible>))).into_response())
}

struct Events {
    state: Arc<FollowApi>,
    caller: Caller,
    head: Parts,
    connection: SlotHandle,
    follower: Follower,
}

impl Events {
    /// Yields the next piece. An error is the last one.
    async fn step(events: Option<Box<Self>>) -> Option<(Bytes, Option<Box<Self>>)> {
        let mut events = events?;
        if !events.follower.is_between_batches() {
            // After a failure inside an event, the stream just ends: a blank line would complete the partial event.
            return Some((events.follower.next_piece().await.ok()?, Some(events)));
        }
        match events.start_next().await {
            // A revocation closes the connection at its next read, which a pipelined request can put off.
            _ if events.connection.is_closing() => None,
            Ok(piece) => Some((piece, Some(events))),
            Err(problem) => Some((events::error(&problem).into(), None)),
        }
    }

    async fn start_next(&mut self) -> Result<Bytes, Problem> {
        let piece = self.follower.next_piece().await?;
        // The token or session may have expired, or the user may have logged out. Boxed to keep idle streams small.
        Box::pin(self.state.api.admit(&self.caller, &self.head)).await?;
        Ok(piece)
    }
}

impl From<live::Error> for Problem {
    fn from(error: live::Error) -> Self {
        let status = match error {
            live::Error::Query(error) => return error.into(),
            live::Error::LiveLimit { .. } => StatusCode::TOO_MANY_REQUESTS,
            live::Error::SchemaChanged => StatusCode::CONFLICT,
            live::Error::Overtaken => StatusCode::REQUEST_TIMEOUT,
        };
        let (code, state) = number_and_state_of_watch(&error);
        Self::new(status, Failure { code, state, message: error.to_string() }).with_code(error.diagnostic().code)
    }
}
