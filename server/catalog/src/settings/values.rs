//! The values that a node should run with, as a function of the desired values. Part of the data format.
//!
//! A setting's *candidates* are the node's own values and those of its type, newest first. The first is the *desired*
//! value. The first that the node's present process has not rejected is the *offered* one.

use std::collections::{BTreeMap, BTreeSet};

use unum_proto::model::{ChangeId, ConfigOutcome, ConfigValue, DesiredValue, NodeKey};
use unum_proto::stored::{RolloutState, TypeValueState};

use super::records::{Desired, Phase, Setting, Target, TargetState};
use super::rows::config_rows;
use crate::State;

impl State {
    /// Whether a node is part of a service: it shares its type's values instead of having copies of them.
    pub fn follows_type(&self, node: &NodeKey) -> bool {
        self.apply_rules().keeps_service_values() && self.has_settings_in_memory(node)
    }

    /// A setting's desired value. Databases and files have only their own.
    pub fn desired_value(&self, setting: &Setting) -> Option<Desired> {
        match self.follows_type(&setting.node) {
            true => self.rollback_request(setting).or_else(|| self.candidates(setting).next()),
            false => self.config.desired_of(setting).map(|own| Desired::clone(own)),
        }
    }

    /// The settings of a node that have a desired value, or whose type has one.
    pub fn desired_settings(&self, node: &NodeKey) -> Vec<Setting> {
        let own = self.config.desired.get(node).into_iter().flat_map(|own| own.keys());
        let mut keys: BTreeSet<&str> = own.map(String::as_str).collect();
        if self.follows_type(node) {
            keys.extend(self.desired_keys(&node.node_type));
        }
        keys.into_iter().map(|key| Setting::new(node, key)).collect()
    }

    /// Every value that a node with settings in memory should be running with, ordered by change and key.
    pub fn current_values(&self, node: &NodeKey) -> Vec<DesiredValue> {
        if !self.apply_rules().keeps_service_values() {
            return self.current_values_at_level_4(node);
        }
        let mut keys: BTreeSet<&str> = config_rows(self, node).into_iter().flat_map(BTreeMap::into_keys).collect();
        keys.extend(self.config.open_of(node).map(|(setting, _)| setting.key.as_str()));
        self.list(node, keys, &|setting| self.offered(setting))
    }

    /// The values with which a new process of a node starts. The node need not exist.
    pub fn initial_values(&self, node: &NodeKey, keys: BTreeSet<&str>) -> Vec<DesiredValue> {
        if !self.apply_rules().keeps_service_values() {
            return self.list(node, keys, &|setting| self.inherited(setting).or_else(|| self.desired_value(setting)));
        }
        self.list(node, keys, &|setting| self.candidates(setting).next())
    }

    /// The values for which a change awaits the node's report. Includes failed ones if `again` is set.
    pub fn requested_values(&self, node: &NodeKey, again: bool) -> Vec<DesiredValue> {
        if !self.follows_type(node) {
            return self.config.to_be_set(node, again);
        }
        let mut values = self.current_values(node);
        values.retain(|value| {
            self.target(value.change, &Setting::new(node, &value.key)).is_some_and(|target| target.is_requested(again))
        });
        values
    }

    /// The change that gave the node's type a secret that was not encrypted for this node.
    pub fn missing_secret(&self, setting: &Setting) -> Option<ChangeId> {
        let (change, value) = self.inherited_values(setting).next()?;
        let own = self.config.desired_of(setting).map(|own| own.change);
        (value.is_none() && Some(change) > own).then_some(change)
    }

    fn list(
        &self,
        node: &NodeKey,
        keys: BTreeSet<&str>,
        choose: &dyn Fn(&Setting) -> Option<Desired>,
    ) -> Vec<DesiredValue> {
        let value_of = |key| {
            let setting = Setting::new(node, key);
            let Desired { value, change, .. } = choose(&setting)?;
            let attempts = self.target(change, &setting).map_or(0, |target| target.attempts);
            Some(DesiredValue { change, key: setting.key, value, attempts })
        };
        let mut values: Vec<_> = keys.into_iter().filter_map(value_of).collect();
        values.sort_by_key(|value| value.change);
        values
    }

    pub(crate) fn offered(&self, setting: &Setting) -> Option<Desired> {
        self.rollback_request(setting).or_else(|| self.unrejected(setting).next())
    }

