//! The size of the desired values, which the leader keeps within a quota.

use super::records::{Setting, TargetState};
use crate::State;

/// Roughly what a record takes besides its names and its value.
const RECORD_BYTES: usize = 32;

impl State {
    /// The size of each node's own values, including those that wait for their stage, and of each type's newest values.
    pub fn desired_bytes(&self) -> u64 {
        let mut bytes = 0;
        for (node, values) in &self.config.desired {
            let node_bytes = RECORD_BYTES + node.node_type.as_str().len() + node.id.as_str().len();
            bytes += values.iter().map(|(key, own)| node_bytes + key.len() + own.value.bytes()).sum::<usize>();
        }

        let is_waiting = |setting: &Setting, state: &TargetState| {
            *state == TargetState::Waiting && self.config.desired_of(setting).is_none()
        };
        for (setting, change) in self.config.open_targets() {
            if let Some(target) = self.target(*change, setting).filter(|target| is_waiting(setting, &target.state)) {
                bytes += RECORD_BYTES + setting.key.len() + target.value.bytes();
            }
        }

        for ((key, change), value) in self.type_values.records.iter() {
            if self.desired_for_type(key).next().is_some_and(|(newest, _)| newest == *change) {
                bytes += value.part().bytes as usize;
            }
        }
        bytes as u64
    }
}
