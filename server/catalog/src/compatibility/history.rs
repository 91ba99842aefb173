//! Recorded workloads for the history index.

use unum_proto::stored::change::Kind;
use unum_proto::stored::history_change::Kind as Change;
use unum_proto::stored::history_step::Kind as Step;
use unum_proto::stored::{
    AlterHistory, CreateBaseline, CreateSample, DropBaseline, HistoryChange, KillState, KillStep, KillTarget,
    SampleRange, TableNames,
};

use super::pushes::one;
use super::recorder::{Recorder, Workload};
use crate::Command;
use crate::change::CatalogChange;

pub(super) const WORKLOADS: &[Workload] = &[samples, policy_limits, expiry, summaries, purged_kills];
pub(super) const LARGE_WORKLOADS: &[Workload] = &[too_many_baselines];

pub(super) fn statement(change: Change) -> Kind {
    Kind::History(HistoryChange { kind: Some(change) })
}

fn step(log: &mut Recorder, step: Step) {
    log.apply(Command::StepHistory { at_us: 0, step });
}

/// Takes an automatic sample.
pub(super) fn sample(log: &mut Recorder) {
    step(log, Step::SampleAfter(log.state.history.latest_id()));
}

fn alter(log: &mut Recorder, alter: AlterHistory) {
    log.statement(statement(Change::Alter(alter)));
}

fn create_baseline(log: &mut Recorder, name: &str, first_sample: u64, last_sample: u64) {
    log.statement(statement(Change::CreateBaseline(CreateBaseline { name: name.into(), first_sample, last_sample })));
}

fn samples(log: &mut Recorder) {
    log.send(log.next_push("a", vec![one("t", 1), one("excluded", 1), one("dropped", 1)]));
    [0, 0, 5, 1].into_iter().for_each(|id| step(log, Step::SampleAfter(id)));
    log.push("a", one("t", "text"));
    log.change(CatalogChange::DropTable { table: "dropped".parse().unwrap(), if_exists: false });
    let excluded = Some(TableNames { names: vec!["excluded".into(), "excluded".into(), "absent".into()] });
    alter(log, AlterHistory { is_paused: Some(true), excluded, ..AlterHistory::default() });
    sample(log);
    let manual = log.stored(statement(Change::CreateSample(CreateSample {})));
    (0..2).for_each(|_| log.apply(manual.clone()));
    // Clock jumps in both directions.
    for at_us in [1 << 50, 1] {
        let jumped = log.stored(statement(Change::CreateSample(CreateSample {}))).stamped(at_us);
        log.entry(&jumped.encode().unwrap());
    }
    for table in ["t", "t", "dropped", "never", "not a name"] {
        log.statement(statement(Change::Purge(table.into())));
    }
    log.statement(statement(Change::CreateSample(CreateSample {})));
    for (first, last) in [(2, 3), (2, 3), (5, 4), (90, 99)] {
        step(log, Step::Lost(SampleRange { first, last }));
    }
    for (first, last) in [(3, 4), (3, 4), (2, 1), (90, 99)] {
        step(log, Step::Found(SampleRange { first, last }));
    }
    log.statement(Kind::History(HistoryChange { kind: None }));
}

/// Each limit of the policy, at the limit and past it.
fn policy_limits(log: &mut Recorder) {
    for seconds in [0, 1, 86_400, 86_401] {
        alter(log, AlterHistory { interval_s: Some(seconds), ..AlterHistory::default() });
    }
    for seconds in [0, 1, 3650 * 86_400, 3650 * 86_400 + 1] {
        alter(log, AlterHistory { retention_s: Some(seconds), ..AlterHistory::default() });
    }
    for bytes in [1023, 1024, 1 << 50, (1 << 50) + 1] {
        alter(log, AlterHistory { bytes_max: Some(bytes), ..AlterHistory::default() });
    }
    for count in [1000, 1001, 0] {
        let names = (0..count).map(|at| format!("t{at}")).collect();
        alter(log, AlterHistory { excluded: Some(TableNames { names }), ..AlterHistory::default() });
    }
}

/// Blocks expire by the leader's decision and by age, unless a baseline keeps them.
fn expiry(log: &mut Recorder) {
    for block in 0..4 {
        log.push("a", one(&format!("t{block}"), 1));
        (0..60).for_each(|_| sample(log));
        log.statement(statement(Change::Purge(format!("t{block}"))));
    }
    let (longest, too_long) = ("n".repeat(64), "n".repeat(65));
    for name in ["kept", "kept", "Upper", "", &longest, &too_long] {
        create_baseline(log, name, 70, 80);
    }
    [(5, 5), (230, 250)].into_iter().for_each(|(first, last)| create_baseline(log, "range", first, last));
    [0, 1].into_iter().for_each(|block| step(log, Step::ExpireThrough(block)));
    alter(log, AlterHistory { retention_s: Some(10), ..AlterHistory::default() });
    for (name, if_exists) in [(&*longest, false), ("kept", false), ("kept", false), ("kept", true)] {
        log.statement(statement(Change::DropBaseline(DropBaseline { name: name.into(), if_exists })));
    }
    (0..15).for_each(|_| sample(log));
    step(log, Step::ExpireThrough(u64::MAX));
}

/// Summarized blocks keep their schemas and purges, and expire like the others.
fn summaries(log: &mut Recorder) {
    for block in 0..5 {
        log.push("a", one(&format!("t{block}"), 1));
        (0..60).for_each(|_| sample(log));
        log.statement(statement(Change::Purge(format!("t{block}"))));
    }
    create_baseline(log, "kept", 70, 80);
    [2, 2, u64::MAX].into_iter().for_each(|block| step(log, Step::SummarizeThrough(block)));
    create_baseline(log, "late", 130, 140);
    step(log, Step::Lost(SampleRange { first: 1, last: 3 }));
    step(log, Step::ExpireThrough(0));
    alter(log, AlterHistory { retention_s: Some(100), ..AlterHistory::default() });
}

fn too_many_baselines(log: &mut Recorder) {
    (0..2).for_each(|_| sample(log));
    (0..=100).for_each(|number| create_baseline(log, &format!("b{number}"), 1, 2));
}

fn purged_kills(log: &mut Recorder) {
    let target = KillTarget { node: "db/a".into(), user: "ann".into(), host: "h".into(), ..KillTarget::default() };
    (0..2).for_each(|_| log.statement(Kind::Kill(target.clone())));
    let id = log.state.revision;
    let step = KillStep { id, node: target.node, state: KillState::Expired.into(), ..KillStep::default() };
    log.apply(Command::StepKill { at_us: 0, step });
    log.statement(statement(Change::Purge("processlist".into())));
    let user = |id| log.state.kill(id).unwrap().target.clone().unwrap().user;
    assert_eq!([id - 1, id].map(user), ["ann", ""]);
}
