//! Rules and findings: schema `inspection`, and TiDB's `inspection_result` and `inspection_rules`.

use unum_catalog::rules::{Explanations, is_visible, severity_name, state_name};
use unum_common::clock;
use unum_common::text::timestamp_text;
use unum_dialect::syntax::names::{INFORMATION_SCHEMA, INSPECTION};
use unum_proto::model::NodeKey;
use unum_proto::stored::{Finding, Rule, RuleDefinition, RuleRow, RuleStatus};
use unum_proto::typed_rows;

use super::entry::Entry;
use super::information_schema::pushed::instance;
use super::read_context::{ReadContext, Reads, RowIter, SystemTable};
use super::{collectors, outdated_definitions, rollouts, service_changes, verdicts};
use crate::statement::view::{quoted_name, quoted_text};

/// The number of sample intervals without a rule evaluation after which findings are reported as stale.
const INTERVALS_UNTIL_STALE: u64 = 3;

/// The minimum time, in seconds, before findings are reported as stale. Evaluating all rules can take longer than a
/// short sample interval.
const STALE_AFTER_S_MIN: u64 = 60;

/// The registry entries of this module's tables.
pub(super) const ENTRIES: &[Entry] = &[
    Entry::streamed(&RULES, rule_rows),
    Entry::streamed(&FINDINGS, finding_rows),
    Entry::streamed(&INSPECTION_RESULT, result_rows),
    Entry::small(&INSPECTION_RULES),
    Entry::streamed(&rollouts::ROLLOUTS, rollouts::rollout_rows),
    Entry::streamed(&rollouts::NODES, rollouts::node_rows),
    Entry::streamed(&rollouts::EVIDENCE, rollouts::evidence_rows),
    Entry::streamed(&verdicts::TABLE, verdicts::rows),
    Entry::streamed(&service_changes::TABLE, service_changes::rows),
    Entry::streamed(&outdated_definitions::TABLE, outdated_definitions::rows),
    Entry::small(&collectors::COLLECTORS),
    Entry::streamed(&collectors::NODES, collectors::node_rows),
];

/// Whether a system table shows findings.
pub(crate) fn has_findings(table: &SystemTable) -> bool {
    [&FINDINGS, &INSPECTION_RESULT].into_iter().any(|own| std::ptr::eq(own, table))
}

fn create_statement(definition: &RuleDefinition) -> String {
    let RuleDefinition { name, node_type, for_s, hint, select, .. } = definition;
    let (mut name, severity) = (quoted_name(name), severity_name(definition.severity()).to_uppercase());
    if !node_type.is_empty() {
        name = format!("{name} ON TYPE {}", quoted_text(node_type));
    }
    format!("CREATE OR REPLACE RULE {name} SEVERITY {severity} FOR '{for_s}s'\nHINT {}\nAS {select}", quoted_text(hint))
}

fn nullable(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}

/// Converts a stored sample ID to an `Option`. An evaluation that used no sample stores 0, which becomes `None`.
fn sample_id(id: u64) -> Option<u64> {
    (id > 0).then_some(id)
}

fn evaluated_at_us(rule: &Rule) -> Option<i64> {
    (rule.sample_id > 0 || rule.evaluated_revision > 0).then_some(rule.sampled_at_us)
}

/// Returns the rules that the reader may see: all built-in rules, whose text is public, and the rules whose input
/// tables are visible.
pub(super) fn visible_rules(view: &ReadContext) -> impl Iterator<Item = (&Rule, &RuleDefinition)> {
    let rules = view.state.rules().all().filter_map(|(_, rule)| Some((rule, rule.definition.as_ref()?)));
    rules.filter(|(rule, definition)| rule.is_builtin || is_visible(&definition.reads, view.rights()))
}

fn visible_findings<'a>(
    view: &'a ReadContext,
    findings: impl Iterator<Item = (u64, &'a Finding)>,
) -> impl Iterator<Item = (u64, &'a Finding, &'a RuleRow)> {
    let findings = findings.filter(|(_, finding)| is_visible(&finding.reads, view.rights()));
    findings.filter_map(|(id, finding)| Some((id, finding, finding.row.as_ref()?)))
}

fn hint<'a>(view: &'a ReadContext, finding: &Finding) -> Option<&'a str> {
    let definition = view.state.rules().rule(&finding.rule)?.definition.as_ref()?;
    nullable(&definition.hint).filter(|_| is_visible(&definition.reads, view.rights()))
}

