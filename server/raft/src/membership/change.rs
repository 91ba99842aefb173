//! Membership changes and leadership transfers requested by an operator.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{BasicNode, ChangeMembers, Instant as _, ServerState};
use tokio::time::Instant;
use unum_proto::model::limits::MEMBERS_MAX;
use unum_proto::model::{Address, ReplicaId};

use super::{Member, Role, listed};
use crate::cancel_safe;
use crate::error::ProposeError;
use crate::group::Group;
use crate::health::alarm::Alarm;
use crate::types::{Metrics, ServerMetrics, TypeConfig};

/// A learner that lacks more entries than this would hold up the group as a voter.
const PROMOTE_LAG_MAX: u64 = 1_000;

/// A member that is there answers within this time. The SDK gives one replica two seconds at the least, and a change asks twice.
const HEARD_WITHIN: Duration = Duration::from_millis(1_500);

/// How long a transfer of the lead may take before it is called off: a few elections.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

/// Whoever began to exchange voters has so long for the second step.
const SECOND_STEP_WITHIN: Duration = Duration::from_secs(1);

type WriteError = RaftError<TypeConfig, ClientWriteError<TypeConfig>>;

impl Group {
    /// Adds a replica that follows without a vote.
    pub async fn add_learner(&self, id: ReplicaId, addr: String) -> Result<(), ProposeError> {
        self.must_lead()?;
        let members = self.members_to_be();
        if let Some(member) = members.members.iter().find(|member| member.id == id) {
            if member.addr == addr {
                return self.until_decided().await;
            }
            return Err(refused(format!(
                "replica {id} is already a member, at {}; `unum member update {id} --addr {addr}` changes its address",
                member.addr,
            )));
        }
        if let Some(member) = members.members.iter().find(|member| member.addr == addr) {
            return Err(refused(format!(
                "{addr} is already the address of replica {}; use a different address",
                member.id
            )));
        }
        if members.members.len() >= MEMBERS_MAX {
            return Err(refused(format!(
                "the cluster has reached the limit of {MEMBERS_MAX} replicas; remove one first"
            )));
        }
        if self.peers.knows(id) {
            return Err(refused(format!("replica id {id} was used before; choose an unused id and a new --data-dir")));
        }
        let node = BasicNode { addr };
        let added = cancel_safe::call(&self.raft, |raft| async move { raft.add_learner(id, node, false).await }).await;
        self.written(added.map(drop))
    }

    /// Gives a learner a vote.
    pub async fn promote(&self, id: ReplicaId, force: bool) -> Result<(), ProposeError> {
        self.must_lead()?;
        let members = self.members_to_be();
        let member = members.members.iter().find(|member| member.id == id);
        let member = member.ok_or_else(|| not_a_member(id))?;
        // A change that was interrupted between its two steps is finished by asking again.
        if member.role != Role::Learner && !self.membership_is_joint() {
            return self.until_decided().await;
        }
        lacks_little(member).map_err(refused)?;
        self.supports_level(member).map_err(refused)?;
        if !force {
            self.must_hear(&BTreeSet::from([id])).await?;
            self.must_carry(|voters| voters.insert(id)).await?;
        }
        self.change_membership(ChangeMembers::AddVoterIds(BTreeSet::from([id]))).await
    }

    /// A member is reached at another address from now on.
    pub async fn update_member(&self, id: ReplicaId, address: &Address) -> Result<(), ProposeError> {
        self.must_lead()?;
        let (members, addr) = (self.members_to_be(), address.to_string());
        let member = members.members.iter().find(|member| member.id == id).ok_or_else(|| not_a_member(id))?;
        if member.addr == addr {
            return self.until_decided().await;
        }
        if let Some(member) = members.members.iter().find(|member| member.addr == addr) {
            return Err(refused(format!(
                "{addr} is already the address of replica {}; use a different address",
                member.id
            )));
        }
        self.set_address(id, address).await
    }

    async fn set_address(&self, id: ReplicaId, addr: &Address) -> Result<(), ProposeError> {
        self.check_move(id, addr).await?;
        let addr = addr.to_string();
        self.change_membership(ChangeMembers::SetNodes(BTreeMap::from([(id, BasicNode { addr })]))).await
    }

    /// A member says where it is. Where the group has another address, the leader changes it in its own time.
    pub(crate) fn follow_member(&self, id: ReplicaId, addr: &Address) {
        let is_known =
            self.members_to_be().members.iter().any(|member| member.id == id && member.addr == addr.to_string());
        // The next report says it again.
        let Some(one_at_a_time) = (!is_known).then(|| Arc::clone(&self.moves).try_acquire_owned().ok()).flatten()
        else {
            return;
        };
        let (group, addr) = (self.clone(), addr.clone());
        tokio::spawn(async move {
            // Where two have changed places, the other one says so, too.
            match group.set_address(id, &addr).await {
                Ok(()) => tracing::info!(replica = u64::from(id), %addr, "replica address updated"),
                Err(error) => {
                    tracing::warn!(replica = u64::from(id), %addr, %error, "cannot update a replica's address; keeping the old address")
                }
            }
            drop(one_at_a_time);
        });
    }

