//! Voting restrictions for a replica whose data directory may have been rolled back.
//!
//! The replica acts as if it still had the state that its peers remember: it rejects candidates that lack those
//! entries, and does not vote in a term in which it may already have voted. If it lost nothing, the normal Raft rules
//! apply.
//!
//! The peers' information lags slightly, so a replica with a copied directory is assumed to have had every entry that
//! they have.

use std::collections::BTreeMap;
use std::sync::Arc;

use openraft::raft::VoteRequest;
use parking_lot::{Mutex, MutexGuard};
use unum_proto::model::ReplicaId;

use crate::recovery::durable_state::DurableState;
use crate::transport::error::InboundError;
use crate::transport::validate::TERM_STEP_MAX;
use crate::types::{TypeConfig, Vote};

/// Once this many peers have reported this replica's last known state, the most advanced report is ignored, so that one
/// faulty peer is tolerated.
const WITNESSES: usize = 3;

/// How far a replica may participate in Raft.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    /// Not at all: it is still asking its peers for its last known state.
    None,
    /// It accepts entries but does not vote.
    Follows,
    /// It accepts entries and votes.
    Votes,
}

/// One replica's voting restrictions. Clones share them.
#[derive(Debug, Clone)]
pub(crate) struct VoteGuard {
    me: ReplicaId,
    state: Arc<Mutex<State>>,
}

#[derive(Debug)]
struct State {
    part: Part,
    /// The replica was left behind and may not vote, regardless of `part`.
    is_out: bool,
    /// The data directory is a copy of unknown age.
    is_copied: bool,
    /// For each peer: this replica's state as the peer remembers it, and the peer's own last entry.
    said: BTreeMap<ReplicaId, (DurableState, (u64, u64))>,
}

impl State {
    fn part(&self) -> Part {
        if self.is_out { self.part.min(Part::Follows) } else { self.part }
    }

    fn reported_state(&self) -> DurableState {
        // Ignore the peers' own terms: if all directories were copied, the longest log must still be electable.
        let last = self.highest_credible(|(had, last)| if self.is_copied { had.last.max(*last) } else { had.last });
        DurableState { term: self.highest_credible(|(had, _)| had.term), last }
    }

    /// The highest reported value, or the second highest given `WITNESSES` reports. In a cluster that large, every
    /// entry that this replica helped to commit is on at least two peers.
    fn highest_credible<T: Ord + Default + Copy>(&self, of: impl Fn(&(DurableState, (u64, u64))) -> T) -> T {
        let mut all: Vec<T> = self.said.values().map(of).collect();
        all.sort_unstable_by(|a, b| b.cmp(a));
        all.get(usize::from(all.len() >= WITNESSES)).copied().unwrap_or_default()
    }
}

impl VoteGuard {
    pub(crate) fn new(me: ReplicaId, part: Part) -> Self {
        let state = State { part, is_out: false, is_copied: false, said: BTreeMap::new() };
        Self { me, state: Arc::new(Mutex::new(state)) }
    }

    pub(crate) fn part(&self) -> Part {
        self.state().part()
    }

    /// Permanently disables voting, because the cluster continued without entries committed here.
    pub(crate) fn disable_voting(&self) {
        self.state().is_out = true;
    }

    /// Marks the data directory as a copy.
    pub(crate) fn is_copied(&self) {
        self.state().is_copied = true;
    }

    /// Sets the level of participation.
    pub(crate) fn take(&self, part: Part) {
        self.state().part = part;
    }

    /// Records that peer `by`, whose log ends at `last`, remembers this replica at `had`. Ignores a term that is
    /// implausibly far ahead of `own`.
    pub(crate) fn remembered(&self, by: ReplicaId, had: DurableState, last: (u64, u64), own: DurableState) {
        if had.term <= own.term.saturating_add(TERM_STEP_MAX) {
            self.state().said.insert(by, (had, last));
        }
    }

    /// Discards the peers' reports once this replica has caught up.
    pub(crate) fn is_whole(&self) {
        self.state().said.clear();
    }

    /// The state that peers remember, if `own` is behind it.
    pub(crate) fn lacks(&self, own: DurableState) -> Option<DurableState> {
        Some(self.state().reported_state()).filter(|had| !had.is_in(own))
    }

    /// Checks whether to accept a leader of `term`. The inner error is the higher vote with which to reject it.
    pub(crate) fn follows(&self, term: u64, own: DurableState) -> Result<Result<(), Vote>, InboundError> {
        if self.part() == Part::None {
            return Err(InboundError::Returning("it is requesting its last known log position from its peers".into()));
        }
        Ok(match self.lacks(own) {
            Some(had) if own.term < had.term && term < had.term => Err(Vote::new(had.term, self.me)),
            _ => Ok(()),
        })
    }

