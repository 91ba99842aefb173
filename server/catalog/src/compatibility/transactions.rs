//! Recorded workloads for nodes that treat a change as a transaction. They also assert the guarantees of the state
//! machine.

use unum_proto::model::{ChangeId, ConfigOutcome, ConfigReport, FeatureLevel};
use unum_proto::stored::ReportDetails;

use super::config::{self, proposal, report, set, step, wish};
use super::recorder::{Recorder, Workload, node, table};
use crate::settings::{ConfigIntent, ConfigStep, Setting};
use crate::{Command, Outcome};

pub(super) const WORKLOADS: &[Workload] = &[
    running_value_is_skipped_only_if_it_is_persisted,
    rollback_asks_for_the_record_even_without_a_report,
    rollback_ignores_a_desired_value_that_was_replaced,
    rollback_restores_enforcement,
    deferral_uses_no_attempt,
];

/// Pushes the transactional setting `k`.
pub(super) fn publish(log: &mut Recorder, id: &str, running: &str, persisted: Option<&str>) {
    let row = vec!["k".into(), running.into(), persisted.into(), true.into()];
    log.push(id, table("config", &["key", "value", "persisted_value", "transactional"], vec![row]));
}

pub(super) fn setting(id: &str) -> Setting {
    Setting::new(&node(id), "k")
}

pub(super) fn detailed(
    id: &str,
    change: ChangeId,
    outcome: ConfigOutcome,
    attempt: u32,
    details: ReportDetails,
) -> Command {
    let reports = vec![ConfigReport::new(change, "k".into(), outcome, attempt)];
    Command::DetailedReports { at_us: 0, node: node(id), reports, details: vec![details] }
}

/// Publishes a value and reports it as verified.
pub(super) fn accept(log: &mut Recorder, id: &str, change: ChangeId, value: &str) {
    publish(log, id, value, Some(value));
    let details = ReportDetails { is_verified: true, ..ReportDetails::default() };
    let attempt = progress(log, change, id).1 + 1;
    log.apply(detailed(id, change, ConfigOutcome::Applied, attempt, details));
}

/// A target's state and attempts.
pub(super) fn progress(log: &Recorder, change: ChangeId, id: &str) -> (&'static str, u32) {
    let target = &log.state.config.targets[&change][&setting(id)];
    (target.state.as_str(), target.attempts)
}

pub(super) fn enforce(log: &mut Recorder, id: &str, value: &str) -> ChangeId {
    let mut wish = wish(log, &[id], "k", value, None);
    if let ConfigIntent::Set { enforce, .. } = &mut wish {
        *enforce = true;
    }
    log.apply(proposal(log, wish));
    log.state.revision.into()
}

fn roll_back(log: &mut Recorder, of: ChangeId) -> ChangeId {
    config::roll_back(log, of);
    log.state.revision.into()
}

fn request(log: &Recorder, id: &str) -> String {
    log.state.config.to_be_set(&node(id), false).remove(0).value.into()
}

fn running_value_is_skipped_only_if_it_is_persisted(log: &mut Recorder) {
    for (id, persisted, state) in [("a", None, "pending"), ("b", Some("151"), "pending"), ("c", Some("500"), "applied")]
    {
        publish(log, id, "500", persisted);
        let change = set(log, &[id], "k", "500");
        assert_eq!(progress(log, change, id), (state, 0), "{id}");
    }
    config::publish(log, "plain", &[["k", "500", "integer"]]);
    let change = set(log, &["plain"], "k", "500");
    assert_eq!(progress(log, change, "plain"), ("applied", 0));
}

fn rollback_asks_for_the_record_even_without_a_report(log: &mut Recorder) {
    ["a", "b", "c"].into_iter().for_each(|id| publish(log, id, "1", Some("1")));
    let change = set(log, &["a"], "k", "2");
    // Only the persisted value has changed, and the node has not published that yet.
    report(log, "a", change, ConfigOutcome::NeedsRestart, 1);
    let rollback = roll_back(log, change);
    assert_eq!(log.state.undone_by(rollback, &setting("a")), Some((change, true)));
    report(log, "a", rollback, ConfigOutcome::Failed("k is 2".into()), 1);
    assert!(log.state.undone_by(rollback, &setting("a")).is_some(), "a retry also restores the record");
    accept(log, "a", rollback, "1");
    assert_eq!(log.state.undone_by(rollback, &setting("a")), None);

    // Node `b` is the canary, and `c` never gets the value.
    let change = set(log, &["b", "c"], "k", "2");
    step(log, change, ConfigStep::Cancel);
    let rollback = roll_back(log, change);
    assert!(log.state.config.targets[&rollback].keys().eq([&setting("b")]));
    assert_eq!(log.state.undone_by(rollback, &setting("b")), Some((change, false)));
}