    /// The candidates without those that the present process has rejected, or that repeat such a value.
    pub(super) fn unrejected<'a>(&'a self, setting: &'a Setting) -> impl Iterator<Item = Desired> {
        let epoch = self.nodes.get(&setting.node).map(|node| node.epoch);
        let mut rejected = Vec::new();
        self.candidates(setting).filter(move |Desired { change, value, .. }| {
            let rejected_by = self.target_details(*change, setting).and_then(|details| details.rejected_by);
            if rejected_by.is_some() && rejected_by == epoch {
                rejected.push(value.clone());
            }
            !rejected.contains(value)
        })
    }

    pub(super) fn candidates<'a>(&'a self, setting: &'a Setting) -> impl Iterator<Item = Desired> {
        let mut own = self.own_values(setting).cloned().peekable();
        // A secret that the node lacks must not be replaced by an older one of its type.
        let mut inherited = self
            .inherited_values(setting)
            .map_while(|(change, value)| Some(Desired { value: value?, change, revision: change.into() }))
            .peekable();
        std::iter::from_fn(move || {
            let newest = own.peek().into_iter().chain(inherited.peek()).map(|desired| desired.change).max()?;
            let of_type = inherited.next_if(|desired| desired.change == newest);
            own.next_if(|desired| desired.change == newest).or(of_type)
        })
    }

    /// The node's own value, and then those that it replaced.
    pub(super) fn own_values<'a>(&'a self, setting: &'a Setting) -> impl Iterator<Item = &'a Desired> {
        std::iter::successors(self.config.desired_of(setting).map(AsRef::as_ref), |newer: &&Desired| {
            self.target(newer.change, setting)?.before.as_ref().filter(|before| before.change < newer.change)
        })
    }

    /// The type's values that are meant for a node, newest first. A secret that the node lacks is `None`.
    pub(super) fn inherited_values<'a>(
        &'a self,
        setting: &'a Setting,
    ) -> impl Iterator<Item = (ChangeId, Option<ConfigValue>)> {
        let values = self.desired_for_type(&setting.type_key());
        values.filter(|(change, _)| self.is_released(*change) || self.has_reached(*change, setting)).map(
            |(change, of_type)| {
                let sealed = || self.target(change, setting).map(|own| &own.value).filter(|own| own.plain().is_none());
                let secret = || sealed().cloned().or_else(|| self.sealed_for(&setting.node, of_type));
                (change, of_type.value.clone().map(ConfigValue::Plain).or_else(secret))
            },
        )
    }

    /// Whether a change is meant for all its nodes by now: it is past its canaries or stages, and was not cancelled.
    pub(crate) fn is_released(&self, id: ChangeId) -> bool {
        match self.rollout(id) {
            Some(rollout) => rollout.state() == RolloutState::Completed,
            None => self.config.changes.get(&id).is_some_and(|change| change.phase == Phase::Running),
        }
    }

    /// Whether a change has sent its value to a node, which then keeps it across removals.
    pub(super) fn has_reached(&self, change: ChangeId, setting: &Setting) -> bool {
        let Some(target) = self.target(change, setting) else { return false };
        let details = self.target_details(change, setting);
        let is_cancelled = self.config.changes.get(&change).is_none_or(|change| change.phase == Phase::Cancelled);
        match target.state {
            TargetState::Waiting => false,
            TargetState::Cancelled(_) => {
                (!is_cancelled && details.is_some_and(|details| details.is_interrupted))
                    || self.is_in_started_stage(change, &setting.node)
            }
            TargetState::Decided(ConfigOutcome::Rejected(_)) => {
                !is_cancelled || details.is_some_and(|details| details.is_established)
            }
            TargetState::Pending | TargetState::Decided(_) => true,
        }
    }

    pub(crate) fn is_in_started_stage(&self, change: ChangeId, node: &NodeKey) -> bool {
        let name = node.to_string();
        let mut stages = self.active_rollout(change).into_iter().flat_map(|rollout| &rollout.stages);
        stages.any(|stage| stage.started_at_us.is_some() && stage.nodes.contains(&name))
    }

    /// A rollback repeats the restored value until the node has reported, because nodes report only listed values.
    fn rollback_request(&self, setting: &Setting) -> Option<Desired> {
        let change = *self.config.open.get(setting)?;
        let is_request = self.target_details(change, setting)?.only_confirms;
        let target = self.target(change, setting).filter(|_| is_request)?;
        // Another value may have been released since, and the node must not pass through its default.
        let value = self.unrejected(setting).next().map_or_else(|| target.value.clone(), |current| current.value);
        Some(Desired { value, change, revision: change.into() })
    }

    /// The value of a target. One that its node has reported on may share that of the node's type.
    pub fn target_value(&self, change: ChangeId, setting: &Setting, target: &Target) -> ConfigValue {
        let shared = match target.value.plain() {
            Some("") => self.shared_value(change, setting),
            _ => None,
        };
        shared.map_or_else(|| target.value.clone(), |value| ConfigValue::Plain(value.to_owned()))
    }

    /// The value that a change has set for the type of a service's node.
    pub(super) fn shared_value(&self, change: ChangeId, setting: &Setting) -> Option<&str> {
        let of_type = self.type_value(&setting.type_key(), change)?;
        let is_shared = self.apply_rules().shares_long_values() && of_type.state() != TypeValueState::Undone;
        of_type.value.as_deref().filter(|_| is_shared)
    }

    /// One target of a change.
    pub fn target(&self, change: ChangeId, setting: &Setting) -> Option<&Target> {
        self.config.targets.get(&change)?.get(setting).map(|target| target.as_ref())
    }
}
