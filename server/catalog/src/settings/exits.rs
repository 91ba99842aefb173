//! Counts the processes that end during a rollout, as evidence for its guard. Part of the data format.
//!
//! An epoch does not identify a process, because one can register twice. A process has ended if it releases its lease,
//! is removed as abandoned, or is followed by another instance or another `node_info.started_at`.

use unum_proto::model::{ChangeId, NodeKey, ValueRef};
use unum_proto::stored::Exits;

use super::records::Setting;
use super::rollout::is_active;
use crate::State;
use crate::tables::pushed_rows::rows;
use crate::transition::Transition;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exit {
    /// The process released its lease. An SDK also does so after an uncaught exception.
    Announced,
    Abrupt,
}

impl State {
    /// The rollouts in progress that include a node, each with the node's first setting.
    pub(crate) fn rollouts_of<'a>(&'a self, node: &'a NodeKey) -> impl Iterator<Item = (ChangeId, &'a Setting)> {
        let active = self.rollouts().filter(|(_, rollout)| is_active(rollout)).map(|(id, _)| ChangeId::from(id));
        active.filter_map(|id| Some((id, self.config.targets_on(id, node).next()?.0)))
    }

    /// How often a node's processes have ended during a rollout.
    pub fn exits(&self, id: ChangeId, node: &NodeKey) -> Exits {
        let first = self.config.targets_on(id, node).next();
        first.and_then(|(setting, _)| self.target_details(id, setting)?.exits).unwrap_or_default()
    }

    /// When the process of a service's node started. For an agent's node, that column describes another process.
    pub(crate) fn process_started_at_us(&self, node: &NodeKey) -> Option<i64> {
        match rows(self, node, "node_info", ["started_at"]).next()? {
            [ValueRef::Timestamp(at_us)] if self.follows_type(node) => Some(at_us),
            _ => None,
        }
    }
}

impl Transition<'_> {
    /// Counts the end of the process that had `epoch`, once.
    pub(crate) fn record_exit(&mut self, node: &NodeKey, epoch: u64, exit: Exit) {
        if !self.state.apply_rules().keeps_service_values() {
            return;
        }
        let rollouts: Vec<_> = self.state.rollouts_of(node).map(|(id, setting)| (id, setting.clone())).collect();
        for (id, setting) in rollouts {
            let mut exits = self.state.exits(id, node);
            if epoch <= exits.last_epoch {
                continue;
            }
            let counts =
                if self.state.is_in_started_stage(id, node) { &mut exits.changed } else { &mut exits.unchanged };
            let counts = counts.get_or_insert_default();
            counts.all = counts.all.saturating_add(1);
            counts.abrupt = counts.abrupt.saturating_add(u32::from(exit == Exit::Abrupt));
            exits.last_epoch = epoch;
            exits.last_at_us = self.at_us;
            self.edit_details(id, &setting, |details| details.exits = Some(exits));
        }
    }
}
