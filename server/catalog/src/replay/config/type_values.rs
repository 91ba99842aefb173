//! Values that apply to a whole node type, at feature level 4. Part of the data format.
//!
//! Desired values belong to nodes and are deleted with them. A change that selects its nodes by type therefore also
//! records its values for the type, in the details of one target. Nodes that keep their settings in memory inherit them;
//! see `in_memory`.

use std::collections::{BTreeMap, BTreeSet};

use imbl::OrdMap;
use unum_proto::model::{ChangeId, ConfigValue, NodeName};
use unum_proto::stored::TargetDetails;

use crate::State;
use crate::change::Nodes;
use crate::settings::records::{Kind, Setting};
use crate::transition::Transition;

/// The type values of each setting that outlast the limit on changes: the current one, and the one that its rollback
/// restores.
const RETAINED_PER_SETTING: usize = 2;

/// Type values by node type, key and change.
pub(crate) type HeldTypeValues = OrdMap<(NodeName, String, ChangeId), TypeValue>;

#[derive(Debug, Clone)]
pub(crate) struct TypeValue {
    /// The target whose details record the value.
    pub(super) holder: Setting,
    pub(super) value: ConfigValue,
}

/// Updates the index of type values for a target's new details.
pub(crate) fn index_type_value(
    values: &mut HeldTypeValues,
    change: ChangeId,
    setting: &Setting,
    details: &TargetDetails,
) {
    let name = (setting.node.node_type.clone(), setting.key.clone(), change);
    if let Some(value) = &details.type_value {
        values.insert(name, TypeValue { holder: setting.clone(), value: value.as_str().into() });
    } else if values.get(&name).is_some_and(|known| known.holder == *setting) {
        values.remove(&name);
    }
}

impl State {
    /// The values of a key for a node type, newest first.
    pub(crate) fn type_values_of(
        &self,
        node_type: &NodeName,
        key: &str,
    ) -> impl Iterator<Item = (ChangeId, &TypeValue)> {
        let bound = |change: u64| (node_type.clone(), key.to_owned(), ChangeId::from(change));
        self.target_details
            .held_type_values()
            .range(bound(0)..=bound(u64::MAX))
            .rev()
            .map(|((_, _, change), value)| (*change, value))
    }

    /// The changes that made the newest `count` released values of each type and key.
    fn newest_type_changes(&self, count: usize) -> BTreeSet<ChangeId> {
        let settings: BTreeSet<_> =
            self.target_details.held_type_values().keys().map(|(node_type, key, _)| (node_type, key)).collect();
        let mut changes = BTreeSet::new();
        for (node_type, key) in settings {
            let ids = self.type_values_of(node_type, key).map(|(id, _)| id);
            changes.extend(ids.filter(|id| self.is_released(*id)).take(count));
        }
        changes
    }

    /// Whether a new node would inherit a value of this change.
    pub(crate) fn is_inherited(&self, id: ChangeId) -> bool {
        self.newest_type_changes(1).contains(&id)
    }

    /// The finished changes that are evicted last.
    pub(crate) fn retained_changes(&self) -> BTreeSet<ChangeId> {
        self.newest_type_changes(RETAINED_PER_SETTING)
    }

    /// The change and holder of each type value that satisfies `is_one`.
    pub(crate) fn type_values_where(&self, is_one: &dyn Fn(ChangeId, &Setting) -> bool) -> Vec<(ChangeId, Setting)> {
        let all = self.target_details.held_type_values().iter().map(|((_, _, change), value)| (*change, &value.holder));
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
    pub(super) fn undoes_type_values(&self, id: ChangeId) -> bool {
        let mut settings = self.config.targets.get(&id).into_iter().flat_map(|targets| targets.keys());
        settings.any(|setting| self.target_details(id, setting).is_some_and(|details| details.undoes_type_values))
    }
}

impl Transition<'_> {
    /// Notifies the types that have a value of a change. Its phase and stage decide which of their nodes inherit it.
    pub(crate) fn notify_inheritors_at_level_4(&mut self, id: ChangeId) {
        let own = self.state.target_details.held_type_values().keys().filter(|(_, _, change)| *change == id);
        self.affected.types.extend(own.map(|(node_type, _, _)| node_type.clone()));
    }

    /// Records the type values of a new change, and removes those of the change that it rolls back.
    pub(crate) fn record_type_values(&mut self, id: ChangeId, kind: Kind, mut is_for_types: bool) {
        if !self.state.apply_rules().has_type_values() {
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
    pub(crate) fn remove_type_value_if_rejected(&mut self, id: ChangeId, rejected: &Setting) {
        let Setting { node, key } = rejected;
        let of_type = self.state.target_details.held_type_values().get(&(node.node_type.clone(), key.clone(), id));
        if let Some(TypeValue { holder, .. }) = of_type.filter(|_| self.state.is_rejected_by_all(id, rejected)) {
            self.remove_type_values(vec![(id, holder.clone())]);
        }
    }

    pub(crate) fn remove_type_values(&mut self, values: Vec<(ChangeId, Setting)>) {
        for (change, holder) in values {
            let details = self.state.target_details(change, &holder).cloned().unwrap_or_default();
            self.put_details(change, &holder, TargetDetails { type_value: None, ..details });
        }
    }
}
