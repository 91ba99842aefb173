//! A fleet, the controller and a model of the cluster's capacity, seeded and in virtual time.
//!
//! The nodes decide with the SDK's own state machine. The cluster is one queue, in which even a request whose sender
//! has given up has a cost. Without the pace, the model must collapse as a real cluster does.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use tokio::time::Instant;
use unum_sdk::link::{Link, Reaction};

use super::controller::{Controller, Decision, Load, PERIOD};

const SECOND: Duration = Duration::from_secs(1);
const STEP: Duration = Duration::from_millis(20);
const REPLICAS: usize = 3;
const RAMP: Duration = Duration::from_secs(30);
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
const OUTAGE: Duration = Duration::from_secs(5);
const PACE_MAX: f64 = 16.0;

/// While this many nodes return per period after an outage, the others do not age.
const RETURNING_MIN: usize = 2;

/// The cluster's work per second, and the cost of each step, in pushes of deltas. The model has a tenth of the size of
/// the swarm benchmark.
const CAPACITY: f64 = 310.0;
const FULL_PUSH_COST: f64 = 1.5;
const CONNECTION_COST: f64 = 2.5;
const REFUSAL_COST: f64 = 0.6;
const REPORT_COST: f64 = 0.8;
const STATUS_COST: f64 = 1.0;

/// How many new connections the cluster admits per pass through its queue.
const ADMISSIONS_MAX: usize = 20;

