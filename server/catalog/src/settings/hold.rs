//! The hold on configuration changes after a restore. Part of the data format.
//!
//! A backup's desired values may be older than the nodes' settings. Held targets are neither sent nor enforced until
//! their change is resumed. Replicas and settings in memory are exempt, because the catalog is their only store.

use std::collections::BTreeSet;

use unum_proto::model::{ChangeId, ConfigOutcome, NodeKey, REPLICA_TYPE};
use unum_proto::stored::Rollout;

use super::records::{Setting, Target, TargetState};
use crate::transition::Transition;
use crate::{Affected, State};

impl State {
    /// Holds everything that could reconfigure a node, and returns the changes that would have. Call it before the
    /// state becomes a new cluster's first snapshot, because it has no log entry.
    pub fn hold_config_changes(&mut self, at_us: i64) -> Vec<ChangeId> {
        let (before, affected) = (self.clone(), &mut Affected::default());
        let mut transition = Transition { state: self, at_us, by: None, affected };
        let mut held = Vec::new();
        for id in before.config.changes.keys().copied() {
            let targets = before.config.targets.get(&id).into_iter().flatten();
            // Superseded targets are marked too, because a cancellation can make them desired again.
            let settings = targets.filter(|(setting, target)| before.needs_hold(id, setting, target));
            let settings: Vec<&Setting> = settings.map(|(setting, _)| setting).collect();
            let rollout = before.active_rollout(id);
            if rollout.is_some() || settings.iter().any(|setting| before.is_desired(id, setting)) {
                held.push(id);
            }
            for setting in settings {
                transition.edit_details(id, setting, |details| details.is_held = true);
            }
            if let Some(rollout) = rollout.cloned() {
                let pause_reason = format!("the cluster was restored from a backup; to go on, run RESUME CHANGE {id}");
                let rollout = Rollout { is_paused: true, is_held: true, pause_reason, ..rollout };
                transition.put_rollout(id.into(), Some(rollout));
            }
        }
        held
    }

    fn needs_hold(&self, id: ChangeId, setting: &Setting, target: &Target) -> bool {
        let is_sent = matches!(target.state, TargetState::Pending | TargetState::Decided(ConfigOutcome::Failed(_)));
        (is_sent || self.is_enforced(id, setting))
            && setting.node.node_type.as_str() != REPLICA_TYPE
            && !self.has_settings_in_memory(&setting.node)
    }

    /// Whether a change waits for `RESUME CHANGE` after a restore.
    pub fn is_change_held(&self, id: ChangeId) -> bool {
        self.active_rollout(id).is_some_and(|rollout| rollout.is_held)
            || self.details_of(id).any(|(setting, details)| details.is_held && self.is_desired(id, setting))
    }

    /// Whether a target must be neither sent nor enforced.
    pub fn is_target_held(&self, id: ChangeId, setting: &Setting) -> bool {
        self.target_details(id, setting).is_some_and(|details| details.is_held)
    }
}

impl Transition<'_> {
    /// Ends the hold on a change's targets, and enforces those that have drifted meanwhile.
    pub(super) fn release_targets(&mut self, id: ChangeId) {
        let held = self.state.details_of(id).filter(|(_, details)| details.is_held);
        let held: Vec<Setting> = held.map(|(setting, _)| setting.clone()).collect();
        for setting in &held {
            self.edit_details(id, setting, |details| details.is_held = false);
        }
        for node in held.iter().map(|setting| &setting.node).collect::<BTreeSet<&NodeKey>>() {
            self.affected.add_settings_of(node);
            self.compare_with_wanted(node);
        }
    }
}
