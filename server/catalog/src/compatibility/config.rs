//! Recorded workloads for fleet configuration.

use unum_proto::model::{ChangeId, ConfigOutcome, ConfigReport, MASK, NodeDescription, NodeKey, Push};
use unum_proto::stored::{ReportDetails, history_change};

use super::recorder::{Recorder, Workload, node, table};
use crate::Command;
use crate::change::{CatalogChange, Nodes};
use crate::settings::{Assignment, ConfigIntent, ConfigProposal, ConfigStep, LEVEL_4_TARGETS_MAX};

pub(super) const WORKLOADS: &[Workload] = &[rollouts, value_types, secrets, change_limit];
pub(super) const PROTOBUF_WORKLOADS: &[Workload] =
    &[database_settings, inherited_settings, purged_settings, large_change, concurrent_settings];

/// Pushes settings as key, value and type.
pub(super) fn publish(log: &mut Recorder, id: &str, settings: &[[&str; 3]]) {
    let rows = settings.iter().map(|setting| setting.map(Into::into).into()).collect();
    log.push(id, table("config", &["key", "value", "type"], rows));
}

pub(super) fn wish(log: &Recorder, ids: &[&str], key: &str, value: &str, if_revision: Option<u64>) -> ConfigIntent {
    let nodes = ids.iter().map(|id| node(id)).collect();
    let assignments = vec![Assignment { key: key.into(), value: value.into(), nodes }];
    let (canaries, enforce) = ((ids.len() > 1).then_some(1), ids.len() > 1);
    ConfigIntent::Set { assignments, seen: log.state.config.version, canaries, if_revision, enforce }
}

pub(super) fn proposal(log: &Recorder, wish: ConfigIntent) -> Command {
    let change_key = log.state.revision.to_string();
    let proposal = ConfigProposal { change_key, who: "dba".into(), host: "host".into(), statement: "SET".into(), wish };
    Command::ProposeConfig { at_us: 0, proposal }
}

pub(super) fn set(log: &mut Recorder, ids: &[&str], key: &str, value: &str) -> ChangeId {
    log.apply(proposal(log, wish(log, ids, key, value, None)));
    log.state.revision.into()
}

pub(super) fn roll_back(log: &mut Recorder, of: ChangeId) {
    log.apply(proposal(log, ConfigIntent::Rollback { of }));
}

pub(super) fn step(log: &mut Recorder, change: ChangeId, step: ConfigStep) {
    log.apply(Command::StepConfig { at_us: 0, change, step });
}

pub(super) fn report(log: &mut Recorder, id: &str, change: ChangeId, outcome: ConfigOutcome, attempt: u32) {
    let reports = vec![ConfigReport::new(change, "k".into(), outcome, attempt)];
    log.apply(Command::ReportConfig { at_us: 0, node: node(id), reports });
}

fn rollouts(log: &mut Recorder) {
    let outdated = proposal(log, wish(log, &["a"], "k", "2", None));
    ["a", "b", "c"].into_iter().for_each(|id| publish(log, id, &[["k", "1", "integer"]]));
    log.apply(outdated);
    let too_many = vec!["a"; LEVEL_4_TARGETS_MAX + 1];
    for ids in [&[][..], &["x"][..], &too_many[..]] {
        set(log, ids, "k", "2");
    }
    let command = proposal(log, wish(log, &["a", "b", "c"], "k", "2", None));
    log.apply(command.clone());
    let first = log.state.revision.into();
    log.apply(command);
    set(log, &["a"], "k", "3");
    log.change(CatalogChange::ForgetSetting { nodes: Nodes::All, key: "k".into() });
    report(log, "a", first, ConfigOutcome::Failed("disk".into()), 1);
    [1, 2].into_iter().for_each(|attempt| report(log, "a", first, ConfigOutcome::Applied, attempt));
    [first, first, 999.into()].into_iter().for_each(|change| step(log, change, ConfigStep::Resume));
    report(log, "b", first, ConfigOutcome::NeedsRestart, 1);
    report(log, "c", first, ConfigOutcome::Rejected("range".into()), 1);
    step(log, first, ConfigStep::Cancel);
    ["2", "7"].into_iter().for_each(|value| publish(log, "b", &[["k", value, "integer"]]));
    log.apply(proposal(log, wish(log, &["a"], "k", "3", Some(1))));
    let second = set(log, &["a"], "k", "3");
    roll_back(log, first);
    [ConfigStep::Cancel, ConfigStep::Cancel, ConfigStep::Resume].into_iter().for_each(|next| step(log, second, next));
    roll_back(log, second);
    roll_back(log, first);
    let rollback = log.state.revision.into();
    log.apply(Command::RemoveNode { at_us: 0, node: node("b") });
    report(log, "a", rollback, ConfigOutcome::Applied, 1);
    for nodes in [Nodes::Named("db/a".into()), Nodes::OfType("db".into())] {
        log.change(CatalogChange::ForgetSetting { nodes, key: "k".into() });
    }
    (0..35).for_each(|value| publish(log, "c", &[["k", &value.to_string(), "integer"]]));
}

