//! Evidence from rules: new findings on the changed nodes, and the rules in the `GUARD` clause.

use std::collections::BTreeSet;

use unum_catalog::State;
use unum_catalog::access::Rights;
use unum_catalog::rules::is_visible;
use unum_catalog::settings::{Setting, Target};
use unum_catalog::tables::pushed_rows;
use unum_proto::model::{CONFIG_TABLE, NodeKey};
use unum_proto::stored::{Finding, RuleDefinition, RuleStatus, Severity};

use super::notes::abbreviate_nodes;
use super::observation::{Effect, Observation};
use super::stage::Stage;
use super::tables::condition;
use crate::rules::follows_incidents;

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
    let visible = stage.state.rules().open().filter(|(_, finding)| is_visible(&finding.reads, rights));
    let observe = |(id, finding): (u64, &Finding)| {
        let effect = effect_of(stage, id, finding)?;
        let effect = if finding.fired_at_us.is_some() { effect } else { Effect::Undecided };
        let node = node_of(finding).map(|node| node.to_string()).unwrap_or_default();
        let remark = if effect == Effect::Doubt { "; inconclusive, because other nodes have it too" } else { "" };
        let summary = format!("rule {} raised finding {id}{remark}", finding.rule);
        Some(effect.on(node, summary, format!("SELECT * FROM inspection.findings WHERE id = {id}")))
    };
    visible.filter_map(observe).chain(coverage(stage, rights)).collect()
}

/// What a finding means for the stage once it fires.
fn effect_of(stage: &Stage<'_>, id: u64, finding: &Finding) -> Option<Effect> {
    let node = node_of(finding);
    let own_stage = node.as_ref().and_then(|node| stage.stage_of(node));
    if own_stage.is_some_and(|own| own.started_at_us.is_none()) {
        return None;
    }
    if stage.rollout.guards.contains(&finding.rule) {
        return Some(Effect::Harm);
    }
    let (node, own_stage, row) = (node?, own_stage?, finding.row.as_ref()?);
    let rules = stage.state.rules();
    let is_incident = rules.rule(&finding.rule).is_some_and(follows_incidents);
    if id <= own_stage.last_finding
        || finding.severity() == Severity::Info
        || CHECKED_DIRECTLY.contains(&finding.rule.as_str())
        || (is_incident && !INCIDENT_KINDS.contains(&row.item.as_str()))
    {
        return None;
    }
    let new = rules.open_of(&finding.rule).filter(|(other, _)| *other > stage.rollout.stages[0].last_finding);
    let alike = new.filter(|(_, other)| !is_incident || other.row.as_ref().is_some_and(|other| other.item == row.item));
    let others = alike.filter_map(|(other_id, other)| Some((other_id, node_of(other)?)));
    let others: Vec<_> = others.filter(|(_, other)| other.node_type == node.node_type && *other != node).collect();
    // An earlier stage has accepted a shared finding. The nodes that shared it may have been changed since.
    let was_unchanged = |(other_id, other): &(u64, NodeKey)| {
        stage.stage_of(other).is_none_or(|own| own.started_at_us.is_none() || *other_id <= own.last_finding)
    };
    if id <= stage.current().last_finding && others.iter().any(was_unchanged) {
        return None;
    }
    let controls = stage.controls().get(&stage.class_of(&node)).cloned().unwrap_or_default();
    let is_affected = |control: &NodeKey| *control == node || others.iter().any(|(_, other)| other == control);
    let affected = controls.nodes.iter().filter(|control| is_affected(control)).count();
    if others.is_empty() || 2 * affected < controls.nodes.len().max(1) {
        Some(Effect::Harm)
    } else {
        // A warning that half of the unchanged nodes share is too common to hold up a rollout.
        (controls.are_changed() || finding.severity() == Severity::Critical).then_some(Effect::Doubt)
    }
}

