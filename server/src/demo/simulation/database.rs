//! The state of one simulated database, and how it develops over time.

use std::collections::{BTreeMap, VecDeque};
use std::ops::AddAssign;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use unum_sdk::NodeDescription;
use unum_sdk::config::ConfigOutcome;
use unum_sdk::kill::KillOutcome;
use xxhash_rust::xxh3::xxh3_64;

use super::services::{Client, Plan, Service, Statement};
use super::settings::Settings;

/// The connections of an application to each of its databases.
const POOL_SIZE: usize = 12;

/// The time that a database has run before the demo starts.
const UPTIME_S: f64 = 9.0 * 86_400.0;

/// The sessions that queue behind a lock before the application stops opening connections.
const WAITERS_MAX: usize = 12;

/// The time from a crash to the restart. It is shorter than the TTL.
const RESTART_S: f64 = 8.0;

const INSERTS_PER_ERROR: u64 = 5000;

const SLOW_FROM_S: f64 = 1.0;
const SLOW_QUERIES_MAX: usize = 50;

/// The slowest execution of a statement takes up to this many times its average.
const TAIL_MAX: f64 = 4.0;

/// The rows in a page, and the share of page reads that miss the cache.
const ROWS_PER_PAGE: u64 = 60;
pub(super) const CACHE_MISS_RATIO: f64 = 0.002;

/// The total time and row counts of a number of statement executions.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Work {
    pub executions: u64,
    /// Includes `lock_s`.
    pub seconds: f64,
    pub lock_s: f64,
    pub rows_examined: u64,
    /// Rows returned or changed.
    pub rows: u64,
}

impl Work {
    fn new(statement: &Statement, plan: Plan, executions: u64) -> Self {
        let (rows_examined, rows) = (executions * plan.rows_examined, executions * statement.rows);
        Self { executions, seconds: executions as f64 * plan.seconds, lock_s: 0.0, rows_examined, rows }
    }

    /// The number of pages read: those of the examined rows, plus three per execution for descending an index.
    pub(crate) fn pages(self) -> f64 {
        (3 * self.executions + self.rows_examined / ROWS_PER_PAGE) as f64
    }
}

impl AddAssign for Work {
    fn add_assign(&mut self, other: Self) {
        self.executions += other.executions;
        self.seconds += other.seconds;
        self.lock_s += other.lock_s;
        self.rows_examined += other.rows_examined;
        self.rows += other.rows;
    }
}

/// The statistics of one statement.
#[derive(Debug)]
pub(crate) struct Summary {
    pub statement: &'static Statement,
    /// Since the database started.
    pub total: Work,
    /// Since the previous poll.
    pub recent: Work,
    pub slowest_s: f64,
    /// When it first ran with its sequential plan.
    pub sequential_since_us: Option<i64>,
}

impl Summary {
    pub(crate) fn errors(&self) -> u64 {
        if self.statement.kind() == "INSERT" { self.total.executions / INSERTS_PER_ERROR } else { 0 }
    }
}

/// The key by which sampled session time is grouped: the statement, the client, and whether the session is blocked.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Activity {
    /// The index of its [`Summary`].
    pub statement: usize,
    pub client: Client,
    pub is_blocked: bool,
}

/// The time that sessions spent in one `Activity`. Unlike a [`Summary`], it includes unfinished executions.
#[derive(Debug, Default)]
pub(crate) struct SampledTime {
    pub total_s: f64,
    /// Since the previous poll.
    pub recent_s: f64,
    /// Tells the history that a new row has counted from zero.
    pub first_seen_us: i64,
}

#[derive(Debug, Clone)]
pub(crate) struct Session {
    pub id: u64,
    pub client: Client,
    /// The index of the running statement's [`Summary`].
    pub running: Option<usize>,
    /// The start of the statement or of the idle time.
    pub since_us: i64,
    /// Whether the session makes no progress until it or its blocker is killed.
    pub is_stuck: bool,
    pub blocked_by: Option<u64>,
}

impl Session {
    pub(crate) fn host(&self) -> String {
        format!("{}:{}", self.client.host, 40_000 + self.id % 20_000)
    }
}

#[derive(Debug)]
pub(crate) struct SlowQuery {
    pub at_us: i64,
    pub session: Session,
    pub statement: &'static Statement,
    pub work: Work,
}

