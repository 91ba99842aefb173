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
use crate::error::ProposeError;
use crate::group::Group;
use crate::health::alarm::Alarm;
use crate::types::{Metrics, ServerMetrics, TypeConfig};

/// The maximum lag, in entries, for promotion. A voter further behind would delay commits.
const PROMOTE_LAG_MAX: u64 = 1_000;

/// How long a member has to answer a heartbeat. A membership change runs this check twice, and the SDK waits at least
/// two seconds for each replica.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_millis(1_500);

/// How long to wait for a leadership transfer: a few election timeouts.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a committed joint configuration may last before the leader treats the change as interrupted.
const JOINT_CONFIG_TIMEOUT: Duration = Duration::from_secs(1);

type WriteError = RaftError<TypeConfig, ClientWriteError<TypeConfig>>;

impl Group {
    /// Adds a learner, which receives the log but does not vote.
    pub async fn add_learner(&self, id: ReplicaId, addr: String) -> Result<(), ProposeError> {
        self.require_leader()?;
        let members = self.latest_members();
        if let Some(member) = members.members.iter().find(|member| member.id == id) {
            if member.addr == addr {
                return self.wait_for_membership_commit().await;
            }
            let mut remedy = "give the new replica an ID that has never been used".to_owned();
            if member.role == Role::Learner {
                remedy = format!(
                    "if that address is wrong, run `unum member update {id} --addr {addr}`; otherwise, {remedy}"
                );
            }
            let why = format!("replica {id} is already a member, at {}; {remedy}", member.addr);
            return self.refuse(why).await;
        }
        if let Some(member) = members.members.iter().find(|member| member.addr == addr) {
            let why = format!(
                "{addr} is already the address of replica {}; use a different address, or if that replica is \
                 permanently lost, remove it first with `unum member remove`",
                member.id
            );
            return self.refuse(why).await;
        }
        if members.members.len() >= MEMBERS_MAX {
            let why = format!("the cluster has reached the limit of {MEMBERS_MAX} replicas; remove one first");
            return self.refuse(why).await;
        }
        if self.peers.knows(id) {
            let why = format!("replica id {id} was used before; choose an unused id and a new --data-dir");
            return self.refuse(why).await;
        }
        let node = BasicNode { addr };
        let added = self.raft.add_learner(id, node, false).await;
        self.written(added.map(drop))
    }

    /// Promotes a caught-up learner to voter. `force` skips the reachability checks.
    pub async fn promote(&self, id: ReplicaId, force: bool) -> Result<(), ProposeError> {
        self.require_leader()?;
        let members = self.latest_members();
        let Some(member) = members.members.iter().find(|member| member.id == id) else {
            return self.refuse(not_a_member(id)).await;
        };
        // A retry completes a change that was interrupted in joint consensus.
        if member.role != Role::Learner && !self.membership_is_joint() {
            return self.wait_for_membership_commit().await;
        }
        if let Err(why) = require_caught_up(member).and_then(|()| self.supports_level(member)) {
            return self.refuse(why).await;
        }
        if !force {
            self.require_reachable(&BTreeSet::from([id])).await?;
            self.require_quorum(|voters| voters.insert(id)).await?;
        }
        self.change_membership(ChangeMembers::AddVoterIds(BTreeSet::from([id]))).await
    }

    /// Changes a member's address.
    pub async fn update_member(&self, id: ReplicaId, address: &Address) -> Result<(), ProposeError> {
        self.require_leader()?;
        let (members, addr) = (self.latest_members(), address.to_string());
        let Some(member) = members.members.iter().find(|member| member.id == id) else {
            return self.refuse(not_a_member(id)).await;
        };
        if member.addr == addr {
            return self.wait_for_membership_commit().await;
        }
        if let Some(member) = members.members.iter().find(|member| member.addr == addr) {
            let why = format!("{addr} is already the address of replica {}; use a different address", member.id);
            return self.refuse(why).await;
        }
        self.set_address(id, address).await
    }

    async fn set_address(&self, id: ReplicaId, addr: &Address) -> Result<(), ProposeError> {
        self.check_move(id, addr).await?;
        let addr = addr.to_string();
        self.change_membership(ChangeMembers::SetNodes(BTreeMap::from([(id, BasicNode { addr })]))).await
    }