fn rollback_ignores_a_desired_value_that_was_replaced(log: &mut Recorder) {
    ["a", "lagging"].into_iter().for_each(|id| publish(log, id, "4", None));
    let first = set(log, &["a"], "k", "8");
    accept(log, "a", first, "8");
    publish(log, "a", "64", Some("64"));
    let second = set(log, &["a"], "k", "128");
    accept(log, "a", second, "128");
    roll_back(log, second);
    assert_eq!(request(log, "a"), "64");

    let first = set(log, &["lagging"], "k", "8");
    report(log, "lagging", first, ConfigOutcome::Applied, 1);
    let second = set(log, &["lagging"], "k", "128");
    publish(log, "lagging", "8", None);
    accept(log, "lagging", second, "128");
    roll_back(log, second);
    assert_eq!(request(log, "lagging"), "8");
}

fn rollback_restores_enforcement(log: &mut Recorder) {
    publish(log, "a", "10", None);
    let enforced = enforce(log, "a", "20");
    accept(log, "a", enforced, "20");
    // The second round restores the enforcement of a rollback.
    for _ in 0..2 {
        let other = set(log, &["a"], "k", "50");
        accept(log, "a", other, "50");
        let rollback = roll_back(log, other);
        accept(log, "a", rollback, "20");
        publish(log, "a", "7", None);
        assert_eq!((request(log, "a").as_str(), log.state.undone_by(rollback, &setting("a"))), ("20", None));
        assert!(log.state.enforces(rollback));
        accept(log, "a", rollback, "20");
    }

    publish(log, "b", "10", None);
    let enforced = enforce(log, "b", "20");
    accept(log, "b", enforced, "20");
    let rollback = roll_back(log, enforced);
    assert!(!log.state.enforces(rollback));
}

fn defer(change: ChangeId, attempt: u32) -> Command {
    let details = ReportDetails { is_deferred: true, ..ReportDetails::default() };
    detailed("a", change, ConfigOutcome::Failed("connection refused".into()), attempt, details)
}

fn deferral_uses_no_attempt(log: &mut Recorder) {
    publish(log, "a", "1", None);
    let change = set(log, &["a"], "k", "2");
    let delay = |log: &Recorder| log.state.target_details(change, &setting("a"))?.delay.clone();
    log.apply(defer(change, 1));
    assert_eq!((progress(log, change, "a"), delay(log).as_deref()), (("pending", 0), Some("connection refused")));
    report(log, "a", change, ConfigOutcome::Failed("deadlock".into()), 1);
    log.apply(defer(change, 1));
    assert_eq!((progress(log, change, "a"), delay(log)), (("failed", 1), None), "a late report");
    log.apply(defer(change, 2));
    assert_eq!(progress(log, change, "a"), ("pending", 1));
    accept(log, "a", change, "2");
    assert_eq!((progress(log, change, "a"), delay(log)), (("applied", 2), None));
}

#[test]
fn level_3_ignores_the_facts_of_settings_and_rejects_the_new_reports() {
    let log = &mut Recorder::default();
    for level in [FeatureLevel::V2, FeatureLevel::V3] {
        log.apply(Command::SetLevel { at_us: 0, level });
    }
    publish(log, "a", "500", Some("151"));
    let change = set(log, &["a"], "k", "500");
    assert_eq!(progress(log, change, "a"), ("applied", 0));

    let mut entry = defer(change, 1).encode().unwrap();
    assert_eq!(entry[0], 9);
    let outcome = log.state.clone().apply_entry(100, &entry).unwrap().outcome;
    assert!(matches!(&outcome, Outcome::Illegal(why) if why.contains("feature level 4")), "{outcome:?}");
    entry[0] = 7;
    assert!(Command::decode(&entry).is_err());
}
