//! What the removal of a node does to its configuration. Part of the data format.

use unum_proto::model::NodeKey;

use super::records::{ConfigRecordKey, Setting, TargetState};
use crate::transition::Transition;

const REMOVED: &str = "the node was removed";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Removal {
    /// The node's own values end with it.
    Final,
    /// The node has only stopped pushing, and its process may be paused. Its own values last as long as its tombstone.
    Abandoned,
}

impl Transition<'_> {
    /// Cancels a removed node's open targets, and deletes its history and sealing key.
    pub(crate) fn config_node_removed(&mut self, node: &NodeKey, removal: Removal) {
        for setting in Vec::from_iter(self.state.config.open_of(node).map(|(setting, _)| setting.clone())) {
            self.end_reapplication(&setting);
            let Some(id) = self.state.config.open.get(&setting).copied() else { continue };
            let Some(target) = self.state.target(id, &setting).cloned() else { continue };
            // The process may be running with the value, although it has not reported.
            if target.state == TargetState::Pending && self.state.follows_type(node) {
                self.edit_details(id, &setting, |details| details.is_interrupted = true);
                self.mark_cancelled(id, setting, target, REMOVED);
            } else {
                self.cancel_target(id, setting, target, REMOVED);
            }
        }
        if removal == Removal::Final {
            self.delete_own_values(node);
        }
        self.remember_service_key(node);
        self.forget_sealing_key(node);
        for (key, from) in self.state.config.spans.get(node).cloned().unwrap_or_default().keys() {
            self.put_config(ConfigRecordKey::Span(Setting::new(node, key), *from), None);
        }
        if self.state.config.since.contains_key(node) {
            self.put_config(ConfigRecordKey::Since(node.clone()), None);
            self.config_changed();
        }
    }

    pub(super) fn delete_own_values(&mut self, node: &NodeKey) {
        for key in self.state.config.desired.get(node).cloned().unwrap_or_default().keys() {
            self.put_config(ConfigRecordKey::Desired(Setting::new(node, key)), None);
        }
    }
}
