//! The values for a node that keeps its settings only in memory, and so needs all of them after each start.
//!
//! Such a node gets its own desired values at every feature level. From level 4 on it also gets those of its type, and
//! its report makes it a target of their change, so that rollbacks and `config_change_nodes` cover it. Nothing is pending
//! in the meantime, because a pending target would block `SET CONFIG` whenever a worker restarts.

use std::collections::BTreeMap;

use unum_proto::model::{ChangeId, ConfigOutcome, DesiredValue, NodeKey};

use crate::State;
use crate::settings::TARGETS_MAX;
use crate::settings::records::{ConfigRecord, ConfigRecordKey, Desired, Setting, Target, TargetState};
use crate::settings::rows::{config_row, config_rows};
use crate::transition::Transition;

/// The number of removed nodes' targets that are deleted at once. Finding them scans the change, so that happens only
/// once in this many new targets.
const PRUNED_TARGETS: usize = 1_000;

impl State {
    /// Every value that a node should be running with, including those that it has reported, ordered by change and key.
    pub(crate) fn current_values_at_level_4(&self, node: &NodeKey) -> Vec<DesiredValue> {
        let own = self.config.desired.get(node).into_iter().flatten();
        let mut current: BTreeMap<&str, Desired> =
            own.map(|(key, desired)| (key.as_str(), Desired::clone(desired))).collect();
        for key in config_rows(self, node).into_iter().flat_map(BTreeMap::into_keys) {
            current.extend(self.inherited(&Setting::new(node, key)).map(|desired| (key, desired)));
        }
        let value = |(key, Desired { value, change, .. }): (&str, Desired)| {
            let attempts = self.target(change, &Setting::new(node, key)).map_or(0, |target| target.attempts);
            DesiredValue { change, key: key.to_owned(), value, attempts }
        };
        let mut values: Vec<_> = current.into_iter().map(value).collect();
        values.sort_by_key(|value| value.change);
        values
    }

    /// The type's value for a node, if it is newer than the node's own.
    pub(crate) fn inherited(&self, setting: &Setting) -> Option<Desired> {
        let own = self.config.desired_of(setting).map(|own| own.change);
        self.inheritable(setting).next().filter(|of_type| Some(of_type.change) > own)
    }

    /// The type's values that apply to a node, newest first. They end at a secret that was not sealed for this node.
    fn inheritable<'a>(&'a self, setting: &'a Setting) -> impl Iterator<Item = Desired> {
        let values = self.type_values_of(&setting.node.node_type, &setting.key);
        values.filter(move |(change, _)| self.applies_to(*change, setting)).map_while(move |(change, of_type)| {
            let value = match of_type.value.plain() {
                Some(_) => &of_type.value,
                None => self.target(change, setting).map(|own| &own.value).filter(|own| own.plain().is_none())?,
            };
            Some(Desired { value: value.clone(), change, revision: change.into() })
        })
    }

    pub(super) fn applies_to(&self, change: ChangeId, setting: &Setting) -> bool {
        let Some(target) = self.target(change, setting) else { return self.is_released(change) };
        match target.state {
            // A canary keeps its value when it is replaced.
            TargetState::Decided(ConfigOutcome::Applied) => true,
            // A rejection is final, unless the node has been removed since.
            TargetState::Decided(ConfigOutcome::Rejected(_)) => {
                let since = self.config.since.get(&setting.node).map(|since| since.revision);
                target.reported_at < since && self.is_released(change)
            }
            // The guard would otherwise judge a replaced node that runs without the value.
            TargetState::Cancelled(_) => self.is_released(change) || self.is_in_started_stage(change, &setting.node),
            _ => self.is_released(change),
        }
    }
}

impl Transition<'_> {
    /// If a report concerns a value that the node inherits, makes the node a pending target, which the report decides.
    pub(crate) fn join_inherited_change(&mut self, change: ChangeId, setting: &Setting, attempt: u32) {
        let Some(Desired { value, .. }) = self.state.inherited(setting).filter(|of_type| of_type.change == change)
        else {
            return;
        };
        let Some(row) = config_row(self.state, &setting.node, &setting.key) else { return };
        let target = self.state.target(change, setting).cloned().unwrap_or_else(|| {
            // A rollback restores what the node would run with had the change never been made.
            let new = self.new_target(setting, &row, value.clone());
            let earlier = self.state.inheritable(setting).nth(1);
            let before = new.before.iter().chain(&earlier).max_by_key(|desired| desired.change).cloned();
            // The node may have published the inherited value before reporting it.
            let replaced = self.state.config.last_span(&setting.node, &setting.key);
            let replaced = replaced.filter(|_| row.has(&value) == Some(true)).and_then(|(_, span)| span.value.clone());
            let desired = before.as_ref().and_then(|before| before.value.plain()).map(str::to_owned);
            Target { old: desired.or(replaced).or_else(|| new.old.clone()), before, ..new }
        });
        if attempt <= target.attempts {
            return;
        }
        self.make_room_for_target(change, setting);
        self.set_desired(change, setting, value.clone());
        let target = Target { value, state: TargetState::Pending, ..target };
        self.put_config(ConfigRecordKey::Target(change, setting.clone()), Some(ConfigRecord::Target(target)));
    }

    /// Deletes targets of removed nodes from a large change. Workers with unique IDs would add targets without end.
    fn make_room_for_target(&mut self, change: ChangeId, new: &Setting) {
        let Some(targets) = self.state.config.targets.get(&change) else { return };
        let is_due = targets.len() >= TARGETS_MAX && targets.len().is_multiple_of(PRUNED_TARGETS);
        if !is_due || targets.contains_key(new) {
            return;
        }
        let is_spare = |setting: &&Setting| {
            !self.state.is_there(&setting.node) && self.state.target_details(change, setting).is_none()
        };
        let spare: Vec<Setting> = targets.keys().filter(is_spare).take(PRUNED_TARGETS).cloned().collect();
        // After deleting fewer, the next search would come sooner.
        if spare.len() == PRUNED_TARGETS {
            spare.into_iter().for_each(|setting| self.put_config(ConfigRecordKey::Target(change, setting), None));
        }
    }
}
