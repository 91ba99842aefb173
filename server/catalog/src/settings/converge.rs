//! Convergence of nodes to their desired configuration, tracked through their reports and pushes.

use std::collections::BTreeSet;
use std::sync::Arc;

use unum_proto::model::{ChangeId, ConfigOutcome, ConfigReport, DesiredValue, NodeKey};
use unum_proto::stored::ReportDetails;

use super::records::{ConfigRecord, ConfigRecordKey, ConfigSpan, Setting, Since, Target, TargetState};
use super::rows::{ConfigRow, config_row, parse};
use super::{Config, SPANS_PER_KEY_MAX};
use crate::replay::Database;
use crate::transition::Transition;
use crate::{Hashed, Snapshot, State, Table};

impl Config {
    /// A node's pending values, ordered by change. Includes failed ones if `again` is set.
    pub fn to_be_set(&self, node: &NodeKey, again: bool) -> Vec<DesiredValue> {
        let wanted = self.desired.get(node).into_iter().flatten().filter_map(|(key, desired)| {
            let target = self.targets.get(&desired.change)?.get(&Setting::new(node, key))?;
            target.is_requested(again).then(|| DesiredValue {
                change: desired.change,
                key: key.clone(),
                value: desired.value.clone(),
                attempts: target.attempts,
            })
        });
        let mut wanted: Vec<_> = wanted.collect();
        wanted.sort_by(|a, b| (a.change, &a.key).cmp(&(b.change, &b.key)));
        wanted
    }
}

impl State {
    /// Whether `change` has set the desired value of a setting.
    pub(crate) fn is_desired(&self, change: ChangeId, setting: &Setting) -> bool {
        self.desired_value(setting).is_some_and(|desired| desired.change == change)
    }

    /// Returns the targets whose state must be updated from the node's published settings: values that took effect
    /// after a restart or were undone by one, and enforced values that have drifted.
    pub(crate) fn decided_by_rows(&self, node: &NodeKey) -> Vec<(ChangeId, Setting, Target)> {
        let decided = |setting: Setting| {
            let desired = self.desired_value(&setting)?;
            let target = self.target(desired.change, &setting)?;
            let enforced =
                || self.is_enforced(desired.change, &setting) && !self.is_target_held(desired.change, &setting);
            let row = config_row(self, node, &setting.key);
            let has = row.as_ref().and_then(|row| row.has(&desired.value));
            // Ignore case for database settings. If a keyword value needs a restart, the database's own capitalization
            // of it is unknown until after the restart.
            let differs_in_case = || {
                let values = row.as_ref().and_then(|row| row.value).zip(desired.value.plain());
                values.is_some_and(|(own, wanted)| own.eq_ignore_ascii_case(wanted))
                    && Database::in_apply(self, node).is_some()
            };
            let state = match (&target.state, has) {
                (TargetState::Decided(ConfigOutcome::NeedsRestart), Some(has)) if has || differs_in_case() => {
                    TargetState::Decided(ConfigOutcome::Applied)
                }
                (TargetState::Decided(ConfigOutcome::Applied), Some(false)) if enforced() || self.manages(node) => {
                    TargetState::Pending
                }
                // Enforcement resumes once the node has a value again that it could not reapply.
                (TargetState::Decided(ConfigOutcome::Rejected(_)), Some(true))
                    if self.is_established(desired.change, &setting) && enforced() && !self.follows_type(node) =>
                {
                    TargetState::Decided(ConfigOutcome::Applied)
                }
                (_, None | Some(false)) => self.after_restart(desired.change, &setting, target, &desired.value)?.0,
                _ => return None,
            };
            Some((desired.change, setting, Target { state, ..target.clone() }))
        };
        self.desired_settings(node).into_iter().filter_map(decided).collect()
    }
}

