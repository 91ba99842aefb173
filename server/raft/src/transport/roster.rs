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

use super::channels::Destination;
use crate::state_machine::Raft;

/// A member's id, address and voting status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// The member's id.
    pub replica: ReplicaId,
    /// Its peer address.
    pub addr: String,
    /// Whether it votes, and can lead.
    pub votes: bool,
}

impl Member {
    /// The member as an RPC destination.
    pub fn to(&self) -> Destination<'_> {
        Destination { replica: self.replica, addr: &self.addr }
    }
}

/// The members in the log, plus those that peers have vouched for. Clones share them.
#[derive(Clone)]
pub(crate) struct Roster {
    raft: Raft,
    me: ReplicaId,
    vouched: Arc<Mutex<BTreeMap<ReplicaId, Member>>>,
    /// Notified when a message arrives from an unknown sender.
    stranger: Arc<Notify>,
}

impl Roster {
    /// Creates the roster of replica `me`. `known_members` is used only if the log has no membership yet.
    pub(crate) fn new(raft: Raft, me: ReplicaId, known_members: Vec<Member>) -> Self {
        let roster = Self { raft, me, vouched: Arc::default(), stranger: Arc::default() };
        if roster.members().is_empty() {
            roster.vouch(known_members);
        }
        roster
    }

    /// The other members in the log. If it has no membership yet, the vouched members, provided that they include this
    /// replica. Empty for a replica that has not been added.
    pub(crate) fn other_members(&self) -> Vec<Member> {
        let mut members = self.members();
        if members.is_empty() && self.vouched().contains_key(&self.me) {
            members = self.vouched().values().cloned().collect();
        }
        members.retain(|member| member.replica != self.me);
        members
    }

    /// The members in the log's latest membership.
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

    /// Whether `replica` is a voter, or `None` for a non-member. An empty roster treats every replica as a voter.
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
        // A learner in our log may have been promoted since.
        let vouched = || self.vouched().get(&replica).map(|member| member.votes);
        if own == Some(true) { own } else { vouched().max(own) }
    }

    /// A member's address, preferring the one in the log.
    pub(crate) fn addr(&self, replica: ReplicaId) -> Option<String> {
        let own = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            metrics.membership_config.membership().get_node(&replica).map(|node| node.addr.clone())
        };
        own.or_else(|| self.vouched().get(&replica).map(|member| member.addr.clone()))
    }

    /// All logged and vouched members except those in `than`.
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
        // A peer without a log sends an empty list; ignore it.
        if !legal.is_empty() {
            let logged = self.members();
            legal.retain(|_, member| !logged.contains(member));
            *self.vouched() = legal;
        }
    }

    /// Discards the members that peers reported, leaving only the log's membership. A leader's log is complete, and a
    /// leader receives no replies that would keep the reported list current.
    pub(crate) fn forget_vouched(&self) {
        self.vouched().clear();
    }

    /// Signals an unknown sender, which may be a new member, so that the roster is refreshed.
    pub(crate) fn signal_unknown_sender(&self) {
        self.stranger.notify_one();
    }

    /// Waits for a message from an unknown sender.
    pub(crate) async fn wait_for_unknown_sender(&self) {
        self.stranger.notified().await;
    }

    fn vouched(&self) -> MutexGuard<'_, BTreeMap<ReplicaId, Member>> {
        self.vouched.lock()
    }
}
