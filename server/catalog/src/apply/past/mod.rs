//! Records of the past: finished changes, tombstones and unused leases. From feature level 5 on, they have limits of
//! their own instead of counting toward the catalog's quota.
//!
//! The leader chooses what to delete (`expiry`), so the limits are not part of the data format. `apply` only checks that
//! each record is no longer needed.

mod expiry;

use unum_proto::model::NodeKey;
use unum_proto::stored::{NodeEpoch, Prune};

pub use self::expiry::Retention;
use crate::encoding::records::Records;
use crate::transition::Transition;
use crate::{NodeStatus, State};

/// Names a node in a command.
pub fn node_epoch(node: &NodeKey, epoch: u64) -> NodeEpoch {
    NodeEpoch { node_type: node.node_type.to_string(), node_id: node.id.to_string(), epoch }
}

pub(crate) fn parse(node: &NodeEpoch) -> Option<(NodeKey, u64)> {
    Some((NodeKey::parse(&node.node_type, &node.node_id).ok()?, node.epoch))
}

impl State {
    /// The size of the configuration changes, with their targets and rollouts.
    pub fn change_bytes(&self) -> u64 {
        self.config.change_bytes() + self.target_details.part().bytes + self.rollouts.part().bytes
    }

    /// The size of the records of removed nodes.
    pub fn tombstone_bytes(&self) -> u64 {
        self.nodes.tombstone_bytes() + self.fences.part().bytes
    }

    /// The size of the leases that have no node. This scans all leases.
    pub fn unused_lease_bytes(&self) -> u64 {
        self.publishers.iter().filter(|(node, _)| !self.is_there(node)).map(|(_, lease)| lease.part().bytes).sum()
    }

    /// The size that counts toward the catalog's quota.
    pub fn charged_bytes(&self) -> u64 {
        match self.apply_rules().prunes_past() {
            true => self.bytes() - self.change_bytes() - self.tombstone_bytes() - self.ended.part().bytes,
            false => self.bytes(),
        }
    }

    /// Whether a name has a lease that has ended, and no node.
    pub fn has_unused_lease(&self, node: &NodeKey, at_us: i64) -> bool {
        !self.is_there(node) && self.publishers.get(node).is_some_and(|lease| !self.is_live(node, lease, at_us))
    }

    /// A rollout's guard reads the tombstones of its nodes, and a node with a new lease is about to return.
    fn may_forget(&self, node: &NodeKey) -> bool {
        !self.publishers.contains_key(node) && self.rollouts_of(node).next().is_none()
    }
}

impl Transition<'_> {
    pub(crate) fn prune(&mut self, Prune { changes, tombstones, leases, declarations }: Prune) {
        for change in changes {
            self.prune_change(change.into());
        }
        for (node, epoch) in leases.iter().filter_map(parse) {
            if self.state.has_unused_lease(&node, self.at_us) && self.state.publishers[&node].epoch == epoch {
                self.remove_publisher(&node);
                self.forget_sealing_key(&node);
            }
        }
        self.replace_by_fences(tombstones.iter().filter_map(parse).collect());
        for node_type in declarations.iter().filter_map(|name| name.parse().ok()) {
            if self.state.is_unused_type(&node_type) {
                self.forget_declarations(node_type);
            }
        }
    }

    fn replace_by_fences(&mut self, mut tombstones: Vec<(NodeKey, u64)>) {
        tombstones.retain(|(key, epoch)| {
            self.state.nodes.get(key).is_some_and(|node| node.status == NodeStatus::Removed && node.epoch == *epoch)
                && self.state.may_forget(key)
        });
        for (node, _) in &tombstones {
            self.forget(node);
        }
        if !tombstones.is_empty() {
            self.add_fences(&tombstones);
        }
    }
}
