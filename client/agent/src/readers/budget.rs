//! One limit on the time that all collectors of a source take on its server.
//!
//! Sources wrap each request in [`timed`]. The runtime charges those times to collectors, and runs the most expensive
//! collectors less often until their sum fits the budget.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use unum_proto::model::Row;

use super::rows::rounded;
use crate::source::{SourceSpec, URGENT};

/// The default budget in percent of one core. The goal is 2%, and an average run costs more than the fastest one.
const PERCENT_DEFAULT: f64 = 1.2;

/// The collector of the requests with which a poll connects and checks the server.
const CONNECTION: &str = "connection";

/// The collector of the periodic login.
pub(crate) const LOGIN: &str = "login";

/// The collector that samples active sessions between the polls.
pub(crate) const SAMPLER: &str = "sampler";

/// Tables that complete each other, so that they must be read in the same poll.
pub(crate) const SESSION_TABLES: [&str; 3] = ["processlist", "transactions", "lock_waits"];

/// The largest factor by which the interval of sessions and locks grows.
pub(crate) const URGENT_SLOWDOWN_MAX: u32 = 3;

/// The number of polls from which the network's round trip is estimated.
const ROUND_TRIPS_MAX: usize = 9;

/// How readily a collector is slowed.
#[derive(Debug, Clone, Copy)]
struct Class {
    /// Its claim on the budget, relative to other collectors.
    weight: f64,
    slowdown_max: u32,
    /// The number of recent runs of which the fastest counts as its cost.
    window: usize,
}

impl Class {
    fn of(collector: &str) -> Self {
        match collector {
            // The history needs a current `status` beside every other counter, to detect restarts.
            CONNECTION | LOGIN | "status" => Self { weight: 1.0, slowdown_max: 1, window: 3 },
            // Every request is slow on a saturated server, which is when these matter most. The long window still has
            // runs from before the incident.
            _ if collector == SAMPLER || URGENT.contains(&collector) => {
                Self { weight: 4.0, slowdown_max: URGENT_SLOWDOWN_MAX, window: 60 }
            }
            _ => Self { weight: 1.0, slowdown_max: 24, window: 3 },
        }
    }
}

/// A time during which the source waited for its server.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Request {
    began: Instant,
    took: Duration,
}

#[derive(Debug, Default)]
struct Meter {
    in_flight: usize,
    requests: Vec<Request>,
}