    /// Gives a learner the vote of another member, which leaves the group.
    pub async fn replace(&self, old: ReplicaId, new: ReplicaId, force: bool) -> Result<(), ProposeError> {
        self.must_lead()?;
        let members = self.members_to_be();
        let role = |id: ReplicaId| members.members.iter().find(|member| member.id == id).map(|member| member.role);
        match (role(old), role(new)) {
            // It was done, and the answer was lost.
            (None, Some(Role::Leader | Role::Follower)) if self.peers.knows(old) => return self.until_decided().await,
            (None, _) => return Err(not_a_member(old)),
            (Some(Role::Learner), _) => {
                return Err(refused(format!(
                    "replica {old} is not a voter; remove it and promote replica {new} instead"
                )));
            }
            (Some(_), _) => {}
        }
        let member = members.members.iter().find(|member| member.id == new).ok_or_else(|| not_a_member(new))?;
        // Whoever replaces waits for it.
        lacks_little(member).map_err(ProposeError::Unavailable)?;
        self.supports_level(member).map_err(ProposeError::Unavailable)?;
        let change = |voters: &mut BTreeSet<ReplicaId>| voters.remove(&old) | voters.insert(new);
        if !force {
            // Whoever is not heard now may be in a moment.
            let later = |error: ProposeError| ProposeError::Unavailable(error.to_string());
            self.must_hear(&BTreeSet::from([new])).await.map_err(later)?;
            self.must_carry(change).await.map_err(later)?;
        }
        let mut voters = self.voters();
        change(&mut voters);
        self.change_membership(ChangeMembers::ReplaceAllVoters(voters)).await
    }

    /// Takes a replica out of the group. The leader takes itself out, too, and another one is elected.
    pub async fn remove(&self, id: ReplicaId, force: bool) -> Result<(), ProposeError> {
        self.must_lead()?;
        let members = self.members_to_be();
        let Some(member) = members.members.iter().find(|member| member.id == id) else {
            // It was asked before, and the answer was lost.
            return if self.peers.knows(id) { self.until_decided().await } else { Err(not_a_member(id)) };
        };
        let change = match member.role {
            Role::Learner => ChangeMembers::RemoveNodes(BTreeSet::from([id])),
            Role::Leader | Role::Follower => {
                if members.members.iter().filter(|member| member.role != Role::Learner).count() == 1 {
                    return Err(refused(format!("replica {id} is the last voter; promote another one first")));
                }
                if !force {
                    self.must_carry(|voters| voters.remove(&id)).await?;
                }
                ChangeMembers::RemoveVoters(BTreeSet::from([id]))
            }
        };
        self.change_membership(change).await
    }

    /// The healthy voter with the longest log.
    #[doc(hidden)]
    #[deprecated(since = "0.3.0", note = "internal to Unum")]
    pub fn fitter(&self) -> Option<ReplicaId> {
        self.healthy_followers().first().copied()
    }

    /// The reachable, caught-up voters without an alarm that keeps them from leading, longest log first.
    #[doc(hidden)]
    pub fn healthy_followers(&self) -> Vec<ReplicaId> {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let is_heard = |id: &ReplicaId| {
            let answered = metrics.heartbeat.as_ref().and_then(|answered| answered.get(id)?.as_ref());
            answered.is_some_and(|answered| answered.elapsed() < self.quorum_within)
        };
        let others = self.members_to_be().members.into_iter().filter(|member| member.role == Role::Follower);
        let others = others.filter(|member| is_heard(&member.id) && lacks_little(member).is_ok());
        let mut healthy: Vec<_> = others.filter(|member| self.is_fit(member.id)).collect();
        healthy.sort_by_key(|member| member.last_log);
        healthy.iter().rev().map(|member| member.id).collect()
    }

    /// Whether another replica says nothing that keeps it from leading.
    fn is_fit(&self, id: ReplicaId) -> bool {
        let said = self.newest.progress().all().into_iter().find(|one| one.replica == id);
        said.is_some_and(|one| !one.alarms.iter().any(Alarm::keeps_from_leading))
    }

