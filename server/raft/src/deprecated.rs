//! Method names of earlier releases.

use std::io;

use futures::future::BoxFuture;
use tokio::runtime::Handle;
use tonic::transport::Channel;
use unum_common::scratch_file::ScratchFile;
use unum_proto::model::ReplicaId;
use unum_storage::{Identity, Store};

use crate::error::{ProposeError, StartError};
use crate::group::{Group, Options, Resources, Tasks};
use crate::membership::eviction::Stop;
use crate::snapshot::format::Content;
use crate::transport::roster::Member;
use crate::transport::{Channels, Destination, Peers};

impl Content {
    #[doc(hidden)]
    pub fn received(file: ScratchFile, revision: u64) -> io::Result<Self> {
        Self::from_peer(file, revision, Resources::physical_memory_bytes())
    }
}

impl Group {
    #[doc(hidden)]
    pub fn start_on(
        runtime: Handle,
        options: Options,
        identity: Identity,
        store: Store,
    ) -> BoxFuture<'static, Result<(Self, Tasks), StartError>> {
        Resources { runtime, memory_limit_bytes: Resources::physical_memory_bytes() }.start(options, identity, store)
    }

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
