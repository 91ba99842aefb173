//! Load shedding for the calls of nodes, and the pacing of their retries. `docs/design/load.md` gives the reasons.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::time::Instant;
use unum_common::rate_limit::RateLimiter;
use unum_common::run_queue;

/// The cause in a refusal.
pub(super) const MESSAGE: &str = "the replica is overloaded and did not process the request; retry later";

/// The wait in the run queue from which calls are shed. Their replies would arrive about when the SDK gives up.
const QUEUE_DELAY_MAX: Duration = Duration::from_secs(2);

/// The same for reports on settings. Somebody waits for them, so the other calls make room first.
const REPORT_DELAY_MAX: Duration = Duration::from_secs(4);

/// How many refusals per second are sent at once, which keeps failover quick.
const PROMPT_REFUSALS_PER_SECOND: u32 = 200;

/// The time from a call's arrival until a held refusal is sent.
const HOLD: Duration = Duration::from_secs(1);

/// The retry delay of an overloaded replica. It is random, because agents of 0.3.0 add no jitter.
pub(super) const RETRY_AFTER_MS: RangeInclusive<u32> = 1_000..=2_000;

/// Detects overload of the runtime on which it was created. Clones share their measurements.
#[derive(Debug, Clone)]
pub(super) struct Overload(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    runtime: Handle,
    probes: Mutex<Probes>,
    prompt_refusals: RateLimiter,
}

/// Empty tasks that measure the wait in the run queue, one at a time.
#[derive(Debug, Default)]
struct Probes {
    /// When the probe that is now waiting was sent.
    sent_at: Option<Instant>,
    /// When the previous probe ran, and how long it had waited.
    last: Option<(Instant, Duration)>,
}

impl Overload {
    pub(super) fn new() -> Self {
        let prompt_refusals = RateLimiter::default();
        Self(Arc::new(Shared { runtime: Handle::current(), probes: Mutex::default(), prompt_refusals }))
    }

    /// Whether to refuse a call without looking at it. The share grows with the delay, but never includes all calls:
    /// retries alone could then keep the replica from serving anyone.
    pub(super) fn sheds(&self, call: &'static str) -> bool {
        let delay = self.queue_delay();
        let delay_max = if call == "report" { REPORT_DELAY_MAX } else { QUEUE_DELAY_MAX };
        let sheds = delay > delay_max && delay.mul_f64(rand::random()) > delay_max;
        if sheds {
            metrics::counter!("unum_overload_refusals_total", "call" => call).increment(1);
        }
        sheds
    }

    /// Counts a refusal that its client will retry, and returns whether there are so many that it must be [held](hold).
    pub(super) fn is_retry_storm(&self) -> bool {
        self.0.prompt_refusals.take("", PROMPT_REFUSALS_PER_SECOND, std::time::Instant::now()).is_err()
    }

    fn queue_delay(&self) -> Duration {
        if !run_queue::has_backlog(&self.0.runtime) {
            return Duration::ZERO;
        }
        let (now, mut probes) = (Instant::now(), self.0.probes.lock());
        // A measurement stands in for the next one, which needs about as long.
        let last = probes.last.filter(|(at, delay)| now - *at < *delay).map_or(Duration::ZERO, |(_, delay)| delay);
        if let Some(sent_at) = probes.sent_at {
            return last.max(now - sent_at);
        }
        probes.sent_at = Some(now);
        drop(probes);
        let shared = Arc::clone(&self.0);
        self.0.runtime.spawn(async move {
            run_queue::delay(&shared.runtime).await;
            *shared.probes.lock() = Probes { sent_at: None, last: Some((Instant::now(), now.elapsed())) };
        });
        last
    }
}

/// Waits until a refusal may be sent, and returns its retry delay in milliseconds. Agents of 0.3.0 ignore most delays,
/// but do not retry while they wait for a reply.
pub(super) async fn hold(arrived: Instant) -> u32 {
    metrics::counter!("unum_refusals_held_total").increment(1);
    tokio::time::sleep_until(arrived + HOLD).await;
    rand::random_range(RETRY_AFTER_MS)
}

#[cfg(test)]
impl Overload {
    /// Fills the run queue of a single-threaded runtime with tasks that appear to have waited for `delay`.
    pub(super) fn with_backlog(delay: Duration) -> Self {
        let overload = Self::new();
        let runtime = Handle::current();
        let fill = move || (0..run_queue::BACKLOG_TASKS_MIN).for_each(|_| drop(runtime.spawn(async {})));
        std::thread::spawn(fill).join().unwrap();
        overload.0.probes.lock().last = Some((Instant::now(), delay));
        overload
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shed_of_1000(overload: &Overload) -> usize {
        (0..1000).filter(|_| overload.sheds("push")).count()
    }

    #[tokio::test]
    async fn long_backlog_sheds_some_calls_until_it_has_drained() {
        assert_eq!(shed_of_1000(&Overload::with_backlog(Duration::ZERO)), 0, "a burst is not overload");
        let overload = Overload::with_backlog(4 * QUEUE_DELAY_MAX);
        let shed = shed_of_1000(&overload);
        assert!((600..900).contains(&shed), "{shed} instead of three quarters");

        while overload.0.probes.lock().sent_at.is_some() {
            tokio::task::yield_now().await;
        }
        assert_eq!(shed_of_1000(&overload), 0);
    }

    #[tokio::test]
    async fn pushes_are_shed_before_reports() {
        let overload = Overload::with_backlog(REPORT_DELAY_MAX);
        assert!(shed_of_1000(&overload) > 0);
        assert!((0..1000).all(|_| !overload.sheds("report")));
    }

    #[tokio::test]
    async fn only_frequent_refusals_are_a_retry_storm() {
        let overload = Overload::new();
        assert!((0..PROMPT_REFUSALS_PER_SECOND).all(|_| !overload.is_retry_storm()));
        assert!((0..100_000).any(|_| overload.is_retry_storm()));
    }
}
