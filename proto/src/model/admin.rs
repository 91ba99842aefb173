//! What administrators ask: a look at one replica, a change of the group or of the catalog.

use std::fmt;
use std::time::Duration;

use super::{Address, ClusterId, Invalid, NodeKey, NodeName, Principal, ReplicaId};

/// A change that is made by hand.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// A replica joins as a learner.
    AddMember {
        /// Its id; never one that was used before.
        id: ReplicaId,
        /// Its gRPC address, as the others reach it.
        addr: Address,
    },
    /// A learner becomes a voter.
    PromoteMember {
        /// The learner.
        id: ReplicaId,
        /// Even where those that answer would be no majority afterwards.
        force: bool,
    },
    /// A replica is reached at another address.
    UpdateMember {
        /// The replica.
        id: ReplicaId,
        /// Its gRPC address, as the others reach it from now on.
        addr: Address,
    },
    /// A learner has the vote of another replica, which leaves the group.
    ReplaceMember {
        /// Who leaves.
        old: ReplicaId,
        /// The learner.
        new: ReplicaId,
        /// Even where those that answer would be no majority afterwards.
        force: bool,
    },
    /// A replica leaves the group.
    RemoveMember {
        /// The replica.
        id: ReplicaId,
        /// Even where those that answer would be no majority afterwards.
        force: bool,
    },
    /// Another voter takes the lead.
    TransferLeader {
        /// Which; the one that is furthest if none is named.
        to: Option<ReplicaId>,
    },
    /// A node's rows leave the catalog; only a new epoch brings it back.
    RemoveNode {
        /// The node.
        node: NodeKey,
    },
    /// Nodes that are down for long leave the catalog. One that was only cut off comes back by its next push.
    ReapNodes {
        /// Of this type, or of all.
        node_type: Option<NodeName>,
        /// For how long.
        down_for: Duration,
    },
}

impl fmt::Display for Change {
    /// As it would be typed.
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
    /// A new learner at `host:port`.
    ///
    /// # Errors
    /// When others reach none there.
    pub fn add_member(id: ReplicaId, addr: &str) -> Result<Self, Invalid> {
        if u64::from(id) == 0 {
            return Err(Invalid::new("replica id 0 is invalid", "replica ids start at 1"));
        }
        Ok(Self::AddMember { id, addr: Address::of_peer(addr)? })
    }
}

/// A change, and whether another replica has handed it on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeRequest {
    /// The change.
    pub change: Change,
    /// Who asks, as the client says.
    pub user: String,
    /// It goes one hop: the receiver must lead.
    pub forwarded: bool,
    /// On whose behalf, as the replica says that hands it on. What a client says of it counts for nothing.
    pub by: Principal,
}

/// How one replica sees the group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaStatus {
    /// The cluster; none while the replica waits for it to be founded.
    pub cluster_id: Option<ClusterId>,
    /// The replica that answers.
    pub replica: ReplicaId,
    /// The version it runs.
    pub version: String,
    /// The term that it is in.
    pub term: u64,
    /// Who leads, as far as it knows.
    pub leader: Option<ReplicaId>,
    /// The revision of its state.
    pub revision: u64,
    /// The hash of that state.
    pub state_hash: u64,
    /// All members by id.
    pub members: Vec<MemberStatus>,
    /// What is wrong in the group, as far as it knows: a line each.
    pub alarms: Vec<String>,
}

/// A member as another one knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberStatus {
    /// The replica.
    pub id: ReplicaId,
    /// Its gRPC address.
    pub addr: String,
    /// leader, follower or learner; founder before there is a group.
    pub role: String,
}
