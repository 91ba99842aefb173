//! Values that apply to a whole node type, from feature level 4 on. Part of the data format.
//!
//! Desired values belong to nodes and are deleted with them. A change that selects its nodes by type therefore also
//! records its values for the type, in the details of one target. Nodes that keep their settings in memory inherit them;
//! see `in_memory`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;
use unum_proto::model::{ChangeId, ConfigOutcome, ConfigValue, FeatureLevel, NodeName};
use unum_proto::stored::{RolloutState, TargetDetails};

use super::records::{Kind, Phase, Setting, Target, TargetState};
use crate::State;
use crate::apply::Transition;
use crate::change::Nodes;

/// The type values of each setting that outlast the limit on changes: the current one, and the one that its rollback
/// restores.
const RETAINED_PER_SETTING: usize = 2;

/// Type values by node type, key and change.
pub(crate) type TypeValues = OrdMap<(NodeName, String, ChangeId), TypeValue>;

#[derive(Debug, Clone)]
pub(crate) struct TypeValue {
    /// The target whose details record the value.
    pub(super) holder: Setting,
    pub(super) value: ConfigValue,
}

impl State {
    /// Updates the index of type values for a target's new details.
    pub(crate) fn index_type_value(&mut self, change: ChangeId, setting: &Setting, details: &TargetDetails) {
        let name = (setting.node.node_type.clone(), setting.key.clone(), change);
        if let Some(value) = &details.type_value {
            self.type_values.insert(name, TypeValue { holder: setting.clone(), value: value.as_str().into() });
        } else if self.type_values.get(&name).is_some_and(|known| known.holder == *setting) {
            self.type_values.remove(&name);
        }
    }

    /// The values of a key for a node type, newest first.
    pub(super) fn type_values_of(
        &self,
        node_type: &NodeName,
        key: &str,
    ) -> impl Iterator<Item = (ChangeId, &TypeValue)> {
        let bound = |change: u64| (node_type.clone(), key.to_owned(), ChangeId::from(change));
        self.type_values.range(bound(0)..=bound(u64::MAX)).rev().map(|((_, _, change), value)| (*change, value))
    }

    /// Whether a change is meant for all its nodes by now: it is past its canaries or stages, and was not cancelled.
    pub(super) fn is_released(&self, id: ChangeId) -> bool {
        match self.rollout(id) {
            Some(rollout) => rollout.state() == RolloutState::Completed,
            None => self.config.changes.get(&id).is_some_and(|change| change.phase == Phase::Running),
        }
    }

    /// The changes that made the newest `count` released values of each type and key.
    fn newest_type_changes(&self, count: usize) -> BTreeSet<ChangeId> {
        let settings: BTreeSet<_> = self.type_values.keys().map(|(node_type, key, _)| (node_type, key)).collect();
        let mut changes = BTreeSet::new();
        for (node_type, key) in settings {
            let ids = self.type_values_of(node_type, key).map(|(id, _)| id);
            changes.extend(ids.filter(|id| self.is_released(*id)).take(count));
        }
        changes
    }

    /// Whether a new node would inherit a value of this change.
    pub(super) fn is_inherited(&self, id: ChangeId) -> bool {
        self.newest_type_changes(1).contains(&id)
    }

    /// The finished changes that are evicted last.
    pub(super) fn retained_changes(&self) -> BTreeSet<ChangeId> {
        self.newest_type_changes(RETAINED_PER_SETTING)
    }

    /// The change and holder of each type value that satisfies `is_one`.
    pub(super) fn type_values_where(&self, is_one: &dyn Fn(ChangeId, &Setting) -> bool) -> Vec<(ChangeId, Setting)> {
        let all = self.type_values.iter().map(|((_, _, change), value)| (*change, &value.holder));
        all.filter(|(change, holder)| is_one(*change, holder))
            .map(|(change, holder)| (change, holder.clone()))
            .collect()
    }

