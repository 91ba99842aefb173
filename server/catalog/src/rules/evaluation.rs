//! The life cycle of findings.
//!
//! A row opens a pending finding, which fires once it has persisted for the rule's `FOR` time. It is resolved by two
//! consecutive clean evaluations. An error, a truncated result or stale data is not clean: the finding becomes unknown.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use unum_proto::stored::rule_step::Kind as Step;
use unum_proto::stored::{
    BuiltinAdditions, Finding, Rule, RuleDefinition, RuleResult, RuleRow, RuleStatus, Sample, UnsampledResults,
};

use super::{
    FLEET_OPEN_MAX, FLEET_RESOLVED_MAX, FLEET_ROWS_MAX, OPEN_MAX, OPEN_PER_RULE_MAX, RESOLVED_MAX, RULES_MAX,
    TEXT_BYTES_MAX, VALUE_BYTES_MAX, identity, incidents,
};
use crate::change::Changed;
use crate::transition::Transition;

/// The maximum total length of the table names in a rule result. Every finding from that result stores a copy of the
/// names.
const READS_BYTES_MAX: usize = 4096;

const OVERFLOW: &str = "some rows were left out because the cluster has reached the limit of 10000 open findings";
const RULE_OVERFLOW: &str = "some rows were left out because the rule has reached its limit of 2000 open findings";
const FLEET_OVERFLOW: &str = "some rows were left out because the rule or the cluster has too many open findings";

fn is_within_limits(result: &RuleResult, rows_max: usize) -> bool {
    let fits = |RuleRow { node_type, node_id, item, value, reference, incident }: &RuleRow| {
        [node_type, node_id, item, value, reference].iter().all(|text| text.len() <= VALUE_BYTES_MAX)
            && incident.as_ref().is_none_or(incidents::is_within_limits)
    };
    result.message.len() <= TEXT_BYTES_MAX
        && result.reads.iter().map(|table| table.len() + 1).sum::<usize>() <= READS_BYTES_MAX
        && result.rows.len() <= rows_max
        && result.rows.iter().all(fits)
}

/// Returns the finding `before`, updated for a sample at which its rule returned `row`.
fn observed(before: &Finding, row: &RuleRow, rule: &RuleDefinition, sample: &Sample, held_us: u64) -> Finding {
    let mut finding = Finding {
        row: Some(row.clone()),
        reads: rule.reads.clone(),
        last_sample_id: sample.id,
        last_seen_at_us: sample.at_us,
        is_unknown: false,
        cleared_at_us: None,
        ..before.clone()
    };
    if finding.fired_at_us.is_none() {
        finding.held_us = finding.held_us.saturating_add(held_us);
        if finding.held_us >= rule.for_s.saturating_mul(1_000_000) {
            (finding.fired_at_us, finding.sample_id, finding.revision) =
                (Some(sample.at_us), sample.id, sample.revision);
        }
    }
    finding
}