typed_rows! {
    const RULE_COLUMNS;
    fn rule_row(view: &ReadContext, rule: &Rule, definition: &RuleDefinition) {
        let status = match rule.status() {
            _ if rule.is_disabled => "disabled",
            RuleStatus::NotEvaluated => "not evaluated",
            RuleStatus::Ok => "ok",
            RuleStatus::NoData => "no data",
            RuleStatus::Error => "error",
            RuleStatus::Truncated => "truncated",
        };
        // An error message can quote data, so show it only if the reader may see the rule's input tables.
        let message = nullable(&rule.message).filter(|_| is_visible(&definition.reads, view.rights()));
    }
    "name": Text, "Rule name" => definition.name.as_str();
    "severity": Text, "Severity of its findings: info, warning or critical" => severity_name(definition.severity());
    "enabled": Bool, "Whether it is evaluated" => !rule.is_disabled;
    "for_s": UInt64, "Seconds for which a row must persist before its finding fires" => definition.for_s;
    "hint": Text, "What to do about a finding" => nullable(&definition.hint);
    "definition": Text, "Its SELECT statement" => definition.select.as_str();
    "owner": Text, "User whose privileges it runs with; NULL if it has all privileges" => nullable(&rule.owner);
    "builtin": Bool, "Whether it is an unchanged built-in rule" => rule.is_builtin;
    "status": Text, "Outcome of the last evaluation: ok, no data, error, truncated, disabled or not evaluated" => status;
    "message": Text, "Why the status is not ok, or why some rows have no finding" => message;
    "last_sample_id": UInt64, "Last sample on which it ran" => sample_id(rule.sample_id);
    "evaluated_at": Timestamp, "Time of the last evaluation's data (leader clock)" => evaluated_at_us(rule);
    "create_statement": Text, "Statement that recreates it" => create_statement(definition);
    "on_type": Text, "Node type in its clause ON TYPE" => nullable(&definition.node_type);
}

static RULES: SystemTable = SystemTable {
    schema: INSPECTION,
    name: "rules",
    comment: "Rules and the outcome of their last evaluation",
    columns: RULE_COLUMNS,
    reads: Reads::Nothing,
    rows: |view| rule_rows(view).collect(),
};

pub(super) fn rule_rows(view: &ReadContext) -> RowIter<'_> {
    Box::new(visible_rules(view).map(move |(rule, definition)| rule_row(view, rule, definition)))
}

typed_rows! {
    const FINDING_COLUMNS;
    fn finding_row(view: &ReadContext, id: u64, finding: &Finding, row: &RuleRow, incident_id: Option<u64>) {
        let resolved_at = finding.cleared_at_us.filter(|_| finding.resolution > 0);
    }
    "id": UInt64, "Finding ID, for ACKNOWLEDGE FINDING" => id;
    "rule": Text, "Rule name" => finding.rule.as_str();
    "severity": Text, "Severity: info, warning or critical" => severity_name(finding.severity());
    "state": Text, "State: pending, firing, unknown (the rule failed or its data is stale) or resolved" => state_name(finding);
    "node_type": Text, "Node type; NULL for the whole cluster" => nullable(&row.node_type);
    "node_id": Text, "Node ID; NULL for all nodes of the type" => nullable(&row.node_id);
    "item": Text, "What is affected, such as a disk or a setting" => nullable(&row.item);
    "value": Text, "Value at last_sample_id" => nullable(&row.value);
    "reference": Text, "Threshold or expected value" => nullable(&row.reference);
    "hint": Text, "The rule's current hint" => hint(view, finding);
    "started_at": Timestamp, "Time of the first sample that had the row" => finding.started_at_us;
    "fired_at": Timestamp, "Time at which it fired; NULL until it has persisted for the rule's FOR time" => finding.fired_at_us;
    "resolved_at": Timestamp, "Time of the first sample without the problem, or when the rule was dropped or disabled; NULL while open" => resolved_at;
    "sample_id": UInt64, "Sample at which it fired or, until then, started; NULL if that evaluation had no sample" => sample_id(finding.sample_id);
    "revision": UInt64, "Revision of that sample" => finding.revision;
    "last_sample_id": UInt64, "Last sample that had the row; NULL if that evaluation had no sample" => sample_id(finding.last_sample_id);
    "last_seen_at": Timestamp, "Time of that sample" => finding.last_seen_at_us;
    "acknowledged_by": Text, "User who acknowledged it; NULL if authentication is disabled" => nullable(&finding.acknowledged_by);
    "acknowledged_at": Timestamp, "Time at which it was acknowledged" => finding.acknowledged_at_us;
    "incident_id": UInt64, "Open finding of the rule incident that explains this open finding; NULL if there is none" => incident_id;
}

static FINDINGS: SystemTable = SystemTable {
    schema: INSPECTION,
    name: "findings",
    comment: "Open findings and the latest resolved ones",
    columns: FINDING_COLUMNS,
    reads: Reads::Nothing,
    rows: |view| finding_rows(view).collect(),
};

pub(super) fn finding_rows(view: &ReadContext) -> RowIter<'_> {
    let findings = visible_findings(view, view.state.rules().findings());
    let explanations = Explanations::of(view.state.rules());
    Box::new(findings.map(move |(id, finding, row)| {
        let incident = explanations.incident_of(finding).filter(|(_, own)| is_visible(&own.reads, view.rights()));
        finding_row(view, id, finding, row, incident.map(|(incident_id, _)| incident_id))
    }))
}

