//! Execution of ReadIndex rounds: locally on the leader, otherwise by a request to the leader.
//!
//! A leader or term change aborts the round, because its result would be obsolete.

use openraft::ReadPolicy;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{LinearizableReadError, RaftError};
use tokio::sync::watch;
use unum_common::fault_injection::{Bug, planted};
use unum_proto::model::ReplicaId;

use super::barrier::{RoundError, RoundSource};
use super::follower_fast_path;
use crate::group::leadership::Leadership;
use crate::log::codec;
use crate::log::store::{LoggedTerms, StoredVote};
use crate::membership::listed;
use crate::recovery::vote_guard::VoteGuard;
use crate::state_machine::Raft;
use crate::transport::{Destination, PeerClient};
use crate::types::{ReadIndex, ServerMetrics, TypeConfig};

/// The leader's id and address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leader {
    /// The leader's id.
    pub replica: ReplicaId,
    /// Its peer address.
    pub addr: String,
}

impl Leader {
    /// The leader as an RPC destination.
    pub fn to(&self) -> Destination<'_> {
        Destination { replica: self.replica, addr: &self.addr }
    }
}

/// Where to send a request that only the leader can handle.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Route {
    /// This replica leads.
    Here,
    /// Forward to this leader.
    To(Leader),
    /// No leader is known.
    Nowhere,
}

/// The last known leader, if the membership has its address.
pub(crate) fn leader(metrics: &ServerMetrics) -> Option<Leader> {
    let replica = metrics.current_leader?;
    let node = metrics.membership_config.membership().get_node(&replica)?;
    Some(Leader { replica, addr: node.addr.clone() })
}

/// Why the leader could not confirm a read index.
pub(crate) fn unconfirmed(error: &RaftError<TypeConfig, LinearizableReadError<TypeConfig>>) -> String {
    match error {
        RaftError::APIError(LinearizableReadError::QuorumNotEnough(quorum)) => {
            format!("only {} responded", listed(&quorum.got))
        }
        RaftError::APIError(LinearizableReadError::ForwardToLeader(_)) => {
            "the replica is no longer the leader".to_owned()
        }
        RaftError::Fatal(fatal) => fatal.to_string(),
    }
}

/// Runs ReadIndex rounds for the read barrier.
pub(crate) struct Rounds {
    /// Confirms reads when this replica is the leader.
    pub raft: Raft,
    pub leadership_changes: watch::Receiver<()>,
    /// Requests the read index when another replica is the leader.
    pub peer_client: PeerClient,
    /// Supplies the term for the fast path.
    pub stored_vote: StoredVote,
    /// Used to check the leader's reply against the local log.
    pub logged_terms: LoggedTerms,
    /// Disables the fast path while the stored vote may have been rolled back.
    pub standing: VoteGuard,
}

impl RoundSource for Rounds {
    async fn round(&mut self, id: u64) -> Result<u64, RoundError> {
        let mut changes = self.leadership_changes.clone();
        changes.mark_unchanged();
        let before = Leadership::current(&self.raft);
        let changed = async { while changes.changed().await.is_ok() && Leadership::current(&self.raft) == before {} };
        tokio::select! {
            result = self.ask(id, &before) => result,
            () = changed => Err("the leader or the term changed during the round".into()),
        }
    }
}

impl Rounds {
    async fn ask(&self, id: u64, view: &Leadership) -> Result<u64, RoundError> {
        match &view.leader {
            None => Err(format!("no leader is known in term {}", view.term)),
            Some(_) if view.leads && planted(Bug::TrustOwnLead) => {
                Ok(self.raft.metrics().borrow_watched().last_applied.map_or(0, |applied| applied.index))
            }
            Some(_) if view.leads => {
                let linearizer = self.raft.get_read_linearizer(ReadPolicy::ReadIndex);
                let linearizer = linearizer.await.map_err(|e| unconfirmed(&e))?;
                Ok(linearizer.read_log_id().index())
            }
            Some(leader) => {
                let replica = leader.replica;
                let term = self.standing.trusted_term(follower_fast_path::own_term(&self.stored_vote));
                let committed_before = self.raft.metrics().borrow_watched().local_committed;
                let read = self.peer_client.read_index(leader.to(), id, term).await;
                let (ReadIndex { index, term }, fingerprint) =
                    read.map_err(|error| format!("leader {replica}: {error}"))?;
                // A read index that conflicts with our committed entries means that the cluster continued without them.
                let committed = self.raft.metrics().borrow_watched().local_committed;
                let entry = std::iter::once(codec::log_id(term, index));
                let is_forked =
                    committed.and_then(|committed| self.logged_terms.contradicted_by(entry, committed)).is_some()
                        || fingerprint.is_some_and(|fingerprint| self.logged_terms.is_forked_at(fingerprint))
                        || committed_before.is_some_and(|committed| committed.index > index);
                match is_forked {
                    false => Ok(index),
                    true => Err(format!(
                        "the cluster continued without entries that this replica committed: entry {index} differs on \
                         leader {replica}"
                    )),
                }
            }
        }
    }
}
