//! The `unum.v1.Ingest` service: pushes, and publisher registration and release.

use std::sync::Arc;

use futures::StreamExt;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};
use unum_proto::model::{SchemasSeen, TableDelta};
use unum_proto::wire;

use super::authorization::principal;
use super::push_pipeline::{self, Received};
use super::service::{ResponseStream, service};
use super::status::{from_propose, of_stream};
use crate::frontend::publishing::Publishing;

#[derive(Debug)]
pub(super) struct IngestApi {
    /// Shared, because each stream keeps it.
    pub publishing: Arc<Publishing>,
    /// Ends the streams on shutdown. They otherwise last as long as their clients.
    pub stop: CancellationToken,
}

service! {
    impl wire::ingest_server::Ingest => IngestApi;
    type PublishStream = ResponseStream<wire::PushReply>;
    fn publish(Streaming<wire::Push>) -> ResponseStream<wire::PushReply>;
    fn register(wire::RegisterRequest) -> wire::RegisterReply;
    fn release(wire::ReleaseRequest) -> wire::ReleaseReply;
}

impl IngestApi {
    async fn publish(
        &self,
        request: Request<Streaming<wire::Push>>,
    ) -> Result<Response<ResponseStream<wire::PushReply>>, Status> {
        let address = request.remote_addr().map_or_else(String::new, |addr| addr.ip().to_string());
        let caller = Arc::new((Arc::clone(&self.publishing), principal(&request)?, address));
        let (mut schemas, received_bytes) =
            (SchemasSeen::default(), metrics::counter!("unum_push_received_bytes_total"));
        let pushes = request.into_inner().map(move |message| {
            let message = match message {
                Ok(message) => message,
                Err(status) => return Received { node: None, bytes: 0, push: Err(of_stream(status)) },
            };
            let (sequence, bytes) = (message.sequence, prost::Message::encoded_len(&message));
            received_bytes.increment(bytes as u64);
            // Decode in stream order, which determines the schema numbers.
            let push = schemas.delta_push(message);
            let node = push.as_ref().ok().map(|push| push.push.node.key.clone());
            let delta_bytes = push.iter().flat_map(|push| &push.deltas).map(TableDelta::bytes_at_most).sum();
            Received { node, bytes: bytes.max(delta_bytes), push: Ok((sequence, push)) }
        });
        let replies = push_pipeline::replies(pushes, move |received| {
            let caller = Arc::clone(&caller);
            async move {
                let ((sequence, push), (publishing, who, address)) = (received?, &*caller);
                publishing.publish(who, address, sequence, push).await.map_err(from_propose)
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
}
