//! Node departure: marking nodes as down, removing them and garbage-collecting their records.

use unum_proto::model::{NodeDescription, NodeKey};
use unum_proto::stored::NodeEpoch;

use super::past;
use crate::settings::{Exit, Removal};
use crate::transition::Transition;
use crate::{LivenessChange, NODES_MAX, Node, NodeStatus};

impl Transition<'_> {
    /// Marks a node as stale or down, unless it has pushed since. Returns whether its status changed.
    pub(super) fn silence(&mut self, silence: &LivenessChange) -> bool {
        let Some(node) = self.state.nodes.get(&silence.node) else { return false };
        let since = (node.epoch, node.sequence) == (silence.epoch, silence.sequence);
        // This command can neither remove a node nor mark it as up.
        let is_silence = match silence.status {
            NodeStatus::Stale => node.status != NodeStatus::Stopped,
            status => status == NodeStatus::Down,
        };
        if !since || !is_silence || node.status == NodeStatus::Removed || node.status == silence.status {
            return false;
        }
        self.set_status(&silence.node, silence.status);
        true
    }

    /// Gives an existing node a status other than up.
    pub(super) fn set_status(&mut self, key: &NodeKey, status: NodeStatus) {
        let node = Node { status, status_since_us: self.at_us, ..Node::clone(&self.state.nodes[key]) };
        self.invalidate_columns(key);
        self.put_node(node);
        self.abandon_all(|node, _| node == key);
    }

    /// Removes the node named by `id` or `type/id`. Returns whether it existed.
    pub(crate) fn drop_node(&mut self, name: &str, if_exists: bool) -> Result<bool, String> {
        let nodes = self.state.nodes.iter().filter(|(_, node)| node.status != NodeStatus::Removed);
        let named = nodes.map(|(key, _)| key).filter(|key| key.id.as_str() == name || key.to_string() == name);
        // A publisher that has not pushed yet has a lease but no node record.
        let publishers = self.state.publishers.keys().filter(|key| !self.state.is_there(key));
        let only_named = publishers.filter(|key| key.id.as_str() == name || key.to_string() == name);
        let named: Vec<NodeKey> = named.chain(only_named).cloned().collect();
        match named.as_slice() {
            [] if if_exists => Ok(false),
            [] => Err(format!("unknown node {name}; see SELECT * FROM nodes")),
            [node] => self.remove_node(node, Removal::Final).map(|()| true),
            [first, second, ..] => {
                Err(format!("{name} is ambiguous: it matches {first} and {second}; specify the node as type/id"))
            }
        }
    }

    /// Removes a node that has stopped pushing, unless it is back.
    pub(crate) fn remove_abandoned(&mut self, node: &NodeEpoch) -> Result<(), String> {
        let (key, epoch) = past::parse(node).ok_or("invalid node name")?;
        let is_silent = self.state.nodes.get(&key).is_some_and(|node| node.epoch == epoch && node.status.is_silent());
        if !is_silent {
            return Err(format!("node {key} has pushed again, or was removed"));
        }
        self.record_exit(&key, epoch, Exit::Abrupt);
        self.remove_node(&key, Removal::Abandoned)
    }

    pub(super) fn remove_node(&mut self, key: &NodeKey, removal: Removal) -> Result<(), String> {
        if !self.state.is_there(key) && self.state.publishers.contains_key(key) {
            self.remove_publisher(key);
            self.forget_sealing_key(key);
            return Ok(());
        }
        let node = match self.state.nodes.get(key) {
            Some(node) if node.status != NodeStatus::Removed => Node::clone(node),
            Some(_) => return Err(format!("node {key} has already been removed; see SELECT * FROM nodes")),
            None => return Err(format!("unknown node {key}; see SELECT * FROM nodes")),
        };
        for name in self.state.tables_of(key) {
            if !self.state.is_audit_log(key, &name) {
                self.remove_rows(key, &name);
            }
        }
        self.abandon_all(|node, _| node == key);
        self.invalidate_columns(key);
        self.config_node_removed(key, removal);
        self.remove_publisher(key);
        let repeated = Vec::new();
        self.put_node(Node { status: NodeStatus::Removed, status_since_us: self.at_us, repeated, ..node });
        Ok(())
    }

    /// Removes a node for its publisher, unless a successor has a later epoch. Returns whether it is removed.
    pub(super) fn remove_own_node(&mut self, key: NodeKey, epoch: u64) -> bool {
        if self.state.last_epoch(&key) != epoch {
            return false;
        }
        self.record_exit(&key, epoch, Exit::Announced);
        if self.remove_node(&key, Removal::Final).is_err() {
            // A retry finds the tombstone.
            return self.state.nodes.contains_key(&key);
        }
        // The publisher's first push may still be under way. Only a tombstone with its epoch rejects that push.
        if !self.state.nodes.contains_key(&key) && self.state.nodes.len() >= NODES_MAX {
            self.forget_oldest_removed();
        }
        match self.state.nodes.get(&key).map(|node| Node::clone(node)) {
            Some(node) if node.epoch < epoch => self.put_node(Node { epoch, sequence: 0, ..node }),
            None if self.state.nodes.len() < NODES_MAX => self.put_node(Node {
                description: NodeDescription::new(key),
                status: NodeStatus::Removed,
                epoch,
                sequence: 0,
                content_hash: 0,
                received_at_us: self.at_us,
                revision: self.state.revision,
                status_since_us: self.at_us,
                refused: Vec::new(),
                repeated: Vec::new(),
            }),
            _ => {}
        }
        true
    }

    /// Deletes those of `nodes` that have been down since `before_us`, and returns their number. Leaves no tombstone,
    /// so a node that was only disconnected returns with its next push.
    pub(super) fn reap(&mut self, nodes: &[NodeKey], before_us: i64) -> u32 {
        let mut gone = 0;
        for key in nodes {
            let node = self.state.nodes.get(key);
            let is_due = node.is_some_and(|node| node.status == NodeStatus::Down && node.status_since_us <= before_us);
            if is_due && self.remove_node(key, Removal::Final).is_ok() {
                self.forget(key);
                gone += 1;
            }
        }
        gone
    }

    /// Frees a node slot by deleting the oldest tombstone. That node's old epoch is then no longer rejected.
    pub(super) fn forget_oldest_removed(&mut self) {
        if let Some(key) = self.state.oldest_removed() {
            self.forget(&key);
        }
    }

    pub(crate) fn forget(&mut self, key: &NodeKey) {
        self.config_node_forgotten(key);
        self.delete_node(key);
    }
}

#[cfg(test)]
mod tests {
    use crate::State;
    use unum_proto::model::Push;

    use super::*;
    use crate::{Command, StampedPush};

    #[test]
    fn oldest_tombstone_is_first_by_time_and_then_by_name_also_after_a_restore() {
        let node = |id: &str| NodeKey::parse("db", id).unwrap();
        let push = |id: &str, epoch: u64| {
            let push = Push::new(NodeDescription::new(node(id)), epoch, 1, Vec::new()).unwrap();
            Command::Pushes { received_at_us: 1, pushes: vec![StampedPush::new(push)] }
        };
        let remove = |id: &str, at_us: i64| Command::RemoveNode { at_us, node: node(id) };
        let mut state = State::default();
        for (command, oldest) in [
            (push("a", 1), None),
            (push("b", 1), None),
            (push("c", 1), None),
            (remove("a", 7), Some("a")),
            (remove("c", 5), Some("c")),
            (remove("b", 5), Some("b")),
            (push("b", 2), Some("c")),
            (push("c", 2), Some("a")),
        ] {
            state.apply(state.revision + 1, command);
            assert_eq!(state.oldest_removed(), oldest.map(node));
            state.check_invariants().unwrap();
        }
    }
}
