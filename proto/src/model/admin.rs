//! Administrative types: replica status, and changes to membership, leadership and nodes.

use std::fmt;
use std::time::Duration;

use super::{Address, ClusterId, Invalid, NodeKey, NodeName, Principal, ReplicaId};

/// An administrative change to the cluster or its catalog.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// Adds a replica as a learner.
    AddMember {
        /// The new replica's ID, which must never have been used before.
        id: ReplicaId,
        /// The new replica's peer address.
        addr: Address,
    },
    /// Promotes a learner to a voter.
    PromoteMember {
        /// The learner.
        id: ReplicaId,
        /// Skips the check that the reachable voters would still form a quorum.
        force: bool,
    },
    /// Changes a replica's peer address.
    UpdateMember {
        /// The replica.
        id: ReplicaId,
        /// The new peer address.
        addr: Address,
    },
    /// Promotes a learner in place of another replica, which is removed.
    ReplaceMember {
        /// The replica to remove.
        old: ReplicaId,
        /// The learner to promote.
        new: ReplicaId,
        /// Skips the check that the reachable voters would still form a quorum.
        force: bool,
    },
    /// Removes a replica from the cluster.
    RemoveMember {
        /// The replica.
        id: ReplicaId,
        /// Skips the check that the reachable voters would still form a quorum.
        force: bool,
    },
    /// Transfers leadership to another voter.
    TransferLeader {
        /// The new leader, or `None` for the most up-to-date voter.
        to: Option<ReplicaId>,
    },
    /// Removes a node and its rows. To publish again, the node must register for a new epoch.
    RemoveNode {
        /// The node.
        node: NodeKey,
    },
    /// Removes nodes that have been down for a given time. A node that was only partitioned returns with its next push.
    ReapNodes {
        /// The node type to remove, or `None` for all types.
        node_type: Option<NodeName>,
        /// The minimum time that a node must have been down.
        down_for: Duration,
    },
}

impl fmt::Display for Change {
    /// Formats the change like a `unum` subcommand.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AddMember { id, addr } => write!(f, "member add {id}={addr}"),
            Self::PromoteMember { id, force } => write!(f, "member promote {id}{}", forced(*force)),
            Self::UpdateMember { id, addr } => write!(f, "member update {id} --addr {addr}"),
            Self::ReplaceMember { old, new, force } => write!(f, "member replace {old} {new}{}", forced(*force)),
            Self::RemoveMember { id, force } => write!(f, "member remove {id}{}", forced(*force)),
            Self::TransferLeader { to: Some(to) } => write!(f, "leader transfer {to}"),
            Self::TransferLeader { to: None } => f.write_str("leader transfer"),
            Self::RemoveNode { node } => write!(f, "node remove {node}"),
            Self::ReapNodes { node_type, down_for } => {
                write!(f, "node remove --status down --older-than {}ms", down_for.as_millis())?;
                node_type.as_ref().map_or(Ok(()), |node_type| write!(f, " --type {node_type}"))
            }
        }
    }
}

fn forced(force: bool) -> &'static str {
    if force { " --force" } else { "" }
}

impl Change {
    /// Creates a change that adds a learner with the peer address `addr` (`host:port`).
    ///
    /// # Errors
    /// If `id` is 0 or [`Address::of_peer`] rejects `addr`.
    pub fn add_member(id: ReplicaId, addr: &str) -> Result<Self, Invalid> {
        if u64::from(id) == 0 {
            return Err(Invalid::new("replica id 0 is invalid", "replica ids start at 1"));
        }
        Ok(Self::AddMember { id, addr: Address::of_peer(addr)? })
    }
}

/// An administrative change with its requester and forwarding state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeRequest {
    /// The change.
    pub change: Change,
    /// The client-supplied user name, which is not authenticated.
    pub user: String,
    /// Whether another replica forwarded the request. It is forwarded at most once, so the receiver must be the leader.
    pub forwarded: bool,
    /// The original caller. Trusted only if a forwarding replica set it.
    pub by: Principal,
}

/// The cluster status as seen by one replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaStatus {
    /// The cluster ID, or `None` before bootstrap.
    pub cluster_id: Option<ClusterId>,
    /// The responding replica.
    pub replica: ReplicaId,
    /// The replica's Unum version.
    pub version: String,
    /// The replica's current Raft term.
    pub term: u64,
    /// The leader, if the replica knows one.
    pub leader: Option<ReplicaId>,
    /// The revision of the replica's state.
    pub revision: u64,
    /// The state hash at that revision.
    pub state_hash: u64,
    /// All members, ordered by ID.
    pub members: Vec<MemberStatus>,
    /// The active alarms known to the replica, one line each.
    pub alarms: Vec<String>,
}

/// A cluster member as seen by the responding replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberStatus {
    /// The member's replica ID.
    pub id: ReplicaId,
    /// The member's gRPC address.
    pub addr: String,
    /// `leader`, `follower` or `learner`; `founder` for an initial member before bootstrap.
    pub role: String,
}
