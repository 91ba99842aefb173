//! Starting a change, its reports, and the statements that remove values.

use std::collections::BTreeSet;

use unum_proto::model::{ChangeId, ConfigOutcome};
use unum_proto::stored::{ReportDetails, RolloutState};

use crate::change::Nodes;
use crate::settings::CHANGES_MAX;
use crate::settings::change::{ConfigDone, ConfigIntent, ConfigProposal, ConfigRefusal, refused, too_many_changes};
use crate::settings::records::{ConfigChange, ConfigRecord, ConfigRecordKey, Kind, Setting, Target, TargetState};
use crate::transition::Transition;

impl Transition<'_> {
    pub(crate) fn begin_at_level_4(&mut self, proposal: ConfigProposal) -> Result<ConfigDone, ConfigRefusal> {
        let ConfigProposal { change_key, who, host, statement, wish } = proposal;
        let (id, is_for_types) = (ChangeId::from(self.state.revision), wish.is_for_types());
        let ends_rollout = matches!(wish, ConfigIntent::Rollback { of } if self.state.active_rollout(of).is_some());
        // Rolling back a rollout must never be rejected, so the rollback may exceed `CHANGES_MAX`.
        self.make_room().or_else(|full| if ends_rollout { Ok(()) } else { Err(full) })?;
        let (kind, canaries, enforce, mut targets) = match wish {
            ConfigIntent::Set { assignments, seen, canaries, if_revision, enforce } => {
                // In a large fleet, some node's settings are always changing. A selection by type does not depend on
                // their values.
                let has_moved = self.state.config.version != seen;
                if has_moved && !(is_for_types && self.state.apply_rules().has_type_values()) {
                    return Err(ConfigRefusal::Moved);
                }
                (Kind::Set, canaries, enforce, self.targets_of(assignments, if_revision, has_moved)?)
            }
            ConfigIntent::Rollback { of } if ends_rollout => {
                let values = self.values_to_restore(of);
                self.cancel(of, &format!("change {id} rolled it back"))?;
                self.end_rollout(of, RolloutState::RolledBack, Some(id));
                (Kind::Rollback { of }, None, false, self.restoring_targets(values))
            }
            ConfigIntent::Rollback { of } => {
                self.cancel(of, &format!("change {id} rolled it back"))?;
                let targets = self.former_values(of)?;
                if targets.is_empty() && !self.state.is_inherited(of) {
                    return refused(format!("change {of} has nothing to roll back"));
                }
                (Kind::Rollback { of }, None, false, targets)
            }
        };
        if !ends_rollout {
            self.check(&targets)?;
        }
        let phase = self.choose_canaries(&mut targets, canaries);
        let change = ConfigChange { change_key, who, host, at_us: self.at_us, statement, kind, phase, enforce };
        self.put_config(ConfigRecordKey::Change(id), Some(ConfigRecord::Change(change)));
        for (setting, target) in targets {
            if let Kind::Rollback { of } = kind {
                let details = self.state.rollback_details(of, &setting, &target);
                self.put_details(id, &setting, details);
            }
            if target.state == TargetState::Pending {
                self.set_desired(id, &setting, target.value.clone());
            }
            self.put_config(ConfigRecordKey::Target(id, setting), Some(ConfigRecord::Target(target)));
        }
        self.record_type_values(id, kind, is_for_types);
        Ok(ConfigDone { change: id, duplicate: false })
    }

    /// Evicts the oldest finished change if the limit is reached. Changes that new nodes inherit go last.
    fn make_room(&mut self) -> Result<(), ConfigRefusal> {
        if self.state.config.changes.len() < CHANGES_MAX {
            return Ok(());
        }
        let is_open = |id: &ChangeId| {
            self.state
                .config
                .targets
                .get(id)
                .is_some_and(|targets| targets.values().any(|target| target.state.is_open()))
                || self.state.active_rollout(*id).is_some()
        };
        let retained = self.state.retained_changes();
        let first = |skipped: &BTreeSet<ChangeId>| {
            self.state.config.changes.keys().copied().find(|id| !skipped.contains(id) && !is_open(id))
        };
        let Some(oldest) = first(&retained).or_else(|| first(&BTreeSet::new())) else {
            return too_many_changes();
        };
        let settings: Vec<Setting> =
            self.state.config.targets.get(&oldest).iter().flat_map(|targets| targets.keys().cloned()).collect();
        for setting in settings {
            self.delete_target(oldest, setting);
        }
        self.put_config(ConfigRecordKey::Change(oldest), None);
        self.put_rollout(oldest.into(), None);
        Ok(())
    }

    pub(crate) fn record_outcome_at_level_4(
        &mut self,
        change: ChangeId,
        setting: Setting,
        (outcome, attempt): (ConfigOutcome, u32),
        details: ReportDetails,
    ) -> bool {
        self.join_inherited_change(change, &setting, attempt);
        let known = self.state.config.targets.get(&change).and_then(|targets| targets.get(&setting));
        let Some(target) = known.map(|target| target.as_ref().clone()) else { return false };
        let expected = match &target.state {
            TargetState::Pending | TargetState::Decided(ConfigOutcome::Failed(_)) => attempt > target.attempts,
            // A restarted node no longer accepts a value that it once applied.
            TargetState::Decided(ConfigOutcome::Applied) => {
                self.state.apply_rules().reopens_applied_targets()
                    && attempt > target.attempts
                    && matches!(outcome, ConfigOutcome::Failed(_) | ConfigOutcome::Rejected(_))
                    && self.state.is_desired(change, &setting)
            }
            _ => false,
        };
        if !expected {
            return false;
        }
        let is_rejected = matches!(outcome, ConfigOutcome::Rejected(_));
        if is_rejected {
            self.restore_desired(change, &setting, &target);
        }
        self.record_details(change, &setting, &outcome, details);
        self.decide(change, setting.clone(), Target { attempts: attempt, ..target }, outcome);
        if is_rejected {
            self.remove_type_value_if_rejected(change, &setting);
        }
        true
    }

    pub(crate) fn forget_setting_at_level_4(&mut self, nodes: &Nodes, key: &str) -> Result<(), String> {
        let of_types = self.state.type_values_reset_by(nodes, key);
        self.forget_own_values(key, self.state.settings_reset_by(nodes, key), !of_types.is_empty())?;
        self.remove_type_values(of_types);
        Ok(())
    }

    pub(crate) fn purge_type_values_at_level_4(&mut self) {
        let state = &*self.state;
        let superseded = state.type_values_where(&|id, Setting { node, key }| {
            state.type_values_of(&node.node_type, key).any(|(newer, _)| newer > id && state.is_released(newer))
        });
        self.remove_type_values(superseded);
    }
}
