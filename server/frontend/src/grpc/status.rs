//! Mapping of errors to gRPC status codes, grouped by what the caller should do next.
//!
//! - `INVALID_ARGUMENT`: correct the request.
//! - `RESOURCE_EXHAUSTED`: request less, or retry later.
//! - `UNAVAILABLE`: try another replica.
//! - `ABORTED`: the statement was deliberately terminated, or the current state forbids the change. Do not retry.
//! - `CANCELLED`: a change was deliberately terminated and may have been applied. Do not retry.
//! - `DEADLINE_EXCEEDED`: timed out, for example without a quorum. Nothing was changed.
//! - `UNKNOWN`: the change may have been applied. It is safe to retry with the same change key.
//! - `UNAUTHENTICATED`: the credentials are wrong.
//! - `PERMISSION_DENIED`: the caller is not authorized.
//! - `INTERNAL`: a bug.
//!
//! Between replicas:
//!
//! - `FAILED_PRECONDITION`: send the proposal to the leader, or the peer rejected the message.
//! - `NOT_FOUND`: a different replica is at that address.
//! - `PERMISSION_DENIED`: one of the two replicas was wiped.
//! - `DATA_LOSS`: a Raft snapshot could not be received.

use hyper::Response;
use hyper::header::{HeaderName, HeaderValue};
use tonic::{Code, Status};
use unum_common::log_throttle::LogThrottle;
use unum_proto::model::Invalid;
use unum_proto::net::{diagnostic, error_number};
use unum_raft::transport::error::InboundError;
use unum_raft::transport::stop;
use unum_raft::{BarrierError, ProposeError};
use unum_service::auth::login::LogInError;
use unum_service::cluster::init;
use unum_service::query::ErrorCode;
use unum_service::{live, query};

use crate::mysql::error::{number_and_state, number_and_state_of_watch};

const STATUS: HeaderName = HeaderName::from_static("grpc-status");

/// Prefixes of the messages with which tonic reports an undecodable request as INTERNAL.
const DECODE_ERRORS: [&str; 7] = [
    "failed to decode Protobuf message",
    "protocol error",
    "h2 protocol error",
    "Error decompressing",
    "Unexpected EOF decoding stream",
    "Missing request message",
    "More than one request message",
];

fn is_decode_error(status: &Status) -> bool {
    status.code() == Code::Internal && DECODE_ERRORS.iter().any(|prefix| status.message().starts_with(prefix))
}

/// Reports an undecodable request as INVALID_ARGUMENT. Other INTERNAL errors are bugs and keep their code.
pub(crate) fn of_malformed<B>(mut response: Response<B>) -> Response<B> {
    let headers = response.headers_mut();
    if Status::from_header_map(headers).is_some_and(|status| is_decode_error(&status)) {
        headers.insert(STATUS, HeaderValue::from_static("3"));
    }
    response
}

/// Whether the response has the status `UNIMPLEMENTED`.
pub(crate) fn is_unimplemented<B>(response: &Response<B>) -> bool {
    response.headers().get(STATUS).is_some_and(|status| status.as_bytes() == b"12")
}

/// Like [`of_malformed`], for an error in a request stream.
pub(crate) fn of_stream(status: Status) -> Status {
    if is_decode_error(&status) { Status::invalid_argument(status.message()) } else { status }
}

pub(crate) fn from_founding(error: init::Error) -> Status {
    match &error {
        init::Error::Refused(_) => Status::invalid_argument(error.to_string()),
        init::Error::NotYet(_) => Status::unavailable(error.to_string()),
    }
}

pub(crate) fn from_invalid(error: Invalid) -> Status {
    Status::invalid_argument(error.to_string())
}

