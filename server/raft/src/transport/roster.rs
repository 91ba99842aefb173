//! The members from which this replica accepts messages.
//!
//! They come from its log. After a long absence it may not know newer members, so it asks a known member to vouch for
//! them. A new replica has no log yet; it gets the list from the member that it joins through, or from the other
//! initial members at bootstrap.

use std::collections::BTreeMap;
use std::sync::Arc;

use openraft::BasicNode;
use openraft::async_runtime::WatchReceiver;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use unum_proto::model::ReplicaId;
use unum_proto::model::limits::{ADDRESS_BYTES_MAX, MEMBERS_MAX};

use super::channels::To;
use crate::state_machine::Raft;

/// A member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Which.
    pub replica: ReplicaId,
    /// Where it is reached.
    pub addr: String,
    /// Whether it votes, and can lead.
    pub votes: bool,
}

impl Member {
    /// For who asks it.
    pub fn to(&self) -> To<'_> {
        To { replica: self.replica, addr: &self.addr }
    }
}

/// The members that one replica knows. Clones share what it was told.
#[derive(Clone)]
pub(crate) struct Roster {
    raft: Raft,
    me: ReplicaId,
    vouched: Arc<Mutex<BTreeMap<ReplicaId, Member>>>,
    /// Somebody came whom it does not know.
    stranger: Arc<Notify>,
}

impl Roster {
    /// The members in the log of that Raft, which is replica `me`'s; those that it was told of where the log names none yet.
    pub(crate) fn new(raft: Raft, me: ReplicaId, told: Vec<Member>) -> Self {
        let roster = Self { raft, me, vouched: Arc::default(), stranger: Arc::default() };
        if roster.members().is_empty() {
            roster.vouch(told);
        }
        roster
    }

    /// The other members of the group that this replica is in: those in the log, and before it names any those that it was told of, if it is
    /// one of them. A replica that nobody has taken in yet has none.
    pub(crate) fn fellows(&self) -> Vec<Member> {
        let mut members = self.members();
        if members.is_empty() && self.vouched().contains_key(&self.me) {
            members = self.vouched().values().cloned().collect();
        }
        members.retain(|member| member.replica != self.me);
        members
    }

    /// Those in the log.
    pub(crate) fn members(&self) -> Vec<Member> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        let voters: Vec<ReplicaId> = membership.voter_ids().collect();
        let member = |(replica, node): (&ReplicaId, &BasicNode)| Member {
            replica: *replica,
            addr: node.addr.clone(),
            votes: voters.contains(replica),
        };
        membership.nodes().map(member).collect()
    }

    /// Whether a replica is a member, and if so whether it votes. Where nobody is known, anybody may be a voter.
    pub(crate) fn votes(&self, replica: ReplicaId) -> Option<bool> {
        let own = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            let membership = metrics.membership_config.membership();
            let is_known = membership.get_node(&replica).is_some();
            match is_known || membership.nodes().next().is_some() {
                true => is_known.then(|| membership.voter_ids().any(|voter| voter == replica)),
                false => self.vouched().is_empty().then_some(true),
            }
        };
        // One that the log has as a learner may vote by now.
        let vouched = || self.vouched().get(&replica).map(|member| member.votes);
        if own == Some(true) { own } else { vouched().max(own) }
    }

    /// Where a member is reached.
    pub(crate) fn addr(&self, replica: ReplicaId) -> Option<String> {
        let own = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            metrics.membership_config.membership().get_node(&replica).map(|node| node.addr.clone())
        };
        own.or_else(|| self.vouched().get(&replica).map(|member| member.addr.clone()))
    }

    /// All that are known but for these two.
    pub(crate) fn others(&self, than: [ReplicaId; 2]) -> Vec<Member> {
        let own = self.members().into_iter().map(|member| (member.replica, member));
        let mut all: BTreeMap<ReplicaId, Member> = own.collect();
        for (replica, member) in self.vouched().iter() {
            all.entry(*replica).or_insert_with(|| member.clone());
        }
        all.into_values().filter(|member| !than.contains(&member.replica)).collect()
    }

    /// Accepts another member's list of members. Only what the log lacks is kept, so that a removal in the log takes
    /// effect at once.
    pub(crate) fn vouch(&self, members: Vec<Member>) {
        let is_legal = |member: &Member| member.addr.len() <= ADDRESS_BYTES_MAX;
        let legal = members.into_iter().filter(is_legal).take(MEMBERS_MAX);
        let mut legal: BTreeMap<_, _> = legal.map(|member| (member.replica, member)).collect();
        // Who has no log yet knows nobody.
        if !legal.is_empty() {
            let logged = self.members();
            legal.retain(|_, member| !logged.contains(member));
            *self.vouched() = legal;
        }
    }

    /// Relies on the log alone. A leader's log is complete, and a leader receives no replies that update the list.
    pub(crate) fn forget_vouched(&self) {
        self.vouched().clear();
    }

    /// Somebody came who is not known: perhaps a member is.
    pub(crate) fn meet_stranger(&self) {
        self.stranger.notify_one();
    }

    /// Returns when somebody came who is not known.
    pub(crate) async fn stranger(&self) {
        self.stranger.notified().await;
    }

    fn vouched(&self) -> MutexGuard<'_, BTreeMap<ReplicaId, Member>> {
        self.vouched.lock()
    }
}
