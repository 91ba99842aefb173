//! Recorded workloads for the desired values of services, and for the records of the past. They also assert the
//! guarantees of the state machine.

use unum_proto::model::{ChangeId, ConfigOutcome, Evidence, FeatureLevel, Instance, Push, Registration};
use unum_proto::stored::ExitCounts;

use super::access::{by, create, grant};
use super::config::{proposal, publish, report, roll_back};
use super::deploys::Choices;
use super::fleet::Version::{Renamed, Retyped, Strict, Usual};
use super::fleet::{self, DEFAULT, Process, Set};
use super::recorder::{Recorder, Workload, node, table};
use super::rollouts;
use crate::Command;
use crate::access::{Kind, Privilege, Scope};
use crate::change::{CatalogChange, Nodes};
use crate::settings::{CHANGES_MAX, ConfigIntent};

pub(super) const WORKLOADS: &[Workload] = &[
    value_survives_deploys_that_reject_it,
    new_value_that_all_nodes_reject_is_dropped,
    own_value_survives_an_automatic_removal,
    service_is_configured_without_nodes,
    newer_value_replaces_one_that_is_pending_on_a_down_node,
    value_is_enforced_where_it_already_ran_and_after_many_changes,
    privilege_on_the_only_node_does_not_cover_its_type,
    rollout_counts_each_process_that_ends,
    epoch_of_a_deleted_tombstone_stays_rejected,
    omitted_column_differs_from_a_null,
    conversion_keeps_values_and_leaves_no_override,
];

fn set(log: &mut Recorder, value: &str) -> ChangeId {
    Set::default().run(log, "k", value).unwrap()
}

fn followed(log: &mut Recorder, process: &mut Process) -> String {
    process.follow(log);
    process.get("k").to_owned()
}

fn value_survives_deploys_that_reject_it(log: &mut Recorder) {
    let mut process = Process::start(log, "a", Usual);
    for value in ["2", "3"] {
        set(log, value);
        process.follow(log);
    }
    for (version, expected) in [(Renamed, DEFAULT), (Retyped, DEFAULT), (Strict, "2")] {
        assert_eq!(Process::start(log, "a", version).get("k"), expected);
        assert_eq!(Process::start(log, "a", Usual).get("k"), "3", "after {version:?}");
    }
}

fn new_value_that_all_nodes_reject_is_dropped(log: &mut Recorder) {
    let mut process = Process::start(log, "a", Strict);
    let change = set(log, "3");
    process.follow(log);
    assert_eq!(Process::start(log, "b", Usual).get("k"), DEFAULT);
    roll_back(log, change);
    assert!(fleet::latest_change(log).is_some(), "scripts roll back after any failure");
}

fn own_value_survives_an_automatic_removal(log: &mut Recorder) {
    let mut process = Process::start(log, "a", Usual);
    let change = Set { node: Some("a"), ..Set::default() }.run(log, "k", "2").unwrap();
    process.follow(log);
    fleet::abandon(log, "a");
    assert_eq!(followed(log, &mut process), "2");
    roll_back(log, change);
    let rollback = fleet::latest_change(log).unwrap();
    assert_eq!(followed(log, &mut process), DEFAULT);
    assert!(log.state.config.desired.is_empty(), "a rollback must not pin the default");
    roll_back(log, rollback);
    assert_eq!(followed(log, &mut process), "2");
}

fn service_is_configured_without_nodes(log: &mut Recorder) {
    Process::start(log, "a", Usual).leave(log);
    assert_eq!(Set::default().run(log, "k", "soon"), None);
    assert_eq!(Set::default().run(log, "unknown", "2"), None);
    set(log, "2");
    let mut latest = set(log, "3");
    for expected in ["3", "2", "3"] {
        let process = Process::start(log, "b", Usual);
        assert_eq!(process.get("k"), expected);
        process.leave(log);
        roll_back(log, latest);
        latest = fleet::latest_change(log).unwrap();
    }
}

