//! The details of a node's configuration reports, from feature level 2 on.
//!
//! A canonical value replaces the desired value, so drift, enforcement and rollback all compare the node's own
//! spelling. The change keeps the value as it was requested.

use std::sync::Arc;

use unum_proto::model::{ChangeId, ConfigOutcome, ConfigValue};
use unum_proto::stored::{ReportDetails, TargetDetails};

use super::records::{ConfigRecord, ConfigRecordKey, ConfigSpan, Desired, Setting};
use super::rows::config_row;
use crate::apply::Transition;
use crate::{Hashed, State};

impl State {
    /// The details of one target of a change, if it has any.
    pub fn target_details(&self, change: ChangeId, setting: &Setting) -> Option<&TargetDetails> {
        self.target_details.get(&(change, setting.clone())).map(|details| details.value())
    }

    /// Whether the node persisted this target in a place that had no entry for the setting.
    pub(super) fn added_override(&self, change: ChangeId, setting: &Setting) -> bool {
        self.target_details(change, setting).is_some_and(|details| details.added_override)
    }
}

impl Transition<'_> {
    /// Replaces the details of a target. Default details have no record.
    pub(super) fn put_details(&mut self, change: ChangeId, setting: &Setting, details: TargetDetails) {
        let key = (change, setting.clone());
        let removed = self.state.target_details.remove(&key).map(|record| record.part());
        let record = (details != TargetDetails::default()).then(|| Hashed::target_details(&key, details));
        self.state.replaced(removed, record.as_ref().map(Hashed::part));
        self.state.target_details.extend(record.map(|record| (key, Arc::new(record))));
    }

    pub(super) fn record_details(
        &mut self,
        change: ChangeId,
        setting: &Setting,
        outcome: &ConfigOutcome,
        ReportDetails { canonical, warning, added_override }: ReportDetails,
    ) {
        let before = self.state.target_details(change, setting).cloned().unwrap_or_default();
        // A repeated attempt finds the override that an earlier one added.
        let added_override = added_override || before.added_override;
        self.put_details(change, setting, TargetDetails { warning, added_override, ..before });
        if let (Some(canonical), ConfigOutcome::Applied | ConfigOutcome::NeedsRestart) = (canonical, outcome) {
            self.canonicalize(change, setting, &canonical);
        }
    }

    /// Replaces the value that `change` made the desired one with the node's spelling of it.
    pub(super) fn canonicalize(&mut self, change: ChangeId, setting: &Setting, canonical: &str) {
        let value = ConfigValue::from(canonical);
        let Some(desired) = self.state.config.desired_of(setting).filter(|desired| desired.change == change) else {
            return;
        };
        // A secret must stay sealed, and its row shows nothing to compare it with.
        let is_secret = desired.value.plain().is_none()
            || config_row(self.state, &setting.node, &setting.key).is_none_or(|row| row.secret);
        if is_secret || desired.value == value || value.plain().is_none() {
            return;
        }
        let (revision, Setting { node, key }) = (desired.revision, setting);
        let is_published = config_row(self.state, node, key).is_some_and(|row| row.has(&value) == Some(true));
        let desired = Desired { value, change, revision };
        self.put_config(ConfigRecordKey::Desired(setting.clone()), Some(ConfigRecord::Desired(desired)));
        // The node published the value before it was known to be the desired one.
        if let Some((from, span)) = self.state.config.last_span(node, key)
            && is_published
            && span.until > revision
        {
            let span = ConfigSpan { ended_by: Some(change), ..ConfigSpan::clone(span) };
            self.put_config(ConfigRecordKey::Span(setting.clone(), from), Some(ConfigRecord::Span(span)));
        }
    }
}
