//! Erases past setting values for `PURGE HISTORY OF cluster_config`, from feature level 3 on. Part of the data format.
//!
//! The records stay, because `IF REVISION`, change keys and enforcement depend on them. Desired values, the current
//! values of node types and changes in progress are not in the past, and are left alone.

use unum_proto::model::{ChangeId, MASK};
use unum_proto::stored::{TargetDetails, TypeValueState};

use super::records::{ConfigChange, ConfigRecord, ConfigRecordKey, ConfigSpan, Setting, Target, TargetState};
use super::type_values::TypeKey;
use crate::transition::Transition;

/// The placeholder for purged text that may have contained a setting's value.
const PURGED: &str = "(purged)";

impl Transition<'_> {
    pub(crate) fn purge_config(&mut self) {
        let config = self.state.config.clone();
        for (node, spans) in &config.spans {
            for ((key, from), span) in spans.iter().filter(|(_, span)| span.value.is_some()) {
                let span = ConfigSpan { value: Some(MASK.into()), ..ConfigSpan::clone(span) };
                self.put_config(ConfigRecordKey::Span(Setting::new(node, key), *from), Some(ConfigRecord::Span(span)));
            }
        }
        self.purge_type_values_at_level_4();
        self.purge_superseded_values();
        for (id, change) in &config.changes {
            let targets = || config.targets.get(id).into_iter().flatten();
            if targets().any(|(_, target)| target.state.is_open()) || self.state.active_rollout(*id).is_some() {
                continue;
            }
            let change = ConfigChange { statement: PURGED.into(), ..ConfigChange::clone(change) };
            self.put_config(ConfigRecordKey::Change(*id), Some(ConfigRecord::Change(change)));
            targets().for_each(|(setting, target)| self.purge_target(*id, setting, Target::clone(target)));
        }
    }

    fn purge_superseded_values(&mut self) {
        let before = self.state.clone();
        let is_superseded =
            |key: &TypeKey, id| before.released_for_type(key).next().is_some_and(|(newest, _)| newest > id);
        for ((key, id), value) in before.type_values.records.iter() {
            if value.state() != TypeValueState::Desired || is_superseded(key, *id) {
                self.put_type_value(key.clone(), *id, None);
            }
        }
        for (node, values) in before.config.desired.iter().filter(|(node, _)| before.follows_type(node)) {
            for (key, own) in values {
                let setting = Setting::new(node, key);
                if is_superseded(&setting.type_key(), own.change) && !before.is_desired(own.change, &setting) {
                    self.put_config(ConfigRecordKey::Desired(setting), None);
                }
            }
        }
    }

    fn purge_target(&mut self, id: ChangeId, setting: &Setting, mut target: Target) {
        // Mask the old value. A later rollback then treats that value as unknown and is rejected.
        (target.old, target.before) = (target.old.is_some().then(|| MASK.into()), None);
        if self.state.desired_value(setting).is_none_or(|desired| desired.change != id) {
            target.value = MASK.into();
        }
        if let TargetState::Decided(outcome) = &mut target.state {
            *outcome = outcome.clone().map_why(|_| PURGED.into());
        }
        self.put_config(ConfigRecordKey::Target(id, setting.clone()), Some(ConfigRecord::Target(target)));
        if let Some(details) = self.state.target_details(id, setting).cloned() {
            self.put_details(id, setting, TargetDetails { warning: None, delay: None, ..details });
        }
    }
}
