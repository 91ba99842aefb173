//! Which records of changes are still needed, and the deletion of the others. Part of the data format.
//!
//! A target is the node's outcome for a value, so it stays while that value is desired, or a rollback would restore it.
//! A change stays with its last target and type value.

use unum_proto::model::{ChangeId, NodeKey};
use unum_proto::stored::TargetDetails;

use super::change::{ConfigRefusal, too_many_changes};
use super::records::{ConfigRecordKey, Setting, Target};
use super::{CHANGES_MAX, part_of};
use crate::State;
use crate::transition::Transition;

/// The value in effect, and the one that its rollback restores.
const VALUES_KEPT: usize = 2;

impl State {
    pub(super) fn check_open_changes(&self) -> Result<(), ConfigRefusal> {
        let open = || self.config.open.values().collect::<std::collections::BTreeSet<_>>().len();
        if self.config.changes.len() >= CHANGES_MAX && open() >= CHANGES_MAX { too_many_changes() } else { Ok(()) }
    }

    fn needs_target(&self, id: ChangeId, setting: &Setting, target: &Target) -> bool {
        let is_in_use = || {
            let mut values = self.candidates(setting).take(1).chain(self.unrejected(setting).take(VALUES_KEPT));
            values.any(|value| value.change == id)
                // Only the target shows that a canary's value, which may lie beneath others, is meant for it.
                || (!self.is_released(id) && self.may_be_inherited(id, setting))
                || self.own_values(setting).take(VALUES_KEPT).any(|value| value.change == id)
        };
        target.state.is_open()
            || self.active_rollout(id).is_some()
            || (self.nodes.contains_key(&setting.node) && is_in_use())
    }

    /// Whether a type's value is the node's newest, or would be after rejections and a rollback.
    fn may_be_inherited(&self, id: ChangeId, setting: &Setting) -> bool {
        let key = setting.type_key();
        let is_accepted = |change: &ChangeId| self.type_value(&key, *change).is_some_and(|value| value.is_accepted);
        let changes = || self.inherited_values(setting).map(|(change, _)| change);
        let newer = changes().take_while(|change| *change > id);
        newer.filter(is_accepted).nth(VALUES_KEPT - 1).is_none() && changes().find(|change| *change <= id) == Some(id)
    }

    fn needs_change(&self, id: ChangeId) -> bool {
        let has_type_value = self.type_keys_of(id).any(|key| {
            // The newer values may yet be rejected.
            let accepted = self.released_for_type(key).filter(|(_, value)| value.is_accepted).take(VALUES_KEPT);
            self.released_for_type(key).take(VALUES_KEPT).chain(accepted).any(|(change, _)| change == id)
        });
        let mut targets = self.config.targets.get(&id).into_iter().flatten();
        has_type_value
            || self.active_rollout(id).is_some()
            || targets.any(|(setting, target)| self.needs_target(id, setting, target))
    }

    fn spare_targets(&self, id: ChangeId) -> impl Iterator<Item = &Setting> {
        let targets = self.config.targets.get(&id).into_iter().flatten();
        targets.filter(move |(setting, target)| !self.needs_target(id, setting, target)).map(|(setting, _)| setting)
    }

    fn bytes_of(&self, key: &ConfigRecordKey) -> u64 {
        self.config.get(key).map_or(0, |record| part_of(key, &record).bytes)
    }

    pub(crate) fn is_prunable(&self, id: ChangeId) -> bool {
        self.spare_targets(id).next().is_some() || !self.needs_change(id)
    }

    /// The bytes that pruning a change would free.
    pub(crate) fn prunable_bytes(&self, id: ChangeId) -> u64 {
        let of_target = |setting: &Setting| {
            let details = self.target_details.get(&(id, setting.clone())).map_or(0, |details| details.part().bytes);
            self.bytes_of(&ConfigRecordKey::Target(id, setting.clone())) + details
        };
        let mut bytes = self.spare_targets(id).map(of_target).sum();
        if !self.needs_change(id) {
            bytes += self.bytes_of(&ConfigRecordKey::Change(id));
            bytes += self.rollouts.get(&u64::from(id)).map_or(0, |rollout| rollout.part().bytes);
        }
        bytes
    }

    pub(crate) fn own_value_bytes(&self, node: &NodeKey) -> u64 {
        let keys = self.config.desired.get(node).into_iter().flat_map(|own| own.keys());
        keys.map(|key| self.bytes_of(&ConfigRecordKey::Desired(Setting::new(node, key)))).sum()
    }
}

impl Transition<'_> {
    /// Keeps the number of changes at its limit, as far as they are not needed. The leader prunes what this bounded
    /// search misses.
    pub(super) fn evict_oldest_change(&mut self, new: ChangeId) {
        let changes = &self.state.config.changes;
        if changes.len() <= CHANGES_MAX {
            return;
        }
        let recent: Vec<ChangeId> = changes.range(..new).rev().take(CHANGES_MAX).map(|(id, _)| *id).collect();
        if let Some(oldest) = recent.into_iter().rfind(|id| !self.state.needs_change(*id)) {
            self.prune_change(oldest);
        }
    }

    /// Deletes the parts of a change that are no longer needed.
    pub(crate) fn prune_change(&mut self, id: ChangeId) {
        for setting in Vec::from_iter(self.state.spare_targets(id).cloned()) {
            self.delete_target(id, setting);
        }
        if !self.state.needs_change(id) {
            for key in Vec::from_iter(self.state.type_keys_of(id).cloned()) {
                self.put_type_value(key, id, None);
            }
            self.put_config(ConfigRecordKey::Change(id), None);
            self.put_rollout(id.into(), None);
        }
    }

    /// Deletes what has outlived a node's removal, as its tombstone is deleted.
    pub(crate) fn config_node_forgotten(&mut self, node: &NodeKey) {
        if !self.state.apply_rules().keeps_service_values() {
            return;
        }
        self.delete_own_values(node);
        let config = &self.state.config;
        let finished = config.targets.keys().filter(|id| self.state.active_rollout(**id).is_none());
        let targets = finished.flat_map(|id| config.targets_on(*id, node).map(|(setting, _)| (*id, setting.clone())));
        for (id, setting) in Vec::from_iter(targets) {
            self.delete_target(id, setting);
        }
    }

    pub(crate) fn delete_target(&mut self, id: ChangeId, setting: Setting) {
        self.put_details(id, &setting, TargetDetails::default());
        self.put_config(ConfigRecordKey::Target(id, setting), None);
    }
}
