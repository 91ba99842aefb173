//! Whether a node's process runs, as far as its presence stream and its last word tell. `docs/design/presence.md` gives
//! the reasons.

use unum_proto::model::limits::TTL_MS_MAX;
use unum_proto::model::{ALL_TABLES_LABEL, NodeDescription, NodeKey};
use unum_proto::stored::{Lapse, Presence};

use crate::encoding::codec::Text;
use crate::encoding::record_map::record_map;
use crate::encoding::records::ensure;
use crate::transition::Transition;
use crate::{Node, NodeStatus, State};

record_map! {
    /// The presence of each lease that has had a stream, has lapsed or was stopped.
    pub(crate) struct Presences(RecordMap<b'R', NodeKey, Presence, Text>);
    invariants: check_presences
}

impl State {
    fn presence(&self, node: &NodeKey, epoch: u64) -> Option<&Presence> {
        self.presences.get(node).map(|presence| presence.value()).filter(|presence| presence.epoch == epoch)
    }

    /// The number of the last presence stream that a lease has opened, or 0.
    pub fn last_stream(&self, node: &NodeKey, epoch: u64) -> u64 {
        self.presence(node, epoch).map_or(0, |presence| presence.stream)
    }

    /// The sequence number of a lease's last push, or 0.
    pub fn last_sequence(&self, node: &NodeKey, epoch: u64) -> u64 {
        self.nodes.get(node).filter(|node| node.epoch == epoch).map_or(0, |node| node.sequence)
    }

    /// Whether a lease's process is presumed dead.
    pub fn has_lapsed(&self, node: &NodeKey, epoch: u64) -> bool {
        let lapsed_at = self.presence(node, epoch).and_then(|presence| presence.lapsed_at_sequence);
        lapsed_at == Some(self.last_sequence(node, epoch))
    }

    /// Whether the process with this epoch, or a later one, has stopped cleanly.
    pub fn has_stopped(&self, node: &NodeKey, epoch: u64) -> bool {
        self.presences.get(node).is_some_and(|presence| presence.stopped_epoch >= epoch.max(1))
    }

    /// Whether a node's last process has stopped cleanly, so that no result lacks its rows.
    pub fn has_ended_cleanly(&self, node: &Node) -> bool {
        node.has_ended() && self.has_stopped(&node.description.key, node.epoch)
    }

    /// The status of a node after a push with this epoch. A late push does not revive a stopped process.
    pub(crate) fn status_after_push(&self, node: &NodeKey, epoch: u64) -> NodeStatus {
        if !self.has_stopped(node, epoch) {
            return NodeStatus::Up;
        }
        let is_down = self.nodes.get(node).is_some_and(|node| node.status == NodeStatus::Down);
        if is_down { NodeStatus::Down } else { NodeStatus::Stopped }
    }
}

impl Node {
    /// Whether a process keeps pushing the node while it runs. The rows of a single push outlive their publisher.
    pub fn has_process(&self) -> bool {
        let NodeDescription { labels, ttl_ms, .. } = &self.description;
        labels.contains_key(ALL_TABLES_LABEL)
            || (*ttl_ms < TTL_MS_MAX && self.sequence > 1 && !labels.contains_key(NodeDescription::SINGLE_PUSH_LABEL))
    }

    /// Whether the node's process is known to have ended.
    pub fn has_ended(&self) -> bool {
        self.status == NodeStatus::Stopped || (self.status == NodeStatus::Down && self.has_process())
    }
}

impl Transition<'_> {
    /// Returns whether the stream is the lease's latest.
    pub(crate) fn open_stream(&mut self, node: &NodeKey, epoch: u64, stream: u64) -> bool {
        if stream <= self.state.last_stream(node, epoch) {
            return false;
        }
        self.edit_presence(node, epoch, |presence| {
            presence.stream = stream;
            presence.lapsed_at_sequence = None;
        });
        true
    }

    /// Returns whether the lease has lapsed.
    pub(crate) fn lapse_lease(&mut self, node: &NodeKey, epoch: u64, lapse: Lapse) -> bool {
        let last = (self.state.last_sequence(node, epoch), self.state.last_stream(node, epoch));
        if last != (lapse.sequence, lapse.stream) {
            return false;
        }
        self.edit_presence(node, epoch, |presence| presence.lapsed_at_sequence = Some(lapse.sequence));
        true
    }

    pub(crate) fn mark_stopped(&mut self, node: &NodeKey, epoch: u64) {
        self.edit_presence(node, epoch, |presence| presence.stopped_epoch = epoch);
    }

    pub(super) fn forget_presence(&mut self, node: &NodeKey) {
        self.state.presences.put(node.clone(), None);
    }

    fn edit_presence(&mut self, node: &NodeKey, epoch: u64, edit: impl FnOnce(&mut Presence)) {
        let stopped_epoch = self.state.presences.get(node).map_or(0, |earlier| earlier.stopped_epoch);
        let new = Presence { epoch, stopped_epoch, ..Presence::default() };
        let mut presence = self.state.presence(node, epoch).copied().unwrap_or(new);
        edit(&mut presence);
        self.state.presences.put(node.clone(), Some(presence));
    }
}

fn check_presences(state: &State) -> Result<(), String> {
    ensure(state.presences.keys().all(|node| state.publishers.contains_key(node)), "a presence has a lease")
}