/// Which values each type accepts, and which it treats as equal.
fn value_types(log: &mut Recorder) {
    let types = [
        ("text", "1"),
        ("int", "1"),
        ("number", "1"),
        ("bool", "true"),
        ("duration", "1m"),
        ("size", "1KiB"),
        ("enum(on,off)", "on"),
        ("unknown", "1"),
    ];
    for (data_type, current) in types {
        publish(log, "a", &[["k", current, data_type]]);
        for value in ["1", "01", "1.0", "ON", "yes", "t", "60s", "1min", "1024", "1kB", "1 k", "off,on", ""] {
            let change = set(log, &["a"], "k", value);
            step(log, change, ConfigStep::Cancel);
        }
    }
}

fn secrets(log: &mut Recorder) {
    publish(log, "a", &[["k", "plain", "text"]]);
    let values = [
        "password=x",
        "masterauth=x",
        "primaryauth=x",
        "key=x",
        "sort_key=x",
        "token_ttl=1",
        "mysql://u:p@host",
        "Bearer 12345678",
        "unum_enroll_0123456789",
        "-----BEGIN PRIVATE KEY",
    ];
    for value in values {
        let change = set(log, &["a"], "k", value);
        report(log, "a", change, ConfigOutcome::Applied, 1);
    }
    let last = (log.state.revision - 1).into();
    for id in ["a", "a", "x"] {
        log.change(CatalogChange::SetSealingKey { node: node(id), key: [9; 32][..].try_into().unwrap() });
    }
    roll_back(log, last);
    publish(log, "b", &[["k", MASK, "text"]]);
    let sealed = log.state.config.sealing_keys[&node("a")].seal(&node("b"), "k", "x").unwrap();
    let change = set(log, &["b"], "k", &sealed.to_string());
    report(log, "b", change, ConfigOutcome::Applied, 1);
    roll_back(log, change);
    log.apply(Command::RemoveNode { at_us: 0, node: node("a") });
}

fn change_limit(log: &mut Recorder) {
    let keys: Vec<_> = (0..91).map(|at| at.to_string()).collect();
    for id in &keys[..11] {
        publish(log, id, &keys.iter().map(|key| [key, "1", "text"]).collect::<Vec<_>>());
        for key in &keys {
            set(log, &[id], key, "2");
        }
    }
    let oldest = *log.state.config.changes.keys().next().unwrap();
    step(log, oldest, ConfigStep::Cancel);
    set(log, &["0"], "0", "3");
}

