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
use tokio::sync::watch;
use tokio::time::Instant;
use unum_proto::model::ReplicaId;

use super::channels::To;
use super::peer_client::PeerClient;
use super::roster::Member;
use crate::types::Vote;

/// How long word of a transfer counts: an election, and more.
const TRANSFER_COUNTS: Duration = Duration::from_secs(2);

/// How long a candidate that says the leader sent it may be ahead of the leader's own word.
const TRANSFER_WAIT: Duration = Duration::from_millis(100);

/// How long the others have to say whom they voted for.
const WITNESS_TIMEOUT: Duration = Duration::from_millis(300);

/// Whom a leader wants to lead in its place. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Transfers(Arc<watch::Sender<Option<(ReplicaId, Instant)>>>);

impl Transfers {
    /// The leader lets another replica lead.
    pub fn transferred(&self, to: ReplicaId) {
        self.0.send_replace(Some((to, Instant::now())));
    }

    /// Whether the leader sent this candidate. Its own word may come a moment later.
    pub async fn has_sent(&self, candidate: ReplicaId) -> bool {
        let mut transfer = self.0.subscribe();
        let is_it = |transfer: &Option<(ReplicaId, Instant)>| {
            transfer.is_some_and(|(to, at)| to == candidate && at.elapsed() < TRANSFER_COUNTS)
        };
        tokio::time::timeout(TRANSFER_WAIT, transfer.wait_for(is_it)).await.is_ok_and(|sent| sent.is_ok())
    }
}

/// Asks a leader whether it was elected, and the other voters: false where too many say that they did not vote for it. `votes_here` is
/// whether this replica, which did not, has a vote.
pub(crate) async fn is_elected(
    claimed: &Vote,
    at: To<'_>,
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
        // Its own vote, with those that it has, and with those that it may have.
        let (mut has, mut may_have) = (1, 1 + voters.len());
        while has < majority && may_have >= majority {
            match answers.next().await {
                Some(Ok(promised)) if promised == claimed => has += 1,
                Some(Ok(_)) => may_have -= 1,
                // Who does not answer may have voted for it.
                Some(Err(error)) => tracing::debug!(%error, "cannot confirm the election with a peer"),
                None => break,
            }
        }
        may_have >= majority
    };
    let (says_so, can_be) = tokio::join!(says_so, can_be);
    says_so && can_be
}
