//! The wire encoding of an eviction notice ([`Stop`]), sent as a reply or in the details of a gRPC error status.

use prost::Message;
use tonic::{Code, Status};
use unum_proto::wire;

use crate::membership::eviction::{Stop, StopReason};

impl From<&Stop> for wire::Stop {
    fn from(stop: &Stop) -> Self {
        use wire::stop::Reason;
        let (reason, detail) = match &stop.reason {
            StopReason::Wiped => (Reason::Wiped, ""),
            StopReason::Removed => (Reason::Removed, ""),
            StopReason::Diverged(how) => (Reason::Diverged, how.as_str()),
            StopReason::LeftBehind => (Reason::LeftBehind, ""),
            StopReason::Duplicate(addr) => (Reason::Duplicate, addr.as_str()),
            StopReason::Superseded(successor) => (Reason::Superseded, successor.as_str()),
            StopReason::Unknown(why) => (Reason::Unspecified, why.as_str()),
        };
        Self { replica: stop.replica.into(), reason: reason.into(), detail: detail.to_owned() }
    }
}

impl From<wire::Stop> for Stop {
    fn from(wire: wire::Stop) -> Self {
        use wire::stop::Reason;
        let wire::Stop { replica, reason, detail } = wire;
        let reason = match Reason::try_from(reason) {
            Ok(Reason::Wiped) => StopReason::Wiped,
            Ok(Reason::Removed) => StopReason::Removed,
            Ok(Reason::Diverged) => StopReason::Diverged(detail),
            Ok(Reason::LeftBehind) => StopReason::LeftBehind,
            Ok(Reason::Duplicate) => StopReason::Duplicate(detail),
            Ok(Reason::Superseded) => StopReason::Superseded(detail),
            Ok(Reason::Unspecified) => StopReason::Unknown(detail),
            Err(_) => StopReason::Unknown(format!("replica {replica} must stop, for reason {reason}: {detail}")),
        };
        Self { replica: replica.into(), reason }
    }
}

/// Encodes an eviction notice, about either the sender or the receiver, as an error status.
pub fn to_status(stop: &Stop) -> Status {
    let details = wire::Stop::from(stop).encode_to_vec();
    Status::with_details(Code::PermissionDenied, stop.to_string(), details.into())
}

/// Extracts the eviction notice from a status, if it has one.
pub(super) fn from_status(status: &Status) -> Option<Stop> {
    if status.code() != Code::PermissionDenied || status.details().is_empty() {
        return None;
    }
    wire::Stop::decode(status.details()).ok().map(Stop::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stop_reason_is_read_from_status_details_not_message_text() {
        for reason in
            [StopReason::Wiped, StopReason::Removed, StopReason::LeftBehind, StopReason::Diverged("how".into())]
        {
            let stop = Stop { replica: 3.into(), reason };
            assert_eq!(from_status(&to_status(&stop)), Some(stop));
        }
        let words = Stop { replica: 3.into(), reason: StopReason::Wiped }.to_string();
        assert_eq!(from_status(&Status::permission_denied(words)), None);
        let newer = wire::Stop { replica: 3, reason: 99, detail: "it is too old".into() };
        assert_eq!(Stop::from(newer).to_string(), "replica 3 must stop, for reason 99: it is too old");
    }
}
