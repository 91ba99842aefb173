//! Recorded workloads for rules and findings.

use unum_proto::stored::change::Kind;
use unum_proto::stored::rule_change::Kind as Change;
use unum_proto::stored::rule_step::Kind as Step;
use unum_proto::stored::{
    AlarmAlert, BuiltinAdditions, CreateRule, Delivered, Delivery, DropRule, EnableRule, IncidentDetails, RuleChange,
    RuleDefinition, RuleDefinitions, RuleResult, RuleResults, RuleRow, RuleStatus, Severity, UnsampledResults,
};

use super::history::sample;
use super::recorder::{Recorder, Workload};
use crate::Command;

pub(super) const WORKLOADS: &[Workload] =
    &[definitions, builtin_additions, findings, result_limits, without_samples, deliveries, incidents];
pub(super) const LARGE_WORKLOADS: &[Workload] = &[too_many_rules, too_many_findings, too_many_findings_of_one_rule];

pub(super) fn statement(change: Change) -> Kind {
    Kind::Rules(RuleChange { kind: Some(change) })
}

pub(super) fn rule(name: &str) -> RuleDefinition {
    RuleDefinition {
        node_type: String::new(),
        dialect: 0,
        name: name.into(),
        severity: Severity::Warning.into(),
        for_s: 0,
        hint: "hint".into(),
        select: "SELECT 1".into(),
        default_schema: "unum".into(),
        reads: vec!["t".into()],
    }
}

pub(super) fn creation(definition: RuleDefinition, or_replace: bool) -> Kind {
    statement(Change::Create(CreateRule { definition: Some(definition), or_replace }))
}

fn step(log: &mut Recorder, step: Step) {
    log.apply(Command::StepRules { at_us: 0, step });
}

/// A result of the rule's current version with one row per item.
pub(super) fn result(log: &Recorder, rule: &str, status: RuleStatus, items: impl Iterator<Item = u32>) -> RuleResult {
    let row = |item: u32| RuleRow {
        node_type: "db".into(),
        node_id: "a".into(),
        item: item.to_string(),
        value: log.state.revision.to_string(),
        reference: "0".into(),
        incident: None,
    };
    RuleResult {
        delta: None,
        rule: rule.into(),
        rule_version: log.state.rules.rule(rule).unwrap().version,
        status: status.into(),
        reads: vec!["t".into()],
        rows: items.map(row).collect(),
        ..RuleResult::default()
    }
}

/// Records a result at a new sample.
pub(super) fn evaluate(log: &mut Recorder, result: RuleResult) {
    sample(log);
    step(log, Step::Results(RuleResults { sample_id: log.state.history.latest_id(), results: vec![result] }));
}

fn definitions(log: &mut Recorder) {
    let builtin = |names: [&str; 2]| RuleDefinitions { rules: names.map(rule).into() };
    [false, false, true].into_iter().for_each(|or_replace| log.statement(creation(rule("own"), or_replace)));
    [["own", "first"], ["own", "second"]].into_iter().for_each(|names| step(log, Step::Install(builtin(names))));
    for (name, is_enabled) in [("own", false), ("own", false), ("first", true), ("missing", true)] {
        log.statement(statement(Change::Enable(EnableRule { name: name.into(), is_enabled })));
    }
    log.statement(statement(Change::Restore(builtin(["own", "second"]))));
    for if_exists in [false, false, true] {
        log.statement(statement(Change::Drop(DropRule { name: "first".into(), if_exists })));
    }
    let edits: [fn(&mut RuleDefinition, usize); 5] = [
        |rule, over| rule.name = "n".repeat(64 + over),
        |rule, over| rule.name = ["a-1_.", "A"][over].into(),
        |rule, over| rule.for_s = 7 * 86_400 + over as u64,
        |rule, over| rule.hint = "h".repeat(1024 + over),
        |rule, over| rule.select = "s".repeat(16_384 + over),
    ];
    for edit in edits {
        for over in [0, 1] {
            let mut definition = rule("limit");
            edit(&mut definition, over);
            log.statement(creation(definition, true));
        }
    }
    log.statement(Kind::Rules(RuleChange { kind: None }));
}

fn add_builtins(log: &mut Recorder, from_level: u32) {
    step(log, Step::AddBuiltins(BuiltinAdditions { from_level, to_level: 3, rules: vec![rule("old"), rule("new")] }));
}

/// Adds built-in rules three times: from an outdated level, from the correct level, and again as a retry.
fn builtin_additions(log: &mut Recorder) {
    step(log, Step::Install(RuleDefinitions { rules: vec![rule("old")] }));
    [1, 2, 2].into_iter().for_each(|from_level| add_builtins(log, from_level));
}

