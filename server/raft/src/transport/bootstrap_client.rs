//! The RPC client that initial members use to bootstrap a cluster.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tonic::transport::Channel;
use unum_proto::model::{ClusterId, FeatureLevel, Invalid, ReplicaId, ReplicaStatus};
use unum_proto::wire::admin_client::AdminClient;
use unum_proto::wire::founding_client::FoundingClient;
use unum_proto::wire::{self};

use super::channels::{Channels, Destination, Purpose};
use super::peer_client::{PeerError, with_timeout};
use super::roster::Member;

/// A request to bootstrap a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BootstrapRequest {
    /// The new cluster's random id.
    pub cluster_id: ClusterId,
    /// The replica that coordinates the bootstrap.
    pub by: ReplicaId,
    /// The initial voters, according to the coordinator.
    pub founders: BTreeMap<ReplicaId, String>,
    /// Whether the bootstrap has completed.
    pub is_founded: bool,
}

impl From<&BootstrapRequest> for wire::FoundRequest {
    fn from(founding: &BootstrapRequest) -> Self {
        let founder =
            |(replica, addr): (&ReplicaId, &String)| Member { replica: *replica, addr: addr.clone(), votes: true };
        Self {
            cluster_id: founding.cluster_id.get(),
            from: founding.by.into(),
            founders: founding.founders.iter().map(founder).map(Into::into).collect(),
            is_founded: founding.is_founded,
        }
    }
}

impl TryFrom<wire::FoundRequest> for BootstrapRequest {
    type Error = Invalid;

    fn try_from(wire: wire::FoundRequest) -> Result<Self, Invalid> {
        let cluster_id = ClusterId::from_u64(wire.cluster_id);
        let cluster_id = cluster_id.ok_or_else(|| Invalid::new("the cluster id is missing", "generate a random id"))?;
        let founders = wire.founders.into_iter().map(|founder| (founder.replica.into(), founder.addr)).collect();
        Ok(Self { cluster_id, by: wire.from.into(), founders, is_founded: wire.is_founded })
    }
}

fn not_reached(addr: &str, error: &tonic::transport::Error) -> PeerError {
    PeerError::NotReached(format!("{addr}: {error}"))
}

/// The client for RPCs between initial members.
#[derive(Debug, Clone)]
pub struct BootstrapClient {
    channels: Channels,
    /// Cached channels that accept any replica id.
    by_address: Arc<Mutex<HashMap<String, Channel>>>,
}

impl BootstrapClient {
    /// Creates a client that uses `channels`.
    pub fn new(channels: Channels) -> Self {
        Self { channels, by_address: Arc::default() }
    }

    /// The status of whichever replica is at `addr`, which may have replaced the initial member there.
    pub async fn status(&self, addr: &str, timeout: Duration) -> Result<ReplicaStatus, PeerError> {
        let mut client = AdminClient::new(self.connect_to_address(addr).map_err(|e| not_reached(addr, &e))?);
        let reply = with_timeout(addr, timeout, client.status(wire::StatusRequest {})).await?;
        Ok(reply.into())
    }

    fn connect_to_address(&self, addr: &str) -> Result<Channel, tonic::transport::Error> {
        let mut known = self.by_address.lock();
        if let Some(channel) = known.get(addr) {
            return Ok(channel.clone());
        }
        let channel = self.channels.connect_to_address(addr)?;
        known.insert(addr.to_owned(), channel.clone());
        Ok(channel)
    }

    /// Asks a replica to join a bootstrap, or announces its completion. Returns the replica's highest feature level.
    pub async fn found(
        &self,
        to: Destination<'_>,
        founding: &BootstrapRequest,
        timeout: Duration,
    ) -> Result<FeatureLevel, PeerError> {
        let channel = self.channels.channel(to, Purpose::Leader).map_err(|e| not_reached(to.addr, &e))?;
        let mut client = FoundingClient::new(channel.0);
        let reply = with_timeout(to.addr, timeout, client.found(wire::FoundRequest::from(founding))).await?;
        Ok(FeatureLevel::new(reply.feature_level_max))
    }
}
