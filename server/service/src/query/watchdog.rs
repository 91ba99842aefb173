//! Watchdog for the memory and threads of running queries.
//!
//! Most operators reserve memory before allocating it and stop on cancellation. The watchdog covers the rest: it
//! detects untracked allocations from the process's memory use, and logs queries that keep a thread after they end.
//!
//! It also cancels queries whose user has been dropped or whose password has changed.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::Notify;
use unum_common::process;
use unum_proto::model::QueryId;
use unum_raft::StateReader;

use super::thread_pool::Threads;
use crate::query_registry::{End, QueryHandle, QueryRegistry};

/// The poll interval while queries run. A thread can fill about 50 MB in this time.
const INTERVAL: Duration = Duration::from_millis(25);

/// How often to check that the users of running queries still exist.
const RIGHTS_INTERVAL: Duration = Duration::from_secs(1);

/// How long an ended query may occupy a thread before the thread counts as blocked.
const THREAD_RELEASE_TIMEOUT: Duration = Duration::from_secs(1);

/// A query is cancelled for memory only if it uses at least `1 / LARGE_QUERY_DIVISOR` of the total limit.
const LARGE_QUERY_DIVISOR: u64 = 16;

/// The process's minimum memory use over this window is the baseline, which is not charged to queries.
const WINDOW: Duration = Duration::from_secs(30);

/// How long the memory of a cancelled query is expected to take to return to the system.
const MEMORY_RELEASE_DELAY: Duration = Duration::from_secs(1);

