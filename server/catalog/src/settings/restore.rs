//! The values that the rollback of a rollout restores. Unlike other rollbacks, it is never refused: it leaves out the
//! settings that somebody else has changed since. Part of the data format.

use std::collections::BTreeMap;

use unum_proto::model::{ChangeId, ConfigOutcome, ConfigValue, MASK};

use super::records::{Setting, Target, TargetState};
use super::rows::config_row;
use crate::State;
use crate::transition::Transition;

impl Target {
    /// Whether this target may have changed the node's setting. A pending target may have been applied but not yet
    /// reported.
    pub fn may_have_changed(&self) -> bool {
        match self.state {
            TargetState::Pending => true,
            TargetState::Waiting | TargetState::Decided(ConfigOutcome::Rejected(_)) => false,
            TargetState::Decided(_) | TargetState::Cancelled(_) => self.attempts > 0,
        }
    }

    /// The value that the node was running with or, for a secret, the previous desired value.
    pub(super) fn restorable(&self) -> Option<ConfigValue> {
        let old = self.old.as_deref().filter(|old| *old != MASK).map(ConfigValue::from);
        old.or_else(|| self.before.as_ref().map(|before| before.value.clone()))
    }
}

impl State {
    /// Whether a later change, or an edit outside Unum, has replaced the value that change `id` set.
    pub fn is_superseded(&self, id: ChangeId, setting: &Setting, target: &Target) -> bool {
        // A setting in memory can show its default after a start, which is no edit.
        if self.follows_type(&setting.node) {
            return self.desired_value(setting).is_none_or(|desired| desired.change != id);
        }
        let later = self.config.targets.range(id..).skip(1).filter_map(|(_, targets)| targets.get(setting));
        let is_void = |state: &TargetState| {
            matches!(state, TargetState::Cancelled(_) | TargetState::Decided(ConfigOutcome::Rejected(_)))
        };
        let desired = self.config.desired_of(setting);
        // A node that still publishes the old value may not have pushed the new one yet.
        let is_edited = config_row(self, &setting.node, &setting.key).is_some_and(|row| {
            row.has(desired.map_or(&target.value, |desired| &desired.value)) == Some(false)
                && row.value != target.old.as_deref()
        });
        later.into_iter().any(|later| !is_void(&later.state))
            || desired.is_some_and(|desired| desired.change > id)
            || (is_edited && target.state == TargetState::Decided(ConfigOutcome::Applied))
    }
}

impl Transition<'_> {
    /// Returns the values that a rollback of change `id` must restore. Call this before cancelling the change, because
    /// cancellation makes pending and waiting targets indistinguishable.
    pub(crate) fn values_to_restore(&self, id: ChangeId) -> Vec<(Setting, ConfigValue)> {
        let targets = self.state.config.targets.get(&id).into_iter().flatten();
        targets
            .filter(|(setting, _)| !self.state.follows_type(&setting.node))
            .filter(|(setting, target)| target.may_have_changed() && !self.state.is_superseded(id, setting, target))
            .filter_map(|(setting, target)| Some((setting.clone(), target.restorable()?)))
            .collect()
    }

    /// Builds the targets that restore `values`. All start as pending, even if they appear to be applied, because
    /// published values can lag behind the nodes.
    pub(crate) fn restoring_targets(&self, values: Vec<(Setting, ConfigValue)>) -> BTreeMap<Setting, Target> {
        let target = |(setting, value): (Setting, ConfigValue)| {
            let row = config_row(self.state, &setting.node, &setting.key)?;
            let target = Target { state: TargetState::Pending, ..self.new_target(&setting, &row, value) };
            Some((setting, target))
        };
        values.into_iter().filter_map(target).collect()
    }
}