    /// On the leader: updates a member's address in the background if it announces a new one.
    pub(crate) fn follow_member(&self, id: ReplicaId, addr: &Address) {
        let is_known =
            self.latest_members().members.iter().any(|member| member.id == id && member.addr == addr.to_string());
        // Skip this if an update is running; the next report repeats the address.
        let Some(one_at_a_time) = (!is_known).then(|| Arc::clone(&self.moves).try_acquire_owned().ok()).flatten()
        else {
            return;
        };
        let (group, addr) = (self.clone(), addr.clone());
        tokio::spawn(async move {
            // Allow a duplicate address: if two members swapped addresses, the other will announce its own too.
            match group.set_address(id, &addr).await {
                Ok(()) => tracing::info!(replica = u64::from(id), %addr, "replica address updated"),
                Err(error) => {
                    tracing::warn!(replica = u64::from(id), %addr, %error, "cannot update a replica's address; keeping the old address")
                }
            }
            drop(one_at_a_time);
        });
    }

    /// Promotes `new` and removes the voter `old` in one membership change.
    pub async fn replace(&self, old: ReplicaId, new: ReplicaId, force: bool) -> Result<(), ProposeError> {
        self.require_leader()?;
        let members = self.latest_members();
        let role = |id: ReplicaId| members.members.iter().find(|member| member.id == id).map(|member| member.role);
        match (role(old), role(new)) {
            // A retry after a lost reply.
            (None, Some(Role::Leader | Role::Follower)) if self.peers.knows(old) => {
                return self.wait_for_membership_commit().await;
            }
            (None, _) => return self.refuse(not_a_member(old)).await,
            (Some(Role::Learner), _) => {
                let why = format!("replica {old} is not a voter; remove it and promote replica {new} instead");
                return self.refuse(why).await;
            }
            (Some(_), _) => {}
        }
        let Some(member) = members.members.iter().find(|member| member.id == new) else {
            return self.refuse(not_a_member(new)).await;
        };
        // Return a retryable error, so that the caller waits for the learner to catch up.
        require_caught_up(member).map_err(ProposeError::Unavailable)?;
        self.supports_level(member).map_err(ProposeError::Unavailable)?;
        let change = |voters: &mut BTreeSet<ReplicaId>| voters.remove(&old) | voters.insert(new);
        if !force {
            // An unreachable member may still be starting, so make these errors retryable too.
            let later = |error: ProposeError| ProposeError::Unavailable(error.to_string());
            self.require_reachable(&BTreeSet::from([new])).await.map_err(later)?;
            self.require_quorum(change).await.map_err(later)?;
        }
        let mut voters = self.voters();
        change(&mut voters);
        self.change_membership(ChangeMembers::ReplaceAllVoters(voters)).await
    }

    /// Removes a member. A leader can remove itself, which causes an election.
    pub async fn remove(&self, id: ReplicaId, force: bool) -> Result<(), ProposeError> {
        self.require_leader()?;
        let members = self.latest_members();
        let Some(member) = members.members.iter().find(|member| member.id == id) else {
            // For a former member, this is a retry after a lost reply.
            return if self.peers.knows(id) {
                self.wait_for_membership_commit().await
            } else {
                self.refuse(not_a_member(id)).await
            };
        };
        let change = match member.role {
            Role::Learner => ChangeMembers::RemoveNodes(BTreeSet::from([id])),
            Role::Leader | Role::Follower => {
                if members.members.iter().filter(|member| member.role != Role::Learner).count() == 1 {
                    let why = format!("replica {id} is the last voter; promote another one first");
                    return self.refuse(why).await;
                }
                if !force {
                    self.require_quorum(|voters| voters.remove(&id)).await?;
                }
                ChangeMembers::RemoveVoters(BTreeSet::from([id]))
            }
        };
        self.change_membership(change).await
    }

    /// The reachable, caught-up voters without an alarm that keeps them from leading, longest log first.
    pub fn healthy_followers(&self) -> Vec<ReplicaId> {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let is_heard = |id: &ReplicaId| {
            let answered = metrics.heartbeat.as_ref().and_then(|answered| answered.get(id)?.as_ref());
            answered.is_some_and(|answered| answered.elapsed() < self.quorum_within)
        };
        let others = self.latest_members().members.into_iter().filter(|member| member.role == Role::Follower);
        let others = others.filter(|member| is_heard(&member.id) && require_caught_up(member).is_ok());
        let mut healthy: Vec<_> = others.filter(|member| self.is_eligible_leader(member.id)).collect();
        healthy.sort_by_key(|member| member.last_log);
        healthy.iter().rev().map(|member| member.id).collect()
    }

