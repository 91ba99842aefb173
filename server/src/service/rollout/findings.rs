//! Evidence from rules: new findings on the changed nodes, and the rules in the `GUARD` clause.

use unum_catalog::rbac::Rights;
use unum_catalog::rules::is_visible;
use unum_proto::model::NodeKey;
use unum_proto::stored::{Finding, RuleStatus, Severity};

use super::observation::{Effect, Observation};
use super::stage::Stage;
use crate::service::rules::follows_incidents;

/// Rules whose findings are ignored, because the rollout guard checks these conditions itself and allows for planned
/// restarts.
const CHECKED_DIRECTLY: [&str; 4] = ["config_change_failed", "config_drift", "database_down", "node_down"];

/// The kinds of incident that count against a rollout. Other kinds can result from higher traffic, so they are left to
/// the workload comparison.
const INCIDENT_KINDS: [&str; 2] = ["crash", "replication"];

fn node_of(finding: &Finding) -> Option<NodeKey> {
    let row = finding.row.as_ref()?;
    NodeKey::parse(&row.node_type, &row.node_id).ok()
}

pub(super) fn observe(stage: &Stage<'_>, rights: &Rights) -> Vec<Observation> {
    let open = stage.state.rules().open();
    let relevant = open.filter(|(id, finding)| is_visible(&finding.reads, rights) && is_relevant(stage, *id, finding));
    let observe = |(id, finding): (u64, &Finding)| {
        let effect = if finding.fired_at_us.is_some() { Effect::Harm } else { Effect::Undecided };
        let node = node_of(finding).map(|node| node.to_string()).unwrap_or_default();
        let summary = format!("rule {} raised finding {id}", finding.rule);
        effect.on(node, summary, format!("SELECT * FROM inspection.findings WHERE id = {id}"))
    };
    relevant.map(observe).chain(coverage(stage, rights)).collect()
}

fn is_relevant(stage: &Stage<'_>, id: u64, finding: &Finding) -> bool {
    let node = node_of(finding);
    let own_stage = node.as_ref().and_then(|node| stage.stage_of(node));
    if own_stage.is_some_and(|own| own.started_at_us.is_none()) {
        return false;
    }
    if stage.rollout.guards.contains(&finding.rule) {
        return true;
    }
    let (Some(node), Some(own_stage), Some(row)) = (node, own_stage, &finding.row) else { return false };
    let rules = stage.state.rules();
    let is_incident = rules.rule(&finding.rule).is_some_and(follows_incidents);
    if id <= own_stage.last_finding
        || finding.severity() == Severity::Info
        || CHECKED_DIRECTLY.contains(&finding.rule.as_str())
        || (is_incident && !INCIDENT_KINDS.contains(&row.item.as_str()))
    {
        return false;
    }
    // A problem that has also appeared on half of the other nodes is not an effect of the change.
    let new = rules.open_of(&finding.rule).filter(|(other, _)| *other > stage.rollout.stages[0].last_finding);
    let alike = new.filter(|(_, other)| !is_incident || other.row.as_ref().is_some_and(|other| other.item == row.item));
    let affected: Vec<_> = alike.filter_map(|(_, other)| node_of(other)).collect();
    let mut controls = stage.controls(&node);
    controls.retain(|control| **control != node);
    2 * controls.iter().filter(|control| affected.contains(control)).count() < controls.len().max(1)
}

/// Reports whether the rollout's rules have run successfully since the change. Until they have, the absence of findings
/// proves nothing.
fn coverage(stage: &Stage<'_>, rights: &Rights) -> Vec<Observation> {
    let Some(first_sample) = stage.current().first_sample else { return Vec::new() };
    let rules = stage.state.rules();
    let about = |effect: Effect, name: &str, what: &str| {
        effect.on("", format!("rule {name} {what}"), format!("SELECT * FROM inspection.rules WHERE name = '{name}'"))
    };
    let midpoint = first_sample.midpoint(stage.state.history().latest_id()).max(first_sample);
    let mut observations = Vec::new();
    for name in &stage.rollout.guards {
        let rule = rules.rule(name).filter(|rule| {
            !rule.is_disabled && rule.definition.as_ref().is_some_and(|own| is_visible(&own.reads, rights))
        });
        observations.push(match rule {
            None => about(Effect::Gap, name, "is missing, disabled or not readable"),
            Some(rule) if rule.sample_id <= midpoint => about(Effect::Undecided, name, "has not run"),
            Some(rule) if rule.status() != RuleStatus::Ok => about(Effect::Gap, name, "fails or has no data"),
            Some(_) => about(Effect::Healthy, name, "was evaluated"),
        });
    }
    for (name, rule) in rules.all().filter(|(_, rule)| !rule.is_disabled) {
        if rule.sample_id < first_sample && !follows_incidents(rule) {
            observations.push(about(Effect::Undecided, name, "has not run"));
        } else if rule.is_builtin && rule.status() == RuleStatus::Error {
            observations.push(about(Effect::Caveat, name, "fails"));
        } else if rule.is_builtin && rule.definition.as_ref().is_some_and(|own| !is_visible(&own.reads, rights)) {
            observations.push(about(Effect::Caveat, name, "is not readable by the author"));
        }
    }
    observations
}
