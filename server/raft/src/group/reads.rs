//! Reads of the state at each consistency level.

use std::sync::Arc;
use std::time::Duration;

use openraft::ReadPolicy;
use openraft::errors::{LinearizableReadError, RaftError};
use tokio::time::Instant;
use unum_catalog::State;
use unum_common::fault_injection::{Bug, planted};
use unum_proto::model::ReplicaId;

use super::Group;
use crate::error::{BarrierError, ProposeError};
use crate::read::{follower_fast_path, read_index};
use crate::types::ReadIndex;

impl Group {
    /// Returns a state for a linearizable read: it includes every write acknowledged before this call.
    pub async fn read_barrier(&self, deadline: Instant) -> Result<Arc<State>, BarrierError> {
        if planted(Bug::SkipBarrier) {
            return Ok(self.newest.state());
        }
        self.require_membership()?;
        let index = self.barrier.read_index(deadline).await?;
        self.wait_for_revision(index, deadline).await
    }

    /// Returns a state that includes every write acknowledged more than `staleness` ago. Reuses the last ReadIndex
    /// round if it is recent enough.
    pub async fn read_bounded(&self, staleness: Duration, deadline: Instant) -> Result<Arc<State>, BarrierError> {
        let state = self.read_stale()?;
        match self.barrier.last_round() {
            Some(round) if round.started.elapsed() <= staleness && state.revision >= round.index => Ok(state),
            _ => self.read_barrier(deadline).await,
        }
    }

    /// Returns the local state, however stale. Fails if this replica's log has diverged from the cluster's.
    pub fn read_stale(&self) -> Result<Arc<State>, BarrierError> {
        self.require_membership()?;
        Ok(self.newest.state())
    }

    fn require_membership(&self) -> Result<(), BarrierError> {
        match self.peers.contradicted_from() {
            None => Ok(()),
            Some(_) => Err(BarrierError::LeftBehind { replica: self.replica() }),
        }
    }

    /// The state of this replica at that revision or a later one.
    pub async fn wait_for_revision(&self, revision: u64, deadline: Instant) -> Result<Arc<State>, BarrierError> {
        let state = self.newest.state();
        if state.revision >= revision {
            return Ok(state);
        }
        let started = Instant::now();
        let state = tokio::time::timeout_at(deadline, self.newest.wait_for(revision)).await;
        state.map_err(|_| BarrierError::NoQuorum {
            replica: self.replica(),
            waited: started.elapsed(),
            last: format!("entry {revision} is not yet applied on this replica"),
        })
    }

    /// On the leader: returns the read index for replica `requester`, whose stored vote has `term`. Skips the quorum round
    /// trip if the two replicas form a quorum.
    pub async fn read_index_for(&self, requester: ReplicaId, term: Option<u64>) -> Result<ReadIndex, ProposeError> {
        let confirmed = match term {
            Some(term) => follower_fast_path::read_index(&self.raft, self.replica(), requester, term).await,
            None => None,
        };
        let by = if confirmed.is_some() { "asker" } else { "majority" };
        metrics::counter!("unum_read_indexes_total", "confirmed_by" => by).increment(1);
        match confirmed {
            Some(index) => Ok(index),
            None => self.confirm_read_index().await,
        }
    }

    /// On the leader: confirms leadership with a quorum and returns the read index.
    pub async fn confirm_read_index(&self) -> Result<ReadIndex, ProposeError> {
        let linearizer = self.raft.get_read_linearizer(ReadPolicy::ReadIndex);
        let linearizer = linearizer.await.map_err(|e| match e {
            RaftError::APIError(LinearizableReadError::ForwardToLeader(to)) => {
                ProposeError::NotLeader { replica: self.replica(), leader: to.leader_id }
            }
            other => ProposeError::Unavailable(read_index::unconfirmed(&other)),
        })?;
        Ok((*linearizer.read_log_id().log_id()).into())
    }
}