/// Reports a changed node whose rows of a table say nothing about the change, although the rule `guard` reads them.
fn stale_input(stage: &Stage<'_>, guard: &str, name: &str) -> Option<Observation> {
    let table = pushed_rows::table(stage.state, name)?;
    let is_overdue = stage.has_lasted(2 * stage.bake_us());
    let effect_on = |(setting, target): (&Setting, &Target)| {
        stage.stage_of(&setting.node).filter(|own| !own.is_forced && target.may_have_changed())?;
        let node = stage.state.nodes.get(&setting.node)?;
        if node.status_of(Some(name)) != node.status {
            return Some((Effect::Gap, setting.node.clone()));
        }
        // A node appends to a log only when it has something to add, and pushes its settings before it reports.
        let rows = table
            .snapshots
            .get(&setting.node)
            .filter(|_| name != CONFIG_TABLE && !table.has_segments(&setting.node))?;
        let repeated = node.repeated.iter().filter(|one| one.table.as_str() == name).map(|one| one.received_at_us);
        let is_old = Some(repeated.fold(rows.received_at_us, i64::max)) < target.reported_at_us;
        is_old.then(|| (if is_overdue { Effect::Gap } else { Effect::Undecided }, setting.node.clone()))
    };
    let (effect, node) = stage.targets().filter_map(effect_on).min()?;
    let summary = format!("cluster_{name} is stale, and rule {guard} reads it");
    Some(effect.on(&node, summary, format!("SELECT * FROM cluster_{name} WHERE {}", condition(&[&node]))))
}

/// Reports a changed node that has stopped publishing a column of a rule. The rule then reads NULL, and finds nothing.
fn lost_column(stage: &Stage<'_>, rule: &RuleDefinition) -> Option<Observation> {
    let started_at_us = stage.rollout.stages.first()?.started_at_us?;
    let names = names_in(stage.state, &rule.select);
    let lost_by = |node: &NodeKey, table: &String| {
        let omitted = stage.state.omitted_columns(node, &table.parse().ok()?)?;
        let column =
            omitted.names.iter().find(|column| names.contains(*column) && omitted.since_us >= started_at_us)?;
        let summary = format!("cluster_{table} lacks the column {column}, and rule {} reads it", rule.name);
        Some(Effect::Gap.on(node, summary, format!("SELECT * FROM last_known.{table} WHERE {}", condition(&[node]))))
    };
    stage.targets().find_map(|(setting, target)| {
        stage.stage_of(&setting.node).filter(|own| !own.is_forced && target.may_have_changed())?;
        rule.reads.iter().find_map(|table| lost_by(&setting.node, table))
    })
}

/// The lowercase words of a query and of the views that it reads. They include the columns that it names.
fn names_in(state: &State, select: &str) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let mut queries = vec![select];
    while let Some(query) = queries.pop() {
        for word in query.split(|c: char| !c.is_alphanumeric() && c != '_').map(str::to_lowercase) {
            let view = state.view(&word);
            if names.insert(word) {
                queries.extend(view.map(|view| view.definition.as_str()));
            }
        }
    }
    names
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
        let tables = rule.and_then(|rule| rule.definition.as_ref()).into_iter().flat_map(|own| &own.reads);
        observations.extend(tables.filter_map(|table| stale_input(stage, name, table)));
        observations.extend(rule.and_then(|rule| lost_column(stage, rule.definition.as_ref()?)));
        observations.push(match rule {
            None => about(Effect::Gap, name, "is missing, disabled or not readable"),
            Some(rule) if rule.sample_id <= midpoint => about(Effect::Undecided, name, "has not run"),
            Some(rule) if rule.status() != RuleStatus::Ok => about(Effect::Gap, name, "fails or has no data"),
            Some(_) => about(Effect::Healthy, name, "was evaluated"),
        });
    }

    let (mut failing, mut unreadable) = (Vec::new(), Vec::new());
    for (name, rule) in rules.all().filter(|(_, rule)| !rule.is_disabled) {
        if rule.sample_id < first_sample && !follows_incidents(rule) {
            observations.push(about(Effect::Undecided, name, "has not run"));
        } else if rule.is_builtin && rule.status() == RuleStatus::Error {
            failing.push(name.to_owned());
        } else if rule.is_builtin && rule.definition.as_ref().is_some_and(|own| !is_visible(&own.reads, rights)) {
            unreadable.push(name.to_owned());
        }
    }

    // A row for each of these would crowd out the evidence about the nodes.
    for (names, what) in [(failing, "rules that fail"), (unreadable, "rules that the author may not read")] {
        if !names.is_empty() {
            let query = format!("SELECT * FROM inspection.rules WHERE name IN ('{}')", names.join("', '"));
            observations.push(Effect::Caveat.on("", format!("{what}: {}", abbreviate_nodes(&names)), query));
        }
    }
    observations
}
