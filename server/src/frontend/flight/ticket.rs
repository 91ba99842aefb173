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

use crate::frontend::grpc::status;
use crate::service::auth::principal::Asker;

/// How long the rows of a statement may be asked for.
const TICKET_LASTS_US: i64 = 5 * 60 * 1_000_000;

/// A statement, as its client has it.
#[derive(Clone, PartialEq, Message)]
struct Carried {
    #[prost(message, optional, tag = "1")]
    request: Option<wire::QueryRequest>,
    /// Whose it is.
    #[prost(string, tag = "2")]
    of: String,
    /// Until when it is good, µs of the clock; 0 for as long as somebody has it.
    #[prost(int64, tag = "3")]
    until_us: i64,
    /// As it was prepared, if values are in its text by now: others may be bound to it later.
    #[prost(string, tag = "4")]
    prepared: String,
}

fn pack(query: &Query, asker: &Asker, until_us: i64, prepared: String) -> Bytes {
    Carried { request: Some(query.into()), of: asker.who.to_string(), until_us, prepared }.encode_to_vec().into()
}

/// A ticket for what a statement answers. Who asks twice with it changes something once.
pub(super) fn ticket(mut query: Query, asker: &Asker) -> Bytes {
    query.change_key = format!("flight-{:032x}", rand::random::<u128>());
    pack(&query, asker, clock::now_us() + TICKET_LASTS_US, String::new())
}

/// A statement that was prepared.
pub(super) fn prepared(query: &Query, asker: &Asker) -> Bytes {
    pack(query, asker, 0, String::new())
}

/// The same with values, which may be in its text; and as it was before them.
pub(super) fn bound(query: &Query, asker: &Asker, prepared: String) -> Bytes {
    pack(query, asker, 0, prepared)
}

/// A prepared statement as it was before values were bound to it.
///
/// # Errors
/// As of [`opened`].
pub(super) fn unbound(bytes: &[u8], asker: &Asker) -> Result<Query, Status> {
    let mut query = opened(bytes, asker)?;
    let before = Carried::decode(bytes).map(|carried| carried.prepared).unwrap_or_default();
    if !before.is_empty() {
        query.sql = before;
    }
    Ok(query)
}

/// What somebody brings back.
///
/// # Errors
/// When it is another one's, too old, or no such thing.
pub(super) fn opened(bytes: &[u8], asker: &Asker) -> Result<Query, Status> {
    let (query, until_us) = of_any_age(bytes, asker)?;
    match until_us != 0 && until_us < clock::now_us() {
        true => Err(Status::not_found("the ticket has expired; run the query again")),
        false => Ok(query),
    }
}

/// The same of whatever age, and until when it is good: what runs for a ticket may outlast it.
///
/// # Errors
/// When it is another one's, or no such thing.
pub(super) fn of_any_age(bytes: &[u8], asker: &Asker) -> Result<(Query, i64), Status> {
    let strange = || Status::invalid_argument("not a valid ticket or prepared statement handle for this cluster");
    let Carried { request, of, until_us, .. } = Carried::decode(bytes).map_err(|_| strange())?;
    if of != asker.who.to_string() {
        return Err(Status::permission_denied("the statement was prepared by another user; prepare it again"));
    }
    let mut query = Query::try_from(request.ok_or_else(strange)?).map_err(status::from_invalid)?;
    query.user = asker.who.user().map_or_else(String::new, ToString::to_string);
    Ok((query, until_us))
}
