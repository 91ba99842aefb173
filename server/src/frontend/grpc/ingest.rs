//! `unum.v1.Ingest`.

use std::sync::Arc;

use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};
use unum_proto::model::{Invalid, NodeKey, Push, PushOutcome, Registration, SchemasSeen};
use unum_proto::wire;

use super::authorization::principal;
use super::status::{from_invalid, from_propose, of_stream};
use crate::service::ingest::registration::PublisherService;
use crate::service::ingest::{IngestService, Outcome};

/// Pushes of one stream that are being decided at a time. A node's pushes are applied in order, and two batches in
/// flight could swap them; more pushes of a stream wait in its flow-control window.
const WINDOW: usize = 1;

/// The handler.
#[derive(Debug)]
pub struct IngestApi {
    /// Takes the pushes in.
    pub service: IngestService,
    /// Gives names to publishers.
    pub publishers: PublisherService,
    /// Ends the streams, which are as long as their publishers live.
    pub stop: CancellationToken,
}

#[tonic::async_trait]
impl wire::ingest_server::Ingest for IngestApi {
    type PublishStream = BoxStream<'static, Result<wire::PushReply, Status>>;

    async fn publish(&self, request: Request<Streaming<wire::Push>>) -> Result<Response<Self::PublishStream>, Status> {
        let (service, publishers, who) =
            (self.service.clone(), self.publishers.clone(), Arc::new(principal(&request)?));
        let address: Arc<str> = request.remote_addr().map_or_else(String::new, |addr| addr.ip().to_string()).into();
        let mut schemas = SchemasSeen::default();
        let replies = request
            .into_inner()
            .map_err(of_stream)
            .map_ok(move |push| {
                let (service, address) = (service.clone(), Arc::clone(&address));
                let (publishers, who) = (publishers.clone(), Arc::clone(&who));
                let sequence = push.sequence;
                // In the order of the stream, which numbers its schemas.
                let push = schemas.push(push);
                async move {
                    if let Ok(push) = &push {
                        publishers.permit(&who, &push.node.key).await.map_err(from_propose)?;
                    }
                    Ok(wire::PushReply::new(sequence, push_once(&service, push, &address).await))
                }
            })
            .try_buffered(WINDOW)
            .take_until(self.stop.clone().cancelled_owned());
        Ok(Response::new(Box::pin(replies)))
    }

    async fn register(&self, request: Request<wire::RegisterRequest>) -> Result<Response<wire::RegisterReply>, Status> {
        let who = principal(&request)?;
        let registration = Registration::try_from(request.into_inner()).map_err(from_invalid)?;
        self.publishers.permit(&who, &registration.node).await.map_err(from_propose)?;
        let registered = self.publishers.register(registration).await.map_err(from_propose)?;
        Ok(Response::new(wire::RegisterReply::new(registered)))
    }

    async fn release(&self, request: Request<wire::ReleaseRequest>) -> Result<Response<wire::ReleaseReply>, Status> {
        let who = principal(&request)?;
        let wire::ReleaseRequest { node, epoch } = request.into_inner();
        let node = node.ok_or_else(|| Status::invalid_argument("the message has no node key; set it"))?;
        let node = NodeKey::try_from(node).map_err(from_invalid)?;
        self.publishers.permit(&who, &node).await.map_err(from_propose)?;
        let released = self.publishers.release(node, epoch).await.map_err(from_propose)?;
        Ok(Response::new(wire::ReleaseReply { released }))
    }
}

async fn push_once(service: &IngestService, push: Result<Push, Invalid>, address: &str) -> Outcome {
    let outcome = match push {
        Ok(push) => service.push(push, address).await,
        Err(invalid) => Ok(PushOutcome::Refused { message: invalid.to_string() }),
    };
    let reason = match &outcome {
        Ok(PushOutcome::Accepted { .. } | PushOutcome::RowsNeeded) => return outcome,
        Ok(PushOutcome::Refused { .. }) => "Refused".to_owned(),
        Err(retry) => format!("{:?}", retry.reason),
    };
    metrics::counter!("unum_pushes_refused_total", "reason" => reason).increment(1);
    outcome
}
