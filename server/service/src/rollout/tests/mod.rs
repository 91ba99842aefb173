//! Rollouts over synthetic samples. As in the faults that they reproduce, a node serves 10 to 15 requests a second and
//! is polled every 5 s.

mod verdicts;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use async_trait::async_trait;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use unum_catalog::State;
use unum_proto::model::NodeKey;
use unum_proto::stored::Judgement;
use unum_sql::configure::Canary;

use super::batch::Timeline;
use super::compare::{Load, Statement};
use super::controls;
use super::counters::{Counters, Readings};
use super::estimate::{Ratio, Slice};
use super::observation::Effect;
use super::plan::{Class, Role, divide};
use super::stage::{Standing, Subject};
use super::tables::{RequestTable, STATEMENTS, STATUS};
use super::verdict::{self, Pool};
use super::workload::Workload;
use crate::query::Error;

const POLL_S: u64 = 5;
const TWO_STAGES: &[Canary] = &[Canary::Nodes(1), Canary::Percent(100)];
const THREE_STAGES: &[Canary] = &[Canary::Nodes(1), Canary::Percent(25), Canary::Percent(100)];

/// Pairs of the sample interval and the bake time, in seconds.
const SHORT: (u64, u64) = (4, 20);
const DEFAULT: (u64, u64) = (60, 600);

/// A stage is observed for at most this many times its bake.
const BAKES_MAX: u64 = 10;

/// A node's work between two polls.
#[derive(Clone, Copy, Default)]
struct Work {
    requests: f64,
    time_s: f64,
    errors: f64,
    evictions: f64,
}

const STEADY: Work = Work { requests: 60.0, time_s: 0.06, errors: 0.0, evictions: 0.0 };

/// What a node's work can depend on.
#[derive(Clone, Copy)]
struct Poll {
    node: usize,
    role: Role,
    /// The number of the sample that will have this poll.
    sample: u64,
    /// The number of this node's earlier polls with the new value, if it has that value.
    changed_for: Option<u64>,
    /// The number of stages that have started, and whether that includes the last.
    stage: usize,
    is_last_stage: bool,
}

struct Node {
    key: NodeKey,
    role: Role,
    changed_for: Option<u64>,
    /// The seconds and the work that each sample adds, by sample ID.
    samples: BTreeMap<u64, (f64, Work)>,
}

struct Fleet {
    nodes: Vec<Node>,
    latest: u64,
    interval_s: u64,
    has_restarts: bool,
    /// Those of the stages that have passed.
    judgements: Vec<Judgement>,
}

#[derive(Debug)]
struct Outcome {
    /// `Harm`, `Doubt` or `Gap` if the rollout stopped, and otherwise `Healthy`.
    effect: Effect,
    stage: usize,
    changed_primaries: usize,
    summary: String,
    lost: Option<String>,
}

impl Fleet {
    fn new(standbys: usize, primaries: usize) -> Self {
        let node = |index: usize| Node {
            key: NodeKey::parse("db", &format!("n{index}")).unwrap(),
            role: if index < standbys { Role::Standby } else { Role::Primary },
            changed_for: None,
            samples: BTreeMap::new(),
        };
        let nodes = (0..standbys + primaries).map(node).collect();
        Self { nodes, latest: 0, interval_s: 0, has_restarts: false, judgements: Vec::new() }
    }

    fn sample(&mut self, stage: usize, is_last_stage: bool, work: &mut dyn FnMut(Poll) -> Work) {
        let seconds = self.latest * self.interval_s..(self.latest + 1) * self.interval_s;
        self.latest += 1;
        for (index, node) in self.nodes.iter_mut().enumerate() {
            for _ in seconds.clone().filter(|second| (second + index as u64).is_multiple_of(POLL_S)) {
                let Node { role, changed_for, .. } = *node;
                let poll = Poll { node: index, role, sample: self.latest, changed_for, stage, is_last_stage };
                let (new, (covered_s, sum)) = (work(poll), node.samples.entry(self.latest).or_default());
                *covered_s += POLL_S as f64;
                sum.requests += new.requests;
                sum.time_s += new.time_s;
                sum.errors += new.errors;
                sum.evictions += new.evictions;
                node.changed_for = node.changed_for.map(|polls| polls + 1);
            }
        }
    }

