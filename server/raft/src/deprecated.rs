//! Method names of earlier releases.

use tonic::transport::Channel;
use unum_proto::model::ReplicaId;

use crate::error::ProposeError;
use crate::group::Group;
use crate::membership::eviction::Stop;
use crate::transport::roster::Member;
use crate::transport::{Channels, Destination, Peers};

impl Group {
    #[doc(hidden)]
    pub fn told_of(&self, members: Vec<Member>) {
        self.trust_members(members);
    }

    #[doc(hidden)]
    pub fn must_lead(&self) -> Result<(), ProposeError> {
        self.require_leader()
    }

    #[doc(hidden)]
    pub async fn another_leads(&self, than: ReplicaId) {
        self.wait_for_other_leader(than).await;
    }

    #[doc(hidden)]
    pub fn heard_leader(&self) -> Option<ReplicaId> {
        self.reachable_leader()
    }

    #[doc(hidden)]
    pub fn can_hold(&self, bytes: u64) {
        self.set_capacity(bytes);
    }

    #[doc(hidden)]
    pub fn voters_hold(&self, own: u64) -> u64 {
        self.cluster_capacity(own)
    }

    #[doc(hidden)]
    pub async fn write_store_anew(&self) -> Result<bool, unum_storage::Error> {
        self.defragment_store().await
    }
}

impl Peers {
    #[doc(hidden)]
    pub fn told(&self, by: ReplicaId, why: Stop) {
        self.record_eviction_notice(by, why);
    }
}

impl Channels {
    #[doc(hidden)]
    pub fn told(&self, member: Destination<'_>) {
        self.set_address(member);
    }

    #[doc(hidden)]
    pub fn whoever_is_at(&self, addr: &str) -> Result<Channel, tonic::transport::Error> {
        self.connect_to_address(addr)
    }
}
