//! The findings of the cluster's rules that overlap the range.

use std::collections::BTreeSet;

use unum_sdk::Error;

use crate::context::{Context, Layout};
use crate::model::Unit::{Node, Number, Text, Time};
use crate::model::{Caveat, Column, Finding, Section, Status};
use crate::{Cell, Record};

/// The number of findings per rule that have priority when the table is truncated. A rule's further findings are
/// dropped first.
const PER_RULE_MIN: usize = 3;

const FINDINGS: Layout = Layout {
    id: "rule_findings",
    title: "Rule findings",
    note: "Findings of the cluster's rules that overlap the range, with their state when the report was written. \
           Rules on tables that you cannot read are omitted.",
    columns: &[
        Column::new("severity", "Severity", Text),
        Column::new("rule", "Rule", Text),
        Column::new("node", "Node", Node),
        Column::new("item", "Item", Text),
        Column::new("value", "Value", Text),
        Column::new("reference", "Expected, or cause", Text),
        Column::new("state", "State", Text),
        Column::new("started_at", "Start", Time),
        Column::new("resolved_at", "End", Time),
        Column::new("sample_id", "Proving sample", Text),
        Column::new("acknowledged_by", "Acknowledged by", Text),
        Column::new("same_as", "Same as finding", Number),
        Column::new("hint", "Hint", Text),
    ],
};

/// Maps each built-in rule to the kind of report finding that describes the same problem.
const SAME_PROBLEM: [(&str, &str); 8] = [
    ("replication_slot_inactive", "capacity"),
    ("wal_archiving_failing", "capacity"),
    ("connections_near_limit", "connections"),
    ("database_down", "node_down"),
    ("node_down", "node_down"),
    ("replication_stopped", "replication"),
    ("replication_lag", "replication"),
    ("lock_wait", "lock_waits"),
];

/// Further built-in rules, each with a kind of symptom that accounts for its findings.
const CONSEQUENCES: [(&str, &str); 6] = [
    ("connections_near_limit", "lock_waits"),
    ("logins_failing", "connections"),
    ("writes_failing", "errors"),
    ("writes_failing", "failing_statement"),
    ("writes_failing", "lock_waits"),
    ("writes_failing", "waits"),
];

impl Finding {
    /// The built-in rules whose findings on `node` (`type/id`) are symptoms of this incident.
    pub fn explained_rules(&self, node: &str) -> BTreeSet<&'static str> {
        let effects = self.effects.iter().filter(|effect| effect.node == node);
        let mut kinds: Vec<_> = effects.map(|effect| effect.kind).collect();
        // A further node without an effect of its own shares the main symptom.
        if self.node == node || (kinds.is_empty() && self.nodes.iter().any(|other| other == node)) {
            kinds.push(self.kind);
        }
        let pairs = SAME_PROBLEM.into_iter().chain(CONSEQUENCES);
        pairs.filter(|(_, kind)| kinds.contains(kind)).map(|(rule, _)| rule).collect()
    }
}

/// The section, and a caveat if the findings could not be read. `own` are the report's own findings.
pub(crate) async fn collect(context: &Context<'_>, own: &[Finding]) -> Result<(Section, Option<Caveat>), Error> {
    let sql = format!(
        "SELECT id, severity, rule, NULLIF(CONCAT_WS('/', node_type, node_id), '') AS node, item, value, reference, state,
  started_at, resolved_at, sample_id, acknowledged_by, acknowledged_at, hint, COUNT(*) OVER () AS total,
  FIELD(severity, 'critical', 'warning', 'info') AS severity_rank,
  ROW_NUMBER() OVER (PARTITION BY rule ORDER BY started_at, id) > {PER_RULE_MIN} AS is_surplus
FROM inspection.findings
WHERE fired_at IS NOT NULL AND started_at <= {} AND (resolved_at IS NULL OR resolved_at > {}) AND {}
ORDER BY is_surplus, severity_rank, started_at, id",
        context.range.to.literal(),
        context.range.from.literal(),
        context.nodes.condition_with_groups()
    );
    let mut table = context.table(FINDINGS, sql).await?;
    table.rows.sort_by_key(|row| (row.count("severity_rank"), row.time("started_at")));
    for row in &mut table.rows {
        let number = own.iter().zip(1..).find(|(finding, _)| is_same_problem(row, finding));
        row.0.insert("same_as".into(), number.map_or(Cell::Null, |(_, number)| Cell::Integer(number)));
    }
    match table.source.status {
        Status::Ok => table.source.warnings.extend(without_rules(context).await?),
        Status::NoData => {
            table.source.message = Some("this cluster has no rules".into());
        }
        Status::Withheld | Status::Failed => {}
    }
    let caveat = Caveat::of(FINDINGS.title, &table.source);
    Ok((Section { id: "rules", title: FINDINGS.title, charts: Vec::new(), tables: vec![table] }, caveat))
}

fn is_same_problem(row: &Record, finding: &Finding) -> bool {
    let mut symptoms =
        finding.effects.iter().map(|effect| (effect.kind, &effect.node)).chain([(finding.kind, &finding.node)]);
    symptoms.any(|(kind, node)| SAME_PROBLEM.contains(&(row.string("rule"), kind)) && row.node() == *node)
        && row.time("started_at").is_some_and(|start| start <= finding.last_seen)
        && row.time("resolved_at").is_none_or(|end| end > finding.onset.from)
}

/// Returns a warning if no rule is enabled, so that an empty list of findings does not look healthy. The server itself
/// warns about rules that fail.
async fn without_rules(context: &Context<'_>) -> Result<Option<String>, Error> {
    let (source, enabled) = context.run("SELECT name FROM inspection.rules WHERE enabled LIMIT 1".into()).await?;
    Ok(match source.message {
        Some(message) => Some(format!("cannot read the rules: {message}")),
        None => enabled.is_empty().then(|| "no rule is enabled".into()),
    })
}
