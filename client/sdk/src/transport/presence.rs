//! One presence stream to one replica.

use std::sync::Arc;
use std::time::Duration;

use futures::stream;
use tonic::Streaming;
use unum_proto::wire::{PresenceReply, PresenceRequest};

use super::Endpoint;
use super::channel::lock;
use super::shared_pushes::client;
use super::status::{late, to_attempt};
use crate::attempt::Attempt;

/// A stream whose end the replica would take for a crash, if the connection closes with it.
#[derive(Debug)]
pub(crate) struct PresenceStream {
    pub(crate) endpoint: Endpoint,
    replies: Streaming<PresenceReply>,
}

/// How a stream has ended.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum PresenceEnd {
    /// The replica has ended it, as at its shutdown.
    Orderly,
    /// The connection has failed. The replica may believe that this side has closed it.
    Broken,
}

impl PresenceStream {
    /// Returns `None` if the replica does not watch the stream. The request's address is filled in here.
    pub(crate) async fn open(
        endpoint: &Endpoint,
        request: PresenceRequest,
        time: Duration,
    ) -> Result<Option<Self>, Attempt> {
        // The body is read only once the channel has connected.
        let address = Arc::clone(&endpoint.local_address);
        let request = stream::once(async move {
            let local_address = lock(&address).map(|address| address.to_string()).unwrap_or_default();
            PresenceRequest { local_address, ..request }
        });
        let call = async {
            let mut replies = client(&endpoint.channel).presence(request).await?.into_inner();
            Ok((replies.message().await?, replies))
        };

        let replied = tokio::time::timeout(time, call).await.map_err(|_| late(endpoint, time))?;
        let (reply, replies) = replied.map_err(|status| to_attempt(endpoint, &status))?;
        let reply = reply.ok_or_else(|| Attempt::Retry(format!("{}: the stream ended", endpoint.addr)))?;
        Ok(reply.watched.then(|| Self { endpoint: Arc::clone(endpoint), replies }))
    }

    /// Cancel-safe.
    pub(crate) async fn ended(&mut self) -> PresenceEnd {
        loop {
            match self.replies.message().await {
                Ok(Some(_)) => {}
                Ok(None) => return PresenceEnd::Orderly,
                Err(_) => return PresenceEnd::Broken,
            }
        }
    }
}
