//! `/v1/config/read` and `/v1/config/watch`: a node's desired settings, once or as a stream of JSON lines.
//!
//! A stream lasts as long as its node, so it never keeps one of the port's own slots, and counts as a gRPC client's
//! connection. While idle, it costs a socket and a timer.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Extension, Request, State};
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use serde_json::{Value as Json, json};
use unum_proto::model::{Invalid, NodeKey, Principal};
use unum_proto::pki::sealed_secret::{OpeningKey, Sealed};
use unum_proto::wire;
use unum_raft::ProposeError;

use super::{PublisherApi, parse, requests, respond, too_many_connections};
use crate::connections::SlotHandle;
use crate::http::auth::Caller;
use crate::http::events::ACCEL_BUFFERING;
use crate::http::problem::Problem;

/// An idle stream sends an empty line this often, so that both ends and any proxy can tell that it is alive.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);

const OPENING_KEY_MISUSED: &str = "opening_key requires TLS and replaces sealing_key; omit it";

pub(super) async fn read(
    State(api): State<Arc<PublisherApi>>,
    Extension(caller): Extension<Caller>,
    request: Request,
) -> Result<Response, Problem> {
    let call = api.receive(&caller, request).await?;
    let requests::Read { node, keys, sealing_key, opening_key } = parse(&call.body)?;
    let recipient = Recipient::new(&api, &caller, &node, &opening_key)?;
    let sealing_key = recipient.sealing_key(sealing_key)?;
    let has_key = !sealing_key.is_empty();
    let request = wire::SettingsRequest { node: Some((&recipient.node).into()), keys, sealing_key };
    let wire::SettingsReply { revision, mut values, mut missing } =
        api.publishing.read_settings(&call.who, request).await?;
    // A client without a key would apply an encrypted value literally.
    let is_unreadable = |one: &mut wire::ConfigDesiredValue| !has_key && Sealed::of_text(&one.value).is_some();
    missing.extend(values.extract_if(.., is_unreadable).map(|one| one.key));
    let values: Json = values.into_iter().map(|value| recipient.value_to_json(value)).collect();
    Ok(respond(&json!({"revision": revision, "values": values, "missing": missing})))
}

pub(super) async fn watch(
    State(api): State<Arc<PublisherApi>>,
    Extension(caller): Extension<Caller>,
    Extension(connection): Extension<SlotHandle>,
    request: Request,
) -> Result<Response, Problem> {
    let call = api.receive(&caller, request).await?;
    let requests::Watch { node, sealing_key, opening_key, in_memory } = parse(&call.body)?;
    let recipient = Recipient::new(&api, &caller, &node, &opening_key)?;
    let sealing_key = recipient.sealing_key(sealing_key)?;
    let request =
        wire::ConfigWatchRequest { node: Some((&recipient.node).into()), sealing_key, in_memory, reverts: false };
    let desired = api.publishing.watch(call.who.clone(), request).await?;
    let evicted = connection.move_to(&api.client_slots).map_err(too_many_connections)?;

    let lines = Lines { api: Arc::clone(&api), who: call.who.clone(), recipient, desired, connection };
    let lines =
        stream::unfold(Some(lines), Lines::step).take_until(evicted).take_until(api.stop.clone().cancelled_owned());
    let headers = [(CONTENT_TYPE, "application/x-ndjson"), (CACHE_CONTROL, "no-store"), (ACCEL_BUFFERING, "no")];
    Ok((headers, Body::from_stream(lines.map(Ok::<_, Infallible>))).into_response())
}

struct Lines {
    api: Arc<PublisherApi>,
    who: Principal,
    recipient: Recipient,
    desired: BoxStream<'static, Result<wire::ConfigDesired, ProposeError>>,
    connection: SlotHandle,
}

impl Lines {
    /// Yields the next line. An error is the last one.
    async fn step(lines: Option<Self>) -> Option<(Vec<u8>, Option<Self>)> {
        let mut lines = lines?;
        let next = tokio::time::timeout(HEARTBEAT_INTERVAL, lines.desired.next()).await;
        let line = match next {
            Ok(desired) => desired?.map(|desired| format!("{}\n", lines.recipient.to_json(desired)).into_bytes()),
            Err(_) => lines.api.publishing.permit(&lines.who, &lines.recipient.node).await.map(|()| b"\n".to_vec()),
        };
        // A revocation closes the connection at its next read, which a pipelined request can put off.
        if lines.connection.is_closing() {
            return None;
        }
        Some(match line {
            Ok(line) => (line, Some(lines)),
            Err(error) => {
                let problem = Problem::from(error).to_json();
                ([&b"{\"error\":"[..], problem.trim_ascii_end(), b"}\n"].concat(), None)
            }
        })
    }
}

/// The node that values are sent to.
struct Recipient {
    node: NodeKey,
    opening_key: Option<OpeningKey>,
}

impl Recipient {
    fn new(api: &PublisherApi, caller: &Caller, node: &requests::NodeKey, opening_key: &[u8]) -> Result<Self, Problem> {
        // Other routes allow plaintext on loopback. A value set before authentication was enabled may be a bare secret.
        if api.api.log_ins.is_needed() && !caller.is_tls {
            return Err(Problem::forbidden("settings are sent only over TLS; connect with https://"));
        }
        let invalid = |invalid: Invalid| Problem::wrong(invalid.to_string());
        let opening_key = match opening_key {
            [] => None,
            _ if !caller.is_tls => return Err(Problem::wrong(OPENING_KEY_MISUSED)),
            bytes => Some(OpeningKey::try_from(bytes).map_err(invalid)?),
        };
        Ok(Self { node: NodeKey::parse(&node.node_type, &node.id).map_err(invalid)?, opening_key })
    }

    /// The request's sealing key, or that of its opening key.
    fn sealing_key(&self, sent: Vec<u8>) -> Result<Vec<u8>, Problem> {
        match &self.opening_key {
            Some(_) if !sent.is_empty() => Err(Problem::wrong(OPENING_KEY_MISUSED)),
            Some(key) => Ok(key.sealing().as_bytes().to_vec()),
            None => Ok(sent),
        }
    }

    fn to_json(&self, desired: wire::ConfigDesired) -> Json {
        let wire::ConfigDesired { revision, values, settled, complete, epoch, .. } = desired;
        let [values, settled] =
            [values, settled].map(|list| list.into_iter().map(|value| self.value_to_json(value)).collect::<Json>());
        json!({"revision": revision, "values": values, "settled": settled, "complete": complete, "epoch": epoch})
    }

    fn value_to_json(&self, desired: wire::ConfigDesiredValue) -> Json {
        let wire::ConfigDesiredValue { change, key, value, attempts, removes_override, .. } = desired;
        let opened = match (&self.opening_key, Sealed::of_text(&value)) {
            (Some(own), Some(sealed)) => own.open(&self.node, &key, &sealed),
            _ => Ok(value),
        };
        let mut json =
            json!({"change": change, "key": key, "attempts": attempts, "removes_override": removes_override});
        match opened {
            Ok(value) => json["value"] = value.into(),
            Err(why) => json["error"] = why.to_string().into(),
        }
        json
    }
}
