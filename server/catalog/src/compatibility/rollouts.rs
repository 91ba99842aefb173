//! Recorded workloads for guarded rollouts. They also assert the guarantees of the state machine.

use unum_proto::model::{ChangeId, ConfigOutcome};
use unum_proto::stored::RolloutAction::{self, Advance, Bake, Force, MarkUntested, Pause, Resume, Suspend, Trip};
use unum_proto::stored::change::Kind;
use unum_proto::stored::{Judgement, RolloutEstimate, RolloutStage, RolloutState, RolloutStep, StartRollout};

use super::config::{self, proposal, publish, report, roll_back, set, wish};
use super::recorder::{Recorder, Workload, node};
use crate::settings::rollout::encode_proposal;
use crate::settings::{ConfigIntent, ConfigStep};
use crate::{Command, State};

pub(super) const WORKLOADS: &[Workload] = &[
    stages_start_once_and_in_order,
    rollback_spares_later_changes,
    users_can_end_the_last_stage,
    experiment_waits_for_a_user,
];

pub(super) fn start(log: &mut Recorder, stages: &[&[&str]]) -> ChangeId {
    start_as(log, stages, false)
}

fn start_as(log: &mut Recorder, stages: &[&[&str]], is_experiment: bool) -> ChangeId {
    let ids = stages.concat();
    ids.iter().for_each(|id| publish(log, id, &[["k", "1", "integer"]]));
    let mut wish = wish(log, &ids, "k", "2", None).for_types();
    if let ConfigIntent::Set { enforce, .. } = &mut wish {
        *enforce = false;
    }
    let Command::ProposeConfig { proposal, .. } = proposal(log, wish) else { unreachable!() };
    let nodes = stages.iter().map(|ids| ids.iter().map(|id| node(id).to_string()).collect());
    let stages = nodes.map(|nodes| RolloutStage { nodes, ..RolloutStage::default() }).collect();
    let proposal = encode_proposal(&proposal);
    log.statement(Kind::StartRollout(StartRollout { proposal, stages, is_experiment, ..StartRollout::default() }));
    log.state.revision.into()
}

/// Applies each step twice under different change keys, as an old and a new leader might.
pub(super) fn steps(log: &mut Recorder, id: ChangeId, actions: &[RolloutAction]) {
    for action in actions {
        let version = log.state.rollout(id).unwrap().version;
        let step = RolloutStep { change: id.into(), version, action: (*action).into(), ..RolloutStep::default() };
        (0..2).for_each(|_| log.statement(Kind::StepRollout(step.clone())));
    }
    let records = log.state.encoded_records();
    assert_eq!(State::decode(log.state.revision, records).unwrap().hash(), log.state.hash());
}

/// The values that nodes are asked to set, as `id=value`.
fn requests(log: &Recorder) -> Vec<String> {
    let of = |id| log.state.config.to_be_set(&node(id), false).pop().map(|set| (id, set.value));
    let requests = ["a", "b", "c", "d", "e", "f"].into_iter().filter_map(of);
    requests.map(|(id, value)| format!("{id}={}", value.plain().unwrap())).collect()
}

fn stages_start_once_and_in_order(log: &mut Recorder) {
    start(log, &[&["a"], &["a"]]);
    assert!(log.state.config.changes.is_empty(), "a node is in two stages");
    let id = start(log, &[&["c"], &["a"], &["b"]]);
    config::step(log, id, ConfigStep::Resume);
    steps(log, id, &[Advance, Suspend, Bake, Pause, Advance]);
    assert_eq!(requests(log), ["c=2"]);
    steps(log, id, &[Resume, Advance]);
    assert_eq!(requests(log), ["a=2", "c=2"]);
    steps(log, id, &[MarkUntested, Force]);
    assert!(log.state.active_rollout(id).is_some());
    steps(log, id, &[Bake, Advance, Trip]);
    assert_eq!(log.state.rollout(id).unwrap().state(), RolloutState::Completed);
}

/// Node `a` has applied the value, `b` has not reported, `c` has a later change, `d` was edited, and `e` rejected it.
fn rollback_spares_later_changes(log: &mut Recorder) {
    let id = start(log, &[&["a", "b", "c", "d", "e"], &["f"]]);
    ["a", "c", "d"].into_iter().for_each(|node| report(log, node, id, ConfigOutcome::Applied, 1));
    report(log, "e", id, ConfigOutcome::Rejected("range".into()), 1);
    set(log, &["c"], "k", "3");
    publish(log, "d", &[["k", "4", "integer"]]);
    steps(log, id, &[Pause, Trip, Trip]);
    assert_eq!(requests(log), ["a=1", "b=1", "c=3"]);
    assert_eq!(log.state.config.changes.len(), 3);
}

fn users_can_end_the_last_stage(log: &mut Recorder) {
    let [cancelled, rolled_back] = ["a", "b"].map(|node| {
        let id = start(log, &[&[node]]);
        report(log, node, id, ConfigOutcome::Applied, 1);
        id
    });
    config::step(log, cancelled, ConfigStep::Cancel);
    roll_back(log, rolled_back);
    let states = [cancelled, rolled_back].map(|id| log.state.rollout(id).unwrap().state());
    assert_eq!(states, [RolloutState::Cancelled, RolloutState::RolledBack]);
    assert_eq!(requests(log), ["b=1"]);
}

fn experiment_waits_for_a_user(log: &mut Recorder) {
    let id = start_as(log, &[&["a"], &["b"]], true);
    steps(log, id, &[Bake, Pause, Resume]);
    for changed_nodes in [1, 2] {
        let judgement = Some(Judgement { estimates: vec![RolloutEstimate { changed_nodes, ..Default::default() }] });
        let version = log.state.rollout(id).unwrap().version;
        let step = RolloutStep { change: id.into(), version, action: Bake.into(), judgement, ..Default::default() };
        log.statement(Kind::StepRollout(step));
    }
    let judgement = log.state.rollout(id).unwrap().stages[0].judgement.as_ref();
    assert_eq!(judgement.unwrap().estimates[0].changed_nodes, 1, "a stage is judged once");

    steps(log, id, &[Advance]);
    assert_eq!(requests(log), ["a=2"]);
    steps(log, id, &[Resume, Advance, Bake, Advance]);
    assert_eq!(log.state.rollout(id).unwrap().state(), RolloutState::Completed);
}
