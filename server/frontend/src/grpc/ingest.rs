//! The `unum.v1.Ingest` and `Tables` services: pushes, and the leases and presence of publishers.

use std::sync::Arc;

use futures::{StreamExt, stream};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};
use unum_proto::model::{NodeKey, SchemasSeen, TableDelta};
use unum_proto::wire::{self, PushUnavailableReason};

use super::authorization::principal;
use super::push_pipeline::{self, Received};
use super::service::{ResponseStream, service};
use super::status::{from_propose, of_stream};
use crate::connections::Peer;
use crate::overload::{self, Overload};
use crate::publishing::Publishing;

/// The longest delay that a rate limit states. It is exact, so a longer one would keep publishers below their limit.
const RATE_LIMIT_DELAY_MS_MAX: u32 = 100;

#[derive(Debug)]
pub(super) struct IngestApi {
    /// Shared, because each stream keeps it.
    pub publishing: Arc<Publishing>,
    pub overload: Overload,
    /// Ends the streams on shutdown. They otherwise last as long as their clients.
    pub stop: CancellationToken,
}

service! {
    impl wire::ingest_server::Ingest => IngestApi;
    type PublishStream = ResponseStream<wire::PushReply>;
    type PresenceStream = ResponseStream<wire::PresenceReply>;
    fn publish(Streaming<wire::Push>) -> ResponseStream<wire::PushReply>;
    fn register(wire::RegisterRequest) -> wire::RegisterReply;
    fn release(wire::ReleaseRequest) -> wire::ReleaseReply;
    fn presence(Streaming<wire::PresenceRequest>) -> ResponseStream<wire::PresenceReply>;
}

service! {
    impl wire::tables_server::Tables => IngestApi;
    fn find_text_columns(wire::TextColumnsRequest) -> wire::TextColumnsReply;
    fn describe(wire::DescribeRequest) -> wire::DescribeReply;
}

impl IngestApi {
    async fn find_text_columns(
        &self,
        request: Request<wire::TextColumnsRequest>,
    ) -> Result<Response<wire::TextColumnsReply>, Status> {
        let who = principal(&request)?;
        self.publishing.text_columns(&who, request.into_inner()).await.map(Response::new).map_err(from_propose)
    }

    async fn describe(&self, request: Request<wire::DescribeRequest>) -> Result<Response<wire::DescribeReply>, Status> {
        let who = principal(&request)?;
        self.publishing.describe(&who, request.into_inner()).await.map(Response::new).map_err(from_propose)
    }

    async fn publish(
        &self,
        request: Request<Streaming<wire::Push>>,
    ) -> Result<Response<ResponseStream<wire::PushReply>>, Status> {
        let address = request.remote_addr().map_or_else(String::new, |addr| addr.ip().to_string());
        let caller = Arc::new((Arc::clone(&self.publishing), self.overload.clone(), principal(&request)?, address));
        let overload = self.overload.clone();
        let (mut schemas, received_bytes) =
            (SchemasSeen::default(), metrics::counter!("unum_push_received_bytes_total"));
        let pushes = request.into_inner().map(move |message| {
            let message = match message {
                Ok(message) => message,
                Err(status) => return Received { node: None, bytes: 0, push: Err(of_stream(status)) },
            };
            let (sequence, bytes) = (message.sequence, prost::Message::encoded_len(&message));
            received_bytes.increment(bytes as u64);
            if overload.sheds("push") {
                return Received { node: skip(&mut schemas, message), bytes: 0, push: Ok((sequence, None)) };
            }
            // Decode in stream order, which determines the schema numbers.
            let push = schemas.delta_push(message);
            let node = push.as_ref().ok().map(|push| push.push.node.key.clone());
            let delta_bytes = push.iter().flat_map(|push| &push.deltas).map(TableDelta::bytes_at_most).sum();
            Received { node, bytes: bytes.max(delta_bytes), push: Ok((sequence, Some(push))) }
        });
        let replies = push_pipeline::replies(pushes, move |received| {
            let caller = Arc::clone(&caller);
            async move {
                let ((sequence, push), (publishing, overload, who, address)) = (received?, &*caller);
                let arrived = Instant::now();
                // Boxed to keep the future of every push small.
                let hold = move || Box::pin(overload::hold(arrived));
                let Some(push) = push else { return Ok(publishing.overloaded(sequence, hold().await)) };
                let mut reply = publishing.publish(who, address, sequence, push).await.map_err(from_propose)?;
                if let Some(wire::push_reply::Result::Unavailable(refusal)) = &mut reply.result
                    && may_hold(refusal)
                    && overload.is_retry_storm()
                {
                    refusal.retry_after_ms = hold().await;
                }
                Ok::<_, Status>(reply)
            }
        });
        Ok(Response::new(Box::pin(replies.take_until(self.stop.clone().cancelled_owned()))))
    }