fn newer_value_replaces_one_that_is_pending_on_a_down_node(log: &mut Recorder) {
    let mut process = Process::start(log, "a", Usual);
    set(log, "2");
    assert_eq!(Set::default().run(log, "k", "3"), None, "the node is up, and will answer");
    fleet::mark_down(log, "a");
    set(log, "3");
    assert_eq!(followed(log, &mut process), "3");
}

fn value_is_enforced_where_it_already_ran_and_after_many_changes(log: &mut Recorder) {
    ["a", "b"].into_iter().for_each(|id| publish(log, id, &[["k", "2", "integer"]]));
    let enforced = Set { node: Some("a"), enforce: true, ..Set::default() }.run(log, "k", "2").unwrap();
    for _ in 0..=CHANGES_MAX {
        Set { node: Some("b"), ..Set::default() }.run(log, "k", "2").unwrap();
    }
    assert_eq!(log.state.config.changes.len(), CHANGES_MAX);
    fleet::prune(log, 0);
    assert_eq!(log.state.config.changes.len(), 4);
    for attempt in [1, 2] {
        publish(log, "a", &[["k", "3", "integer"]]);
        assert_eq!(log.state.requested_values(&node("a"), false)[0].value.plain(), Some("2"));
        report(log, "a", enforced, ConfigOutcome::Rejected("read-only".into()), attempt);
        publish(log, "a", &[["k", "2", "integer"]]);
    }
}

fn privilege_on_the_only_node_does_not_cover_its_type(log: &mut Recorder) {
    let mut process = Process::start(log, "a", Usual);
    let of = set(log, "2");
    process.follow(log);
    log.change(create(Kind::User, "ann"));
    log.change(grant(&[Privilege::Config(Scope::Node(node("a")))], "", "ann"));
    log.apply(by("ann", proposal(log, ConfigIntent::Rollback { of })));
    log.apply(by("ann", log.keyed(CatalogChange::ForgetSetting { nodes: Nodes::All, key: "k".into() })));
    assert_eq!(followed(log, &mut process), "2");
}

fn rollout_counts_each_process_that_ends(log: &mut Recorder) {
    let id = rollouts::start(log, &[&["a"], &["b"]]);
    Process::start(log, "a", Usual).register(log);
    assert_eq!(log.state.exits(id, &node("a")).changed, None, "one process has registered twice");
    Process::start(log, "a", Usual).leave(log);
    Process::start(log, "b", Usual);
    fleet::abandon(log, "b");
    assert_eq!(log.state.exits(id, &node("a")).changed, Some(ExitCounts { all: 2, abrupt: 1 }));
    assert_eq!(log.state.exits(id, &node("b")).unchanged, Some(ExitCounts { all: 1, abrupt: 1 }));
    fleet::prune(log, 0);
    assert_eq!(log.state.nodes.len(), 2, "the guard needs the tombstones");
}

fn epoch_of_a_deleted_tombstone_stays_rejected(log: &mut Recorder) {
    let mut process = Process::start(log, "a", Usual);
    set(log, "2");
    process.follow(log);
    let late = log.next_push("a", Vec::new());
    process.leave(log);
    let instance = Instance::new("i", Evidence::default()).unwrap();
    let registration = Registration { node: node("unused"), instance, take_over: false, after: None };
    log.entry(&Command::Register { at_us: -3_600_000_000, registration }.encode().unwrap());
    fleet::prune(log, 0);
    log.restore();
    assert!(log.state.config.targets.is_empty() && log.state.publishers.is_empty());
    log.send(late);
    assert!(log.state.nodes.is_empty());
    log.send(Push { sequence: 7, ..log.next_push("unregistered", Vec::new()) });
    assert!(log.state.is_there(&node("unregistered")));
    assert_eq!(Process::start(log, "a", Usual).get("k"), "2");
}