impl Transition<'_> {
    /// Applies a decision of the leader.
    pub(crate) fn step_rules(&mut self, step: Step) -> Result<Changed, String> {
        let (hash, counters) = (self.state.hash(), self.state.rules.counters());
        match step {
            Step::Install(_) if counters.has_installed_builtins => {}
            Step::Install(mut builtin) => {
                builtin.rules.retain(|definition| self.state.rules.rule(&definition.name).is_none());
                self.create_rules(builtin.rules, true)?;
                self.count(|counters| counters.has_installed_builtins = true);
            }
            Step::AddBuiltins(BuiltinAdditions { from_level, to_level, mut rules }) => {
                if from_level == self.state.rules.builtin_level().get() {
                    let revises = self.state.apply_rules().revises_builtin_rules();
                    let is_revised =
                        |name: &str| revises && self.state.rules.rule(name).is_some_and(|old| old.is_builtin);
                    let revised = Vec::from_iter(rules.extract_if(.., |definition| is_revised(&definition.name)));
                    rules.retain(|definition| self.state.rules.rule(&definition.name).is_none());
                    rules.truncate(RULES_MAX.saturating_sub(self.state.rules.rules.len()));
                    rules.extend(revised);
                    self.create_rules(rules, true)?;
                    self.count(|counters| (counters.has_installed_builtins, counters.builtin_level) = (true, to_level));
                }
            }
            Step::Results(results) => {
                if let Some(sample) = self.state.history.sample(results.sample_id).copied() {
                    results.results.into_iter().for_each(|result| self.record_result(&sample, result));
                }
            }
            Step::UnsampledResults(UnsampledResults { revision, at_us, results }) => {
                if revision < self.state.revision {
                    let interval_s = self.state.history.policy().interval_s;
                    let stand_in = Sample { id: 0, revision, at_us, interval_s, ..Sample::default() };
                    results.into_iter().for_each(|result| self.record_result(&stand_in, result));
                }
            }
            Step::Delivered(delivered) => self.record_delivery(delivered)?,
            Step::NotifiedThrough(resolution) => {
                if resolution > counters.notified_through && resolution <= counters.last_resolution {
                    self.count(|counters| counters.notified_through = resolution);
                }
            }
        }
        Ok(if self.state.hash() == hash { Changed::Nothing } else { Changed::Made })
    }

    fn record_result(&mut self, sample: &Sample, result: RuleResult) {
        let rules = self.state.rules.clone();
        let allows_unsampled = self.state.apply_rules().evaluates_without_samples();
        // A former leader's result, or one from before the rule changed, may be committed late.
        let is_later =
            |rule: &Rule| rule.evaluated_revision < sample.revision && (sample.id == 0 || rule.sample_id < sample.id);
        let is_current = |rule: &&Rule| rule.version == result.rule_version && !rule.is_disabled && is_later(rule);
        let Some(rule) = rules.rule(&result.rule).filter(is_current) else { return };
        if result.delta.as_ref().is_some_and(|delta| delta.base_revision != rule.evaluated_revision) {
            return;
        }
        let mut definition = rule.definition.clone().unwrap_or_default();
        let result = if is_within_limits(&result, self.state.rule_rows_max()) {
            result
        } else {
            let (status, message) = (RuleStatus::Error.into(), "the result exceeds the limits of a rule".to_owned());
            RuleResult { rule: result.rule, status, message, reads: definition.reads.clone(), ..RuleResult::default() }
        };
        definition.reads.clone_from(&result.reads);

        // Time without evaluations, such as an outage, counts for at most two intervals.
        let gap_us = if allows_unsampled {
            u64::try_from(sample.at_us.saturating_sub(rule.sampled_at_us)).unwrap_or(0)
        } else {
            sample.elapsed_us.saturating_sub(rule.elapsed_us)
        };
        let gap_us = gap_us.min(sample.interval_s.saturating_mul(2_000_000));
        let stale: BTreeSet<u64> = result.stale_findings.iter().copied().collect();
        let absent: Option<BTreeSet<_>> = result.delta.as_ref().map(|delta| delta.absent_findings.iter().collect());
        let is_unchanged = |id| absent.as_ref().is_some_and(|absent| !absent.contains(&id) && !stale.contains(&id));
        // If rows share an identity, the first one counts.
        let mut rows: BTreeMap<_, _> = result.rows.iter().rev().map(|row| (identity(row), row)).collect();
        for (id, finding) in rules.open_of(&result.rule) {
            let changed = finding.row.as_ref().and_then(|row| rows.remove(&identity(row)));
            if let Some(row) = changed.or(finding.row.as_ref().filter(|_| is_unchanged(id))) {
                let is_consecutive = if allows_unsampled {
                    finding.last_seen_at_us == rule.sampled_at_us
                } else {
                    finding.last_sample_id == rule.sample_id
                };
                let held_us = if is_consecutive { gap_us } else { 0 };
                self.put_observed(id, finding, observed(finding, row, &definition, sample, held_us));
            } else if result.status() != RuleStatus::Ok || stale.contains(&id) {
                self.put_finding(id, Some(Finding { is_unknown: true, cleared_at_us: None, ..finding.clone() }));
            } else if finding.fired_at_us.is_some() && finding.cleared_at_us.is_none() {
                let cleared_at_us = Some(sample.at_us);
                self.put_finding(id, Some(Finding { is_unknown: false, cleared_at_us, ..finding.clone() }));
            } else {
                self.close_finding(id, finding, sample.at_us);
            }
        }

        let (own, all) = (self.state.rules.open_of(&result.rule).count(), self.state.rules.open.len());
        let (room, overflow) = if self.state.apply_rules().holds_fleets_of_findings() {
            let shared = (2 * FLEET_ROWS_MAX).saturating_sub(own).min(FLEET_OPEN_MAX.saturating_sub(all));
            (OPEN_PER_RULE_MAX.saturating_sub(own).max(shared), FLEET_OVERFLOW)
        } else if allows_unsampled {
            (OPEN_PER_RULE_MAX.saturating_sub(own), RULE_OVERFLOW)
        } else {
            (OPEN_MAX.saturating_sub(all), OVERFLOW)
        };
        let (status, message) = if rows.len() > room {
            (RuleStatus::Truncated, overflow)
        } else {
            (result.status(), result.message.as_str())
        };
        let new = Finding {
            rule: result.rule.clone(),
            severity: definition.severity,
            started_at_us: sample.at_us,
            sample_id: sample.id,
            revision: sample.revision,
            ..Finding::default()
        };
        for row in rows.values().take(room) {
            let id = self.count(|counters| counters.last_finding += 1).last_finding;
            self.put_observed(id, &new, observed(&new, row, &definition, sample, 0));
        }
        let rule = Rule {
            definition: Some(definition),
            status: status.into(),
            message: message.to_owned(),
            sample_id: sample.id.max(rule.sample_id),
            evaluated_revision: if allows_unsampled { sample.revision } else { 0 },
            sampled_at_us: sample.at_us,
            elapsed_us: sample.elapsed_us,
            ..rule.clone()
        };
        self.put_rule(&result.rule, Some(rule));
    }

    /// Stores a finding. From level 3 on, a finding that has just fired gets the next firing sequence number. So does a
    /// revised incident, which destinations then receive again.
    fn put_observed(&mut self, id: u64, before: &Finding, mut finding: Finding) {
        let had_fired = before.fired_at_us.is_some();
        let is_revised = incidents::revise(&mut finding, had_fired);
        if is_revised
            || (self.state.apply_rules().numbers_first_firings() && !had_fired && finding.fired_at_us.is_some())
        {
            finding.firing = self.count(|counters| counters.last_firing += 1).last_firing;
        }
        self.put_finding(id, Some(finding));
    }

    /// Resolves an open finding. One that never fired is deleted.
    pub(super) fn close_finding(&mut self, id: u64, finding: &Finding, at_us: i64) {
        if finding.fired_at_us.is_none() {
            return self.put_finding(id, None);
        }
        let resolution = self.count(|counters| counters.last_resolution += 1).last_resolution;
        // The leader's clock can go backwards.
        let cleared_at_us = Some(finding.cleared_at_us.unwrap_or(at_us).max(finding.started_at_us));
        self.put_finding(id, Some(Finding { resolution, cleared_at_us, is_unknown: false, ..finding.clone() }));
        let kept_max =
            if self.state.apply_rules().holds_fleets_of_findings() { FLEET_RESOLVED_MAX } else { RESOLVED_MAX };
        if self.state.rules.resolved.len() > kept_max
            && let Some(id) = self.finding_to_evict()
        {
            self.put_finding(id, None);
        }
    }

    fn finding_to_evict(&self) -> Option<u64> {
        let rules = &self.state.rules;
        if !self.state.apply_rules().evicts_findings_by_rule() {
            return rules.resolved.get_min().map(|(_, id)| *id);
        }
        let largest = rules.resolved_by_rule.values().max_by_key(|all| (all.len(), Reverse(all.get_min().copied())))?;
        rules.resolved.get(largest.get_min()?).copied()
    }
}