    /// Lets another voter lead; returns which one does.
    pub async fn transfer_leader(&self, to: Option<ReplicaId>) -> Result<ReplicaId, ProposeError> {
        self.must_lead()?;
        let me = self.replica();
        let members = self.members_to_be();
        let voter =
            |id: ReplicaId| members.members.iter().any(|member| member.id == id && member.role != Role::Learner);
        let to = match to {
            Some(to) if to == me => return Ok(me),
            Some(to) if voter(to) => to,
            Some(to) => {
                return Err(refused(format!(
                    "replica {to} is not a voter; list the members with SELECT * FROM replicas"
                )));
            }
            None => {
                let others = members.members.iter().filter(|member| member.role == Role::Follower && member.id != me);
                others
                    .max_by_key(|member| (self.is_fit(member.id), member.last_log))
                    .map(|member| member.id)
                    .ok_or_else(|| refused("no other voter can take over leadership".into()))?
            }
        };
        let unknown = |e: &dyn std::fmt::Display| ProposeError::OutcomeUnknown(e.to_string());
        cancel_safe::call(&self.raft, |raft| async move { raft.trigger().transfer_leader(to).await })
            .await
            .map_err(|e| unknown(&e))?;
        self.wait_for(TRANSFER_TIMEOUT, |metrics| metrics.current_leader.filter(|leader| *leader != me))
            .await
            .ok_or_else(|| {
                unknown(&format!("leadership transfer did not complete within {} ms", TRANSFER_TIMEOUT.as_millis()))
            })
    }

    /// Hands the lead to another voter, and waits until what was proposed here is decided: the new leader's first entry
    /// comes after all of it.
    pub async fn hand_over(&self) -> Result<ReplicaId, ProposeError> {
        let leader = self.transfer_leader(None).await?;
        let applied_in_term =
            |metrics: &Metrics| metrics.last_applied.filter(|applied| applied.leader_id.term == metrics.current_term);
        self.wait_for(TRANSFER_TIMEOUT, applied_in_term).await.ok_or_else(|| {
            ProposeError::OutcomeUnknown(format!("timed out waiting for a log entry from leader {leader}"))
        })?;
        Ok(leader)
    }

    /// Both steps of the change run on a task of their own: a caller that goes away does not leave the group between
    /// them.
    async fn change_membership(&self, change: ChangeMembers<ReplicaId, BasicNode>) -> Result<(), ProposeError> {
        let raft = self.raft.clone();
        let changing = tokio::spawn(async move { raft.change_membership(change, false).await.map(drop) });
        let changed = changing.await.map_err(|e| ProposeError::OutcomeUnknown(e.to_string()))?;
        self.written(changed)
    }

    /// Runs as long as the replica. While it leads it finishes what another leader left between the two steps of a change: until then the old and
    /// the new voters have to agree, and one that is gone can be too many.
    pub(crate) async fn finish_changes(self) {
        let mut metrics = self.raft.server_metrics();
        let left_at = |now: &ServerMetrics| {
            let (newest, decided) = (&now.membership_config, &now.committed_membership_config);
            let is_between = newest.membership().get_joint_config().len() > 1 && newest.log_id() == decided.log_id();
            (now.state == ServerState::Leader && is_between).then(|| *newest.log_id())
        };
        loop {
            let Some(at) = left_at(&metrics.borrow_and_update()) else {
                if metrics.changed().await.is_err() {
                    // Raft has ended, and whoever waits for that says why.
                    return std::future::pending().await;
                }
                continue;
            };
            tokio::time::sleep(SECOND_STEP_WITHIN).await;
            if left_at(&metrics.borrow_and_update()) != Some(at) {
                continue;
            }
            // Nobody more: what was begun is the aim.
            match self.change_membership(ChangeMembers::AddVoterIds(BTreeSet::new())).await {
                Ok(()) => tracing::info!("completed an interrupted membership change"),
                Err(error) => tracing::warn!(%error, "cannot complete an interrupted membership change"),
            }
        }
    }

    /// What somebody asks for again is in the log already. It is done when no other leader would take it back: a group that counts on it before may
    /// lose the majority with one replica.
    async fn until_decided(&self) -> Result<(), ProposeError> {
        let decided = |metrics: &Metrics| {
            (metrics.committed_membership_config.log_id() >= metrics.membership_config.log_id()).then_some(())
        };
        self.wait_for(HEARD_WITHIN, decided).await.ok_or_else(|| {
            ProposeError::Unavailable("the membership change is in the log but not yet committed by a quorum".into())
        })?;
        self.must_lead()
    }

    /// A binary that does not support the feature level stalls before the entry that set it, possibly with little lag.
    fn supports_level(&self, member: &Member) -> Result<(), String> {
        let state = self.newest.state();
        if member.last_log >= Some(state.level_revision()) {
            return Ok(());
        }
        Err(format!(
            "replica {} has not reached feature level {} and cannot be promoted; check its version with \
             `unum upgrade status`, and try again when it has caught up",
            member.id,
            state.level(),
        ))
    }

