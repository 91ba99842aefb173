//! Values that a rollout has not confirmed yet, from feature level 4 on. Part of the data format.
//!
//! A value is unconfirmed until the stage that sent it ends. A node that loses contact with the cluster meanwhile
//! reverts the value, and reports that when it is back.

use unum_proto::model::{ChangeId, ConfigOutcome, NodeKey};
use unum_proto::stored::{Rollout, RolloutState};

use super::records::{ConfigRecord, ConfigRecordKey, Desired, Setting, Target, TargetState};
use crate::State;
use crate::transition::Transition;

impl State {
    /// The changes whose current stage has sent a value to a node, in ascending order.
    pub fn unconfirmed_changes(&self, node: &NodeKey) -> Vec<ChangeId> {
        let desired = self.config.desired.get(node).into_iter().flat_map(|desired| desired.values());
        let mut changes: Vec<_> = desired.filter(|one| self.is_unconfirmed(one)).map(|one| one.change).collect();
        changes.sort_unstable();
        changes.dedup();
        changes
    }

    fn is_unconfirmed(&self, desired: &Desired) -> bool {
        let start = |rollout: &Rollout| rollout.stages[rollout.stage as usize].started_revision;
        self.active_rollout(desired.change).and_then(start).is_some_and(|start| desired.revision >= start)
    }
}

impl Transition<'_> {
    /// Notifies the nodes of a rollout's current stage, which is about to end.
    pub(super) fn notify_unconfirmed(&mut self, id: ChangeId) {
        let state = &*self.state;
        for setting in state.config.targets.get(&id).into_iter().flat_map(|targets| targets.keys()) {
            if state.config.desired_of(setting).is_some_and(|desired| state.is_unconfirmed(desired)) {
                self.affected.add_settings_of(&setting.node);
            }
        }
    }

    /// Records that a node has reverted a value, or has failed to. Returns whether the report was current.
    pub(super) fn record_revert(
        &mut self,
        id: ChangeId,
        setting: Setting,
        outcome: ConfigOutcome,
        attempt: u32,
    ) -> bool {
        let Some(target) = self.awaiting(id, &setting, attempt) else { return false };
        let target = Target { attempts: attempt, ..target };
        let why = match outcome {
            ConfigOutcome::Rejected(why) => why,
            ConfigOutcome::Failed(_) => {
                self.decide(id, setting, target, outcome);
                return true;
            }
            ConfigOutcome::Applied | ConfigOutcome::NeedsRestart => return false,
        };
        let is_unconfirmed = self.state.config.desired_of(&setting).is_some_and(|one| self.state.is_unconfirmed(one));
        let is_wanted = self.state.active_rollout(id).is_some()
            || self.state.rollout(id).is_some_and(|rollout| rollout.state() == RolloutState::Completed);
        if is_unconfirmed {
            self.pause_after_revert(id, &setting.node);
        }
        // A setting has at most one open target.
        if !is_wanted || self.state.config.open.get(&setting).is_some_and(|other| *other != id) {
            self.cancel_target(id, setting, target, &why);
            return true;
        }
        if is_unconfirmed {
            self.restore_desired(id, &setting, &target);
            self.edit_details(id, &setting, |details| details.delay = Some(why));
        }
        let state = if is_unconfirmed { TargetState::Waiting } else { TargetState::Pending };
        let target =
            Target { state, reported_at_us: Some(self.at_us), reported_at: Some(self.state.revision), ..target };
        self.put_config(ConfigRecordKey::Target(id, setting), Some(ConfigRecord::Target(target)));
        true
    }

    /// Names only the first node, because rewriting a large rollout for each of them would take quadratic time.
    fn pause_after_revert(&mut self, id: ChangeId, node: &NodeKey) {
        if let Some(rollout) = self.state.active_rollout(id).filter(|rollout| rollout.pause_reason.is_empty()).cloned()
        {
            let pause_reason = format!(
                "{node}: the node lost contact with Unum and undid the change; to try again, run RESUME CHANGE {id}"
            );
            self.put_rollout(id.into(), Some(Rollout { is_paused: true, pause_reason, ..rollout }));
        }
    }

    /// Sends the reverted values again. The bake then starts over, because it ran without them.
    pub(super) fn repeat_reverted(&mut self, id: ChangeId, rollout: &mut Rollout) {
        let waiting = self.targets_in(id, |state| *state == TargetState::Waiting);
        for (setting, target) in waiting.into_iter().filter(|(_, target)| target.attempts > 0) {
            self.edit_details(id, &setting, |details| details.delay = None);
            self.release_target(id, setting, target);
            rollout.set_state(RolloutState::Applying);
            rollout.reason.clear();
            rollout.stages[rollout.stage as usize].first_sample = None;
        }
    }
}