/// Which values each database may accept, and reports with the server's own spelling.
fn database_settings(log: &mut Recorder) {
    for kind in ["mysql", "postgres", "redis"] {
        log.push(kind, table("sources", &["kind"], vec![vec![kind.into()]]));
        for (data_type, current) in [("int", "1"), ("bool", "true"), ("duration", "1m"), ("enum(on,off)", "on")] {
            publish(log, kind, &[["k", current, data_type]]);
            for value in ["2", "+2x", "tr", "no", "debug", "soon", ""] {
                let change = set(log, &[kind], "k", value);
                step(log, change, ConfigStep::Cancel);
            }
        }
    }
    publish(log, "postgres", &[["k", "5s", "duration"]]);
    for outcome in [ConfigOutcome::Applied, ConfigOutcome::NeedsRestart, ConfigOutcome::Rejected("range".into())] {
        let change = set(log, &["postgres"], "k", "1000");
        let reports = vec![ConfigReport::new(change, "k".into(), outcome, 1)];
        let (canonical, warning) = (Some("1s".into()), Some("w".into()));
        let details = ReportDetails { canonical, warning, added_override: true, ..ReportDetails::default() };
        log.apply(Command::DetailedReports { at_us: 0, node: node("postgres"), reports, details: vec![details] });
        publish(log, "postgres", &[["k", "1s", "duration"]]);
        roll_back(log, change);
        report(log, "postgres", log.state.revision.into(), ConfigOutcome::Applied, 1);
        publish(log, "postgres", &[["k", "5s", "duration"]]);
    }
}

/// A replica that joins later inherits a setting that all others have.
fn inherited_settings(log: &mut Recorder) {
    let replica = |id: u64| NodeKey::of_replica(id.into());
    let join = |log: &mut Recorder, id| {
        let config = table("config", &["key", "value", "type"], vec![vec!["k".into(), "1".into(), "int".into()]]);
        log.send(Push::new(NodeDescription::new(replica(id)), 1, 1, vec![config]).unwrap());
    };
    [1, 2].into_iter().for_each(|id| join(log, id));
    let assignments = vec![Assignment { key: "k".into(), value: "2".into(), nodes: vec![replica(1), replica(2)] }];
    let seen = log.state.config.version;
    log.apply(proposal(
        log,
        ConfigIntent::Set { assignments, seen, canaries: None, if_revision: None, enforce: false },
    ));
    let change = log.state.revision.into();
    join(log, 3);
    roll_back(log, change);
}

/// A change that is larger than a command of level 3.
fn large_change(log: &mut Recorder) {
    let keys: Vec<_> = (0..300).map(|at| at.to_string()).collect();
    publish(log, "a", &keys.iter().map(|key| [key.as_str(), "1", "text"]).collect::<Vec<_>>());
    let value = "v ".repeat(2_000);
    let assign = |key: String| Assignment { key, value: value.as_str().into(), nodes: vec![node("a")] };
    let (assignments, seen) = (keys.into_iter().map(assign).collect(), log.state.config.version);
    let wish = ConfigIntent::Set { assignments, seen, canaries: None, if_revision: None, enforce: false };
    log.apply(proposal(log, wish));
    assert_eq!(log.state.config.open.len(), 300);
}

/// Changes whose nodes were selected before other settings changed.
fn concurrent_settings(log: &mut Recorder) {
    ["a", "b", "c"].into_iter().for_each(|id| publish(log, id, &[["k", "1", "integer"]]));
    let of = |ids: &[&str]| wish(log, ids, "k", "2", None);
    let rejected = [of(&["a"]), of(&["b"]).for_types(), of(&["a", "c"]).for_types()];
    let accepted = of(&["a", "b"]).for_types();
    log.apply(Command::RemoveNode { at_us: 0, node: node("b") });
    publish(log, "c", &[["k", MASK, "integer"]]);
    rejected.into_iter().for_each(|wish| log.apply(proposal(log, wish)));
    assert!(log.state.config.changes.is_empty(), "not by type, without a remaining node, and with a new secret");
    log.apply(proposal(log, accepted));
    assert!(log.state.config.open.keys().map(|setting| &setting.node).eq([&node("a")]));
}

/// A purge after finished, failed and open changes.
fn purged_settings(log: &mut Recorder) {
    rollouts(log);
    database_settings(log);
    let finished = set(log, &["a"], "k", "8");
    report(log, "a", finished, ConfigOutcome::Applied, 1);
    set(log, &["c"], "k", "9");
    log.statement(super::history::statement(history_change::Kind::Purge("config".into())));
    roll_back(log, finished);
}