    /// Whether this replica's log has a membership change that is not fully applied.
    pub fn is_changing_members(&self) -> bool {
        let logged = *self.raft.metrics().borrow_watched().membership_config.log_id();
        self.membership_is_joint() || logged > *self.newest.membership().log_id()
    }

    fn membership_is_joint(&self) -> bool {
        self.raft.metrics().borrow_watched().membership_config.membership().get_joint_config().len() > 1
    }

    /// Refuses a change after which those that answer now would be no majority of the voters: nothing could be decided any more, and so
    /// not be undone.
    async fn must_carry(&self, change: impl FnOnce(&mut BTreeSet<ReplicaId>) -> bool) -> Result<(), ProposeError> {
        let now = self.voters();
        let mut then = now.clone();
        change(&mut then);
        // Both have to agree to the change.
        for (voters, are) in [(now, "are"), (then, "would be")] {
            let majority = voters.len() / 2 + 1;
            let silent = self.silent(&voters, majority).await?;
            if !silent.is_empty() {
                return Err(refused(format!(
                    "this membership change would lose quorum: the voters {are} {} (quorum: {majority}), and \
                     the leader cannot reach {}; start or remove the unreachable replicas first, or pass --force",
                    listed(&voters),
                    listed(&silent),
                )));
            }
        }
        Ok(())
    }

    async fn must_hear(&self, members: &BTreeSet<ReplicaId>) -> Result<(), ProposeError> {
        match self.silent(members, members.len()).await? {
            silent if silent.is_empty() => Ok(()),
            silent => Err(refused(format!("the leader cannot reach {}; start it or pass --force", listed(&silent)))),
        }
    }

    /// Those of the members that answer nothing from now on; none as soon as so many of them do.
    async fn silent(&self, members: &BTreeSet<ReplicaId>, needed: usize) -> Result<BTreeSet<ReplicaId>, ProposeError> {
        let (me, asked) = (self.replica(), Instant::now());
        // The next heartbeat of its own may be seconds away.
        let unavailable = |why: String| ProposeError::Unavailable(why);
        self.raft.trigger().heartbeat().await.map_err(|e| unavailable(e.to_string()))?;
        let is_heard = |metrics: &Metrics, id: &ReplicaId| {
            let answered = metrics.heartbeat.as_ref().and_then(|answered| answered.get(id)?.as_ref());
            *id == me || answered.is_some_and(|answered| answered.elapsed() < asked.elapsed())
        };
        let heard = |metrics: &Metrics| members.iter().filter(|id| is_heard(metrics, id)).copied().collect();
        let enough = |metrics: &Metrics| {
            let heard: BTreeSet<ReplicaId> = heard(metrics);
            (heard.len() >= needed).then_some(())
        };
        if self.wait_for(HEARD_WITHIN, enough).await.is_some() {
            return Ok(BTreeSet::new());
        }
        self.must_lead()?;
        let heard = heard(&self.raft.metrics().borrow_watched());
        Ok(members - &heard)
    }

    /// The voters of the newest membership, where a change has begun those that it ends with.
    fn voters(&self) -> BTreeSet<ReplicaId> {
        let metrics = self.raft.metrics();
        let configs = metrics.borrow_watched().membership_config.membership().get_joint_config().clone();
        configs.into_iter().last().unwrap_or_default()
    }

    fn written(&self, result: Result<(), WriteError>) -> Result<(), ProposeError> {
        result.map_err(|error| match error {
            RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => match error {
                ChangeMembershipError::InProgress(_) | ChangeMembershipError::UncommittedLeaderLog(_) => {
                    ProposeError::Unavailable(format!("another membership change is in progress: {error}"))
                }
                error => refused(error.to_string()),
            },
            other => self.propose_error(other),
        })
    }
}

/// Whether a member would not hold up the group as a voter; or why it would.
fn lacks_little(member: &Member) -> Result<(), String> {
    // Without a word from it, it lacks everything.
    let lag = member.lag.filter(|_| member.last_log.is_some()).unwrap_or(u64::MAX);
    if lag <= PROMOTE_LAG_MAX {
        return Ok(());
    }
    let lacks =
        if lag == u64::MAX { "has not reported its progress".to_owned() } else { format!("lags by {lag} entries") };
    Err(format!(
        "replica {} {lacks} and cannot be promoted; the maximum lag is {PROMOTE_LAG_MAX} entries: try again when it \
         has caught up (SELECT id, lag FROM replicas)",
        member.id,
    ))
}

fn refused(why: String) -> ProposeError {
    ProposeError::Refused(why)
}

fn not_a_member(id: ReplicaId) -> ProposeError {
    refused(format!("replica {id} is not a cluster member; list the members with SELECT * FROM replicas"))
}
