//! Keeps a second copy of a replica, or of a whole cluster, from taking part.
//!
//! A cloned data directory has the same ids as its original, so each process also draws a random id. A replica that
//! finds another process of itself at its recorded address exits, and the leader does not move a member that still
//! responds at its old address. A cluster that `unumd recover` has replaced is fenced when it contacts the recovered
//! replica.

use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use unum_proto::model::{Address, ReplicaId};

use super::eviction::{Stop, StopReason};
use crate::error::ProposeError;
use crate::group::Group;

/// How long a replica may take to identify itself. Startup waits this long if a member's address is unresponsive.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The interval between probes of this replica's membership address, until a probe confirms that the address reaches
/// this process.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);

impl Group {
    /// Checks that this replica may take part. Call it when peers are served, before running the group's tasks or
    /// serving clients.
    ///
    /// # Errors
    /// When the cluster was superseded, or this process is a clone of a running replica.
    pub async fn check_fence(&self) -> Result<(), Stop> {
        if let Some(successor) = self.peers.successor() {
            return Err(Stop { replica: self.replica(), reason: StopReason::Superseded(successor.to_owned()) });
        }
        let original = async {
            match self.recorded_address() {
                Some(addr) => self.is_reachable_at(addr).await.map(drop),
                None => Ok(()),
            }
        };
        tokio::try_join!(original, self.check_for_successor()).map(drop)
    }

    /// Probes the other members' addresses. Progress reports also find a successor, but an old quorum can elect a leader
    /// and serve clients before that.
    async fn check_for_successor(&self) -> Result<(), Stop> {
        let members = self.roster.other_members();
        let probes = members.iter().map(|member| self.peer_client.successor_at(&member.addr, PROBE_TIMEOUT));
        let mut probes: FuturesUnordered<_> = probes.collect();
        while let Some(found) = probes.next().await {
            if let Some(stop) = found {
                self.peers.stop(Stop { replica: self.replica(), ..stop });
                // `stopped` also persists the id of the successor cluster.
                return Err(self.peers.stopped().await);
            }
        }
        Ok(())
    }

    /// Keeps checking whether this process is a clone of a running replica, because the original may have been
    /// unreachable at startup. Runs until the replica stops.
    pub(crate) async fn watch_for_original(self) {
        let mut confirmed = None;
        loop {
            tokio::time::sleep(PROBE_INTERVAL).await;
            let Some(addr) = self.recorded_address().filter(|addr| confirmed.as_ref() != Some(addr)) else { continue };
            match self.is_reachable_at(addr.clone()).await {
                Ok(is_own) => confirmed = is_own.then_some(addr),
                Err(stop) => self.peers.stop(stop),
            }
        }
    }

    /// This replica's address in the membership. `None` in a single-member cluster, where a clone has no peers to
    /// disturb.
    fn recorded_address(&self) -> Option<String> {
        let members = self.roster.members();
        let has_peers = members.len() > 1;
        members.into_iter().find(|member| has_peers && member.replica == self.replica()).map(|own| own.addr)
    }

    /// Whether `addr` reaches this process. Fails if it reaches another process that runs as the same replica.
    async fn is_reachable_at(&self, addr: String) -> Result<bool, Stop> {
        let own = self.peers.process();
        match self.peer_client.process_at(&addr, self.peers.own_store(), Some(own), PROBE_TIMEOUT).await {
            Some(other) if other != own => Err(Stop { replica: self.replica(), reason: StopReason::Duplicate(addr) }),
            found => Ok(found.is_some()),
        }
    }

    /// Rejects a move while the member responds at its old address, unless both addresses lead to the same process.
    pub(crate) async fn check_move(&self, id: ReplicaId, new: &Address) -> Result<(), ProposeError> {
        let store = if id == self.replica() { Some(self.peers.own_store()) } else { self.peers.store_of(id) };
        let (Some(store), Some(old), new) = (store, self.roster.addr(id), new.to_string()) else { return Ok(()) };
        let probe = |addr| self.peer_client.process_at(addr, store, None, PROBE_TIMEOUT);
        let Some(at_old) = probe(&old).await else { return Ok(()) };
        match probe(&new).await {
            Some(at_new) if at_new == at_old => return Ok(()),
            Some(_) => self.peers.saw_duplicate(id),
            None => {}
        }
        Err(ProposeError::Refused(format!(
            "cannot move replica {id} to {new}: it is still running at {old}; stop it first"
        )))
    }
}
