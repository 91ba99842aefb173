//! Converts the desired values to the records of feature level 5. Every node keeps its values.

use std::collections::BTreeSet;

use unum_proto::model::{ChangeId, ConfigOutcome, MASK};
use unum_proto::stored::{TypeValue, TypeValueState};

use crate::State;
use crate::settings::records::{ConfigRecord, ConfigRecordKey, Desired, Kind, Setting, Target, TargetState};
use crate::settings::rows::{config_row, default_of};
use crate::settings::type_values::common_values;
use crate::transition::Transition;

impl State {
    /// Whether a node's value only repeats what a change did to its type.
    fn is_copy(&self, setting: &Setting, desired: &Desired) -> bool {
        self.follows_type(&setting.node)
            && desired.value.plain().is_some()
            && self.type_value(&setting.type_key(), desired.change).is_some()
    }

    fn all_targets(&self, id: ChangeId) -> impl Iterator<Item = (&Setting, &Target)> {
        self.config.targets.get(&id).into_iter().flatten().map(|(setting, target)| (setting, target.as_ref()))
    }
}

impl Transition<'_> {
    /// Call this after raising the level.
    pub(crate) fn convert_config_to_level_5(&mut self) {
        let old = self.state.clone();
        self.name_newest_open_changes();
        for id in old.config.changes.keys() {
            self.convert_type_values(&old, *id);
        }
        self.remove_type_values(old.type_values_where(&|_, _| true));
        for id in old.config.targets.keys() {
            for (setting, target) in old.all_targets(*id) {
                self.convert_target(&old, *id, setting, target);
            }
        }
        for (node, values) in &old.config.desired {
            for (key, desired) in values {
                self.remove_copy(&Setting::new(node, key), desired);
            }
        }
        for node in old.config.since.keys() {
            self.declare_settings(node);
        }
        // A service without nodes has only the keys of its values.
        for value in old.target_details.held_type_values().values() {
            if !self.state.declarations.contains_key(&value.holder.node.node_type) {
                self.declare_settings(&value.holder.node);
            }
        }
    }

    fn convert_type_values(&mut self, old: &State, id: ChangeId) {
        let change = &old.config.changes[&id];
        if let Kind::Rollback { of } = change.kind
            && old.undoes_type_values(id)
        {
            for (key, value) in common_values(old.all_targets(of)) {
                let is_purged = value.value.as_deref() == Some(MASK);
                let of_rollback = if is_purged { TypeValueState::Withdrawn } else { TypeValueState::Undone };
                for (change, state) in [(of, TypeValueState::Withdrawn), (id, of_rollback)] {
                    let value = TypeValue { state: state.into(), is_enforced: old.enforces(of), ..value.clone() };
                    self.put_type_value(key.clone(), change, Some(value));
                }
            }
        }
        let applied = old.all_targets(id).filter(|(_, target)| target.is_applied());
        let accepted: BTreeSet<_> = applied.map(|(setting, _)| (&setting.node.node_type, &setting.key)).collect();
        for ((node_type, key, _), held) in
            old.target_details.held_type_values().iter().filter(|((.., change), _)| *change == id)
        {
            let value = TypeValue {
                value: held.value.plain().map(str::to_owned),
                is_enforced: old.is_enforced(id, &held.holder),
                is_secret: old.target(id, &held.holder).is_some_and(|target| target.secret),
                is_accepted: accepted.contains(&(node_type, key)),
                ..TypeValue::default()
            };
            self.add_type_value(held.holder.type_key(), id, value);
        }
    }

    /// The targets of earlier changes must have been converted.
    fn convert_target(&mut self, old: &State, id: ChangeId, setting: &Setting, target: &Target) {
        match target.state {
            TargetState::Decided(ConfigOutcome::Rejected(_)) if !old.applies_to(id, setting) => {
                let epoch = old.nodes.get(&setting.node).map(|node| node.epoch);
                self.edit_details(id, setting, |details| details.rejected_by = epoch);
            }
            TargetState::Pending if target.attempts > 0 && old.is_enforced(id, setting) => {
                self.edit_details(id, setting, |details| details.is_established = true);
            }
            // Level 4 kept no desired value where it already ran.
            TargetState::Decided(ConfigOutcome::Applied) if target.attempts == 0 => {
                self.enforce_skipped(id, setting, target)
            }
            _ => {}
        }
        if let Some(copy) = target.before.as_ref().filter(|before| self.state.is_copy(setting, before)) {
            let before = self.state.target(copy.change, setting).and_then(|earlier| earlier.before.clone());
            let target = Target { before, ..target.clone() };
            self.put_config(ConfigRecordKey::Target(id, setting.clone()), Some(ConfigRecord::Target(target)));
        }
    }

    /// Enforces a type's value on a database or file that still runs with it. One that was edited since keeps its value.
    fn enforce_skipped(&mut self, id: ChangeId, setting: &Setting, target: &Target) {
        let newest = self.state.released_for_type(&setting.type_key()).next();
        if newest.is_some_and(|(change, value)| change == id && value.is_enforced)
            && self.state.config.desired_of(setting).is_none_or(|own| own.change < id)
            && config_row(self.state, &setting.node, &setting.key)
                .is_some_and(|row| row.has(&target.value) == Some(true))
        {
            self.set_desired(id, setting, target.value.clone());
        }
    }

    /// Replaces a copy by the node's own earlier value, unless that would change what the node runs with.
    fn remove_copy(&mut self, setting: &Setting, copy: &Desired) {
        if !self.state.is_copy(setting, copy) {
            return;
        }
        let running = |state: &State| {
            let value = state.offered(setting).map(|offered| String::from(offered.value));
            value.or_else(|| default_of(state, setting).map(str::to_owned))
        };
        let expected = running(self.state);
        let own = self.state.target(copy.change, setting).and_then(|target| target.before.clone());
        self.put_config(ConfigRecordKey::Desired(setting.clone()), own.map(ConfigRecord::Desired));
        if running(self.state) != expected {
            self.put_config(ConfigRecordKey::Desired(setting.clone()), Some(ConfigRecord::Desired(copy.clone())));
        } else if self.state.config.changes.get(&copy.change).is_some_and(|change| change.kind != Kind::Set) {
            self.edit_details(copy.change, setting, |details| details.only_confirms = true);
        }
    }
}