typed_rows! {
    const RESULT_COLUMNS;
    fn result_row(view: &ReadContext, finding: &Finding, row: &RuleRow) {
        let node = NodeKey::parse(&row.node_type, &row.node_id).ok().and_then(|key| view.state.nodes.get(&key));
        let instance = node.map_or(row.node_id.as_str(), |node| instance(node));
        let status_address = node.map(|node| node.description.ip.as_str());
        let unknown = finding.is_unknown.then(|| format!("Not confirmed since {} UTC.", timestamp_text(finding.last_seen_at_us)));
        let details = unknown.as_deref().into_iter().chain(hint(view, finding)).collect::<Vec<_>>().join(" ");
    }
    "RULE": Text, "Rule name" => finding.rule.as_str();
    "ITEM": Text, "What is affected" => row.item.as_str();
    "TYPE": Text, "Node type; empty for the whole cluster" => row.node_type.as_str();
    "INSTANCE": Text, "The node's instance label, or its ID if the label is not set" => instance;
    "STATUS_ADDRESS": Text, "Address reported by the node" => status_address;
    "VALUE": Text, "Last value" => row.value.as_str();
    "REFERENCE": Text, "Threshold or expected value" => row.reference.as_str();
    "SEVERITY": Text, "Severity: info, warning or critical" => severity_name(finding.severity());
    "DETAILS": Text, "The rule's hint, after a notice if the finding's state is unknown" => details;
}

static INSPECTION_RESULT: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "inspection_result",
    comment: "Findings that have fired and are not resolved",
    columns: RESULT_COLUMNS,
    reads: Reads::Nothing,
    rows: |view| result_rows(view).collect(),
};

pub(super) fn result_rows(view: &ReadContext) -> RowIter<'_> {
    let fired = view.state.rules().open().filter(|(_, finding)| finding.fired_at_us.is_some());
    Box::new(visible_findings(view, fired).map(move |(_, finding, row)| result_row(view, finding, row)))
}

typed_rows! {
    const SUMMARY_COLUMNS;
    fn summary_row(definition: &RuleDefinition) {}
    "NAME": Text, "Rule name" => definition.name.as_str();
    "TYPE": Text, "Always inspection" => "inspection";
    "COMMENT": Text, "The rule's hint" => definition.hint.as_str();
}

static INSPECTION_RULES: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "inspection_rules",
    comment: "Rules; inspection.rules has their definitions",
    columns: SUMMARY_COLUMNS,
    reads: Reads::Nothing,
    rows: |view| visible_rules(view).map(|(_, definition)| summary_row(definition)).collect(),
};

impl ReadContext {
    /// Returns warnings that explain why findings may be missing, so that an empty result is not mistaken for health.
    /// Returns none unless `tables` includes a table of findings.
    pub(super) fn finding_warnings(&self, tables: &[(&str, &str)]) -> Vec<String> {
        let shows_findings = |table: &&SystemTable| tables.contains(&(table.schema, table.name));
        if ![&FINDINGS, &INSPECTION_RESULT].iter().any(shows_findings) {
            return Vec::new();
        }
        let enabled = || visible_rules(self).filter(|(rule, _)| !rule.is_disabled);
        let evaluated_at_us = enabled().filter_map(|(rule, _)| evaluated_at_us(rule)).max();
        let stale_after_s = (INTERVALS_UNTIL_STALE * self.state.history().policy().interval_s).max(STALE_AFTER_S_MIN);
        let is_old =
            |at_us: i64| u64::try_from(clock::now_us().saturating_sub(at_us)).unwrap_or(0) / 1_000_000 > stale_after_s;
        let mut warnings = match evaluated_at_us {
            None => vec!["no rule has been evaluated yet; rules run once per sample interval".to_owned()],
            Some(at_us) if is_old(at_us) => vec![format!(
                "findings are out of date: rules last ran at {} UTC; see the alarms table",
                timestamp_text(at_us)
            )],
            Some(_) => Vec::new(),
        };
        let failed = enabled().filter(|(rule, _)| matches!(rule.status(), RuleStatus::Error | RuleStatus::Truncated));
        match failed.count() {
            0 => {}
            count => warnings.push(format!(
                "findings are incomplete: {count} of the rules failed or were truncated; see inspection.rules"
            )),
        }
        if enabled().any(|(rule, _)| rule.status() == RuleStatus::Ok && !rule.message.is_empty()) {
            warnings
                .push("some rows of a rule have no finding of their own; see message in inspection.rules".to_owned());
        }
        let is_hidden =
            |rule: &Rule| rule.definition.as_ref().is_some_and(|own| !is_visible(&own.reads, self.rights()));
        if self.state.rules().all().any(|(_, rule)| is_hidden(rule)) {
            warnings.push("the findings of rules that read tables outside your privileges are not shown".to_owned());
        }
        warnings
    }
}