    /// The type values that `RESET CONFIG` of `key` on `nodes` removes.
    pub(crate) fn type_values_reset_by(&self, nodes: &Nodes, key: &str) -> Vec<(ChangeId, Setting)> {
        let is_for_types = matches!(nodes, Nodes::All | Nodes::OfType(_));
        self.type_values_where(&|_, holder| is_for_types && holder.key == key && nodes.mean(&holder.node))
    }

    /// Whether a change is a rollback that removed type values.
    fn undoes_type_values(&self, id: ChangeId) -> bool {
        let mut settings = self.config.targets.get(&id).into_iter().flat_map(|targets| targets.keys());
        settings.any(|setting| self.target_details(id, setting).is_some_and(|details| details.undoes_type_values))
    }
}

impl Transition<'_> {
    /// Notifies the types that have a value of a change. Its phase and stage decide which of their nodes inherit it.
    pub(super) fn notify_inheritors(&mut self, id: ChangeId) {
        let own = self.state.type_values.keys().filter(|(_, _, change)| *change == id);
        self.affected.types.extend(own.map(|(node_type, _, _)| node_type.clone()));
    }

    /// Records the type values of a new change, and removes those of the change that it rolls back.
    pub(super) fn record_type_values(&mut self, id: ChangeId, kind: Kind, mut is_for_types: bool) {
        if self.state.level() < FeatureLevel::V4 {
            return;
        }
        let targets = self.state.config.targets.get(&id).cloned().unwrap_or_default();
        if let Kind::Rollback { of } = kind {
            let undone = self.state.type_values_where(&|change, _| change == of);
            if let Some(first) = targets.keys().next().filter(|_| !undone.is_empty()) {
                let details = self.state.target_details(id, first).cloned().unwrap_or_default();
                self.put_details(id, first, TargetDetails { undoes_type_values: true, ..details });
            }
            self.remove_type_values(undone);
            // The type's earlier value applies again. Only the rollback of a rollback has a value to bring back.
            is_for_types = self.state.undoes_type_values(of);
        }
        if !is_for_types {
            return;
        }
        let mut by_key: BTreeMap<_, Vec<(&Setting, &ConfigValue)>> = BTreeMap::new();
        for (setting, target) in &targets {
            by_key.entry((&setting.node.node_type, &setting.key)).or_default().push((setting, &target.value));
        }
        for values in by_key.into_values() {
            let (holder, value) = values[0];
            // A secret is sealed for each node, so two of its values never compare equal.
            if values.iter().all(|(_, other)| other.plain() == value.plain()) {
                let details = self.state.target_details(id, holder).cloned().unwrap_or_default();
                self.put_details(id, holder, TargetDetails { type_value: Some(value.clone().into()), ..details });
            }
        }
    }

    /// Removes the type value of a change once all its nodes have rejected it.
    pub(super) fn remove_type_value_if_rejected(&mut self, id: ChangeId, rejected: &Setting) {
        let Setting { node, key } = rejected;
        let of_type = self.state.type_values.get(&(node.node_type.clone(), key.clone(), id));
        let Some((TypeValue { holder, .. }, targets)) = of_type.zip(self.state.config.targets.get(&id)) else { return };
        let keeps_value = |(other, target): (&Setting, &Arc<Target>)| {
            other.node.node_type == node.node_type
                && other.key == *key
                && !matches!(target.state, TargetState::Decided(ConfigOutcome::Rejected(_)) | TargetState::Cancelled(_))
        };
        // Search outward. From one end, the search would be quadratic if the nodes reject in the order of their names.
        let (mut before, mut after) = (targets.range(..rejected.clone()), targets.range(rejected.clone()..));
        loop {
            match [before.next_back(), after.next()] {
                [None, None] => break,
                next if next.into_iter().flatten().any(keeps_value) => return,
                _ => {}
            }
        }
        let values = vec![(id, holder.clone())];
        self.remove_type_values(values);
    }

    pub(super) fn remove_type_values(&mut self, values: Vec<(ChangeId, Setting)>) {
        for (change, holder) in values {
            let details = self.state.target_details(change, &holder).cloned().unwrap_or_default();
            self.put_details(change, &holder, TargetDetails { type_value: None, ..details });
        }
    }
}
