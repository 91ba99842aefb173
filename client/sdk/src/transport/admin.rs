//! Administrative RPCs: status, and membership and node changes.

use std::time::Duration;

use unum_proto::model::{ChangeRequest, ReplicaStatus};
use unum_proto::wire;
use unum_proto::wire::admin_client::AdminClient;

use super::Endpoint;
use super::channel::Channel;
use super::status::{late, to_attempt};
use crate::attempt::Attempt;

pub(super) fn client(endpoint: &Endpoint) -> AdminClient<Channel> {
    AdminClient::new(endpoint.channel.clone())
}

/// Returns the replica's view of its cluster.
pub(crate) async fn status(endpoint: &Endpoint, time: Duration) -> Result<ReplicaStatus, Attempt> {
    let mut client = AdminClient::new(endpoint.channel.unpinned());
    let reply = tokio::time::timeout(time, client.status(wire::StatusRequest {})).await;
    let reply = reply.map_err(|_| late(endpoint, time))?.map_err(|status| to_attempt(endpoint, &status))?;
    Ok(reply.into_inner().into())
}

/// The client addresses of the members that the replica knows.
pub(crate) async fn member_endpoints(endpoint: &Endpoint, time: Duration) -> Result<Vec<String>, Attempt> {
    let mut client = client(endpoint);
    let reply = tokio::time::timeout(time, client.status(wire::StatusRequest {})).await;
    let reply = reply.map_err(|_| late(endpoint, time))?.map_err(|status| to_attempt(endpoint, &status))?;
    Ok(reply.into_inner().endpoints)
}

/// Requests an administrative change and returns its summary.
pub(crate) async fn change(endpoint: &Endpoint, request: &ChangeRequest, time: Duration) -> Result<String, Attempt> {
    let mut client = client(endpoint);
    let reply = tokio::time::timeout(time, client.change(wire::ChangeRequest::from(request))).await;
    let reply = reply.map_err(|_| late(endpoint, time))?.map_err(|status| to_attempt(endpoint, &status))?;
    Ok(reply.into_inner().done)
}
