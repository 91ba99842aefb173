//! The JSON form of the replies in `ingest.proto`. Every field is present, except the unused members of a `oneof` and
//! the feature level of a registration.

use serde_json::{Value as Json, json};
use unum_proto::wire::{self, push_reply, register_reply};

pub(super) fn register(reply: wire::RegisterReply) -> Json {
    match reply.result {
        Some(register_reply::Result::Epoch(epoch)) => json!({"epoch": epoch}),
        Some(register_reply::Result::Held(held)) => json!({"held": held}),
        Some(register_reply::Result::LastEpoch(last)) => json!({"last_epoch": last}),
        None => json!({}),
    }
}

pub(super) fn push(reply: &wire::PushReply) -> Json {
    let mut json = json!({"sequence": reply.sequence, "feature_level": reply.feature_level});
    match &reply.result {
        Some(push_reply::Result::Accepted(wire::PushAccepted { revision, duplicate, refused, notes })) => {
            let refused: Json = refused.iter().map(|one| json!({"table": one.table, "why": one.why})).collect();
            json["accepted"] =
                json!({"revision": revision, "duplicate": duplicate, "refused": refused, "notes": notes});
        }
        Some(push_reply::Result::Refused(wire::PushRefused { message, lease_lost })) => {
            json["refused"] = json!({"message": message, "lease_lost": lease_lost});
        }
        Some(push_reply::Result::Unavailable(unavailable)) => {
            json["unavailable"] = json!({
                "message": unavailable.message,
                "retry_after_ms": unavailable.retry_after_ms,
                "reason": unavailable.reason().as_str_name(),
            });
        }
        None => {}
    }
    json
}
