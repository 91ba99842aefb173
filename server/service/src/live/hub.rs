//! The task that drives [`Feeds`] with the replica's states, read barriers, timers and finished runs.

use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};
use unum_raft::{BarrierError, Group};
use unum_sql::tables::tracking::Inputs;

use super::BARRIER_TIMEOUT;
use super::feeds::Feeds;
use super::member::Member;
use super::quota::Quotas;
use super::run::Outcome;
use crate::query::{self, QueryService};

/// The time between the read barriers that prove that the replica is current.
const BARRIER_INTERVAL: Duration = Duration::from_secs(1);

const SWEEP_INTERVAL: Duration = Duration::from_millis(250);

/// The most members that join in one step.
const JOINS_MAX: usize = 256;

/// Comparing states may take one part in this many of the time, averaged over `COMPARISON_WINDOW`. A comparison that is
/// put off covers more entries.
const COMPARISON_DIVISOR: u32 = 10;
const COMPARISON_WINDOW: Duration = Duration::from_millis(200);

/// Without followers, it keeps no state and has no timers.
pub(super) async fn run(queries: Arc<QueryService>, quotas: Quotas, mut joining: UnboundedReceiver<Member>) {
    loop {
        quotas.update_metrics();
        let Some(first) = joining.recv().await else { return };
        let mut feeds =
            Feeds::new(queries.group().state_reader().newest(), first.arrived_at, Arc::clone(&quotas.feeds));
        feeds.join(first, Instant::now());
        serve(feeds, &queries, &quotas, &mut joining).await;
    }
}

async fn serve(
    mut feeds: Feeds,
    queries: &Arc<QueryService>,
    quotas: &Quotas,
    joining: &mut UnboundedReceiver<Member>,
) {
    let group = queries.group();
    let states = group.state_reader();
    let mut runs = JoinSet::new();
    let mut barrier = pin!(next_barrier(group));
    let mut members = Vec::new();
    let mut sweep_at = Instant::now();
    let mut comparisons_paid_at = Instant::now();
    while !feeds.is_empty() {
        let now = Instant::now();
        if now >= sweep_at {
            feeds.observe_overdue(|state| queries.overdue_nodes(state), now);
            feeds.sweep(now);
            quotas.update_metrics();
            sweep_at = now + SWEEP_INTERVAL;
        }
        while let Some(run) = feeds.next_run(now) {
            let feed = run.feed;
            let outcome = AssertUnwindSafe(run.execute(Arc::clone(queries), Arc::clone(&quotas.result_bytes)));
            runs.spawn(async move { (feed, outcome.catch_unwind().await.unwrap_or_else(|_| panicked())) });
        }
        let pause = (comparisons_paid_at - now).saturating_sub(COMPARISON_WINDOW);
        let pause_end = (!pause.is_zero()).then_some(now + pause);
        let wake_at = feeds.wake_at(now).into_iter().chain(pause_end).fold(sweep_at, Instant::min);
        tokio::select! {
            Ok(state) = group.wait_for_revision(feeds.position().revision + 1, sweep_at), if pause.is_zero() => {
                let started = Instant::now();
                feeds.advance(state, started);
                comparisons_paid_at = comparisons_paid_at.max(started) + COMPARISON_DIVISOR * started.elapsed();
            }
            // A run's task is cancelled only with this one.
            Some(Ok((feed, outcome))) = runs.join_next() => feeds.finish(feed, outcome, Instant::now()),
            1.. = joining.recv_many(&mut members, JOINS_MAX) => {
                feeds.advance(states.newest(), Instant::now());
                members.drain(..).for_each(|member| feeds.join(member, Instant::now()));
            }
            passed = &mut barrier => {
                match passed {
                    Ok(started) => {
                        feeds.advance(states.newest(), Instant::now());
                        feeds.confirm(started);
                    }
                    // A burst of reads can fill the barrier's queue for a moment.
                    Err(BarrierError::Overloaded { .. }) if feeds.position().confirmed_at.elapsed() < BARRIER_TIMEOUT => {}
                    Err(error) => feeds.fail_all(&query::Error::from(error).into()),
                }
                barrier.set(next_barrier(group));
            }
            () = sleep_until(wake_at) => {}
        }
    }
}

/// Returns the time at which the barrier started.
async fn next_barrier(group: &Group) -> Result<Instant, BarrierError> {
    sleep(BARRIER_INTERVAL).await;
    let started = Instant::now();
    group.read_barrier(started + BARRIER_TIMEOUT).await.map(|_| started)
}

fn panicked() -> Outcome {
    Outcome { inputs: Inputs::default(), version: Err(query::Error::internal("the live query panicked").into()) }
}