    /// Runs a rollout until it completes or is rolled back. Returns a pause if the guard does not trip during it.
    async fn roll_out(
        &mut self,
        sizes: &[Canary],
        (interval_s, bake_s): (u64, u64),
        mut work: impl FnMut(Poll) -> Work,
    ) -> Outcome {
        self.interval_s = interval_s;
        let bake_samples = bake_s / interval_s;
        for _ in 0..3 * bake_samples {
            self.sample(0, false, &mut work);
        }
        let roles: Vec<_> = self.nodes.iter().map(|node| (&node.key, node.role)).collect();
        let mut indexes = BTreeMap::<NodeKey, usize>::new();
        for (index, nodes) in divide(&roles, sizes, Role::Standby).into_iter().enumerate() {
            indexes.extend(nodes.into_iter().map(|node| (node.clone(), index)));
        }
        let (reference, last) = (self.latest, *indexes.values().max().unwrap());
        let mut paused: Option<Outcome> = None;
        for stage in 0..=last {
            let mut subjects = BTreeSet::new();
            for node in self.nodes.iter_mut().filter(|node| indexes[&node.key] <= stage) {
                node.changed_for.get_or_insert(0);
                let standing = if indexes[&node.key] == stage { Standing::Current } else { Standing::Passed };
                subjects.insert(Subject {
                    class: (node.key.node_type.clone(), node.role),
                    standing,
                    node: node.key.clone(),
                });
            }
            let subjects = Vec::from_iter(subjects);
            let changed_primaries = subjects.iter().filter(|subject| subject.class.1 == Role::Primary).count();
            let candidates = self.nodes.iter().map(|node| (&node.key, node.role, Some(indexes[&node.key].cmp(&stage))));
            let (controls, start, has_restarts) = (controls::choose(candidates), self.latest, self.has_restarts);
            loop {
                self.sample(stage + 1, stage == last, &mut work);
                let (settled, latest) = (start + 1, self.latest);
                let timeline =
                    Timeline { oldest: 1, reference, start, settled, latest, interval_s, bake_s, has_restarts };
                let workload = Workload::assess(self, timeline, &subjects, &controls).await;
                let (effect, summary) =
                    (workload.observations[0].effect, workload.observations[0].evidence.summary.clone());
                let outcome =
                    Outcome { effect, stage: stage + 1, changed_primaries, summary, lost: workload.lost.note() };
                match effect {
                    Effect::Harm => return outcome,
                    _ if latest > settled + BAKES_MAX * bake_samples => return paused.unwrap_or(outcome),
                    Effect::Doubt | Effect::Gap => paused = paused.or(Some(outcome)),
                    Effect::Healthy if paused.is_some() || latest < settled + bake_samples => {}
                    Effect::Healthy if stage == last => return outcome,
                    Effect::Healthy => break self.judge(timeline, subjects[0].class.clone()).await,
                    _ => {}
                }
            }
        }
        unreachable!("the last stage returns")
    }

    async fn judge(&mut self, timeline: Timeline, class: Class) {
        let keys = |is_changed: bool| {
            let nodes = self.nodes.iter().filter(|node| node.changed_for.is_some() == is_changed);
            nodes.map(|node| node.key.clone()).collect()
        };
        let pools = BTreeMap::from([(class, Pool { changed: keys(true), unchanged: keys(false) })]);
        let judgement = verdict::judge(self, timeline, &pools).await.unwrap();
        self.judgements.push(judgement);
    }

    fn between(&self, node: &NodeKey, samples: &Range<u64>) -> Vec<(u64, f64, Work)> {
        let own = self.nodes.iter().find(|own| own.key == *node).unwrap();
        let chosen = own.samples.iter().filter(|(id, _)| samples.contains(&(**id - 1)));
        chosen.map(|(id, (seconds, work))| (*id, *seconds, *work)).collect()
    }
}

#[async_trait]
impl Counters for Fleet {
    fn request_tables(&self, _: &NodeKey) -> Vec<RequestTable> {
        vec![RequestTable::of_statements(&State::default())]
    }

