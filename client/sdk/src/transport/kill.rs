//! RPCs that watch for a node's kill requests, claim them and report their outcomes.

use std::time::Duration;

use tonic::Streaming;
use unum_proto::model::NodeKey;
use unum_proto::model::kill::{KillReport, SessionKill};
use unum_proto::wire;
use unum_proto::wire::sessions_client::SessionsClient;

use super::Endpoint;
use super::status::{late, no_answer, to_attempt};
use crate::attempt::Attempt;

/// An open stream of a node's kill requests.
#[derive(Debug)]
pub(crate) struct KillWatch {
    pub(crate) endpoint: Endpoint,
    requests: Streaming<wire::SessionKill>,
}

impl KillWatch {
    pub(crate) async fn open(endpoint: &Endpoint, node: &NodeKey, time: Duration) -> Result<Self, Attempt> {
        let mut client = SessionsClient::new(endpoint.channel.clone());
        let opened = client.watch_kills(wire::WatchKillsRequest { node: Some(node.into()) });
        let opened = tokio::time::timeout(time, opened).await.map_err(|_| Attempt::Retry(no_answer(endpoint, time)))?;
        let requests = opened.map_err(|status| to_attempt(endpoint, &status))?.into_inner();
        Ok(Self { endpoint: endpoint.clone(), requests })
    }

    /// The next request. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Result<SessionKill, Attempt> {
        let message = self.requests.message().await.map_err(|status| to_attempt(&self.endpoint, &status))?;
        let addr = &self.endpoint.addr;
        message.map(Into::into).ok_or_else(|| Attempt::Retry(format!("{addr}: the stream ended")))
    }
}

/// Sends a claim or an outcome, and returns whether it was accepted.
pub(crate) async fn report_kill(endpoint: &Endpoint, report: &KillReport, time: Duration) -> Result<bool, Attempt> {
    let mut client = SessionsClient::new(endpoint.channel.clone());
    let reply = tokio::time::timeout(time, client.report_kill(wire::KillReport::from(report))).await;
    let reply = reply.map_err(|_| late(endpoint, time))?;
    Ok(reply.map_err(|status| to_attempt(endpoint, &status))?.into_inner().accepted)
}
