//! How often the verdict is wrong, on seeded services.

use std::collections::BTreeMap;
use std::f64::consts::TAU;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use statrs::distribution::{ContinuousCDF, Normal};
use unum_proto::stored::{Judgement, RolloutMeasure};
use unum_sql::configure::Canary;

use super::{DEFAULT, Effect, Fleet, POLL_S, Poll, Work};

const MEASURES: [RolloutMeasure; 2] = [RolloutMeasure::Failures, RolloutMeasure::Time];
const SAMPLES_PER_DAY: f64 = 1440.0;

fn normal(random: &mut SmallRng) -> f64 {
    Normal::standard().inverse_cdf(random.random_range(1e-9..1.0))
}

fn poisson(random: &mut SmallRng, mean: f64) -> f64 {
    let (mut count, mut time) = (0.0, -(1.0 - random.random::<f64>()).ln());
    while time < mean {
        count += 1.0;
        time -= (1.0 - random.random::<f64>()).ln();
    }
    count
}

/// 1 for worse, -1 for better and 0 for no evidence.
fn sign(judgement: &Judgement, measure: RolloutMeasure) -> i8 {
    let estimate = judgement.estimates.iter().find(|estimate| estimate.measure() == measure).unwrap();
    let interval = estimate.interval.unwrap();
    i8::from(f64::from_bits(interval.low) > 0.0) - i8::from(f64::from_bits(interval.high) < 0.0)
}

/// A service whose nodes differ in traffic, speed, failures and drift. Its traffic and latency follow the time of day.
/// Single nodes and the whole service have bursts.
struct Service {
    random: SmallRng,
    phase: f64,
    /// Each node's requests per second, latency, share of failures, and change of latency per sample.
    nodes: Vec<[f64; 4]>,
    /// The factors for the latency and the failures of a node, or of all nodes, in one sample.
    factors: BTreeMap<(Option<usize>, u64), [f64; 2]>,
}

impl Service {
    fn new(seed: u64, size: usize) -> Self {
        let mut random = SmallRng::seed_from_u64(seed);
        let failing = [0.0, 0.0005, 0.005, 0.02][seed as usize % 4];
        let node = |_| {
            let [traffic, speed, failures, drift] = [1.0, 0.4, 0.5, 0.002].map(|spread| spread * normal(&mut random));
            [20.0 * traffic.exp(), 0.02 * speed.exp(), failing * failures.exp(), drift]
        };
        let nodes = (0..size).map(node).collect();
        Self { phase: random.random(), random, nodes, factors: BTreeMap::new() }
    }

    fn factors(&mut self, node: Option<usize>, sample: u64) -> [f64; 2] {
        let random = &mut self.random;
        *self.factors.entry((node, sample)).or_insert_with(|| {
            let burst = if random.random_bool(0.02) { random.random_range(2.0..5.0) } else { 1.0 };
            [burst * (0.15 * normal(random)).exp(), burst * burst]
        })
    }

    fn work(&mut self, Poll { node, sample, .. }: Poll) -> Work {
        let [per_s, latency_s, failing, drift] = self.nodes[node];
        let daily = (TAU * (self.phase + sample as f64 / SAMPLES_PER_DAY)).sin();
        let ([own, own_failures], [shared, shared_failures]) =
            (self.factors(Some(node), sample), self.factors(None, sample));
        let expected = per_s * POLL_S as f64 * (1.0 + 0.6 * daily) * shared;
        let requests = (expected + expected.sqrt() * normal(&mut self.random)).round().max(0.0);
        let latency_s = latency_s * (0.5 * daily + drift * sample as f64).exp() * own * shared;
        let errors = poisson(&mut self.random, requests * (failing * own_failures * shared_failures).min(1.0));
        Work { requests, time_s: requests * latency_s, errors: errors.min(requests), evictions: 0.0 }
    }
}

async fn check_rollouts_without_an_effect(rollouts: u64) {
    let (mut rolled_back, mut judged, mut wrong) = (0, 0, [0, 0]);
    for seed in 0..rollouts {
        let (size, canaries) = [(4, 1), (6, 3), (20, 1), (20, 5), (10, 2)][seed as usize % 5];
        let (mut service, mut fleet) = (Service::new(seed, size), Fleet::new(0, size));
        let sizes = [Canary::Nodes(canaries), Canary::Percent(100)];
        let outcome = fleet.roll_out(&sizes, DEFAULT, |poll| service.work(poll)).await;
        rolled_back += u64::from(outcome.effect == Effect::Harm);
        for judgement in &fleet.judgements {
            judged += 1;
            for (count, measure) in wrong.iter_mut().zip(MEASURES) {
                *count += u64::from(sign(judgement, measure) != 0);
            }
        }
    }
    let counts = format!("of {rollouts}: {rolled_back} rolled back, {judged} judged, {wrong:?} better or worse");
    println!("{counts}");
    assert!(100 * rolled_back <= rollouts && 2 * judged > rollouts, "{counts}");
    assert!(wrong.iter().all(|count| 100 * count <= 7 * judged), "{counts}");
}

#[tokio::test]
async fn few_of_100_rollouts_without_an_effect_get_a_verdict_or_a_rollback() {
    check_rollouts_without_an_effect(100).await;
}

#[tokio::test]
#[ignore = "area tier"]
async fn few_of_1000_rollouts_without_an_effect_get_a_verdict_or_a_rollback() {
    check_rollouts_without_an_effect(1000).await;
}

#[tokio::test]
#[ignore = "area tier"]
async fn nine_of_ten_changes_of_a_fifth_on_5_of_20_nodes_are_found() {
    const RUNS: u64 = 200;
    for (factor, expected) in [(1.2, 1), (0.8, -1)] {
        let mut found = 0;
        for seed in 0..RUNS {
            let (mut random, mut noise) = (SmallRng::seed_from_u64(seed), BTreeMap::new());
            let work = |poll: Poll| {
                let noise = *noise.entry((poll.node, poll.sample)).or_insert_with(|| 1.0 + 0.2 * normal(&mut random));
                let latency_s = 0.01 * noise * if poll.changed_for.is_some() { factor } else { 1.0 };
                Work { requests: 100.0, time_s: 100.0 * latency_s, ..Work::default() }
            };
            let mut fleet = Fleet::new(0, 20);
            fleet.roll_out(&[Canary::Nodes(5), Canary::Percent(100)], DEFAULT, work).await;
            found += u64::from(sign(&fleet.judgements[0], RolloutMeasure::Time) == expected);
        }
        println!("a factor of {factor} was found in {found} of {RUNS} runs");
        assert!(10 * found >= 9 * RUNS, "a factor of {factor} was found in {found} of {RUNS} runs");
    }
}
