//! Recorded workloads for nodes that revert unconfirmed values. They also assert the guarantees of the state machine.

use unum_proto::model::{ChangeId, ConfigOutcome};
use unum_proto::stored::RolloutAction::{Advance, Bake, Force, Resume};
use unum_proto::stored::change::Kind;
use unum_proto::stored::{ReportDetails, RolloutState, RolloutStep};

use super::config::{report, step};
use super::recorder::{Recorder, Workload, node};
use super::rollouts::{start, steps};
use super::transactions::{detailed, progress};
use crate::Affected;
use crate::settings::ConfigStep;
use crate::settings::rollout::reason_of;

pub(super) const WORKLOADS: &[Workload] = &[
    passing_a_stage_confirms_its_values,
    revert_pauses_the_rollout_until_it_is_resumed,
    late_revert_follows_the_end_of_the_rollout,
];

fn revert(log: &mut Recorder, id: &str, change: ChangeId, outcome: fn(String) -> ConfigOutcome) {
    let details = ReportDetails { is_reverted: true, ..ReportDetails::default() };
    log.apply(detailed(id, change, outcome("no contact".into()), 2, details));
}

fn unconfirmed(log: &Recorder) -> [bool; 2] {
    ["a", "b"].map(|id| !log.state.unconfirmed_changes(&node(id)).is_empty())
}

fn passing_a_stage_confirms_its_values(log: &mut Recorder) {
    let id = start(log, &[&["a"], &["b"]]);
    assert_eq!(unconfirmed(log), [true, false]);
    steps(log, id, &[Bake]);

    let version = log.state.rollout(id).unwrap().version;
    let advance = RolloutStep { change: id.into(), version, action: Advance.into(), ..RolloutStep::default() };
    let mut affected = Affected::default();
    log.state.clone().apply_tracked(log.state.revision + 1, log.stored(Kind::StepRollout(advance)), &mut affected);
    assert!(affected.settings.contains(&node("a")), "the node must learn of the confirmation");

    steps(log, id, &[Advance]);
    assert_eq!(unconfirmed(log), [false, true]);
    steps(log, id, &[Bake, Advance]);
    assert_eq!(unconfirmed(log), [false, false]);
}

fn revert_pauses_the_rollout_until_it_is_resumed(log: &mut Recorder) {
    let id = start(log, &[&["a", "b"], &["c"]]);
    // The report of `b` was lost.
    report(log, "a", id, ConfigOutcome::Applied, 1);
    steps(log, id, &[Bake]);
    ["a", "b"].into_iter().for_each(|node| revert(log, node, id, ConfigOutcome::Rejected));
    steps(log, id, &[Bake, Advance]);
    let rollout = log.state.rollout(id).unwrap();
    assert!(rollout.is_paused && reason_of(rollout).starts_with("db/a: the node lost contact"), "{rollout:?}");
    assert_eq!(["a", "b", "c"].map(|node| progress(log, id, node)), [("waiting", 2), ("waiting", 2), ("waiting", 0)]);
    assert!(log.state.config.desired.is_empty());

    steps(log, id, &[Resume, Advance]);
    revert(log, "a", id, ConfigOutcome::Rejected);
    let rollout = log.state.rollout(id).unwrap();
    assert_eq!((rollout.state(), rollout.stage, reason_of(rollout)), (RolloutState::Applying, 0, ""));
    assert_eq!(["a", "b", "c"].map(|node| progress(log, id, node)), [("pending", 2), ("pending", 2), ("waiting", 0)]);
    assert_eq!(unconfirmed(log), [true, true]);
}

fn late_revert_follows_the_end_of_the_rollout(log: &mut Recorder) {
    let [completed, cancelled, forced, failed] = ["a", "b", "c", "d"].map(|node| {
        let id = start(log, &[&[node]]);
        report(log, node, id, ConfigOutcome::Applied, 1);
        id
    });
    steps(log, completed, &[Bake, Advance]);
    step(log, cancelled, ConfigStep::Cancel);
    let changes = [("a", completed), ("b", cancelled), ("c", forced), ("d", failed)];
    changes[..3].iter().for_each(|(node, id)| revert(log, node, *id, ConfigOutcome::Rejected));
    revert(log, "d", failed, ConfigOutcome::Failed);
    steps(log, forced, &[Force]);
    assert_eq!(changes.map(|(node, id)| progress(log, id, node).0), ["pending", "cancelled", "pending", "failed"]);
}