/// Supervises running queries. `begun` wakes it when one starts.
pub(super) async fn run(threads: Threads, (log, states): (QueryRegistry, StateReader), begun: Arc<Notify>) {
    let mut watchdog = Watchdog { log, least: SlidingMinimum::default(), seen: BTreeMap::new(), cancelled: Vec::new() };
    let mut looked = Instant::now();
    loop {
        begun.notified().await;
        loop {
            let at_work = threads.at_work();
            // A query waiting for its state or its reader may resume at any moment.
            if at_work.is_empty() && watchdog.log.is_idle() {
                break;
            }
            let at_work = at_work.into_iter().map(|one| (one.job, one.thread)).collect::<Vec<_>>();
            watchdog.check_threads(&at_work);
            if looked.elapsed() >= RIGHTS_INTERVAL {
                watchdog.log.kill_invalid_logins(&states.newest());
                looked = Instant::now();
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }
}

struct Watchdog {
    log: QueryRegistry,
    least: SlidingMinimum,
    /// The queries that occupied threads at the last poll.
    seen: BTreeMap<QueryId, ObservedUsage>,
    /// The time and size of each cancellation within [`MEMORY_RELEASE_DELAY`].
    cancelled: Vec<(Instant, u64)>,
}

/// The observed resource use of a query that occupies threads.
struct ObservedUsage {
    query: Arc<QueryHandle>,
    /// Pages that threads were seen to acquire while running this query.
    pages: u64,
    /// Each thread's page count at the last poll.
    threads: BTreeMap<i32, u64>,
    over_since: Option<Instant>,
    is_held: bool,
}

impl Watchdog {
    fn check_threads(&mut self, at_work: &[(Arc<QueryHandle>, Option<i32>)]) {
        // Successive statements on one connection share an ID.
        let is_there = |seen: &ObservedUsage| at_work.iter().any(|(query, _)| Arc::ptr_eq(query, &seen.query));
        let is_replaced = |seen: &ObservedUsage| {
            at_work.iter().any(|(query, _)| query.id == seen.query.id && !Arc::ptr_eq(query, &seen.query))
        };
        self.seen.retain(|_, seen| is_there(seen) || (seen.query.end.get().is_none() && !is_replaced(seen)));
        for (query, thread) in at_work {
            let seen = self.seen.entry(query.id).or_insert_with(|| ObservedUsage::new(query));
            if let Some((thread, pages)) = thread.and_then(|thread| Some((thread, process::pages_taken_by(thread)?))) {
                seen.pages += seen.threads.insert(thread, pages).map_or(0, |before| pages.saturating_sub(before));
            }
        }
        let threads_of = |id: &QueryId| at_work.iter().filter(|(query, _)| query.id == *id).count();
        let mut held = 0;
        for (id, seen) in &mut self.seen {
            if seen.is_held() {
                held += threads_of(id);
            }
        }
        self.log.set_held(held);
        self.check_memory();
    }

    /// Cancels the largest queries until their memory covers the growth of the process beyond the limit.
    fn check_memory(&mut self) {
        let Some(bytes) = process::resident_bytes().or_else(unum_host::memory::resident_bytes) else { return };
        let taken = bytes.saturating_sub(self.least.with(bytes));
        let max = self.log.memory().max() as u64;
        // Tracked memory is already limited. Allow a further quarter for untracked allocations.
        let mut excess = taken.saturating_sub(max.saturating_add(max / 4));
        self.cancelled.retain(|(at, _)| at.elapsed() < MEMORY_RELEASE_DELAY);
        excess = excess.saturating_sub(self.cancelled.iter().map(|(_, bytes)| bytes).sum());
        if excess == 0 {
            return;
        }
        // Spare small queries, commands, and rules that are within their own budget.
        let is_candidate = |(bytes, query): &(u64, &Arc<QueryHandle>)| match query.rule_bytes_max() {
            Some(budget) => *bytes > budget as u64,
            None => query.has_slot() && *bytes >= max / LARGE_QUERY_DIVISOR,
        };
        let running = self.seen.values().filter(|seen| seen.query.end.get().is_none());
        let mut candidates: Vec<_> = running.map(|seen| (seen.bytes(), &seen.query)).filter(is_candidate).collect();
        candidates.sort_unstable_by_key(|(bytes, _)| Reverse(*bytes));
        for (bytes, query) in candidates {
            tracing::warn!(
                query = %query.id,
                statement = query.text(),
                bytes,
                taken,
                "query memory limit exceeded; cancelling the largest query"
            );
            metrics::counter!("unum_queries_ended_for_memory_total").increment(1);
            query.end.set(End::OverMemory(bytes));
            self.cancelled.push((Instant::now(), bytes));
            if bytes >= excess {
                break;
            }
            excess -= bytes;
        }
    }
}

impl ObservedUsage {
    fn new(query: &Arc<QueryHandle>) -> Self {
        Self { query: Arc::clone(query), pages: 0, threads: BTreeMap::new(), over_since: None, is_held: false }
    }

    /// Estimates the query's memory use.
    fn bytes(&self) -> u64 {
        (self.pages * process::page_bytes()).max(self.query.memory.bytes() as u64)
    }

    /// Whether the query still occupies a thread long after it ended. This is reported once.
    fn is_held(&mut self) -> bool {
        let Some(end) = self.query.end.get() else { return false };
        let since = *self.over_since.get_or_insert_with(Instant::now);
        if !self.is_held && since.elapsed() >= THREAD_RELEASE_TIMEOUT {
            self.is_held = true;
            metrics::counter!("unum_query_threads_held_total").increment(1);
            let (query, statement) = (self.query.id, self.query.text());
            tracing::warn!(%query, %end, statement, "a cancelled query is still blocking its thread; starting a replacement thread");
        }
        self.is_held
    }
}

/// An approximate sliding-window minimum.
#[derive(Default)]
struct SlidingMinimum {
    since: Option<Instant>,
    before: Option<u64>,
    now: Option<u64>,
}

impl SlidingMinimum {
    /// Adds a measurement and returns the minimum.
    fn with(&mut self, bytes: u64) -> u64 {
        let age = self.since.map(|since| since.elapsed());
        if age.is_none_or(|age| age >= WINDOW) {
            // Discard the minimum from before an idle period, since queries did not cause the growth during it.
            let before = self.now.filter(|_| age.is_some_and(|age| age < 2 * WINDOW));
            (self.since, self.before, self.now) = (Some(Instant::now()), before, None);
        }
        let now = self.now.map_or(bytes, |now| now.min(bytes));
        self.now = Some(now);
        self.before.map_or(now, |before| before.min(now))
    }
}