    /// Checks whether to pass a vote request to Raft. The inner error is the vote with which to deny it.
    pub(crate) fn votes(
        &self,
        request: &VoteRequest<TypeConfig>,
        own: DurableState,
    ) -> Result<Result<(), Vote>, InboundError> {
        if self.part() < Part::Votes {
            return Err(InboundError::Returning(
                "it cannot vote until its peers report its last known log position".into(),
            ));
        }
        let Some(had) = self.lacks(own) else { return Ok(Ok(())) };
        let may_have_voted = own.term < had.term && request.vote.leader_id.term <= had.term;
        let last = request.last_log_id.map_or((0, 0), |last| (last.leader_id.term, last.index));
        // Progress reports lag, so this replica may have acknowledged more than its peers remember. The candidate must
        // therefore also have the peers' last entries.
        let lacks_it_too = last < had.last.max(self.state().highest_credible(|(_, last)| *last));
        Ok(match may_have_voted || lacks_it_too {
            true => Err(Vote::new(had.term.max(own.term), self.me)),
            false => Ok(()),
        })
    }

    /// Whether this replica may campaign.
    pub(crate) fn may_campaign(&self, own: DurableState) -> bool {
        self.part() == Part::Votes && self.lacks(own).is_none()
    }

    /// Returns the stored term `own` if it can be trusted for the ReadIndex fast path.
    pub(crate) fn trusted_term(&self, own: Option<u64>) -> Option<u64> {
        let state = self.state();
        own.filter(|own| state.part() == Part::Votes && *own >= state.reported_state().term)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::codec::log_id;

    const OWN: DurableState = DurableState { term: 4, last: (4, 50) };

    fn asks(standing: &VoteGuard, term: u64, last: (u64, u64)) -> bool {
        let request = VoteRequest::new(Vote::new(term, 2.into()), Some(log_id(last.0, last.1)));
        standing.votes(&request, OWN).is_ok_and(|decided| decided.is_ok())
    }

    #[test]
    fn participation_level_gates_following_and_voting() {
        let standing = VoteGuard::new(3.into(), Part::None);
        assert!(
            !asks(&standing, 9, (5, 200))
                && standing.follows(9, OWN).is_err()
                && standing.trusted_term(Some(4)).is_none()
        );
        standing.take(Part::Follows);
        assert!(!asks(&standing, 9, (5, 200)) && standing.follows(1, OWN).is_ok() && !standing.may_campaign(OWN));
        standing.take(Part::Votes);
        assert!(asks(&standing, 1, (1, 1)) && standing.may_campaign(OWN), "Raft decides");
    }

    #[test]
    fn rolled_back_replica_votes_as_if_it_had_the_lost_state() {
        let standing = VoteGuard::new(3.into(), Part::Votes);
        standing.remembered(1.into(), DurableState { term: 5, last: (4, 100) }, (4, 90), OWN);
        assert!(asks(&standing, 6, (4, 100)) && asks(&standing, 6, (5, 7)));
        assert!(!asks(&standing, 5, (4, 100)), "the replica may already have voted in this term");
        assert!(!asks(&standing, 6, (4, 99)), "acknowledged entries would be lost");
        assert_eq!(standing.follows(4, OWN).unwrap(), Err(Vote::new(5, 3.into())));
        assert!(standing.follows(5, OWN).unwrap().is_ok() && standing.trusted_term(Some(4)).is_none());
        assert!(!standing.may_campaign(OWN) && standing.may_campaign(DurableState { term: 5, last: (5, 1) }));
        standing.remembered(2.into(), DurableState::default(), (4, 110), OWN);
        assert!(
            !asks(&standing, 6, (4, 100)) && asks(&standing, 6, (4, 110)),
            "the replica may have had the peer's entries"
        );
        standing.is_whole();
        assert!(asks(&standing, 5, (1, 1)) && standing.trusted_term(Some(4)) == Some(4));
    }

    #[test]
    fn replica_with_a_copied_directory_votes_only_for_logs_as_recent_as_those_of_its_peers() {
        let standing = VoteGuard::new(3.into(), Part::Votes);
        standing.remembered(1.into(), OWN, (4, 90), OWN);
        assert!(asks(&standing, 5, (4, 50)) && standing.may_campaign(OWN));
        standing.is_copied();
        assert!(!asks(&standing, 5, (4, 89)) && asks(&standing, 5, (4, 90)) && !standing.may_campaign(OWN));
        assert!(standing.may_campaign(DurableState { term: 4, last: (4, 90) }));
        standing.is_whole();
        assert!(asks(&standing, 5, (4, 50)) && standing.may_campaign(OWN));
    }

    #[test]
    fn replica_with_voting_disabled_follows_but_never_votes_or_campaigns() {
        let standing = VoteGuard::new(3.into(), Part::None);
        standing.disable_voting();
        standing.take(Part::Votes);
        assert!(
            !asks(&standing, 9, (5, 200)) && !standing.may_campaign(OWN) && standing.trusted_term(Some(4)).is_none()
        );
        assert!(standing.follows(9, OWN).is_ok(), "appends must reveal where the logs diverge");
    }

    #[test]
    fn one_false_log_position_among_three_peer_reports_is_ignored() {
        let standing = VoteGuard::new(3.into(), Part::Votes);
        for (by, last) in [(1, (4, 50)), (2, (4, 40)), (4, (4, u64::MAX))] {
            standing.remembered(by.into(), DurableState { term: 4, last }, last, OWN);
        }
        assert!(standing.may_campaign(OWN));
        standing.remembered(5.into(), DurableState { term: u64::MAX, last: (0, 0) }, (0, 0), OWN);
        assert_eq!(standing.trusted_term(Some(4)), Some(4), "an implausible term is ignored");
    }
}
