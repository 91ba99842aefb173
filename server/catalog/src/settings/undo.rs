//! What a rollback restores besides a value, from feature level 4 on. Part of the data format.
//!
//! A transactional node keeps a record of its state before each change. The rollback's target asks it to restore that
//! record, and carries the former value only for a node that has none.

use unum_proto::model::config::IN_MEMORY_LABEL;
use unum_proto::model::{ChangeId, ConfigOutcome, MASK, NodeKey};
use unum_proto::stored::{TargetDetails, TypeValueState};

use super::records::{Desired, Kind, Setting, Target, TargetState};
use super::rows::{ConfigRow, config_row, setting_facts};
use crate::State;

impl State {
    /// Whether the node records, checks and undoes the changes of a setting itself.
    pub(super) fn is_transactional(&self, setting: &Setting) -> bool {
        self.apply_rules().has_transactional_settings()
            && setting_facts(self, setting).is_some_and(|facts| facts.is_transactional)
    }

    /// Whether a node declares that its settings return to their defaults at each start.
    pub(super) fn has_settings_in_memory(&self, node: &NodeKey) -> bool {
        self.nodes.get(node).is_some_and(|node| node.description.labels.contains_key(IN_MEMORY_LABEL))
    }

    /// Whether the value that a change set is reapplied when it drifts.
    pub(crate) fn is_enforced(&self, change: ChangeId, setting: &Setting) -> bool {
        self.config.changes.get(&change).is_some_and(|change| change.enforce)
            || self.target_details(change, setting).is_some_and(|details| details.is_enforced)
            || self
                .type_value(&setting.type_key(), change)
                .is_some_and(|of_type| of_type.is_enforced && of_type.state() == TypeValueState::Desired)
    }

    /// Whether a change enforces any of its values. A rollback enforces those that were enforced before.
    pub fn enforces(&self, change: ChangeId) -> bool {
        self.config.changes.get(&change).is_some_and(|change| change.enforce)
            || self.details_of(change).any(|(_, details)| details.is_enforced)
    }

    /// The change whose record a node must restore for a target of `rollback`, and whether the node has reported that
    /// the change had an effect.
    pub fn undone_by(&self, rollback: ChangeId, setting: &Setting) -> Option<(ChangeId, bool)> {
        let Kind::Rollback { of } = self.config.changes.get(&rollback)?.kind else { return None };
        let was_reported = self.target(of, setting).is_none_or(|target| {
            target.attempts > 0 && !matches!(target.state, TargetState::Decided(ConfigOutcome::Rejected(_)))
        });
        self.target_details(rollback, setting)?.is_undo.then_some((of, was_reported))
    }

    /// Whether a node may have applied a cancelled target without reporting it, and a rollback can still undo that.
    pub(super) fn is_in_doubt(&self, change: ChangeId, setting: &Setting, target: &Target) -> bool {
        self.target_details(change, setting).is_some_and(|details| details.was_pending)
            && target.restorable().is_some()
            && !self.is_superseded(change, setting, target)
    }

    /// Whether the node had published the desired value `before`, and somebody had replaced it by the time of `change`.
    pub(super) fn was_replaced(
        &self,
        change: ChangeId,
        setting: &Setting,
        before: &Desired,
        row: &ConfigRow<'_>,
    ) -> bool {
        let Setting { node, key } = setting;
        let (Some(spans), Some(value)) = (self.config.spans.get(node), before.value.plain()) else { return false };
        let mut of_key = spans.range((key.clone(), 0)..=(key.clone(), u64::MAX));
        // A setting in memory shows its default after each start, which is no edit.
        self.apply_rules().restores_exactly()
            && !self.has_settings_in_memory(node)
            && self.target(change, setting).is_some_and(|target| target.old.as_deref().is_some_and(|old| old != MASK))
            && of_key.any(|(_, span)| {
                (before.revision..u64::from(change)).contains(&span.until)
                    && span.value.as_deref().is_some_and(|past| row.data_type.same(past, value))
            })
    }

    /// The details of a new target that rolls back change `of`.
    pub(crate) fn rollback_details(&self, of: ChangeId, setting: &Setting, target: &Target) -> TargetDetails {
        let is_restored = |before: &Desired| match before.value.plain().zip(target.value.plain()) {
            Some((a, b)) => config_row(self, &setting.node, &setting.key).is_some_and(|row| row.data_type.same(a, b)),
            None => before.value == target.value,
        };
        let before = self.target(of, setting).and_then(|undone| undone.before.as_ref());
        TargetDetails {
            removes_override: self.added_override(of, setting),
            is_undo: target.state == TargetState::Pending && self.is_transactional(setting),
            is_enforced: self.apply_rules().restores_exactly()
                && before.is_some_and(|before| self.is_enforced(before.change, setting) && is_restored(before)),
            ..TargetDetails::default()
        }
    }
}
