//! Rolls back a change. Part of the data format.
//!
//! A database or file is sent its former value, as a new desired one. For a service, the change's values are withdrawn
//! instead, so that the earlier ones or the defaults apply again. Its targets only confirm that.

use std::collections::BTreeMap;

use unum_proto::model::{ChangeId, ConfigValue, MASK};
use unum_proto::stored::{RolloutState, TargetDetails, TypeValue, TypeValueState};

use super::change::{ConfigRefusal, refused, set_by_later_change, unknown_former_value};
use super::records::{ConfigRecord, ConfigRecordKey, Desired, Setting, Target, TargetState};
use super::rows::{config_row, default_of};
use crate::transition::Transition;

#[derive(Clone, Copy)]
struct Rollback {
    id: ChangeId,
    of: ChangeId,
    /// Such a rollback is never refused. It leaves out what it cannot restore.
    ends_rollout: bool,
}

impl Transition<'_> {
    pub(super) fn roll_back(&mut self, id: ChangeId, of: ChangeId) -> Result<(), ConfigRefusal> {
        let rollback = Rollback { id, of, ends_rollout: self.state.active_rollout(of).is_some() };
        let was_released = self.state.is_released(of);
        let undone = self.targets_in(of, |_| true);
        let (of_services, others): (Vec<_>, Vec<_>) =
            undone.into_iter().partition(|(setting, _)| self.state.follows_type(&setting.node));
        let persisted = self.cancel_for_rollback(rollback)?;
        for (setting, target) in &others {
            let is_sent = persisted.get(setting).is_some_and(|new| new.state.is_open());
            // The value was desired where it already ran, or the node no longer has the setting.
            if !is_sent && (target.attempts == 0 || config_row(self.state, &setting.node, &setting.key).is_none()) {
                self.restore_desired(of, setting, target);
            }
        }
        for (setting, target) in persisted {
            let details = self.state.rollback_details(of, &setting, &target);
            self.put_details(id, &setting, details);
            if target.state == TargetState::Pending {
                self.set_desired(id, &setting, target.value.clone());
            }
            self.put_config(ConfigRecordKey::Target(id, setting), Some(ConfigRecord::Target(target)));
        }
        let mut has_effect = self.roll_back_type_values(rollback, was_released)?;
        for (setting, target) in of_services {
            has_effect |= self.state.is_desired(of, &setting);
            self.roll_back_service_node(rollback, setting, &target)?;
        }
        if !rollback.ends_rollout && !has_effect && !self.state.config.targets.contains_key(&id) {
            return refused(format!("change {of} has nothing to roll back"));
        }
        Ok(())
    }

    /// Cancels the change, and returns the targets that restore its databases and files.
    fn cancel_for_rollback(&mut self, rollback: Rollback) -> Result<BTreeMap<Setting, Target>, ConfigRefusal> {
        let Rollback { id, of, ends_rollout } = rollback;
        let values = ends_rollout.then(|| self.values_to_restore(of));
        self.cancel(of, &format!("change {id} rolled it back"))?;
        if let Some(values) = values {
            self.end_rollout(of, RolloutState::RolledBack, Some(id));
            return Ok(self.restoring_targets(values));
        }
        let mut targets = self.former_values(of)?;
        self.replace_pending(id, &mut targets);
        self.check(&targets)?;
        Ok(targets)
    }

    /// Returns whether any value was the newest of its key.
    fn roll_back_type_values(&mut self, rollback: Rollback, was_released: bool) -> Result<bool, ConfigRefusal> {
        let Rollback { id, of, .. } = rollback;
        let mut has_effect = false;
        for key in Vec::from_iter(self.state.type_keys_of(of).cloned()) {
            let Some(value) = self.state.type_value(&key, of).cloned() else { continue };
            let is_newest = self.state.released_for_type(&key).next().is_none_or(|(newest, _)| newest <= of);
            has_effect |= is_newest && value.state() != TypeValueState::Withdrawn;
            self.withdraw_type_value(key.clone(), of);
            match value.state() {
                TypeValueState::Undone if is_newest => self.add_type_value(key, id, value),
                TypeValueState::Desired if is_newest => {
                    let is_lost =
                        value.previous.is_some_and(|change| self.state.type_value(&key, change.into()).is_none());
                    if is_lost && was_released && self.state.declarations.contains_key(&key.0) {
                        return unknown_former_value(of, &key.1, &format!("type {}", key.0));
                    }
                    self.put_type_value(key, id, Some(TypeValue { state: TypeValueState::Undone.into(), ..value }));
                }
                _ => {}
            }
        }
        Ok(has_effect)
    }

    /// `undone` is the target as it was before the rollback.
    fn roll_back_service_node(
        &mut self,
        rollback: Rollback,
        setting: Setting,
        undone: &Target,
    ) -> Result<(), ConfigRefusal> {
        let Rollback { id, of, ends_rollout } = rollback;
        let was_reported = undone.attempts > 0 || matches!(undone.state, TargetState::Decided(_));
        let needs_target = config_row(self.state, &setting.node, &setting.key).is_some()
            && if ends_rollout { undone.may_have_changed() } else { was_reported };
        let newest = self.state.candidates(&setting).map(|desired| desired.change).find(|change| *change != id);
        let later = newest.filter(|change| *change > of);
        let before = self.state.config.desired_of(&setting).map(|own| Desired::clone(own));
        self.restore_desired(of, &setting, undone);
        if let Some(later) = later {
            return if needs_target && !ends_rollout { set_by_later_change(later, &setting) } else { Ok(()) };
        }
        let undoes_rollback = self.state.target_details(of, &setting).is_some_and(|details| details.only_confirms);
        if undoes_rollback && self.state.is_there(&setting.node) {
            self.put_config(
                ConfigRecordKey::Desired(setting.clone()),
                undone.before.clone().map(ConfigRecord::Desired),
            );
        }
        if !needs_target {
            return Ok(());
        }
        self.withdraw_request(&setting, &format!("change {id} replaced it"));
        // A node returns to its default once it is offered no value. A target cannot confirm a default that is masked.
        let has_default = undone.old.as_deref().is_some_and(|old| old != MASK);
        if self.state.apply_rules().rolls_back_to_masked_defaults()
            && !has_default
            && self.state.offered(&setting).is_none()
        {
            self.affected.add_settings_of(&setting.node);
            return self.state.check_not_open(&setting).or_else(|open| if ends_rollout { Ok(()) } else { Err(open) });
        }
        let mut target = match self.confirming_target(of, &setting, undone) {
            Ok(target) => Target { before, ..target },
            Err(_) if ends_rollout => return Ok(()),
            Err(refusal) => return Err(refusal),
        };
        if ends_rollout {
            target.state = TargetState::Pending;
        }
        let is_enforced = self.state.offered(&setting).is_some_and(|one| self.state.is_enforced(one.change, &setting));
        self.put_details(id, &setting, TargetDetails { only_confirms: true, is_enforced, ..TargetDetails::default() });
        self.put_config(ConfigRecordKey::Target(id, setting), Some(ConfigRecord::Target(target)));
        Ok(())
    }

    fn confirming_target(&self, of: ChangeId, setting: &Setting, undone: &Target) -> Result<Target, ConfigRefusal> {
        self.state.check_not_open(setting)?;
        // The old value is masked for a secret, and after a purge.
        let old = undone.old.as_deref().filter(|old| *old != MASK);
        let default = old.map(|old| ConfigValue::from(default_of(self.state, setting).unwrap_or(old)));
        let value = self.state.offered(setting).map(|offered| offered.value).or(default);
        match value.zip(config_row(self.state, &setting.node, &setting.key)) {
            Some((value, row)) => Ok(self.new_target(setting, &row, value)),
            None => unknown_former_value(of, &setting.key, &format!("node {}", setting.node)),
        }
    }
}
