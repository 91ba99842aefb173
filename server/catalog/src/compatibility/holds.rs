//! Tests of the hold after a restore. They are not recorded, because a hold has no log entry.

use unum_proto::model::ChangeId;
use unum_proto::stored::RolloutAction::Resume;

use super::config::{set, step};
use super::recorder::Recorder;
use super::rollouts::{start, steps};
use super::transactions::{accept, enforce, progress, publish, setting};
use crate::State;
use crate::settings::ConfigStep;

fn newest() -> Recorder {
    let mut log = Recorder::default();
    log.finalize();
    log
}

/// Holds the changes, and rebuilds the state from its records, as a restore does.
fn restore(log: &mut Recorder) -> Vec<ChangeId> {
    let held = log.state.hold_config_changes(0);
    let records = log.state.encoded_records();
    let restored = State::decode(log.state.revision, records).unwrap();
    assert_eq!(restored.hash(), log.state.hash());
    log.state = restored;
    held
}

#[test]
fn enforcement_is_held_until_its_change_is_resumed() {
    let log = &mut newest();
    ["a", "b"].into_iter().for_each(|id| publish(log, id, "10", None));
    let finished = set(log, &["b"], "k", "20");
    accept(log, "b", finished, "20");
    let enforced = enforce(log, "a", "20");
    accept(log, "a", enforced, "20");
    assert_eq!(restore(log), [enforced]);

    publish(log, "a", "50", Some("50"));
    assert_eq!((progress(log, enforced, "a").0, log.state.is_change_held(enforced)), ("applied", true));
    step(log, enforced, ConfigStep::Resume);
    assert_eq!((progress(log, enforced, "a").0, log.state.is_change_held(enforced)), ("pending", false));
}

#[test]
fn cancelling_a_held_change_does_not_enforce_the_one_before_it() {
    let log = &mut newest();
    publish(log, "a", "10", None);
    let enforced = enforce(log, "a", "20");
    accept(log, "a", enforced, "20");
    let open = set(log, &["a"], "k", "30");
    assert_eq!(restore(log), [open]);
    assert!(log.state.is_target_held(open, &setting("a")));

    step(log, open, ConfigStep::Cancel);
    publish(log, "a", "50", Some("50"));
    assert_eq!([open, enforced].map(|id| log.state.is_change_held(id)), [false, true]);
    assert!(log.state.config.open.is_empty());
}

#[test]
fn rollout_is_paused_until_it_is_resumed() {
    let log = &mut newest();
    let id = start(log, &[&["a"], &["b"]]);
    assert_eq!(restore(log), [id]);
    assert!(log.state.rollout(id).unwrap().is_paused && log.state.is_target_held(id, &setting("a")));
    steps(log, id, &[Resume]);
    assert!(!log.state.rollout(id).unwrap().is_paused && !log.state.is_change_held(id));
}
