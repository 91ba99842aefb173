//! The `/v1/follow` endpoint: a live query as server-sent events.
//!
//! Like a stream of settings, it counts as a gRPC client's connection, and keeps none of the HTTP port's own slots.

use std::convert::Infallible;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Extension, Request, State};
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use bytes::Bytes;
use futures::{StreamExt, stream};
use unum_service::watch::Error;
use unum_service::watch::live::{BatchEnd, Content, Encoding, Follower, Form, LiveQueries, PIECE_BYTES, Pieces};

use super::api::QueryApi;
use super::auth::Caller;
use super::events::{self, ChangeList};
use super::problem::Problem;
use super::request::ParsedRequest;
use super::response::{BigInt, warning_fields};
use crate::connections::{SharedSlots, SlotHandle};

static NUMBERS: Encoding =
    Encoding { name: "json", encode: |content, pieces| encode(content, BigInt::Number, pieces), finish };
static STRINGS: Encoding = Encoding {
    name: "json with quoted numbers",
    encode: |content, pieces| encode(content, BigInt::String, pieces),
    finish,
};

#[derive(Debug)]
struct FollowApi {
    api: QueryApi,
    live: LiveQueries,
    client_slots: SharedSlots,
}

pub(super) fn routes(api: QueryApi, live: LiveQueries, client_slots: SharedSlots) -> Router {
    Router::new().route("/v1/follow", get(open).post(open)).with_state(Arc::new(FollowApi { api, live, client_slots }))
}

async fn open(
    State(state): State<Arc<FollowApi>>,
    Extension(caller): Extension<Caller>,
    Extension(connection): Extension<SlotHandle>,
    request: Request,
) -> Result<Response, Problem> {
    let (head, body) = request.into_parts();
    let (requester, ParsedRequest { query, bigint, interval_ms, .. }) =
        events::read_request(&state.api, &caller, &head, body).await?;
    if interval_ms.is_some() {
        return Err(Problem::wrong("interval_ms applies only to /v1/watch; omit it"));
    }
    let encoding = if bigint == BigInt::String { &STRINGS } else { &NUMBERS };
    let mut follower = state.live.follow(query, requester, events::resume_token(&head.headers)?, encoding).await?;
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

fn encode(
    Content { form, delta, summary }: &Content<'_>,
    bigint: BigInt,
    pieces: &mut Pieces,
) -> Result<Vec<u8>, Error> {
    let start = events::start(*form == Form::Snapshot, &delta.rows);
    let mut piece = format!("{start}{},\"changes\":[", warning_fields(&summary.footer)).into_bytes();
    let mut list = ChangeList::new(summary.header, &delta.rows, bigint)?;
    let mut members = delta.changes().map(|(count, index)| format!("\"diff\":{count},\"index\":{index}"));
    loop {
        let has_more = list.write_some(&mut members, &mut piece)?;
        if piece.len() >= PIECE_BYTES {
            pieces.push(&std::mem::take(&mut piece))?;
        }
        if !has_more {
            return Ok(piece);
        }
    }
}

fn finish(start: &[u8], end: &BatchEnd) -> Vec<u8> {
    let counts = events::counts(end.header, end.row_count.into());
    let age_ms = end.age.as_micros().div_ceil(1000);
    [start, format!("],{counts},\"age_ms\":{age_ms}}}\nid: {}\n\n", end.token).as_bytes()].concat()
}
