//! Records what a process made of a value. Part of the data format.
//!
//! An outcome is stored in the change's target. It withdraws a desired value only if that is new, and nobody accepts it.

use std::sync::Arc;

use unum_proto::model::{ChangeId, ConfigOutcome};
use unum_proto::stored::{ReportDetails, TypeValue};

use super::records::{Setting, Target, TargetState};
use super::rows::{config_row, default_of};
use crate::State;
use crate::transition::Transition;

/// The target of a service's node keeps its own copy of a value up to this length.
const COPIED_BYTES_MAX: usize = 256;

impl State {
    /// Keeps a service's values from being stored once for each of its nodes. See [`State::target_value`].
    fn without_long_copies(&self, change: ChangeId, setting: &Setting, mut target: Target) -> Target {
        let Some(shared) = self.shared_value(change, setting).filter(|_| self.follows_type(&setting.node)) else {
            return target;
        };
        if shared.len() > COPIED_BYTES_MAX && target.value.plain() == Some(shared) {
            target.value = "".into();
        }
        target.old.take_if(|old| old.len() > COPIED_BYTES_MAX);
        target
    }

    /// Whether no target of a change may still accept the value that it gave to a setting's type.
    pub(crate) fn is_rejected_by_all(&self, id: ChangeId, rejected: &Setting) -> bool {
        let Some(targets) = self.config.targets.get(&id) else { return false };
        let keeps_value = |(other, target): (&Setting, &Arc<Target>)| {
            other.node.node_type == rejected.node.node_type
                && other.key == rejected.key
                && !matches!(target.state, TargetState::Decided(ConfigOutcome::Rejected(_)) | TargetState::Cancelled(_))
        };
        // Search outward. From one end, the search would be quadratic if the nodes reject in the order of their names.
        let mut before = targets.range(..rejected.clone());
        let mut after = targets.range(rejected.clone()..);
        loop {
            match [before.next_back(), after.next()] {
                [None, None] => return true,
                next if next.into_iter().flatten().any(keeps_value) => return false,
                _ => {}
            }
        }
    }

    pub(super) fn is_established(&self, change: ChangeId, setting: &Setting) -> bool {
        self.target_details(change, setting).is_some_and(|details| details.is_established)
    }
}

impl Transition<'_> {
    /// Returns whether the report was new.
    pub(super) fn record_outcome(
        &mut self,
        change: ChangeId,
        setting: Setting,
        (outcome, attempt): (ConfigOutcome, u32),
        details: ReportDetails,
    ) -> bool {
        self.end_overtaken_requests(change, &setting);
        let known = self.state.target(change, &setting);
        if attempt <= known.map_or(0, |target| target.attempts) {
            return false;
        }
        let requested = known.filter(|target| target.is_requested(true)).cloned();
        let is_new_value = requested.is_some() && !self.state.is_established(change, &setting);
        let Some(target) = requested.or_else(|| self.join_change(change, &setting)) else { return false };
        let is_set = matches!(outcome, ConfigOutcome::Applied | ConfigOutcome::NeedsRestart);
        let is_rejected = matches!(outcome, ConfigOutcome::Rejected(_));
        if is_set && target.is_applied() {
            return false;
        }
        if is_rejected && is_new_value {
            self.restore_desired(change, &setting, &target);
        }
        let epoch = self.state.nodes.get(&setting.node).map(|node| node.epoch);
        self.record_details(change, &setting, &outcome, details);
        self.edit_details(change, &setting, |details| {
            details.rejected_by = epoch.filter(|_| is_rejected);
            details.is_established = !is_new_value && !is_set;
        });
        let target = self.state.without_long_copies(change, &setting, target);
        self.decide(change, setting.clone(), Target { attempts: attempt, ..target }, outcome);

        let key = setting.type_key();
        if let Some(value) = self.state.type_value(&key, change).filter(|value| !value.is_accepted) {
            if is_set {
                // This changes no node's values, so it notifies none.
                let accepted = TypeValue { is_accepted: true, ..value.clone() };
                self.state.type_values.put((key, change), Some(accepted));
            } else if is_rejected && is_new_value && self.state.is_rejected_by_all(change, &setting) {
                self.withdraw_type_value(key, change);
            }
        }
        true
    }

    /// The target for a report on a value that a process was offered at its start, or instead of a rejected one.
    fn join_change(&mut self, change: ChangeId, setting: &Setting) -> Option<Target> {
        let state = &*self.state;
        let offered = state.offered(setting).filter(|offered| offered.change == change)?;
        let row =
            config_row(state, &setting.node, &setting.key).filter(|_| state.config.changes.contains_key(&change))?;
        let target = match state.target(change, setting) {
            Some(Target { state: TargetState::Decided(ConfigOutcome::NeedsRestart), .. }) => return None,
            Some(known) => known.clone(),
            None => {
                // A rollback restores what the node would run with had the change never been made.
                let previous = state.candidates(setting).find(|previous| previous.change < change);
                let replaced = state.config.last_span(&setting.node, &setting.key);
                let replaced = replaced.filter(|_| row.has(&offered.value) == Some(true));
                let old = previous.as_ref().and_then(|previous| previous.value.plain());
                let old = old.or_else(|| default_of(state, setting)).or_else(|| replaced?.1.value.as_deref());
                let old = old.or(row.value).map(str::to_owned);
                let new = self.new_target(setting, &row, offered.value.clone());
                let before = if state.follows_type(&setting.node) { new.before.clone() } else { previous };
                Target { old, before, state: TargetState::Pending, ..new }
            }
        };
        if state.config.desired_of(setting).is_none_or(|own| own.change < change) {
            self.set_desired(change, setting, offered.value);
        }
        Some(target)
    }

    /// Stops waiting for a node to apply an enforced value again. The value stays desired.
    pub(super) fn end_reapplication(&mut self, setting: &Setting) {
        for (id, target) in self.pending_targets(setting) {
            if self.state.is_established(id, setting) {
                self.decide(id, setting.clone(), target, ConfigOutcome::Applied);
            }
        }
    }

    /// Stops waiting for values that the node is no longer offered. It has inherited a newer one meanwhile, for example
    /// from a change that skipped it while it lacked the key.
    pub(super) fn end_overtaken_requests(&mut self, newer: ChangeId, setting: &Setting) {
        let is_overtaken = self.state.open_changes(setting).any(|id| id < newer)
            && self.state.offered(setting).is_some_and(|offered| offered.change == newer);
        if is_overtaken {
            self.end_reapplication(setting);
            for (id, target) in self.pending_targets(setting).into_iter().filter(|(id, _)| *id < newer) {
                self.cancel_target(id, setting.clone(), target, &format!("change {newer} replaced it"));
            }
        }
    }

    fn pending_targets(&self, setting: &Setting) -> Vec<(ChangeId, Target)> {
        let open =
            self.state.open_changes(setting).filter_map(|id| Some((id, self.state.target(id, setting)?.clone())));
        open.filter(|(_, target)| target.state == TargetState::Pending).collect()
    }
}