pub(crate) fn from_query(error: query::Error) -> Status {
    let code = match ErrorCode::of(&error) {
        ErrorCode::Aborted => Code::Aborted,
        ErrorCode::Cancelled => Code::Cancelled,
        ErrorCode::DeadlineExceeded => Code::DeadlineExceeded,
        ErrorCode::Internal => Code::Internal,
        ErrorCode::InvalidArgument => Code::InvalidArgument,
        ErrorCode::PermissionDenied => Code::PermissionDenied,
        ErrorCode::ResourceExhausted => Code::ResourceExhausted,
        ErrorCode::Unavailable => Code::Unavailable,
        ErrorCode::Unknown => Code::Unknown,
    };
    let status = error_number::attach(Status::new(code, error.to_string()), number_and_state(&error).0.into());
    diagnostic::attach(status, error.diagnostic().into())
}

pub(crate) fn from_watch(error: live::Error) -> Status {
    let code = match error {
        live::Error::Query(error) => return from_query(error),
        live::Error::LiveLimit { .. } | live::Error::Overtaken => Code::Unavailable,
        live::Error::SchemaChanged => Code::Aborted,
    };
    let status = error_number::attach(Status::new(code, error.to_string()), number_and_state_of_watch(&error).0.into());
    diagnostic::attach(status, error.diagnostic().into())
}

/// Converts a read barrier failure, for any kind of request.
pub(crate) fn from_barrier(error: BarrierError) -> Status {
    from_query(query::Error::Barrier(error))
}

/// Converts a login failure.
pub(crate) fn from_log_in(error: LogInError) -> Status {
    match error {
        LogInError::Barrier(error) => from_barrier(error),
        LogInError::Wrong => Status::unauthenticated(error.to_string()),
        LogInError::NotNeeded => Status::invalid_argument(error.to_string()),
        LogInError::Busy => Status::unavailable(error.to_string()),
    }
}

pub(crate) fn from_propose(error: ProposeError) -> Status {
    match error {
        ProposeError::NotLeader { .. } => Status::failed_precondition(error.to_string()),
        ProposeError::Refused(_) => Status::invalid_argument(error.to_string()),
        ProposeError::Denied(_) => Status::permission_denied(error.to_string()),
        ProposeError::Unavailable(_) => Status::unavailable(error.to_string()),
        ProposeError::OutcomeUnknown(_) => Status::unknown(error.to_string()),
    }
}

fn refused(error: &InboundError) {
    static LOG: LogThrottle = LogThrottle::new();
    metrics::counter!("unum_replica_messages_refused_total").increment(1);
    if let Some(left_out) = LOG.now() {
        tracing::warn!(%error, left_out, "peer message rejected");
    }
}

pub(crate) fn from_inbound(error: InboundError) -> Status {
    match error {
        InboundError::Misdirected(_) => {
            refused(&error);
            // The request reached the wrong replica, so the sender will try elsewhere.
            Status::not_found(error.to_string())
        }
        InboundError::Codec(_)
        | InboundError::Stranger(_)
        | InboundError::Unconfirmed(..)
        | InboundError::Untrue(_) => {
            refused(&error);
            Status::failed_precondition(error.to_string())
        }
        InboundError::Returning(_) => Status::failed_precondition(error.to_string()),
        // Already logged where it was detected.
        InboundError::Wiped(who) | InboundError::Superseded(who) => stop::to_status(&who),
        InboundError::Snapshot(_) => Status::data_loss(error.to_string()),
        InboundError::Raft(_) => Status::unavailable(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    #[test]
    fn only_decode_errors_are_blamed_on_the_client() {
        let undecodable = unum_proto::wire::QueryRequest::decode(&[0xff][..]).unwrap_err().to_string();
        for (message, code) in [(undecodable.as_str(), Code::InvalidArgument), ("Error encoding", Code::Internal)] {
            let response = of_malformed(Status::internal(message).into_http::<()>());
            assert_eq!(Status::from_header_map(response.headers()).unwrap().code(), code);
            assert_eq!(of_stream(Status::internal(message)).code(), code);
        }
    }
}
