//! Recorded workloads for settings that live in memory. They also assert the guarantees of the state machine.

use unum_proto::model::{ChangeId, ConfigOutcome, Push};
use unum_proto::stored::RolloutAction::{Advance, Bake};
use unum_proto::stored::history_change;

use super::access::{by, create, grant};
use super::config::{proposal, publish, report, roll_back, set as set_on_nodes, step, wish};
use super::recorder::{Recorder, Workload, node};
use super::rollouts;
use crate::access::{Kind, Privilege, Scope};
use crate::change::{CatalogChange, Nodes};
use crate::settings::{Assignment, CHANGES_MAX, ConfigIntent, ConfigStep};
use crate::{Command, State};

pub(super) const WORKLOADS: &[Workload] = &[
    new_nodes_inherit_and_follow_a_rollback,
    changes_of_a_types_only_node_are_not_inherited,
    rejected_values_are_withdrawn,
    only_released_changes_are_inherited,
    replaced_nodes_stay_in_a_rollout,
    type_values_end_only_with_a_reset,
];

/// Starts a process whose setting has its default, 1.
fn start(log: &mut Recorder, id: &str) {
    log.send(Push { epoch: log.state.last_epoch(&node(id)) + 1, ..log.next_push(id, Vec::new()) });
    publish(log, id, &[["k", "1", "integer"]]);
}

fn remove(log: &mut Recorder, id: &str) {
    log.apply(Command::RemoveOwnNode { at_us: 0, node: node(id), epoch: log.state.last_epoch(&node(id)) });
}

/// Sets a value for the type, whose nodes are `ids`.
fn set(log: &mut Recorder, ids: &[&str], value: &str, canaries: Option<u32>) -> ChangeId {
    let nodes = ids.iter().map(|id| node(id)).collect();
    let (assignments, seen) =
        (vec![Assignment { key: "k".into(), value: value.into(), nodes }], log.state.config.version);
    let set = ConfigIntent::Set { assignments, seen, canaries, if_revision: None, enforce: false };
    log.apply(proposal(log, set.for_types()));
    log.state.revision.into()
}

/// The value that a node is sent, which must not depend on whether the state was restored.
fn current(log: &Recorder, id: &str) -> Option<String> {
    let records = log.state.encoded_records();
    let mut values = State::decode(log.state.revision, records).unwrap().current_values(&node(id));
    assert_eq!(values, log.state.current_values(&node(id)));
    values.pop().map(|desired| desired.value.into())
}

/// Lets a node act on its current value, and returns that value.
fn answer(log: &mut Recorder, id: &str, outcome: ConfigOutcome) -> String {
    let value = current(log, id).unwrap();
    let desired = log.state.current_values(&node(id)).remove(0);
    if outcome == ConfigOutcome::Applied {
        publish(log, id, &[["k", value.as_str(), "integer"]]);
    }
    report(log, id, desired.change, outcome, desired.attempts + 1);
    value
}

fn accept(log: &mut Recorder, id: &str) -> String {
    answer(log, id, ConfigOutcome::Applied)
}

fn reject(log: &mut Recorder, id: &str) -> String {
    answer(log, id, ConfigOutcome::Rejected("range".into()))
}

/// Sets a value that all of `ids` accept.
fn change(log: &mut Recorder, ids: &[&str], value: &str) -> ChangeId {
    let change = set(log, ids, value, None);
    ids.iter().for_each(|id| assert_eq!(accept(log, id), value));
    change
}

fn states(log: &Recorder, change: ChangeId) -> Vec<&'static str> {
    log.state.config.targets[&change].values().map(|target| target.state.as_str()).collect()
}

fn new_nodes_inherit_and_follow_a_rollback(log: &mut Recorder) {
    ["a", "b"].into_iter().for_each(|id| start(log, id));
    let first = change(log, &["a", "b"], "2");
    let second = change(log, &["a", "b"], "3");
    set_on_nodes(log, &["a"], "k", "9");
    accept(log, "a");
    start(log, "a");
    assert_eq!(accept(log, "a"), "9", "a restarted node keeps its own value");

    ["a", "b"].into_iter().for_each(|id| remove(log, id));
    ["a", "c", "late"].into_iter().for_each(|id| start(log, id));
    assert!(log.state.config.open.is_empty(), "a starting node must not block other changes");
    assert_eq!([accept(log, "a"), accept(log, "c")], ["3", "3"]);
    assert_eq!(states(log, second), ["applied"; 3]);

    roll_back(log, second);
    report(log, "late", second, ConfigOutcome::Applied, 1);
    assert_eq!(["a", "c", "late"].map(|id| accept(log, id)), ["2"; 3]);
    ["a", "c", "late"].into_iter().for_each(|id| remove(log, id));
    roll_back(log, first);
    start(log, "a");
    assert_eq!(current(log, "a"), None, "a change can be rolled back while no node runs");

    let third = change(log, &["a"], "4");
    start(log, "d");
    accept(log, "d");
    roll_back(log, third);
    let rollback = log.state.revision.into();
    assert_eq!([accept(log, "a"), accept(log, "d")], ["1", "1"]);
    roll_back(log, rollback);
    start(log, "e");
    assert_eq!(accept(log, "e"), "4");
}