/// The wait from which the cluster sheds pushes.
const SHED_AFTER: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Call,
    Retry,
    Timeout,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Policy {
    /// As in 0.4.0: no pace, and every connection is admitted at once.
    Unpaced,
    Paced,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Connection {
    None,
    Waiting,
    Open,
}

struct Node {
    link: Link,
    is_alive: bool,
    connection: Connection,
    /// Whether the node's current attempt waits for its connection.
    has_unsent_push: bool,
    called_at: Instant,
    sent_at: Instant,
    /// Changes with each event, so that the earlier timers and replies are ignored.
    turn: u64,
    pushed_at: Option<Instant>,
    /// The highest pace since the last push.
    stretch: f64,
    is_stale: bool,
}

enum Work {
    Connection { node: usize },
    Push { node: usize, turn: u64 },
    Report,
}

/// The measurements of a phase.
#[derive(Debug, Default)]
struct Phase {
    pushes_per_second: f64,
    stale_max: usize,
    age_max: Duration,
    pace_max: f64,
}

struct Simulation {
    random: StdRng,
    now: Instant,
    interval: Duration,
    nodes: Vec<Node>,
    timers: BinaryHeap<Reverse<(Instant, usize, u64, Event)>>,
    queue: VecDeque<(Instant, Work)>,
    /// The nodes whose connections have not been admitted, newest last.
    waiting: Vec<usize>,
    admitted: usize,
    /// The nodes that have pushed in this period for the first time since the outage.
    returned: usize,
    /// From when the silence of the other nodes counts.
    ages_from: Instant,
    /// The work that the cluster can still do in this step.
    budget: f64,
    down_until: Instant,
    controller: Controller,
    pace: f64,
    policy: Policy,
    acknowledged: u32,
}

impl Simulation {
    fn new(seed: u64, nodes: u32, interval: Duration, policy: Policy) -> Self {
        let now = Instant::now();
        let node = |_| Node {
            link: Link::new((3 * interval).clamp(10 * SECOND, 120 * SECOND)),
            is_alive: true,
            connection: Connection::None,
            has_unsent_push: false,
            called_at: now,
            sent_at: now,
            turn: 0,
            pushed_at: None,
            stretch: 1.0,
            is_stale: false,
        };
        let start = |number: u32| Reverse((now + RAMP * number / nodes, number as usize, 0, Event::Call));
        Self {
            random: StdRng::seed_from_u64(seed),
            now,
            interval,
            nodes: (0..nodes).map(node).collect(),
            timers: (0..nodes).map(start).collect(),
            queue: VecDeque::new(),
            waiting: Vec::new(),
            admitted: 0,
            returned: 0,
            ages_from: now,
            budget: 0.0,
            down_until: now,
            controller: Controller::default(),
            pace: 1.0,
            policy,
            acknowledged: 0,
        }
    }

    fn run(&mut self, seconds: u32) -> Phase {
        let mut phase = Phase::default();
        self.acknowledged = 0;
        for _ in 0..seconds {
            for _ in 0..PERIOD.as_millis() / STEP.as_millis() {
                self.now += STEP;
                self.fire_timers();
                self.serve();
            }
            if self.now >= self.down_until {
                if self.policy == Policy::Paced {
                    self.control();
                }
                self.mark_stale();
            }
            let alive = || self.nodes.iter().filter(|node| node.is_alive);
            let ages = alive().filter_map(|node| Some(self.now - node.pushed_at?));
            phase.age_max = ages.fold(phase.age_max, Duration::max);
            phase.stale_max = phase.stale_max.max(alive().filter(|node| node.is_stale).count());
            phase.pace_max = phase.pace_max.max(self.pace);
        }
        Phase { pushes_per_second: f64::from(self.acknowledged) / f64::from(seconds), ..phase }
    }

    fn plan(&mut self, number: usize, event: Event, at: Instant) {
        let node = &mut self.nodes[number];
        node.turn += 1;
        node.has_unsent_push = false;
        self.timers.push(Reverse((at, number, node.turn, event)));
    }

    fn fire_timers(&mut self) {
        while let Some(&Reverse((at, number, turn, event))) = self.timers.peek()
            && at <= self.now
        {
            self.timers.pop();
            let node = &mut self.nodes[number];
            if node.turn != turn || !node.is_alive {
                continue;
            }
            match event {
                Event::Call => node.called_at = self.now,
                Event::Retry => {}
                Event::Timeout => {
                    if node.link.timed_out(REPLICAS, node.sent_at, self.now) != Reaction::Stay {
                        node.link.moved();
                        node.connection = Connection::None;
                    }
                }
            }
            self.attempt(number);
        }
    }

    fn attempt(&mut self, number: usize) {
        let node = &mut self.nodes[number];
        let deadline = node.called_at + CALL_TIMEOUT;
        if self.now >= deadline {
            return self.end_call(number);
        }
        if self.now < self.down_until {
            node.link.round_failed(false);
            return self.retry(number);
        }
        node.sent_at = self.now;
        let until = if node.link.may_leave_early() { deadline.min(self.now + CALL_TIMEOUT / 2) } else { deadline };
        self.plan(number, Event::Timeout, until);
        let node = &mut self.nodes[number];
        if node.connection == Connection::Open {
            return self.queue.push_back((self.now, Work::Push { node: number, turn: node.turn }));
        }
        node.has_unsent_push = true;
        if std::mem::replace(&mut node.connection, Connection::Waiting) == Connection::None {
            self.waiting.push(number);
        }
    }

    fn retry(&mut self, number: usize) {
        let pause = SECOND.mul_f64(self.random.random_range(1.0..3.0));
        self.plan(number, Event::Retry, self.now + pause);
    }

    fn end_call(&mut self, number: usize) {
        let node = &self.nodes[number];
        let factor = match self.policy {
            Policy::Unpaced => 1.0,
            Policy::Paced => node.link.gap_factor(self.now, self.random.random()),
        };
        self.plan(number, Event::Call, self.now.max(node.called_at + self.interval.mul_f64(factor)));
    }

    fn admit(&mut self) {
        while (self.policy == Policy::Unpaced || self.admitted < ADMISSIONS_MAX)
            && let Some(node) = self.waiting.pop()
        {
            if self.nodes[node].connection == Connection::Waiting {
                self.admitted += 1;
                self.queue.push_back((self.now, Work::Connection { node }));
            }
        }
    }

    fn serve(&mut self) {
        self.budget += CAPACITY * STEP.as_secs_f64();
        self.admit();
        while self.budget > 0.0 {
            let Some((queued_at, work)) = self.queue.pop_front() else {
                self.budget = 0.0;
                return;
            };
            let cost = match work {
                Work::Connection { node } => self.connect(node),
                Work::Push { node, turn } => self.push(node, turn, self.now - queued_at),
                Work::Report => REPORT_COST,
            };
            self.budget -= cost;
        }
    }

    /// Returns the cost.
    fn connect(&mut self, number: usize) -> f64 {
        self.admitted -= 1;
        let node = &mut self.nodes[number];
        if node.connection == Connection::Waiting {
            node.connection = Connection::Open;
            if node.has_unsent_push {
                self.queue.push_back((self.now, Work::Push { node: number, turn: node.turn }));
            }
        }
        CONNECTION_COST
    }

    /// Returns the cost.
    fn push(&mut self, number: usize, turn: u64, waited: Duration) -> f64 {
        let node = &mut self.nodes[number];
        if node.turn != turn {
            return REFUSAL_COST;
        }
        node.link.set_pace(self.pace);
        if waited.mul_f64(self.random.random()) > SHED_AFTER {
            node.link.overloaded();
            self.retry(number);
            return REFUSAL_COST;
        }
        let previous = node.pushed_at.replace(self.now);
        let status_cost = if std::mem::take(&mut node.is_stale) { STATUS_COST } else { 0.0 };
        node.link.answered(self.now - node.sent_at, self.now);
        node.stretch = self.pace;
        self.returned += usize::from(previous.is_some_and(|at| at < self.down_until));
        self.acknowledged += 1;
        self.end_call(number);
        status_cost + if previous.is_some() { 1.0 } else { FULL_PUSH_COST }
    }

    fn control(&mut self) {
        let delay = self.queue.front().map_or(Duration::ZERO, |(queued_at, _)| self.now - *queued_at);
        match self.controller.decide(self.pace, PACE_MAX, Load { delay, has_late_samples: false }, self.now) {
            Decision::Raise(pace) => {
                self.controller.raised(self.interval.mul_f64(self.pace), self.now);
                self.nodes.iter_mut().for_each(|node| node.stretch = node.stretch.max(pace));
                self.pace = pace;
            }
            Decision::Lower(pace) => self.pace = pace,
            Decision::Keep => {}
        }
        if std::mem::take(&mut self.returned) >= RETURNING_MIN {
            self.ages_from = self.now;
        }
    }

    fn mark_stale(&mut self) {
        for node in self.nodes.iter_mut().filter(|node| !node.is_stale) {
            let Some(pushed_at) = node.pushed_at else { continue };
            let silence = self.now - if pushed_at < self.down_until { self.ages_from } else { pushed_at };
            node.is_stale = silence > (3 * self.interval).mul_f64(node.stretch);
            self.budget -= if node.is_stale { STATUS_COST } else { 0.0 };
        }
    }

    fn set_config(&mut self) -> &mut Self {
        self.queue.extend(self.nodes.iter().map(|_| (self.now, Work::Report)));
        self
    }

    fn restart(&mut self) -> &mut Self {
        self.queue.clear();
        self.waiting.clear();
        self.admitted = 0;
        self.down_until = self.now + OUTAGE;
        self.ages_from = self.down_until;
        self.controller = Controller::default();
        self.nodes.iter_mut().for_each(|node| node.connection = Connection::None);
        self
    }

    /// The phases that the swarm benchmark checks: steady, SET CONFIG, and after a restart of all replicas.
    fn benchmark(&mut self, age_max_s: u32) -> [Phase; 3] {
        self.run(40 + age_max_s);
        let steady = self.run(60);
        let config = self.set_config().run(60);
        self.restart().run(35 + age_max_s);
        [steady, config, self.run(25)]
    }
}

#[test]
fn fleet_below_capacity_is_not_paced_in_the_steady_phase() {
    let [steady, config, recovered] = Simulation::new(1, 1_000, 5 * SECOND, Policy::Paced).benchmark(0);
    assert_eq!(steady.pace_max, 1.0);
    assert_eq!([steady.stale_max, config.stale_max, recovered.stale_max], [0; 3]);
}

#[test]
fn overloaded_fleet_collapses_without_the_pace() {
    for phase in Simulation::new(1, 1_500, 3 * SECOND, Policy::Unpaced).benchmark(60) {
        assert!(phase.stale_max > 300 && phase.pushes_per_second < CAPACITY / 3.0, "{phase:?}");
    }
}

#[test]
fn overloaded_fleet_stays_up_with_the_pace() {
    for seed in 0..3 {
        for (nodes, interval_s, age_max_s) in [(1_500, 3, 60), (1_500, 5, 60), (6_000, 30, 120)] {
            for phase in Simulation::new(seed, nodes, interval_s * SECOND, Policy::Paced).benchmark(age_max_s) {
                let case = format!("seed {seed}, {nodes} nodes at {interval_s} s: {phase:?}");
                assert!(phase.stale_max == 0 && phase.age_max < age_max_s * SECOND, "{case}");
            }
        }
    }
}

#[test]
fn paced_cluster_works_near_its_capacity() {
    let [steady, _, recovered] = Simulation::new(1, 1_500, 3 * SECOND, Policy::Paced).benchmark(60);
    assert!(steady.pushes_per_second.min(recovered.pushes_per_second) > 0.75 * CAPACITY, "{steady:?}, {recovered:?}");
}

#[test]
fn pace_returns_to_one_when_the_excess_load_stops() {
    let mut simulation = Simulation::new(1, 3_000, 3 * SECOND, Policy::Paced);
    assert!(simulation.run(200).pace_max > 3.0);
    simulation.nodes.iter_mut().skip(500).for_each(|node| node.is_alive = false);
    assert_eq!(simulation.run(120).stale_max, 0);
    assert_eq!(simulation.pace, 1.0);
}