/// Findings in every state: pending, firing, unknown, acknowledged and resolved.
fn findings(log: &mut Recorder) {
    use RuleStatus::{Error, NoData, Ok, Truncated};
    log.statement(creation(RuleDefinition { for_s: 3, ..rule("r") }, false));
    for (status, items) in
        [(Ok, 0..4), (Ok, 0..3), (Ok, 0..3), (Error, 0..0), (Truncated, 0..1), (NoData, 0..0), (Ok, 0..3)]
    {
        evaluate(log, RuleResult { message: format!("{status:?}"), ..result(log, "r", status, items) });
    }
    [1, 1, 99].into_iter().for_each(|id| log.statement(statement(Change::Acknowledge(id))));
    for _ in 0..2 {
        evaluate(log, RuleResult { stale_findings: vec![2], ..result(log, "r", Ok, [0, 0].into_iter()) });
    }
    [1, 1, 99].into_iter().for_each(|resolution| step(log, Step::NotifiedThrough(resolution)));
    // Results for another version, an evaluated sample and a missing sample.
    evaluate(log, RuleResult { rule_version: 0, ..result(log, "r", Ok, 7..8) });
    for sample_id in [1, 999] {
        step(log, Step::Results(RuleResults { sample_id, results: vec![result(log, "r", Ok, 7..8)] }));
    }
    for change in [
        creation(rule("r"), true),
        creation(RuleDefinition { severity: Severity::Critical.into(), ..rule("r") }, true),
        statement(Change::Enable(EnableRule { name: "r".into(), is_enabled: false })),
        statement(Change::Enable(EnableRule { name: "r".into(), is_enabled: true })),
    ] {
        log.statement(change);
        evaluate(log, result(log, "r", Ok, 0..2));
    }
    log.statement(statement(Change::Drop(DropRule { name: "r".into(), if_exists: false })));
}

/// An acknowledged incident that gets more culprits than it remembers, rises, falls, and reaches the limits of its row.
fn incidents(log: &mut Recorder) {
    let observe = |log: &mut Recorder, details: IncidentDetails| {
        let mut result = result(log, "incident", RuleStatus::Ok, 0..1);
        result.rows[0].incident = Some(details);
        evaluate(log, result);
    };
    let details =
        |severity: Severity, culprit| IncidentDetails { severity: severity.into(), culprit, ..Default::default() };
    log.statement(creation(rule("incident"), false));
    observe(log, details(Severity::Warning, 0));
    log.statement(statement(Change::Acknowledge(1)));
    (1..=17).chain([2, 1]).for_each(|culprit| observe(log, details(Severity::Warning, culprit)));
    [Severity::Critical, Severity::Warning].into_iter().for_each(|severity| observe(log, details(severity, 1)));
    log.statement(creation(rule("incident"), true));
    for over in [0, 1] {
        observe(log, IncidentDetails { impact: "i".repeat(256 + over), ..details(Severity::Warning, 1) });
        observe(log, IncidentDetails { explained_rules: vec!["r".into(); 32 + over], ..details(Severity::Warning, 1) });
    }
}

fn result_limits(log: &mut Recorder) {
    log.statement(creation(rule("r"), false));
    let edits: [fn(&mut RuleResult, usize); 4] = [
        |result, over| result.message = "m".repeat(1024 + over),
        |result, over| result.reads = vec!["t".repeat(4095 + over)],
        |result, over| result.rows = vec![RuleRow::default(); 1000 + over],
        |result, over| result.rows[0].value = "v".repeat(256 + over),
    ];
    for edit in edits {
        for over in [0, 1] {
            let mut result = result(log, "r", RuleStatus::Ok, 0..1);
            edit(&mut result, over);
            evaluate(log, result);
        }
    }
}

fn without_samples(log: &mut Recorder) {
    log.statement(creation(RuleDefinition { for_s: 60, ..rule("r") }, false));
    let first = log.state.revision;
    // The third revision is outdated, and the fourth is in the future.
    for (revision, at_us) in [(first, 1), (first + 1, 60_000_001), (first, 2), (u64::MAX, 3)] {
        let results = vec![result(log, "r", RuleStatus::Ok, 0..2)];
        step(log, Step::UnsampledResults(UnsampledResults { revision, at_us, results }));
    }
}

/// Records notification deliveries. The last record exceeds the size limit, and the one before it exceeds the limit on
/// destinations.
fn deliveries(log: &mut Recorder) {
    for destination in 1..=258 {
        let item = "r".repeat(if destination == 258 { 128 * 1024 } else { 1 });
        let delivery =
            Some(Delivery { alarms: vec![AlarmAlert { item, ..AlarmAlert::default() }], ..Delivery::default() });
        step(log, Step::Delivered(Delivered { destination, delivery, cluster_id: destination }));
    }
}

fn too_many_findings_of_one_rule(log: &mut Recorder) {
    log.statement(creation(rule("r"), false));
    for first in [0, 990, 1980] {
        evaluate(log, result(log, "r", RuleStatus::Truncated, first..first + 990));
    }
}

fn too_many_rules(log: &mut Recorder) {
    (0..=200).for_each(|number| log.statement(creation(rule(&format!("r{number}")), false)));
    add_builtins(log, 1);
}

/// The limits on open and on resolved findings.
fn too_many_findings(log: &mut Recorder) {
    let names: Vec<_> = (0..11).map(|number| format!("r{number}")).collect();
    for name in &names {
        log.statement(creation(rule(name), false));
        evaluate(log, result(log, name, RuleStatus::Ok, 0..990));
    }
    for name in &names[..10] {
        log.statement(statement(Change::Drop(DropRule { name: name.clone(), if_exists: false })));
    }
    evaluate(log, result(log, "r10", RuleStatus::Ok, 0..990));
    log.statement(statement(Change::Drop(DropRule { name: "r10".into(), if_exists: false })));
}