impl Transition<'_> {
    /// Records a node's reports and returns how many were not duplicates. `details` is empty or has one per report.
    pub(crate) fn report_config(
        &mut self,
        node: &NodeKey,
        reports: Vec<ConfigReport>,
        details: Vec<ReportDetails>,
    ) -> u32 {
        let (mut new, mut details) = (0, details.into_iter());
        for ConfigReport { change, key, outcome, attempt } in reports {
            let details = details.next().unwrap_or_default();
            let setting = Setting { node: node.clone(), key };
            if details.is_deferred {
                new += u32::from(self.defer(change, setting, outcome, attempt));
                continue;
            }
            if details.is_reverted {
                new += u32::from(self.record_revert(change, setting, outcome, attempt));
                continue;
            }
            new += u32::from(match self.state.apply_rules().keeps_service_values() {
                true => self.record_outcome(change, setting, (outcome, attempt), details),
                false => self.record_outcome_at_level_4(change, setting, (outcome, attempt), details),
            });
        }
        new
    }

    /// Records why a node cannot apply a value yet, and returns whether the report was current. A target that has failed
    /// is pending again, because the node keeps trying.
    fn defer(&mut self, change: ChangeId, setting: Setting, outcome: ConfigOutcome, attempt: u32) -> bool {
        let (Some(target), ConfigOutcome::Failed(why)) = (self.awaiting(change, &setting, attempt), outcome) else {
            return false;
        };
        let reopens = matches!(target.state, TargetState::Decided(ConfigOutcome::Failed(_)))
            && !self.state.config.open.contains_key(&setting);
        if !reopens && target.state != TargetState::Pending {
            return false;
        }
        self.edit_details(change, &setting, |details| details.delay = Some(why));
        if reopens {
            let target = Target { state: TargetState::Pending, ..target };
            self.put_config(ConfigRecordKey::Target(change, setting), Some(ConfigRecord::Target(target)));
        }
        true
    }

    /// The target of a report, if its value is still desired and `attempt` is new.
    pub(super) fn awaiting(&self, change: ChangeId, setting: &Setting, attempt: u32) -> Option<Target> {
        let is_desired = self.state.is_desired(change, setting);
        self.state.target(change, setting).filter(|target| is_desired && attempt > target.attempts).cloned()
    }

    pub(crate) fn decide(&mut self, change: ChangeId, setting: Setting, target: Target, outcome: ConfigOutcome) {
        let state = TargetState::Decided(outcome);
        let target =
            Target { state, reported_at_us: Some(self.at_us), reported_at: Some(self.state.revision), ..target };
        self.put_config(ConfigRecordKey::Target(change, setting), Some(ConfigRecord::Target(target)));
    }

    /// Handles a pushed `config` table: records replaced values in the history and updates the node's targets.
    pub(crate) fn config_pushed(&mut self, node: &NodeKey, table: &Table, before: Option<&Arc<Hashed<Snapshot>>>) {
        let Some(after) = table.snapshots.get(node) else { return };
        if before.is_some_and(|before| before.has_rows_of(&after.rows)) {
            return self.compare_with_wanted(node);
        }
        if before.is_none() && !self.state.config.since.contains_key(node) {
            let since = Since { revision: self.state.revision, at_us: self.at_us };
            self.put_config(ConfigRecordKey::Since(node.clone()), Some(ConfigRecord::Since(since)));
            self.inherit_settings(node);
        }
        let rows = before.map(|before| parse(&table.schema, before.rows.refs())).unwrap_or_default();
        let now = parse(&table.schema, after.rows.refs());
        let value = |row: Option<&ConfigRow<'_>>| row.and_then(|row| row.value).map(str::to_owned);
        let keys: BTreeSet<&str> = rows.keys().chain(now.keys()).copied().collect();
        for key in keys {
            // A node inherits only the settings that it publishes.
            if rows.contains_key(key) != now.contains_key(key)
                && (self.state.type_values_of(&node.node_type, key).next().is_some()
                    || self.state.candidates(&Setting::new(node, key)).next().is_some())
            {
                self.affected.add_settings_of(node);
            }
            let (was, is) = (value(rows.get(key)), value(now.get(key)));
            // Values in a node's first push have no predecessor to record.
            if was != is && (before.is_some() || self.state.config.last_span(node, key).is_some()) {
                self.remember(Setting::new(node, key), was, now.get(key));
            }
        }
        self.declare_settings(node);
        self.config_changed();
        self.compare_with_wanted(node);
    }

    pub(super) fn config_changed(&mut self) {
        self.put_config(ConfigRecordKey::Version, Some(ConfigRecord::Version(self.state.revision)));
    }

    fn remember(&mut self, setting: Setting, was: Option<String>, is: Option<&ConfigRow<'_>>) {
        let Setting { node, key } = &setting;
        let since = self.state.config.since.get(node).map_or(self.state.revision, |since| since.revision);
        let from = self.state.config.last_span(node, key).map_or(since, |(_, span)| span.until);
        let wanted = self.state.desired_value(&setting);
        let ended_by = wanted.filter(|wanted| is.is_some_and(|is| is.has(&wanted.value) == Some(true)));
        let ended_by = ended_by.map(|wanted| wanted.change);
        let span = ConfigSpan { value: was, until: self.state.revision, until_us: self.at_us, ended_by };
        self.put_config(ConfigRecordKey::Span(setting.clone(), from), Some(ConfigRecord::Span(span)));
        self.forget_oldest(&setting);
    }

    fn forget_oldest(&mut self, setting: &Setting) {
        let Setting { node, key } = setting;
        let Some(spans) = self.state.config.spans.get(node) else { return };
        let mut of_key = spans.range((key.clone(), 0)..=(key.clone(), u64::MAX)).map(|((_, from), _)| *from);
        let oldest = of_key.next();
        if let Some(oldest) = oldest
            && of_key.count() >= SPANS_PER_KEY_MAX
        {
            self.put_config(ConfigRecordKey::Span(setting.clone(), oldest), None);
        }
    }

    /// Updates a node's targets by comparing its published values with the desired ones.
    pub(crate) fn compare_with_wanted(&mut self, node: &NodeKey) {
        for (change, setting, target) in self.state.decided_by_rows(node) {
            if target.state == TargetState::Decided(ConfigOutcome::Applied)
                && Database::in_apply(self.state, node).is_some()
                && let Some(value) =
                    config_row(self.state, node, &setting.key).and_then(|row| row.value.map(str::to_owned))
            {
                self.canonicalize(change, &setting, &value);
            }
            let known = self.state.target(change, &setting).zip(self.state.desired_value(&setting));
            let restarted =
                known.and_then(|(known, desired)| self.state.after_restart(change, &setting, known, &desired.value));
            if let Some((_, count)) = restarted {
                self.edit_details(change, &setting, |details| details.quick_restarts = count);
            }
            if target.state == TargetState::Pending && self.state.apply_rules().keeps_service_values() {
                self.edit_details(change, &setting, |details| details.is_established = true);
            }
            let target = Target { reported_at_us: Some(self.at_us), reported_at: Some(self.state.revision), ..target };
            self.put_config(ConfigRecordKey::Target(change, setting), Some(ConfigRecord::Target(target)));
        }
    }
}
