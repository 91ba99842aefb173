//! Flight tickets and prepared statement handles.
//!
//! They contain the statement itself, so any replica can serve them without stored state. They need no signature: a
//! statement runs with the privileges of the client that presents it, so tampering gains nothing.

use bytes::Bytes;
use prost::Message;
use tonic::Status;
use unum_common::clock;
use unum_proto::model::Query;
use unum_proto::wire;
use unum_service::auth::principal::Requester;

use crate::grpc::status;

/// How long a ticket can be redeemed.
const TICKET_LIFETIME_US: i64 = 5 * 60 * 1_000_000;

/// The contents of a ticket or prepared statement handle.
#[derive(Clone, PartialEq, Message)]
struct TicketPayload {
    #[prost(message, optional, tag = "1")]
    request: Option<wire::QueryRequest>,
    /// The owning principal.
    #[prost(string, tag = "2")]
    of: String,
    /// Expiry in microseconds since the epoch, or 0 for none.
    #[prost(int64, tag = "3")]
    until_us: i64,
    /// The original SQL if parameters have been inlined, kept for rebinding.
    #[prost(string, tag = "4")]
    prepared: String,
}

fn pack(query: &Query, requester: &Requester, until_us: i64, prepared: String) -> Bytes {
    TicketPayload { request: Some(query.into()), of: requester.who.to_string(), until_us, prepared }
        .encode_to_vec()
        .into()
}

/// Creates a ticket. Its change key makes a write idempotent if the ticket is redeemed twice.
pub(super) fn ticket(mut query: Query, requester: &Requester) -> Bytes {
    query.change_key = format!("flight-{:032x}", rand::random::<u128>());
    pack(&query, requester, clock::now_us() + TICKET_LIFETIME_US, String::new())
}

/// Creates a prepared statement handle, which never expires.
pub(super) fn prepared(query: &Query, requester: &Requester) -> Bytes {
    pack(query, requester, 0, String::new())
}

/// Creates a handle with bound parameters. `prepared` is the SQL before any were inlined.
pub(super) fn bound(query: &Query, requester: &Requester, prepared: String) -> Bytes {
    pack(query, requester, 0, prepared)
}

/// A prepared statement as it was before values were bound to it.
///
/// # Errors
/// See [`opened`].
pub(super) fn unbound(bytes: &[u8], requester: &Requester) -> Result<Query, Status> {
    let mut query = opened(bytes, requester)?;
    let before = TicketPayload::decode(bytes).map(|carried| carried.prepared).unwrap_or_default();
    if !before.is_empty() {
        query.sql = before;
    }
    Ok(query)
}

/// Decodes a ticket or handle, checking its owner and expiry.
///
/// # Errors
/// If it is malformed, has expired or belongs to another principal.
pub(super) fn opened(bytes: &[u8], requester: &Requester) -> Result<Query, Status> {
    let (query, until_us) = decode_ignoring_expiry(bytes, requester)?;
    match until_us != 0 && until_us < clock::now_us() {
        true => Err(Status::not_found("the ticket has expired; run the query again")),
        false => Ok(query),
    }
}

/// Decodes a ticket and returns its expiry without enforcing it, since a statement can outlive its ticket.
///
/// # Errors
/// If it is malformed or belongs to another principal.
pub(super) fn decode_ignoring_expiry(bytes: &[u8], requester: &Requester) -> Result<(Query, i64), Status> {
    let strange = || Status::invalid_argument("not a valid ticket or prepared statement handle for this cluster");
    let TicketPayload { request, of, until_us, .. } = TicketPayload::decode(bytes).map_err(|_| strange())?;
    if of != requester.who.to_string() {
        return Err(Status::permission_denied("the statement was prepared by another user; prepare it again"));
    }
    let mut query = Query::try_from(request.ok_or_else(strange)?).map_err(status::from_invalid)?;
    query.user = requester.who.user().map_or_else(String::new, ToString::to_string);
    Ok((query, until_us))
}