    async fn slices(&self, nodes: &[&NodeKey], samples: &Range<u64>) -> Result<BTreeMap<String, Vec<Slice>>, Error> {
        let slice = |(.., Work { requests, time_s, errors, .. }): (u64, f64, Work)| Slice {
            failures: Ratio { total: errors, requests },
            time: Ratio { total: time_s, requests },
        };
        let slices = |node: &NodeKey| self.between(node, samples).into_iter().map(slice).collect();
        Ok(nodes.iter().map(|node| (node.id.to_string(), slices(node))).collect())
    }

    async fn readings(&self, nodes: &[&NodeKey], samples: &Range<u64>) -> Result<BTreeMap<String, Readings>, Error> {
        let mut all = BTreeMap::new();
        for node in nodes {
            let own: Readings = self.between(node, samples).into_iter().map(|(id, seconds, _)| (id, seconds)).collect();
            all.insert(node.id.to_string(), own);
        }
        Ok(all)
    }

    async fn loads(
        &self,
        nodes: &[&NodeKey],
        samples: &Range<u64>,
        _readings: &BTreeMap<String, Readings>,
    ) -> Result<BTreeMap<String, Load>, Error> {
        let mut all = BTreeMap::new();
        for node in nodes {
            let mut load = Load::default();
            load.has_statements = true;
            for (_, seconds, work) in self.between(node, samples) {
                load.seconds += seconds;
                load.requests += work.requests;
                let statement: &mut Statement = load.statements.entry("d1".to_owned()).or_default();
                statement.executions += work.requests;
                statement.time_s += work.time_s;
                load.add_failures(STATEMENTS, "", work.errors);
                load.add_failures(STATUS, "evicted_keys", work.evictions);
            }
            all.extend((load.seconds > 0.0).then(|| (node.id.to_string(), load)));
        }
        Ok(all)
    }
}

#[track_caller]
fn assert_stops(outcome: &Outcome, effect: Effect, stage: usize, summary: &str) {
    assert!((outcome.effect, outcome.stage) == (effect, stage) && outcome.summary.contains(summary), "{outcome:?}");
}

fn slowed(factor: f64) -> Work {
    Work { requests: STEADY.requests / factor, time_s: STEADY.time_s / factor, ..STEADY }
}

#[tokio::test]
async fn setting_that_standbys_ignore_evicts_the_keys_of_one_primary() {
    let work = |poll: Poll| match (poll.role, poll.changed_for) {
        (Role::Primary, Some(0)) => Work { evictions: 30_000.0, ..STEADY },
        _ => STEADY,
    };
    let outcome = Fleet::new(3, 3).roll_out(THREE_STAGES, SHORT, work).await;
    assert_stops(&outcome, Effect::Harm, 3, "evicted_keys");
    assert_eq!(outcome.changed_primaries, 1);
    assert_eq!(outcome.lost.unwrap(), "the rollback cannot undo at least 30000 evicted keys on db/n3");
}

#[tokio::test]
async fn setting_that_blocks_writes_stops_one_primary() {
    let work = |poll: Poll| match (poll.role, poll.changed_for) {
        (Role::Primary, Some(_)) => Work::default(),
        _ => STEADY,
    };
    for (mut fleet, stage) in [(Fleet::new(3, 3), 3), (Fleet::new(1, 1), 2)] {
        let outcome = fleet.roll_out(THREE_STAGES, SHORT, work).await;
        assert_stops(&outcome, Effect::Harm, stage, "statements per second");
        assert_eq!(outcome.changed_primaries, 1);
    }
}

#[tokio::test]
async fn evictions_trip_the_canary_although_they_stop_at_once() {
    // The cache may already evict, and the loss may come at the change or later.
    for (timing, usual, at) in [(SHORT, 0.0, 0), (DEFAULT, 0.0, 0), (DEFAULT, 30.0, 0), (DEFAULT, 0.0, 50)] {
        let work =
            |poll: Poll| Work { evictions: if poll.changed_for == Some(at) { 23_000.0 } else { usual }, ..STEADY };
        let outcome = Fleet { has_restarts: true, ..Fleet::new(0, 3) }.roll_out(TWO_STAGES, timing, work).await;
        assert_stops(&outcome, Effect::Harm, 1, "evicted_keys");
    }
}