tokio::task_local! {
    /// Set by [`measured`].
    static METER: Arc<Mutex<Meter>>;
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // A source's panic fails only its poll.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Ends a request when dropped, so that a cancelled one counts too.
struct InFlight(Arc<Mutex<Meter>>);

impl InFlight {
    fn begin(shared: &Arc<Mutex<Meter>>) -> Self {
        let mut meter = lock(shared);
        if meter.in_flight == 0 {
            meter.requests.push(Request { began: Instant::now(), took: Duration::ZERO });
        }
        meter.in_flight += 1;
        Self(Arc::clone(shared))
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        let mut meter = lock(&self.0);
        meter.in_flight -= 1;
        if let Some(request) = meter.requests.last_mut() {
            request.took = request.began.elapsed();
        }
    }
}

/// Runs one round trip to the server, and records its time if it is part of [`measured`] work. Requests that overlap
/// count as one.
pub(crate) async fn timed<T>(request: impl Future<Output = T>) -> T {
    let _in_flight = METER.try_with(InFlight::begin).ok();
    request.await
}

/// Runs `work`, and returns its result with the requests that it [`timed`].
pub(crate) async fn measured<T>(work: impl Future<Output = T>) -> (T, Vec<Request>) {
    let meter = Arc::<Mutex<Meter>>::default();
    let result = METER.scope(Arc::clone(&meter), work).await;
    let requests = std::mem::take(&mut lock(&meter).requests);
    (result, requests)
}

#[derive(Debug, Default)]
struct Collector {
    runs: u64,
    total: Duration,
    recent: VecDeque<Duration>,
    /// The time between runs unless it is slowed.
    period: Duration,
    slowdown: u32,
}

impl Collector {
    /// Its share of a core at the current interval. Waiting for a core or a lock only ever adds time, so the fastest
    /// recent run is the best estimate. One run is not enough: it may have filled a cache.
    fn usage(&self) -> f64 {
        let cost = self.recent.iter().min().filter(|_| self.runs > 1);
        cost.map_or(0.0, |cost| cost.div_duration_f64(self.period * self.slowdown))
    }
}

/// The costs and intervals of one source's collectors.
#[derive(Debug)]
pub(crate) struct Budget(Mutex<Ledger>);

#[derive(Debug, Default)]
struct Ledger {
    /// The limit, as a share of one core.
    limit: f64,
    /// The fastest request of each recent poll.
    round_trips: VecDeque<Duration>,
    collectors: BTreeMap<&'static str, Collector>,
}

impl Budget {
    /// A budget of `percent` of one core. The default grows as the poll interval shrinks, because a user who asks for
    /// more polls accepts their cost.
    pub(crate) fn new(percent: Option<f64>, spec: &SourceSpec) -> Self {
        let speedup = SourceSpec::new(spec.kind).interval.div_duration_f64(spec.interval).max(1.0);
        Self(Mutex::new(Ledger { limit: percent.unwrap_or(PERCENT_DEFAULT * speedup) / 100.0, ..Ledger::default() }))
    }

    /// Charges each request of a poll to the table that was last `begun` before it, and revises all intervals.
    pub(crate) fn charge_poll(
        &self,
        requests: &[Request],
        begun: &[(&'static str, Instant)],
        period: impl Fn(&str) -> Duration,
    ) {
        let Some(fastest) = requests.iter().map(|request| request.took).min() else { return };
        let mut by_collector: BTreeMap<&'static str, Vec<Request>> = BTreeMap::new();
        for request in requests {
            let table = begun.iter().rfind(|(_, at)| *at <= request.began);
            by_collector.entry(table.map_or(CONNECTION, |(table, _)| *table)).or_default().push(*request);
        }
        let mut ledger = lock(&self.0);
        // A run that needed no request is free. Otherwise a rare, expensive request would set the cost for good.
        for (table, _) in begun.iter().filter(|(table, _)| ledger.collectors.contains_key(table)) {
            by_collector.entry(*table).or_default();
        }
        remember(&mut ledger.round_trips, fastest, ROUND_TRIPS_MAX);
        for (collector, requests) in by_collector {
            ledger.charge(collector, &requests, period(collector));
        }
        ledger.plan();
    }

    /// Charges one run of a collector that runs outside the polls, normally every `period`.
    pub(crate) fn charge(&self, collector: &'static str, requests: &[Request], period: Duration) {
        lock(&self.0).charge(collector, requests, period);
    }

    /// The factor by which the collector's interval is extended.
    pub(crate) fn slowdown(&self, collector: &str) -> u32 {
        lock(&self.0).slowdown(collector)
    }

    /// Whether a slowed table must be left out of a poll that starts at about `now`.
    pub(crate) fn defers(&self, table: &str, read_at: &BTreeMap<&'static str, Instant>, now: Instant) -> bool {
        let ledger = lock(&self.0);
        ledger.read_with(table).any(|(name, collector)| {
            let interval = collector.period * collector.slowdown;
            collector.slowdown > 1 && read_at.get(name).is_some_and(|at| now < *at + interval)
        })
    }

    /// The rows of `source_costs`.
    pub(crate) fn rows(&self, source: &str) -> Vec<Row> {
        let ledger = lock(&self.0);
        let seconds = |time: Duration| rounded(time.as_secs_f64());
        let mut rows = Vec::new();
        for (name, collector) in &ledger.collectors {
            let slowdown = ledger.slowdown(name);
            rows.push(vec![
                source.into(),
                (*name).into(),
                collector.runs.into(),
                seconds(collector.total).into(),
                collector.recent.back().copied().map(seconds).into(),
                seconds(collector.period * slowdown).into(),
                (slowdown > 1).into(),
            ]);
        }
        rows
    }
}

impl Ledger {
    fn charge(&mut self, name: &'static str, requests: &[Request], period: Duration) {
        // The median, because a request on a closed connection fails without a round trip.
        let mut round_trips = Vec::from(self.round_trips.clone());
        round_trips.sort_unstable();
        let round_trip = round_trips.get(round_trips.len() / 2).copied().unwrap_or_default();
        let time: Duration = requests.iter().map(|request| request.took.saturating_sub(round_trip)).sum();
        let collector =
            self.collectors.entry(name).or_insert_with(|| Collector { slowdown: 1, ..Collector::default() });
        collector.runs += 1;
        collector.total += time;
        collector.period = period;
        remember(&mut collector.recent, time, Class::of(name).window);
    }

    /// Slows the most expensive collector, one step at a time, until the sum fits. A collector within its fair share
    /// keeps its interval.
    fn plan(&mut self) {
        self.collectors.values_mut().for_each(|collector| collector.slowdown = 1);
        let fair_share = self.limit / self.collectors.keys().map(|name| Class::of(name).weight).sum::<f64>();
        loop {
            let (mut sum, mut highest, mut costliest) = (0.0, fair_share, None);
            for (name, collector) in &mut self.collectors {
                let (class, usage) = (Class::of(name), collector.usage());
                if collector.slowdown >= class.slowdown_max {
                    // One collector that cannot be slowed enough must not starve the others.
                    sum += usage.min(self.limit / 2.0);
                    continue;
                }
                sum += usage;
                if usage / class.weight > highest {
                    (highest, costliest) = (usage / class.weight, Some(collector));
                }
            }
            match costliest {
                Some(collector) if sum > self.limit => collector.slowdown += 1,
                _ => return,
            }
        }
    }

    /// The collector called `name`, and those that must run with it.
    fn read_with(&self, name: &str) -> impl Iterator<Item = (&'static str, &Collector)> {
        let collectors = self.collectors.iter().map(|(other, collector)| (*other, collector));
        collectors.filter(move |(other, _)| {
            *other == name || (SESSION_TABLES.contains(&name) && SESSION_TABLES.contains(other))
        })
    }

    fn slowdown(&self, name: &str) -> u32 {
        self.read_with(name).map(|(_, collector)| collector.slowdown).max().unwrap_or(1)
    }
}

/// Appends `time`, and keeps the last `most` values.
fn remember(times: &mut VecDeque<Duration>, time: Duration, most: usize) {
    if times.len() >= most {
        times.pop_front();
    }
    times.push_back(time);
}

#[cfg(test)]
mod tests;