    async fn register(&self, request: Request<wire::RegisterRequest>) -> Result<Response<wire::RegisterReply>, Status> {
        let who = principal(&request)?;
        self.publishing.register(&who, request.into_inner()).await.map(Response::new).map_err(from_propose)
    }

    async fn release(&self, request: Request<wire::ReleaseRequest>) -> Result<Response<wire::ReleaseReply>, Status> {
        let who = principal(&request)?;
        self.publishing.release(&who, request.into_inner()).await.map(Response::new).map_err(from_propose)
    }

    async fn presence(
        &self,
        request: Request<Streaming<wire::PresenceRequest>>,
    ) -> Result<Response<ResponseStream<wire::PresenceReply>>, Status> {
        let who = principal(&request)?;
        let peer = request.extensions().get::<Peer>().cloned();
        let peer = peer.ok_or_else(|| Status::internal("the request has no connection"))?;
        let message = request.into_inner().message().await.map_err(of_stream)?;
        let message = message.ok_or_else(|| Status::invalid_argument("the stream has no request; send one"))?;
        let presence = self.publishing.presence(&who, message, peer).await.map_err(from_propose)?;

        let (reply, stop) = (wire::PresenceReply { watched: presence.is_some() }, self.stop.clone());
        let end = async move {
            if let Some(_presence) = presence {
                stop.cancelled().await;
            }
        };
        let rest = stream::pending().take_until(end);
        Ok(Response::new(Box::pin(stream::iter([Ok(reply)]).chain(rest))))
    }
}

/// Discards a push without validating it, and returns its node.
fn skip(schemas: &mut SchemasSeen, message: wire::Push) -> Option<NodeKey> {
    // The sender has numbered the schemas. Without its node, the push fails as soon as they are recorded.
    drop(schemas.delta_push(wire::Push { tables: message.tables, ..wire::Push::default() }));
    message.node?.key?.try_into().ok()
}

/// Whether the cluster could not take the push, and the publisher will send the same one again.
fn may_hold(refusal: &wire::PushUnavailable) -> bool {
    match refusal.reason() {
        PushUnavailableReason::NotWritten => true,
        PushUnavailableReason::ResourceExhausted => refusal.retry_after_ms > RATE_LIMIT_DELAY_MS_MAX,
        PushUnavailableReason::OutcomeUnknown
        | PushUnavailableReason::RowsNeeded
        | PushUnavailableReason::Unspecified => false,
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::{DataType, NodeDescription, Push, SchemasSent, TableSchema, TableSnapshot};

    use super::*;

    #[test]
    fn retry_of_a_shed_push_can_refer_to_its_schema() {
        let node = NodeKey::parse("web", "1").unwrap();
        let schema = Arc::new(TableSchema::of("queues", &[("name", DataType::Text, "")]).unwrap());
        let table = TableSnapshot::new(schema, vec![vec!["mail".into()]], 7);
        let push = Push::new(NodeDescription::new(node.clone()), 1, 1, vec![table]).unwrap();
        let (mut sent, mut seen) = (SchemasSent::default(), SchemasSeen::default());
        assert_eq!(skip(&mut seen, sent.push(&push)), Some(node));
        assert_eq!(seen.push(sent.push(&push)).unwrap(), push);
    }
}
