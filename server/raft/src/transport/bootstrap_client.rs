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

use super::channels::{Channels, Purpose, To};
use super::peer_client::{PeerError, in_time};
use super::roster::Member;

/// A request to bootstrap a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Founding {
    /// The new cluster's random id.
    pub cluster_id: ClusterId,
    /// The replica that coordinates the bootstrap.
    pub by: ReplicaId,
    /// The initial voters, according to the coordinator.
    pub founders: BTreeMap<ReplicaId, String>,
    /// Whether the bootstrap has completed.
    pub is_founded: bool,
}

impl From<&Founding> for wire::FoundRequest {
    fn from(founding: &Founding) -> Self {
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

impl TryFrom<wire::FoundRequest> for Founding {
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
pub struct FounderClient {
    channels: Channels,
    /// Cached channels that accept any replica id.
    by_address: Arc<Mutex<HashMap<String, Channel>>>,
}

impl FounderClient {
    /// Creates a client that uses `channels`.
    pub fn new(channels: Channels) -> Self {
        Self { channels, by_address: Arc::default() }
    }

    /// The status of whichever replica is at `addr`, which may have replaced the initial member there.
    pub async fn status(&self, addr: &str, timeout: Duration) -> Result<ReplicaStatus, PeerError> {
        let mut client = AdminClient::new(self.whoever_is_at(addr).map_err(|e| not_reached(addr, &e))?);
        let reply = in_time(addr, timeout, client.status(wire::StatusRequest {})).await?;
        Ok(reply.into())
    }

    fn whoever_is_at(&self, addr: &str) -> Result<Channel, tonic::transport::Error> {
        let mut known = self.by_address.lock();
        if let Some(channel) = known.get(addr) {
            return Ok(channel.clone());
        }
        let channel = self.channels.whoever_is_at(addr)?;
        known.insert(addr.to_owned(), channel.clone());
        Ok(channel)
    }

    /// Asks a replica to join a bootstrap, or announces its completion. Returns the replica's highest feature level.
    pub async fn found(&self, to: To<'_>, founding: &Founding, timeout: Duration) -> Result<FeatureLevel, PeerError> {
        let channel = self.channels.channel(to, Purpose::Leader).map_err(|e| not_reached(to.addr, &e))?;
        let mut client = FoundingClient::new(channel.0);
        let reply = in_time(to.addr, timeout, client.found(wire::FoundRequest::from(founding))).await?;
        Ok(FeatureLevel::new(reply.feature_level_max))
    }
}
