//! The `unum.v1.Ingest` service: pushes, and publisher registration and release.

use std::sync::Arc;

use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};
use unum_proto::model::{NodeKey, Registration, SchemasSeen};
use unum_proto::wire;

use super::authorization::principal;
use super::status::{from_invalid, from_propose, of_stream};
use crate::service::ingest::IngestService;
use crate::service::ingest::registration::PublisherService;

/// Pushes of one stream that are being decided at a time. A node's pushes are applied in order, and two batches in
/// flight could swap them; more pushes of a stream wait in its flow-control window.
const WINDOW: usize = 1;

#[derive(Debug)]
pub(super) struct IngestApi {
    pub service: IngestService,
    /// Grants leases to publishers.
    pub publishers: PublisherService,
    /// Ends the streams on shutdown. They otherwise last as long as their clients.
    pub stop: CancellationToken,
}

#[tonic::async_trait]
impl wire::ingest_server::Ingest for IngestApi {
    type PublishStream = BoxStream<'static, Result<wire::PushReply, Status>>;

    async fn publish(&self, request: Request<Streaming<wire::Push>>) -> Result<Response<Self::PublishStream>, Status> {
        let (service, who) = (self.service.clone(), Arc::new(principal(&request)?));
        let address: Arc<str> = request.remote_addr().map_or_else(String::new, |addr| addr.ip().to_string()).into();
        let mut schemas = SchemasSeen::default();
        let replies = request
            .into_inner()
            .map_err(of_stream)
            .map_ok(move |push| {
                let (service, who, address) = (service.clone(), Arc::clone(&who), Arc::clone(&address));
                let sequence = push.sequence;
                metrics::counter!("unum_push_received_bytes_total")
                    .increment(prost::Message::encoded_len(&push) as u64);
                // Decode in stream order, which determines the schema numbers.
                let push = schemas.delta_push(push);
                async move {
                    let outcome = service.push_as(&who, push, &address).await.map_err(from_propose)?;
                    let feature_level = service.feature_level().get();
                    Ok(wire::PushReply { feature_level, ..wire::PushReply::new(sequence, outcome) })
                }
            })
            .try_buffered(WINDOW)
            .take_until(self.stop.clone().cancelled_owned());
        Ok(Response::new(Box::pin(replies)))
    }

    async fn register(&self, request: Request<wire::RegisterRequest>) -> Result<Response<wire::RegisterReply>, Status> {
        let who = principal(&request)?;
        let registration = Registration::try_from(request.into_inner()).map_err(from_invalid)?;
        let registered = self.publishers.register_as(&who, registration).await.map_err(from_propose)?;
        Ok(Response::new(wire::RegisterReply::new(registered)))
    }

    async fn release(&self, request: Request<wire::ReleaseRequest>) -> Result<Response<wire::ReleaseReply>, Status> {
        let who = principal(&request)?;
        let wire::ReleaseRequest { node, epoch } = request.into_inner();
        let node = node.ok_or_else(|| Status::invalid_argument("the message has no node key; set it"))?;
        let node = NodeKey::try_from(node).map_err(from_invalid)?;
        let released = self.publishers.release_as(&who, node, epoch).await.map_err(from_propose)?;
        Ok(Response::new(wire::ReleaseReply { released }))
    }
}