fn omitted_column_differs_from_a_null(log: &mut Recorder) {
    let omitted =
        |log: &Recorder| log.state.omitted_columns(&node("a"), &"t".parse().unwrap()).map(|one| one.names.join(","));
    ["depth", "length"].into_iter().for_each(|column| log.push("a", table("t", &[column], vec![vec![1_i64.into()]])));
    log.restore();
    assert_eq!(omitted(log).as_deref(), Some("depth"));
    log.push("a", table("t", &["depth", "length"], vec![vec![None::<i64>.into(), 1_i64.into()]]));
    assert_eq!(omitted(log), None);
}

fn conversion_keeps_values_and_leaves_no_override(log: &mut Recorder) {
    log.restart_at(FeatureLevel::V4);
    let mut processes = ["a", "b"].map(|id| Process::start(log, id, Usual));
    let mut latest = None;
    for (node, value) in [(None, "2"), (Some("a"), "9"), (None, "3")] {
        latest = Set { node, ..Set::default() }.run(log, "k", value);
        processes.iter_mut().for_each(|process| drop(process.follow(log)));
    }
    log.finalize();
    assert!(log.state.config.desired.keys().eq([&node("a")]));
    assert_eq!(processes.each_mut().map(|process| followed(log, process)), ["3", "3"]);
    roll_back(log, latest.unwrap());
    assert_eq!(processes.each_mut().map(|process| followed(log, process)), ["9", "2"]);
}

#[test]
fn pruning_keeps_the_newest_changes_and_leaves_room_for_more() {
    const BYTES_MAX: u64 = 20_000;
    let log = &mut Recorder::unrecorded(FeatureLevel::NEWEST);
    (0..10).for_each(|id| publish(log, &format!("n{id}"), &[["k", "2", "integer"]]));
    while log.state.change_bytes() < 2 * BYTES_MAX {
        set(log, "2");
    }
    let before = Vec::from_iter(log.state.config.changes.keys().copied());
    fleet::prune(log, BYTES_MAX);
    assert!(before.ends_with(&Vec::from_iter(log.state.config.changes.keys().copied())));
    assert!(log.state.change_bytes() > BYTES_MAX / 2);
    set(log, "2");
    assert!(log.state.change_bytes() <= BYTES_MAX, "the next change would cause another search");
}

#[test]
fn finalizing_changes_no_running_value_after_any_history() {
    for seed in 0..300 {
        let log = &mut Recorder::unrecorded(FeatureLevel::V4);
        let mut choices = Choices(seed << 32);
        let ids = ["a", "b", "c"];
        let mut processes = ids.map(|id| Process::start(log, id, Usual));
        for _ in 0..20 {
            let at = choices.below(ids.len());
            let node = choices.one_of(&[None, None, Some(ids[at])]);
            let set = Set { node, canaries: choices.one_of(&[None, None, None, Some(1)]), enforce: at == 0 };
            match choices.below(8) {
                0 => processes[at] = Process::spawn(log, ids[at], choices.one_of(&[Usual, Renamed, Retyped, Strict])),
                1 => fleet::abandon(log, ids[at]),
                2 => drop(fleet::reset(log, node, "k")),
                3 | 4 => roll_back(log, log.state.config.changes.keys().max().copied().unwrap_or(0.into())),
                _ => drop(set.run(log, "k", choices.one_of(&["0", "2", "3", "4"]))),
            }
            processes.iter_mut().for_each(|process| drop(process.follow(log)));
        }
        let before = processes.each_mut().map(|process| followed(log, process));
        log.finalize();
        log.restore();
        assert_eq!(processes.each_mut().map(|process| followed(log, process)), before, "seed {seed}");
    }
}

#[test]
fn invariant_check_finds_values_whose_changes_are_lost() {
    let mut recorder = Recorder::unrecorded(FeatureLevel::NEWEST);
    value_survives_deploys_that_reject_it(&mut recorder);
    assert_eq!(recorder.state.check_invariants(), Ok(()));

    recorder.state.config = crate::State::default().config;
    assert!(recorder.state.check_invariants().is_err_and(|why| why.starts_with("broken invariant")));
}
