//! A ReadIndex fast path for when the leader and the requesting follower form a quorum.
//!
//! ReadIndex confirms leadership with a quorum. If these two replicas suffice, as with three voters, a round takes a
//! single round trip.
//!
//! The follower sends the term of its stored vote, read when the round starts. This is safe: any write acknowledged or
//! observed before then in a later term required a quorum in that term, and every quorum includes the follower or the
//! leader. The leader knows of commits in its own term before any other replica does. Commits of earlier terms precede
//! the first entry of its term, which must be committed.
//!
//! The leader's check runs inside the Raft core, where vote, membership and commit index are read atomically. It
//! returns the commit index. Its applied index would be unsafe, because a follower may apply faster and may already
//! have served newer data.
//!
//! If these conditions do not hold or cannot be checked immediately, Raft runs a normal round with all members.

use openraft::RaftState;
use unum_proto::model::ReplicaId;

use crate::log::store::StoredVote;
use crate::state_machine::Raft;
use crate::types::{LogId, Membership, ReadIndex, TypeConfig, Vote};

/// The term that a follower sends to confirm that it has not voted in a later one. `None` before its first vote.
pub(crate) fn own_term(stored_vote: &StoredVote) -> Option<u64> {
    stored_vote.vote().map(|vote| vote.leader_id.term)
}

/// On leader `me`: the read index for `requester`, whose stored vote has `term`. `None` if the fast path does not apply.
pub(crate) async fn read_index(raft: &Raft, me: ReplicaId, requester: ReplicaId, term: u64) -> Option<ReadIndex> {
    let look = move |state: &RaftState<TypeConfig>| {
        let leads = leads_in(state.vote_ref(), state.cluster_committed(), me, term);
        let index = state.cluster_committed().map(|committed| ReadIndex::from(*committed));
        index.filter(|_| leads && is_majority(state.membership_state.effective().membership(), me, requester))
    };
    // If Raft has stopped, the fallback round reports the error.
    raft.with_raft_state(look).await.ok().flatten()
}

/// Whether `me` is the leader of `term` and has committed an entry in it.
fn leads_in(vote: &Vote, committed: Option<&LogId>, me: ReplicaId, term: u64) -> bool {
    let own = vote.committed && vote.leader_id.voted_for == me && vote.leader_id.term == term;
    own && committed.is_some_and(|committed| committed.committed_leader_id().term == term)
}

/// Whether the two replicas form a quorum; during joint consensus, in both configurations.
fn is_majority(membership: &Membership, me: ReplicaId, requester: ReplicaId) -> bool {
    membership.get_joint_config().iter().all(|voters| {
        let two = voters.iter().filter(|voter| [me, requester].contains(voter)).count();
        2 * two > voters.len()
    })
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use openraft::BasicNode;

    use super::*;
    use crate::log::codec::log_id;

    fn is_majority_of(configs: &[&[u64]], me: u64, requester: u64) -> bool {
        let voters = |ids: &&[u64]| ids.iter().map(|id| ReplicaId::from(*id)).collect::<BTreeSet<_>>();
        let nodes: BTreeMap<ReplicaId, BasicNode> = (1..=5).map(|id: u64| (id.into(), BasicNode::default())).collect();
        let membership = Membership::new(configs.iter().map(voters).collect(), nodes).unwrap();
        is_majority(&membership, me.into(), requester.into())
    }

    fn committed(term: u64, leader: u64) -> Vote {
        Vote::new_committed(term, leader.into())
    }

    #[test]
    fn fast_path_requires_that_follower_and_leader_together_form_a_quorum() {
        assert!(is_majority_of(&[&[1, 2, 3]], 1, 3));
        assert!(is_majority_of(&[&[1, 2]], 1, 2));
        assert!(is_majority_of(&[&[1]], 1, 4), "the leader alone");
        assert!(!is_majority_of(&[&[1, 2, 3]], 1, 4), "a learner");
        assert!(!is_majority_of(&[&[1, 2, 3]], 1, 1), "the same replica twice");
        assert!(!is_majority_of(&[&[1, 2, 3, 4]], 1, 2));
        assert!(!is_majority_of(&[&[1, 2, 3], &[1, 2, 3, 4, 5]], 1, 2), "the voters change");
        assert!(!is_majority_of(&[&[1, 2, 3], &[3, 4, 5]], 1, 2), "the voters change");
    }

    #[test]
    fn leader_confirms_reads_only_after_committing_an_entry_of_its_term() {
        let (me, newest) = (ReplicaId::from(1), log_id(3, 10));
        assert!(leads_in(&committed(3, 1), Some(&newest), me, 3));
        assert!(!leads_in(&committed(3, 1), Some(&newest), me, 2), "the follower has an older term");
        assert!(!leads_in(&committed(3, 1), Some(&newest), me, 4), "the follower has a newer term");
        assert!(!leads_in(&committed(3, 2), Some(&newest), me, 3), "another replica leads");
        assert!(!leads_in(&Vote::new(3, me), Some(&newest), me, 3), "a candidate");
        let before = log_id(2, 10);
        assert!(!leads_in(&committed(3, 1), Some(&before), me, 3), "the leader has no entry of its own term yet");
    }
}