    /// Whether a peer has reported, and has no alarm that makes it unsuitable as leader.
    fn is_eligible_leader(&self, id: ReplicaId) -> bool {
        let said = self.newest.progress().all().into_iter().find(|one| one.replica == id);
        said.is_some_and(|one| !one.alarms.iter().any(Alarm::keeps_from_leading))
    }

    /// Transfers leadership to `to`, or by default to the healthy voter with the longest log. Returns the new leader.
    pub async fn transfer_leader(&self, to: Option<ReplicaId>) -> Result<ReplicaId, ProposeError> {
        self.require_leader()?;
        let me = self.replica();
        let members = self.latest_members();
        let voter =
            |id: ReplicaId| members.members.iter().any(|member| member.id == id && member.role != Role::Learner);
        let to = match to {
            Some(to) if to == me => return self.confirm_read_index().await.map(|_| me),
            Some(to) if voter(to) => to,
            Some(to) => {
                let why = format!(
                    "replica {to} is not a voter; choose one from `unum member list`, or promote a learner first"
                );
                return self.refuse(why).await;
            }
            None => {
                let others = members.members.iter().filter(|member| member.role == Role::Follower && member.id != me);
                let Some(best) = others.max_by_key(|member| (self.is_eligible_leader(member.id), member.last_log))
                else {
                    let why = "no other voter can take over leadership; start or add one (see `unum member list`)";
                    return self.refuse(why.into()).await;
                };
                best.id
            }
        };
        let unknown = |e: &dyn std::fmt::Display| ProposeError::OutcomeUnknown(e.to_string());
        self.raft.trigger().transfer_leader(to).await.map_err(|e| unknown(&e))?;
        self.wait_for(TRANSFER_TIMEOUT, |metrics| metrics.current_leader.filter(|leader| *leader != me))
            .await
            .ok_or_else(|| {
                unknown(&format!(
                    "leadership transfer did not complete within {} ms; check replica {to} with `unum status`",
                    TRANSFER_TIMEOUT.as_millis()
                ))
            })
    }

    /// Transfers leadership and waits until the new leader's first entry is applied here. That entry follows all of
    /// this replica's proposals, so their outcomes are then known.
    pub async fn hand_over(&self) -> Result<ReplicaId, ProposeError> {
        let leader = self.transfer_leader(None).await?;
        let applied_in_term =
            |metrics: &Metrics| metrics.last_applied.filter(|applied| applied.leader_id.term == metrics.current_term);
        self.wait_for(TRANSFER_TIMEOUT, applied_in_term).await.ok_or_else(|| {
            ProposeError::OutcomeUnknown(format!("timed out waiting for a log entry from leader {leader}"))
        })?;
        Ok(leader)
    }

    /// Runs both joint consensus steps in a separate task, so that cancelling the caller cannot interrupt them.
    async fn change_membership(&self, change: ChangeMembers<ReplicaId, BasicNode>) -> Result<(), ProposeError> {
        let raft = self.raft.clone();
        let changing = tokio::spawn(async move { raft.change_membership(change, false).await.map(drop) });
        let changed = changing.await.map_err(|e| ProposeError::OutcomeUnknown(e.to_string()))?;
        self.written(changed)
    }

