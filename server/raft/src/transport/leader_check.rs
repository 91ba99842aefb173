//! Verification of leadership claims.
//!
//! Raft trusts any member that claims to lead a new term or to be the target of a leadership transfer. Here, a replica
//! that did not vote for the claimant asks the other voters whether they did, and a transfer requires the old leader's
//! notice. A single Byzantine member thus cannot seize leadership while two others are reachable.
//!
//! This does not protect against several Byzantine members. An unreachable voter counts as a possible vote for the
//! claimant, so that a broken link between two followers does not cost the leader a follower.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use openraft::raft::TransferLeaderRequest;
use tokio::sync::watch;
use tokio::time::Instant;
use unum_proto::model::ReplicaId;

use super::channels::Destination;
use super::peer_client::PeerClient;
use super::roster::Member;
use crate::types::{TypeConfig, Vote};

/// How long a transfer announcement stays valid: longer than an election.
const TRANSFER_LIFETIME: Duration = Duration::from_secs(2);

/// How long to wait for the announcement if the candidate's vote request arrives first.
const TRANSFER_WAIT: Duration = Duration::from_millis(100);

/// The timeout for asking a peer how it voted.
const WITNESS_TIMEOUT: Duration = Duration::from_millis(300);

/// The latest leadership transfer. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Transfers(Arc<watch::Sender<Option<Transfer>>>);

#[derive(Debug, Clone, Copy)]
struct Transfer {
    from: Vote,
    to: ReplicaId,
    at: Instant,
}

impl Transfers {
    /// Records the leader's announcement of a transfer.
    pub(super) fn transferred(&self, request: &TransferLeaderRequest<TypeConfig>) {
        self.0.send_replace(Some(Transfer {
            from: *request.from_leader(),
            to: *request.to_node_id(),
            at: Instant::now(),
        }));
    }

    /// The vote of the leader that announced a transfer to `candidate`. Waits briefly for the announcement.
    pub(super) async fn announcer(&self, candidate: ReplicaId) -> Option<Vote> {
        let mut latest = self.0.subscribe();
        let is_it = |transfer: &Option<Transfer>| {
            transfer.is_some_and(|transfer| transfer.to == candidate && transfer.at.elapsed() < TRANSFER_LIFETIME)
        };
        let transfer = *tokio::time::timeout(TRANSFER_WAIT, latest.wait_for(is_it)).await.ok()?.ok()?;
        transfer.map(|transfer| transfer.from)
    }
}

/// Whether a replica that claims leadership confirms the claim and could have won a quorum, given the other voters'
/// replies. `votes_here` is true if this replica, which did not vote for the claimant, is a voter.
pub(crate) async fn is_elected(
    claimed: &Vote,
    at: Destination<'_>,
    others: Vec<Member>,
    votes_here: bool,
    peer_client: &PeerClient,
) -> bool {
    let claimed = (claimed.leader_id.term, claimed.leader_id.voted_for);
    let voters: Vec<Member> = others.into_iter().filter(|other| other.votes).collect();
    let majority = (1 + voters.len() + usize::from(votes_here)) / 2 + 1;
    let says_so = async {
        let promised = peer_client.promised(at, WITNESS_TIMEOUT).await;
        promised.is_ok_and(|promised| promised == claimed)
    };
    let can_be = async {
        let asked = voters.iter().map(|other| peer_client.promised(other.to(), WITNESS_TIMEOUT));
        let mut answers: FuturesUnordered<_> = asked.collect();
        // Confirmed and possible votes, both including the claimant's own.
        let (mut has, mut may_have) = (1, 1 + voters.len());
        while has < majority && may_have >= majority {
            match answers.next().await {
                Some(Ok(promised)) if promised == claimed => has += 1,
                Some(Ok(_)) => may_have -= 1,
                // An unreachable voter remains a possible vote.
                Some(Err(error)) => tracing::debug!(%error, "cannot confirm the election with a peer"),
                None => break,
            }
        }
        may_have >= majority
    };
    let (says_so, can_be) = tokio::join!(says_so, can_be);
    says_so && can_be
}
