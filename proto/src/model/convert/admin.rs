//! Wire conversions for administrative requests and replica status.

use std::time::Duration;

use super::parts::required;
use crate::model::invalid::at_most;
use crate::model::limits::DESCRIPTION_CHARS_MAX;
use crate::model::{
    Address, Change, ChangeRequest, ClusterId, FeatureLevel, Invalid, MemberStatus, ReplicaId, ReplicaStatus,
};
use crate::wire;

/// Decodes an optional replica ID, for which 0 means none.
fn replica(id: u64) -> Option<ReplicaId> {
    (id != 0).then_some(id.into())
}

impl TryFrom<wire::ChangeRequest> for ChangeRequest {
    type Error = Invalid;

    fn try_from(wire: wire::ChangeRequest) -> Result<Self, Invalid> {
        use wire::change_request::Change as Wire;
        let change = match required(wire.change, "change")? {
            Wire::MemberAdd(add) => Change::add_member(add.id.into(), &add.addr)?,
            Wire::MemberPromote(promote) => Change::PromoteMember { id: promote.id.into(), force: promote.force },
            Wire::MemberUpdate(update) => {
                Change::UpdateMember { id: update.id.into(), addr: Address::of_peer(&update.addr)? }
            }
            Wire::MemberReplace(replace) => {
                Change::ReplaceMember { old: replace.old.into(), new: replace.new.into(), force: replace.force }
            }
            Wire::MemberRemove(remove) => Change::RemoveMember { id: remove.id.into(), force: remove.force },
            Wire::LeaderTransfer(transfer) => Change::TransferLeader { to: replica(transfer.to) },
            Wire::NodesReap(reap) => Change::ReapNodes {
                node_type: (!reap.node_type.is_empty()).then(|| reap.node_type.parse()).transpose()?,
                down_for: Duration::from_millis(reap.down_for_ms),
            },
            Wire::NodeRemove(remove) => Change::RemoveNode { node: required(remove.node, "node key")?.try_into()? },
        };
        at_most("the user name", wire.user.chars().count(), DESCRIPTION_CHARS_MAX, "characters")?;
        Ok(Self { change, user: wire.user, forwarded: wire.forwarded, by: wire.by.parse()? })
    }
}

impl From<&ChangeRequest> for wire::ChangeRequest {
    fn from(request: &ChangeRequest) -> Self {
        use wire::change_request::Change as Wire;
        let change = match &request.change {
            Change::AddMember { id, addr } => {
                Wire::MemberAdd(wire::MemberAdd { id: (*id).into(), addr: addr.to_string() })
            }
            Change::PromoteMember { id, force } => {
                Wire::MemberPromote(wire::MemberPromote { id: (*id).into(), force: *force })
            }
            Change::UpdateMember { id, addr } => {
                Wire::MemberUpdate(wire::MemberUpdate { id: (*id).into(), addr: addr.to_string() })
            }
            Change::ReplaceMember { old, new, force } => {
                Wire::MemberReplace(wire::MemberReplace { old: (*old).into(), new: (*new).into(), force: *force })
            }
            Change::RemoveMember { id, force } => {
                Wire::MemberRemove(wire::MemberRemove { id: (*id).into(), force: *force })
            }
            Change::TransferLeader { to } => Wire::LeaderTransfer(wire::LeaderTransfer { to: to.map_or(0, u64::from) }),
            Change::ReapNodes { node_type, down_for } => Wire::NodesReap(wire::NodesReap {
                node_type: node_type.as_ref().map_or_else(String::new, |name| name.as_str().to_owned()),
                down_for_ms: u64::try_from(down_for.as_millis()).unwrap_or(u64::MAX),
            }),
            Change::RemoveNode { node } => Wire::NodeRemove(wire::NodeRemove { node: Some(node.into()) }),
        };
        Self {
            change: Some(change),
            user: request.user.clone(),
            forwarded: request.forwarded,
            by: request.by.to_string(),
        }
    }
}

impl From<&ReplicaStatus> for wire::StatusReply {
    fn from(status: &ReplicaStatus) -> Self {
        let member = |member: &MemberStatus| wire::Member {
            id: member.id.into(),
            addr: member.addr.clone(),
            role: member.role.clone(),
        };
        Self {
            cluster_id: status.cluster_id.map_or(0, ClusterId::get),
            replica: status.replica.into(),
            version: status.version.clone(),
            term: status.term,
            leader: status.leader.map_or(0, u64::from),
            revision: status.revision,
            state_hash: status.state_hash,
            members: status.members.iter().map(member).collect(),
            alarms: status.alarms.clone(),
            feature_level_max: FeatureLevel::NEWEST.get(),
            ..Self::default()
        }
    }
}

impl From<wire::StatusReply> for ReplicaStatus {
    fn from(wire: wire::StatusReply) -> Self {
        let member = |member: wire::Member| MemberStatus { id: member.id.into(), addr: member.addr, role: member.role };
        Self {
            cluster_id: ClusterId::from_u64(wire.cluster_id),
            replica: wire.replica.into(),
            version: wire.version,
            term: wire.term,
            leader: replica(wire.leader),
            revision: wire.revision,
            state_hash: wire.state_hash,
            members: wire.members.into_iter().map(member).collect(),
            alarms: wire.alarms,
        }
    }
}