#[tokio::test]
async fn errors_that_begin_in_the_last_stage_trip_on_any_changed_node() {
    for harmed in [0..3, 0..1] {
        let work = |poll: Poll| Work {
            errors: if poll.is_last_stage && harmed.contains(&poll.node) { 20.0 } else { 0.0 },
            ..STEADY
        };
        let outcome = Fleet::new(0, 3).roll_out(TWO_STAGES, SHORT, work).await;
        assert_stops(&outcome, Effect::Harm, 2, "failed statements");
        let lost = outcome.lost.unwrap();
        assert!(lost.contains("failed requests") && lost.contains("db/n0"), "{lost}");
    }
}

#[tokio::test]
async fn slowdown_that_one_client_carries_to_all_shards_pauses_at_the_canary() {
    for timing in [SHORT, DEFAULT] {
        let work = |poll: Poll| if poll.stage > 0 { slowed(40.3 / 5.82) } else { STEADY };
        let outcome = Fleet::new(0, 3).roll_out(TWO_STAGES, timing, work).await;
        assert_stops(&outcome, Effect::Doubt, 1, "other nodes got worse too");
    }
}

#[tokio::test]
async fn traffic_that_leaves_all_nodes_in_the_last_stage_pauses() {
    let work = |poll: Poll| if poll.is_last_stage { slowed(3.0) } else { STEADY };
    let outcome = Fleet::new(2, 2).roll_out(TWO_STAGES, SHORT, work).await;
    assert_stops(&outcome, Effect::Doubt, 4, "statements per second");
}

#[tokio::test]
async fn burst_of_errors_at_the_change_pauses_unless_a_restart_explains_it() {
    let work = |poll: Poll| Work { errors: if poll.changed_for == Some(0) { 50.0 } else { 0.0 }, ..STEADY };
    assert_stops(&Fleet::new(0, 3).roll_out(TWO_STAGES, SHORT, work).await, Effect::Doubt, 1, "may be chance");
    let mut restarted = Fleet { has_restarts: true, ..Fleet::new(0, 3) };
    assert_stops(&restarted.roll_out(TWO_STAGES, SHORT, work).await, Effect::Healthy, 2, "");
}

/// Random arrivals and latencies, a stall of up to 1.5 s every five minutes, and steady shares of failing requests.
fn noisy(random: &mut StdRng, per_s: f64, (errors, evictions): (f64, f64)) -> Work {
    const TICKS_PER_S: u64 = 40;
    let (mut work, slowness): (Work, f64) = (Work::default(), random.random_range(0.7..1.6));
    for _ in 0..POLL_S * TICKS_PER_S {
        if random.random_bool(per_s / TICKS_PER_S as f64) {
            work.requests += 1.0;
            work.time_s -= 0.002 * slowness * (1.0 - random.random::<f64>()).ln();
            work.errors += f64::from(u8::from(random.random_bool(errors)));
            work.evictions += f64::from(u8::from(random.random_bool(evictions)));
        }
    }
    let stall_s: f64 = random.random_range(0.2..1.5);
    if random.random_bool(POLL_S as f64 / 300.0) {
        work.time_s += stall_s;
    }
    work
}

#[tokio::test]
async fn nine_of_ten_harmless_noisy_rollouts_complete_without_a_pause_and_none_is_rolled_back() {
    const ROLLOUTS: usize = 100;
    let mut paused = Vec::new();
    for seed in 0..ROLLOUTS {
        let mut random = StdRng::seed_from_u64(seed as u64);
        let per_s: f64 = random.random_range(10.0..15.0);
        let shares = ([0.0, 0.005, 0.01, 0.02, 0.03][seed % 5], [0.0, 0.02, 0.3][seed % 3]);
        let outcome = Fleet::new(3, 3).roll_out(THREE_STAGES, SHORT, |_| noisy(&mut random, per_s, shares)).await;
        assert_ne!(outcome.effect, Effect::Harm, "seed {seed}: {outcome:?}");
        paused.extend((outcome.effect != Effect::Healthy).then_some((seed, outcome)));
    }
    assert!(paused.len() <= ROLLOUTS / 10, "{paused:?}");
}