fn changes_of_a_types_only_node_are_not_inherited(log: &mut Recorder) {
    start(log, "a");
    let mut latest = set_on_nodes(log, &["a"], "k", "2");
    accept(log, "a");
    for expected in ["1", "2"] {
        roll_back(log, latest);
        latest = log.state.revision.into();
        assert_eq!(accept(log, "a"), expected);
    }
    log.change(create(Kind::User, "ann"));
    log.change(grant(&[Privilege::Config(Scope::Node(node("a")))], "", "ann"));
    log.apply(by("ann", proposal(log, wish(log, &["a"], "k", "3", None).for_types())));
    assert_eq!(current(log, "a").as_deref(), Some("2"), "a privilege on one node does not cover its type");
    start(log, "b");
    assert_eq!(current(log, "b"), None);

    remove(log, "b");
    change(log, &["a"], "4");
    log.change(CatalogChange::ForgetSetting { nodes: Nodes::Named("a".into()), key: "k".into() });
    assert_eq!(current(log, "a").as_deref(), Some("4"), "resetting one node leaves the type's value");
}

fn rejected_values_are_withdrawn(log: &mut Recorder) {
    ["a", "b"].into_iter().for_each(|id| start(log, id));
    change(log, &["a", "b"], "2");
    set(log, &["a", "b"], "-1", None);
    assert_eq!([reject(log, "a"), reject(log, "b")], ["-1", "-1"]);
    start(log, "c");
    assert_eq!(accept(log, "c"), "2");

    let once_applied = change(log, &["a", "b", "c"], "3");
    start(log, "a");
    assert_eq!([reject(log, "a"), accept(log, "a")], ["3", "2"]);
    assert_eq!(states(log, once_applied), ["rejected", "applied", "applied"]);
    remove(log, "a");
    start(log, "a");
    assert_eq!(accept(log, "a"), "3");
}

fn only_released_changes_are_inherited(log: &mut Recorder) {
    ["a", "b"].into_iter().for_each(|id| start(log, id));
    let canary = set(log, &["a", "b"], "2", Some(1));
    accept(log, "a");
    remove(log, "a");
    ["a", "c"].into_iter().for_each(|id| start(log, id));
    assert_eq!((accept(log, "a").as_str(), current(log, "c")), ("2", None));
    step(log, canary, ConfigStep::Resume);
    assert_eq!([accept(log, "b"), accept(log, "c")], ["2", "2"]);

    let cancelled = set(log, &["a", "b", "c"], "3", None);
    step(log, cancelled, ConfigStep::Cancel);
    start(log, "d");
    assert_eq!(accept(log, "d"), "2");
}

fn replaced_nodes_stay_in_a_rollout(log: &mut Recorder) {
    let rollout = rollouts::start(log, &[&["a"], &["b"]]);
    for id in ["a", "b"] {
        remove(log, id);
        start(log, id);
    }
    start(log, "c");
    assert_eq!((accept(log, "a").as_str(), current(log, "b")), ("2", None));
    rollouts::steps(log, rollout, &[Bake, Advance]);
    assert_eq!((accept(log, "b").as_str(), current(log, "c")), ("2", None));
    rollouts::steps(log, rollout, &[Bake, Advance]);
    assert_eq!(accept(log, "c"), "2");
}

fn type_values_end_only_with_a_reset(log: &mut Recorder) {
    ["a", "b"].into_iter().for_each(|id| start(log, id));
    change(log, &["a", "b"], "2");
    change(log, &["a", "b"], "3");
    for _ in 0..CHANGES_MAX {
        set_on_nodes(log, &["a"], "k", "3");
    }
    ["a", "b"].into_iter().for_each(|id| remove(log, id));
    log.statement(super::history::statement(history_change::Kind::Purge("config".into())));
    ["c", "d"].into_iter().for_each(|id| start(log, id));
    for (nodes, expected) in [(Nodes::Named("c".into()), Some("3")), (Nodes::OfType("db".into()), None)] {
        accept(log, "c");
        log.change(CatalogChange::ForgetSetting { nodes, key: "k".into() });
        assert_eq!([current(log, "c").as_deref(), current(log, "d").as_deref()], [expected; 2]);
    }
}
