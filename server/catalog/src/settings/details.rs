//! The details of a node's configuration reports, from feature level 2 on.
//!
//! A canonical value replaces the desired value, so drift, enforcement and rollback all compare the node's own
//! spelling. The change keeps the value as it was requested.

use unum_proto::model::{ChangeId, ConfigOutcome, ConfigValue};
use unum_proto::stored::{ReportDetails, TargetDetails};

use super::records::{ConfigRecord, ConfigRecordKey, ConfigSpan, Desired, Setting};
use super::rows::config_row;
use crate::encoding::record_map::{RecordMap, encode_as, read_as_map};
use crate::encoding::records::{Records, ensure};
use crate::replay::{HeldTypeValues, index_type_value};
use crate::transition::Transition;
use crate::{Hashed, State};

/// Extra fields for the targets of changes: a warning, override flags and, at level 4, type values.
#[derive(Debug, Clone, Default)]
pub(crate) struct Details {
    records: RecordMap<b'g', (ChangeId, Setting), TargetDetails>,
    held_type_values: HeldTypeValues,
}

read_as_map!(Details, records, (ChangeId, Setting), Hashed<TargetDetails>);

impl Details {
    /// At level 4, the values of node types.
    pub(crate) fn held_type_values(&self) -> &HeldTypeValues {
        &self.held_type_values
    }

    fn put(&mut self, key: (ChangeId, Setting), details: TargetDetails) {
        index_type_value(&mut self.held_type_values, key.0, &key.1, &details);
        self.records.put(key, (details != TargetDetails::default()).then_some(details));
    }
}

impl Records for Details {
    encode_as!(records);

    fn restore(&mut self, _: u8, name: &[u8], value: &[u8]) -> Result<(), String> {
        let (key, record) = self.records.decode_new(name, value)?;
        self.put(key, record);
        Ok(())
    }

    fn check_invariants(&self, state: &State, rebuilt: &State) -> Result<(), String> {
        ensure(
            self.held_type_values.keys().eq(rebuilt.target_details.held_type_values.keys()),
            "held type values match their records",
        )?;
        ensure(self.keys().all(|(id, setting)| state.target(*id, setting).is_some()), "details have a target")
    }
}

impl State {
    /// The details of one target of a change, if it has any.
    pub fn target_details(&self, change: ChangeId, setting: &Setting) -> Option<&TargetDetails> {
        self.target_details.get(&(change, setting.clone())).map(|details| details.value())
    }

    /// The targets of a change that have details.
    pub(super) fn details_of(&self, change: ChangeId) -> impl Iterator<Item = (&Setting, &TargetDetails)> {
        let first = self.config.targets.get(&change).and_then(|targets| targets.keys().next());
        let from_first = first.into_iter().flat_map(move |first| self.target_details.range((change, first.clone())..));
        let own = from_first.take_while(move |((id, _), _)| *id == change);
        own.map(|((_, setting), details)| (setting, details.value()))
    }

    /// Whether applying `change` made the node create a persistent override for a setting that had none.
    pub(super) fn added_override(&self, change: ChangeId, setting: &Setting) -> bool {
        self.target_details(change, setting).is_some_and(|details| details.added_override)
    }
}

impl Transition<'_> {
    /// Replaces the details of a target. Default details have no record.
    pub(crate) fn put_details(&mut self, change: ChangeId, setting: &Setting, details: TargetDetails) {
        let type_value = self.state.target_details(change, setting).and_then(|before| before.type_value.as_ref());
        if type_value != details.type_value.as_ref() {
            self.affected.types.insert(setting.node.node_type.clone());
        }
        self.state.target_details.put((change, setting.clone()), details);
    }

    /// Changes some of the details of a target.
    pub(crate) fn edit_details(&mut self, change: ChangeId, setting: &Setting, edit: impl FnOnce(&mut TargetDetails)) {
        let mut details = self.state.target_details(change, setting).cloned().unwrap_or_default();
        edit(&mut details);
        self.put_details(change, setting, details);
    }

    pub(crate) fn record_details(
        &mut self,
        change: ChangeId,
        setting: &Setting,
        outcome: &ConfigOutcome,
        ReportDetails { canonical, warning, added_override, is_verified, .. }: ReportDetails,
    ) {
        let before = self.state.target_details(change, setting).cloned().unwrap_or_default();
        // Keep the flag once it is set, because a retry finds the override already present and does not report adding
        // it.
        let added_override = added_override || before.added_override;
        let is_set = matches!(outcome, ConfigOutcome::Applied | ConfigOutcome::NeedsRestart);
        // Enforcing a rollback's value later must set that value, and not restore the record again.
        let is_undo = before.is_undo && !is_set;
        // An enforced value is canonical already. The node's record may have had another value.
        let canonical = canonical.filter(|_| is_set && !before.is_enforced);
        let server_started_at_us = self.state.start_to_watch(setting, outcome, warning.as_deref());
        let details = TargetDetails {
            warning,
            added_override,
            is_verified,
            is_undo,
            server_started_at_us,
            delay: None,
            ..before
        };
        self.put_details(change, setting, details);
        if let Some(canonical) = canonical {
            self.canonicalize(change, setting, &canonical);
        }
    }

    /// Replaces the desired value that `change` set with `canonical`, the form in which the node publishes that value.
    pub(super) fn canonicalize(&mut self, change: ChangeId, setting: &Setting, canonical: &str) {
        let value = ConfigValue::from(canonical);
        let only_confirms = self.state.target_details(change, setting).is_some_and(|details| details.only_confirms);
        let desired = self.state.desired_value(setting);
        let Some(desired) = desired.filter(|desired| desired.change == change && !only_confirms) else {
            return;
        };
        // Skip secrets: the desired value must stay encrypted, and the published value is masked, so the two are never
        // compared.
        let is_secret = desired.value.plain().is_none()
            || config_row(self.state, &setting.node, &setting.key).is_none_or(|row| row.secret);
        if is_secret || desired.value == value || value.plain().is_none() {
            return;
        }
        let (revision, Setting { node, key }) = (desired.revision, setting);
        let is_published = config_row(self.state, node, key).is_some_and(|row| row.has(&value) == Some(true));
        let desired = Desired { value, change, revision };
        self.put_config(ConfigRecordKey::Desired(setting.clone()), Some(ConfigRecord::Desired(desired)));
        // If the node published the canonical value before reporting it, the history recorded an external edit.
        // Attribute that edit to this change.
        if let Some((from, span)) = self.state.config.last_span(node, key)
            && is_published
            && span.until > revision
        {
            let span = ConfigSpan { ended_by: Some(change), ..ConfigSpan::clone(span) };
            self.put_config(ConfigRecordKey::Span(setting.clone(), from), Some(ConfigRecord::Span(span)));
        }
    }
}