    /// Completes membership changes that an earlier leader left in joint consensus. Until then, commits need a quorum
    /// of both the old and the new voters, so a single failure can stall the cluster. Never returns.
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
                    // Raft has stopped; `Group::failed` reports the cause.
                    return std::future::pending().await;
                }
                continue;
            };
            tokio::time::sleep(JOINT_CONFIG_TIMEOUT).await;
            if left_at(&metrics.borrow_and_update()) != Some(at) {
                continue;
            }
            // An empty change moves from the joint configuration to its target.
            match self.change_membership(ChangeMembers::AddVoterIds(BTreeSet::new())).await {
                Ok(()) => tracing::info!("completed an interrupted membership change"),
                Err(error) => tracing::warn!(%error, "cannot complete an interrupted membership change"),
            }
        }
    }

    /// Waits until the log's latest membership is committed. A retried change must not succeed earlier: a new leader
    /// could revert it, and an operator who relied on it could lose quorum by stopping one replica.
    async fn wait_for_membership_commit(&self) -> Result<(), ProposeError> {
        let decided = |metrics: &Metrics| {
            (metrics.committed_membership_config.log_id() >= metrics.membership_config.log_id()).then_some(())
        };
        self.wait_for(HEARTBEAT_TIMEOUT, decided).await.ok_or_else(|| {
            ProposeError::Unavailable("the membership change is in the log but not yet committed by a quorum".into())
        })?;
        self.confirm_read_index().await.map(drop)
    }

    /// Refuses a change on account of the member list, which is outdated if this leader has been deposed.
    async fn refuse<T>(&self, why: String) -> Result<T, ProposeError> {
        self.confirm_read_index().await?;
        Err(refused(why))
    }

    /// Checks that a member has the log entry that set the current feature level. A binary that does not support the
    /// level stalls just before that entry, so a small lag is not proof enough.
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

    /// Rejects a change unless the reachable voters form a quorum before and after it. Without a quorum, the change
    /// could not even be undone.
    async fn require_quorum(&self, change: impl FnOnce(&mut BTreeSet<ReplicaId>) -> bool) -> Result<(), ProposeError> {
        let now = self.voters();
        let mut then = now.clone();
        change(&mut then);
        let recover = "start them first; if they are permanently lost, see \
                       docs/operate/BACKUP.md#disaster-recovery-after-quorum-loss";
        // Joint consensus needs a quorum of both configurations.
        for (voters, are, remedy) in [(now, "are", recover), (then, "would be", "start or remove them first")] {
            let majority = voters.len() / 2 + 1;
            let silent = self.unreachable_members(&voters, majority).await?;
            if !silent.is_empty() {
                return Err(refused(format!(
                    "this membership change would lose quorum: the voters {are} {} (quorum: {majority}), and \
                     the leader cannot reach {}; {remedy}",
                    listed(&voters),
                    listed(&silent),
                )));
            }
        }
        Ok(())
    }

    async fn require_reachable(&self, members: &BTreeSet<ReplicaId>) -> Result<(), ProposeError> {
        match self.unreachable_members(members, members.len()).await? {
            silent if silent.is_empty() => Ok(()),
            silent => {
                Err(refused(format!("the leader cannot reach {}; start it and open its peer port", listed(&silent))))
            }
        }
    }

    /// Sends a heartbeat. Returns an empty set once `needed` of `members` reply, or else those that timed out.
    async fn unreachable_members(
        &self,
        members: &BTreeSet<ReplicaId>,
        needed: usize,
    ) -> Result<BTreeSet<ReplicaId>, ProposeError> {
        let (me, asked) = (self.replica(), Instant::now());
        // The next scheduled heartbeat may be seconds away.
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
        if self.wait_for(HEARTBEAT_TIMEOUT, enough).await.is_some() {
            return Ok(BTreeSet::new());
        }
        self.require_leader()?;
        let heard = heard(&self.raft.metrics().borrow_watched());
        Ok(members - &heard)
    }

    /// The voters of the latest membership; during joint consensus, those of the target configuration.
    fn voters(&self) -> BTreeSet<ReplicaId> {
        let metrics = self.raft.metrics();
        let configs = metrics.borrow_watched().membership_config.membership().get_joint_config().clone();
        configs.into_iter().last().unwrap_or_default()
    }

    fn written(&self, result: Result<(), WriteError>) -> Result<(), ProposeError> {
        result.map_err(|error| match error {
            RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => match error {
                ChangeMembershipError::UncommittedLeaderLog(_) => {
                    ProposeError::Unavailable("the new leader has not yet committed its first entry".into())
                }
                ChangeMembershipError::InProgress(_) => {
                    ProposeError::Unavailable(format!("another membership change is in progress: {error}"))
                }
                error => refused(error.to_string()),
            },
            other => self.propose_error(other),
        })
    }
}

/// Checks that a member has caught up enough to become a voter.
fn require_caught_up(member: &Member) -> Result<(), String> {
    let Some(lag) = member.lag else {
        return Err(format!(
            "replica {} has not reported its progress and cannot be promoted; start it with `unumd serve --join`, \
             check that {} is its peer address, and try again when it has caught up",
            member.id, member.addr,
        ));
    };
    if lag <= PROMOTE_LAG_MAX {
        return Ok(());
    }
    Err(format!(
        "replica {} lags by {lag} entries and cannot be promoted; the maximum lag is {PROMOTE_LAG_MAX} entries: try \
         again when it has caught up (SELECT id, lag FROM replicas)",
        member.id,
    ))
}

fn refused(why: String) -> ProposeError {
    ProposeError::Refused(why)
}

fn not_a_member(id: ReplicaId) -> String {
    format!("replica {id} is not a cluster member; list the members with SELECT * FROM replicas")
}
