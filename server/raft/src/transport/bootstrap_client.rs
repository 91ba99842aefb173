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

/// A group that is being founded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Founding {
    /// The id that was drawn for it.
    pub cluster_id: ClusterId,
    /// Who founds it.
    pub by: ReplicaId,
    /// The first voters, as that one knows them.
    pub founders: BTreeMap<ReplicaId, String>,
    /// The group is there.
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

/// What a founder asks the others.
#[derive(Debug, Clone)]
pub struct FounderClient {
    channels: Channels,
    /// Those to whoever is at an address.
    by_address: Arc<Mutex<HashMap<String, Channel>>>,
}

impl FounderClient {
    /// Over those connections.
    pub fn new(channels: Channels) -> Self {
        Self { channels, by_address: Arc::default() }
    }

    /// How whichever replica is at that address sees its group, if it has one: a founder may have been replaced by another one there.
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

    /// Asks that replica to take part in a founding, or tells it that the group is there. Returns the highest feature
    /// level that it supports.
    pub async fn found(&self, to: To<'_>, founding: &Founding, timeout: Duration) -> Result<FeatureLevel, PeerError> {
        let channel = self.channels.channel(to, Purpose::Leader).map_err(|e| not_reached(to.addr, &e))?;
        let mut client = FoundingClient::new(channel.0);
        let reply = in_time(to.addr, timeout, client.found(wire::FoundRequest::from(founding))).await?;
        Ok(FeatureLevel::new(reply.feature_level_max))
    }
}
