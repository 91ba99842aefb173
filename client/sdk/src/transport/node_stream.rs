//! Streams of messages that the cluster sends to one node.

use std::time::Duration;

use tonic::{Response, Status, Streaming};
use unum_proto::model::NodeKey;
use unum_proto::wire;
use unum_proto::wire::sessions_client::SessionsClient;

use super::Endpoint;
use super::status::{no_answer, to_attempt};
use crate::attempt::Attempt;

type Opened<T> = Result<Response<Streaming<T>>, Status>;

/// A message, and the RPC that streams it.
pub(crate) trait NodeMessage: Sized + Send + 'static {
    fn request(endpoint: Endpoint, node: wire::NodeKey) -> impl Future<Output = Opened<Self>> + Send;
}

impl NodeMessage for wire::SessionKill {
    async fn request(endpoint: Endpoint, node: wire::NodeKey) -> Opened<Self> {
        SessionsClient::new(endpoint.channel.clone()).watch_kills(wire::WatchKillsRequest { node: Some(node) }).await
    }
}

#[cfg(feature = "full")]
impl NodeMessage for wire::CollectorSet {
    async fn request(endpoint: Endpoint, node: wire::NodeKey) -> Opened<Self> {
        let mut client = wire::collectors_client::CollectorsClient::new(endpoint.channel.clone());
        client.watch(wire::WatchCollectorsRequest { node: Some(node) }).await
    }
}

/// An open stream.
pub(crate) struct NodeStream<T> {
    pub(crate) endpoint: Endpoint,
    messages: Streaming<T>,
}

impl<T: NodeMessage> NodeStream<T> {
    pub(crate) async fn open(endpoint: &Endpoint, node: &NodeKey, time: Duration) -> Result<Self, Attempt> {
        let opened = T::request(endpoint.clone(), node.into());
        let opened = tokio::time::timeout(time, opened).await.map_err(|_| Attempt::Retry(no_answer(endpoint, time)))?;
        let messages = opened.map_err(|status| to_attempt(endpoint, &status))?.into_inner();
        Ok(Self { endpoint: endpoint.clone(), messages })
    }

    /// The next message. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Result<T, Attempt> {
        let message = self.messages.message().await.map_err(|status| to_attempt(&self.endpoint, &status))?;
        message.ok_or_else(|| Attempt::Retry(format!("{}: the stream ended", self.endpoint.addr)))
    }
}