#[derive(Debug)]
pub(crate) struct Database {
    pub node: NodeDescription,
    pub service: &'static Service,
    /// The position in its service, from 1.
    pub number: u32,
    pub settings: Settings,
    pub summaries: Vec<Summary>,
    pub activity: BTreeMap<Activity, SampledTime>,
    pub sessions: Vec<Session>,
    pub slow_queries: VecDeque<SlowQuery>,
    /// Connections so far, which is also the last session ID.
    pub connections: u64,
    pub lock_waits: u64,
    pub lag_s: f64,
    /// The 1, 5 and 15 minute load averages.
    pub load: [f64; 3],
    pub started_us: i64,
    pub agent_started_us: i64,
    /// The time of the latest poll, and the seconds since the one before.
    pub now_us: i64,
    pub interval_s: f64,
    /// The status counters at the previous poll.
    pub previous_status: BTreeMap<String, f64>,
    /// For a failed database, the time of the last successful poll and the number of polls since then.
    pub failure: Option<(i64, u64)>,
    pub crashed_us: Option<i64>,
    random: StdRng,
}

impl Database {
    pub(crate) fn new(node: NodeDescription, service: &'static Service, number: u32, now_us: i64) -> Self {
        let mut random = StdRng::seed_from_u64(xxh3_64(node.key.id.as_str().as_bytes()));
        let summary = |statement: &'static Statement| Summary {
            statement,
            total: Work::new(statement, statement.plan, (statement.per_second * UPTIME_S) as u64),
            recent: Work::default(),
            slowest_s: TAIL_MAX * statement.plan.seconds,
            sequential_since_us: None,
        };
        let statements = service.statements.iter().filter(|statement| number == 1 || statement.is_read());
        let summaries: Vec<_> = statements.map(summary).collect();
        let load = summaries.iter().map(|summary| summary.total.seconds).sum::<f64>() / UPTIME_S;
        let mut database = Self {
            node,
            service,
            number,
            settings: Settings::new(service.engine, number),
            summaries,
            activity: BTreeMap::new(),
            sessions: Vec::new(),
            slow_queries: VecDeque::new(),
            connections: random.random_range(2000..9000),
            lock_waits: 0,
            lag_s: 0.0,
            load: [load; 3],
            started_us: now_us - micros(UPTIME_S),
            agent_started_us: now_us,
            // Start one second in the past, so that the first poll covers a nonzero interval.
            now_us: now_us - micros(1.0),
            interval_s: 1.0,
            previous_status: BTreeMap::new(),
            failure: None,
            crashed_us: None,
            random,
        };
        for _ in 0..POOL_SIZE {
            database.connect();
        }
        database
    }

    pub(crate) fn is_primary(&self) -> bool {
        self.number == 1
    }

    /// The number of CPU cores. A service's third node has fewer, so it is overloaded first.
    pub(crate) fn cores(&self) -> u32 {
        if self.number == 3 { 4 } else { 8 }
    }

    /// The average number of sessions that were running, without those that waited for locks.
    pub(crate) fn busy_sessions(&self) -> f64 {
        let running = self.activity.iter().filter(|(activity, _)| !activity.is_blocked);
        running.map(|(_, time)| time.recent_s).sum::<f64>() / self.interval_s
    }

    pub(crate) fn booted_us(&self) -> i64 {
        self.agent_started_us - micros(UPTIME_S + 20.0)
    }

    pub(crate) fn seconds_since(&self, time_us: i64) -> f64 {
        (self.now_us - time_us).max(0) as f64 / 1e6
    }

    fn connect(&mut self) -> &mut Session {
        self.connections += 1;
        let (id, client, since_us) = (self.connections, Client::of(self.service), self.now_us);
        let index = self.sessions.len();
        self.sessions.push(Session { id, client, running: None, since_us, is_stuck: false, blocked_by: None });
        &mut self.sessions[index]
    }

    /// Runs the workload until `now_us`.
    pub(crate) fn advance(&mut self, now_us: i64) {
        // The clock can go back.
        self.interval_s = ((now_us - self.now_us) as f64 / 1e6).max(1e-3);
        self.now_us = now_us;
        self.activity.values_mut().for_each(|time| time.recent_s = 0.0);
        if self.failure.is_some_and(|(since_us, _)| self.seconds_since(since_us) >= RESTART_S) {
            self.restart();
        }
        if let Some((_, polls)) = &mut self.failure {
            *polls += 1;
            self.summaries.iter_mut().for_each(|summary| summary.recent = Work::default());
        } else {
            for session in self.sessions.iter_mut().filter(|session| !session.is_stuck) {
                (session.running, session.since_us) = (None, now_us - micros(self.random.random_range(0.0..2.0)));
            }
            (0..self.summaries.len()).for_each(|index| self.execute(index));
            self.advance_stuck_sessions();
        }
        let busy = self.busy_sessions();
        for (load, window_s) in self.load.iter_mut().zip([60.0, 300.0, 900.0]) {
            *load += (busy - *load) * (1.0 - (-self.interval_s / window_s).exp());
        }
        // An overloaded replica applies a tenth of the changes, and catches up quickly afterwards.
        let growth = if !self.is_primary() && busy > f64::from(self.cores()) { 0.9 } else { -8.0 };
        self.lag_s = (self.lag_s + growth * self.interval_s).max(0.0);
    }

    /// Executes one statement for the last interval.
    fn execute(&mut self, index: usize) {
        let (summary, random) = (&mut self.summaries[index], &mut self.random);
        let statement = summary.statement;
        let mut plan = statement.sequential_plan.filter(|_| self.settings.avoids_indexes()).unwrap_or(statement.plan);
        if statement.sequential_plan.is_some() && self.settings.avoids_indexes() {
            summary.sequential_since_us.get_or_insert(self.now_us);
        }
        plan.seconds *= random.random_range(0.95..1.05);
        let wave = 0.06 * (self.now_us as f64 / 30e6 + index as f64).sin();
        let expected = statement.per_second * self.interval_s * (1.0 + wave + random.random_range(-0.04..0.04));
        // Adding a random fraction rounds without bias.
        let work = Work::new(statement, plan, (expected + random.random::<f64>()) as u64);
        summary.recent = work;
        summary.total += work;
        let slowest_s = work.seconds.min(plan.seconds * random.random_range(2.0..TAIL_MAX));

        let active = (work.seconds / self.interval_s + random.random::<f64>()) as usize;
        let idle = self.sessions.iter_mut().filter(|session| !session.is_stuck && session.running.is_none());
        for session in idle.take(active) {
            session.running = Some(index);
            session.since_us = self.now_us - micros(plan.seconds * random.random::<f64>());
        }
        let mut pool = self.sessions.iter().filter(|session| !session.is_stuck);
        if let Some(session) = pool.nth(random.random_range(0..POOL_SIZE)).cloned() {
            self.record(index, session, Work { seconds: slowest_s, ..Work::new(statement, plan, 1) });
        }
        self.sample(Activity { statement: index, client: Client::of(self.service), is_blocked: false }, work.seconds);
    }

    fn sample(&mut self, activity: Activity, seconds: f64) {
        if seconds > 0.0 {
            let new = SampledTime { first_seen_us: self.now_us, ..SampledTime::default() };
            let time = self.activity.entry(activity).or_insert(new);
            time.total_s += seconds;
            time.recent_s += seconds;
        }
    }

    /// Samples the statements that do not finish, and adds a session to the end of a lock queue.
    fn advance_stuck_sessions(&mut self) {
        let stuck: Vec<_> = self.sessions.iter().filter(|session| session.is_stuck).cloned().collect();
        for Session { running, client, blocked_by, .. } in &stuck {
            let Some(statement) = *running else { continue };
            self.sample(Activity { statement, client: *client, is_blocked: blocked_by.is_some() }, self.interval_s);
        }
        if let Some(last) = stuck.last().filter(|last| last.blocked_by.is_some() && stuck.len() <= WAITERS_MAX) {
            self.connect_stuck(last.client, last.running, last.blocked_by);
        }
    }

    fn connect_stuck(&mut self, client: Client, running: Option<usize>, blocked_by: Option<u64>) -> u64 {
        self.lock_waits += u64::from(blocked_by.is_some());
        let session = self.connect();
        *session = Session { client, running, is_stuck: true, blocked_by, ..*session };
        session.id
    }

    /// Records the latency of one execution.
    fn record(&mut self, index: usize, session: Session, work: Work) {
        let summary = &mut self.summaries[index];
        summary.slowest_s = summary.slowest_s.max(work.seconds);
        if work.seconds >= SLOW_FROM_S {
            if self.slow_queries.len() == SLOW_QUERIES_MAX {
                self.slow_queries.pop_front();
            }
            self.slow_queries.push_back(SlowQuery { at_us: self.now_us, session, statement: summary.statement, work });
        }
    }

    /// Leaves a transaction idle. One session waits for it, and a growing queue waits for that one.
    ///
    /// # Panics
    /// If the database runs no `UPDATE`.
    pub(crate) fn block_sessions(&mut self) {
        let is_update = |summary: &Summary| summary.statement.updated_table().is_some();
        let (first, last) = (self.summaries.iter().position(is_update), self.summaries.iter().rposition(is_update));
        assert!(first.is_some(), "{} has no statement to block", self.node.key);
        let holder = self.connect_stuck(Client::SUPPORT, None, None);
        let waiter = self.connect_stuck(Client::of(self.service), first, Some(holder));
        self.connect_stuck(Client::of(self.service), last, Some(waiter));
    }

    /// Starts a statement that never finishes.
    ///
    /// # Panics
    /// If the service has none.
    pub(crate) fn start_runaway(&mut self) {
        let statement = self.summaries.iter().position(|summary| summary.statement.per_second == 0.0);
        assert!(statement.is_some(), "{} has no runaway statement", self.node.key);
        self.connect_stuck(Client::ANALYST, statement, None);
    }

    /// Stops the database until it restarts by itself. Its host and its agent keep running.
    pub(crate) fn crash(&mut self) {
        (self.failure, self.crashed_us) = (Some((self.now_us, 0)), Some(self.now_us));
    }

    fn restart(&mut self) {
        (self.failure, self.started_us, self.connections) = (None, self.now_us - micros(self.interval_s), 0);
        self.summaries.iter_mut().for_each(|summary| summary.total = Work::default());
        self.previous_status.clear();
        self.sessions.clear();
        for _ in 0..POOL_SIZE {
            self.connect();
        }
    }

    pub(crate) fn connection_error(&self) -> Option<String> {
        let (ip, port) = (&self.node.ip, self.service.engine.port());
        self.failure.map(|_| format!("cannot connect to {ip}:{port}: connection refused (simulated)"))
    }

    pub(crate) fn set(&mut self, key: &str, value: String) -> ConfigOutcome {
        self.connection_error().map_or_else(|| self.settings.set(key, value), ConfigOutcome::Failed)
    }

    /// Kills session `id`, or only its statement if `query_only` is set.
    pub(crate) fn kill(&mut self, id: u64, query_only: bool) -> KillOutcome {
        if let Some(error) = self.connection_error() {
            return KillOutcome::Failed(error);
        }
        let Some(index) = self.sessions.iter().position(|session| session.id == id) else {
            return KillOutcome::NoSession("the session has ended; query cluster_processlist again".to_owned());
        };
        let session = &mut self.sessions[index];
        match (session.is_stuck, query_only) {
            (_, true) if session.running.is_none() => {
                return KillOutcome::Failed("it is running no statement; use KILL CONNECTION".to_owned());
            }
            // After a cancelled statement, the application rolls back and disconnects.
            (true, _) => self.end_transaction(id),
            (false, true) => session.running = None,
            (false, false) => {
                self.sessions.remove(index);
                self.connect();
            }
        }
        KillOutcome::Killed
    }

    /// Disconnects a stuck session. Those that waited for it then finish and disconnect too.
    fn end_transaction(&mut self, id: u64) {
        self.sessions.retain(|session| session.id != id);
        while let Some(waiter) = self.sessions.iter().find(|session| session.blocked_by == Some(id)).cloned() {
            self.end_transaction(waiter.id);
            let Some(index) = waiter.running else { continue };
            let (statement, lock_s) = (self.summaries[index].statement, self.seconds_since(waiter.since_us));
            let work =
                Work { seconds: statement.plan.seconds + lock_s, lock_s, ..Work::new(statement, statement.plan, 1) };
            self.summaries[index].total += work;
            self.record(index, waiter, work);
        }
    }
}

fn micros(seconds: f64) -> i64 {
    (seconds * 1e6) as i64
}
