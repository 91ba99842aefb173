//! Cluster membership as seen by one replica.

pub(crate) mod change;
pub(crate) mod eviction;
pub(crate) mod fencing;
pub(crate) mod revocation;

use std::collections::BTreeSet;

use openraft::ServerState;
use unum_proto::model::ReplicaId;

use crate::health::progress::Progress;
use crate::types::{Membership, Metrics};

/// A member's Raft role.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Accepts writes and replicates them.
    Leader,
    /// Receives the log and votes.
    Follower,
    /// Receives the log but does not vote.
    Learner,
}

impl Role {
    /// The name used in SQL.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Learner => "learner",
        }
    }
}

/// A cluster member. A peer's progress comes from its latest report, and is `None` before the first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// The replica's id.
    pub id: ReplicaId,
    /// Its gRPC address.
    pub addr: String,
    /// Its role, as seen by this replica.
    pub role: Role,
    /// The last entry in its log.
    pub last_log: Option<u64>,
    /// The last entry it applied.
    pub applied: Option<u64>,
    /// The number of entries by which it trails the leader, if both logs are known.
    pub lag: Option<u64>,
    /// The hash of its state at `applied`.
    pub state_hash: Option<u64>,
}

/// The group as one replica knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Members {
    /// The term that this replica is in.
    pub term: u64,
    /// The leader, if this replica knows one.
    pub leader: Option<ReplicaId>,
    /// All members by id.
    pub members: Vec<Member>,
}

/// Which members to list as voters during joint consensus, when commits need both the old and the new quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Voters {
    /// The old voters. An operator who saw a new voter too early might stop an old one that is still needed.
    BeforeTheChange,
    /// Both the old and the new voters.
    All,
}

impl Voters {
    fn of(self, membership: &Membership) -> BTreeSet<ReplicaId> {
        match self {
            Self::BeforeTheChange => membership.get_joint_config().first().cloned().unwrap_or_default(),
            Self::All => membership.voter_ids().collect(),
        }
    }
}

impl Members {
    pub(super) fn new(
        metrics: &Metrics,
        leader: Option<ReplicaId>,
        (membership, voters): (&Membership, Voters),
        reports: &[Progress],
    ) -> Self {
        let voters = voters.of(membership);
        let leads_here = metrics.state == ServerState::Leader;
        let leader_log = reports.iter().find(|report| Some(report.replica) == leader);
        let member = |(&id, node): (&ReplicaId, &openraft::BasicNode)| {
            let own = id == metrics.id;
            let report = reports.iter().find(|report| report.replica == id);
            let matched = || metrics.replication.as_ref()?.get(&id)?.map(|log_id| log_id.index);
            let last_log = match () {
                () if own => metrics.last_log_index,
                () if leads_here => matched(),
                () => report.map(|report| report.last_log),
            };
            let end = if leads_here { metrics.last_log_index } else { leader_log.map(|leader| leader.last_log) };
            let role = match () {
                () if leader == Some(id) => Role::Leader,
                () if voters.contains(&id) => Role::Follower,
                () => Role::Learner,
            };
            Member {
                id,
                addr: node.addr.clone(),
                role,
                last_log,
                applied: report.map(|report| report.revision),
                lag: end.zip(last_log).map(|(end, last_log)| end.saturating_sub(last_log)),
                state_hash: report.map(|report| report.state_hash),
            }
        };
        Self { term: metrics.current_term, leader, members: membership.nodes().map(member).collect() }
    }
}

/// Formats ids for a message, such as "replica 1" or "replicas 1, 2".
pub fn listed<'a>(replicas: impl IntoIterator<Item = &'a ReplicaId>) -> String {
    let ids: Vec<_> = replicas.into_iter().map(ReplicaId::to_string).collect();
    format!("replica{} {}", if ids.len() == 1 { "" } else { "s" }, ids.join(", "))
}
