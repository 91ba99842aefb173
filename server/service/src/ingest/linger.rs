//! Decides whether a batch of pushes waits for more, and for how many.
//!
//! A fleet's agents push independently, so most of their pushes would get a log entry, a sync and a round of messages of
//! their own. Agents do not notice a short delay. A client that pushes in a loop would, and is recognized in two ways:
//! by its pushes per node or, if it loops over many nodes, by sending nothing while its pushes wait.

use std::collections::HashMap;
use std::time::Duration;

use tokio::time::Instant;
use unum_proto::model::NodeKey;

use super::queue::BATCH_PUSHES;

/// How long after its arrival the first push of a batch may still wait. The time grows with the agents that push per
/// `WINDOW`, because only a busy cluster needs to trade latency for CPU time.
const LINGER_PER_AGENT: Duration = Duration::from_micros(1500);
const LINGER_MAX: Duration = Duration::from_millis(120);

/// The number of delta pushes at which a batch stops waiting after a futile wait. Other pushes then do not wait.
const CAUTIOUS_PUSHES: usize = 4;

/// How long a futile wait makes batches cautious. The time doubles with each consecutive one, so a client in a loop
/// loses one wait per `CAUTION_MAX`.
const CAUTION_MIN: Duration = Duration::from_millis(400);
const CAUTION_MAX: Duration = Duration::from_secs(10);

/// The period over which the load is measured.
const WINDOW: Duration = Duration::from_secs(1);

/// The minimum number of nodes that must push within a `WINDOW` for batches to wait. With fewer nodes, waiting would
/// rarely add a push.
const NODES_MIN: usize = 25;

/// Maximum pushes per `WINDOW` for a node to count as an agent, which merges its feeds into one or two pushes. More
/// pushes indicate a client that pushes in a loop.
const PUSHES_PER_NODE_MAX: usize = 2;

/// The recent pushes of one queue.
#[derive(Debug, Default)]
pub(super) struct Linger {
    window_start: Option<Instant>,
    pushes: HashMap<NodeKey, usize>,
    /// The agents that pushed in the previous window.
    agents: usize,
    /// The length of the latest caution; zero after a useful wait.
    caution: Duration,
    cautious_until: Option<Instant>,
}

impl Linger {
    /// Records a push, and returns the time until which its batch may wait.
    pub(super) fn record(&mut self, node: &NodeKey, has_deltas: bool, arrived: Instant) -> Option<Instant> {
        let age = arrived - *self.window_start.get_or_insert(arrived);
        if age >= WINDOW {
            let pushes = std::mem::take(&mut self.pushes);
            let agents = pushes.values().filter(|pushes| **pushes <= PUSHES_PER_NODE_MAX).count();
            (self.window_start, self.agents) = (Some(arrived), if age < 2 * WINDOW { agents } else { 0 });
        }
        let may_wait = self.agents >= NODES_MIN && (has_deltas || !self.is_cautious(arrived));
        let pushes = self.pushes.entry(node.clone()).or_default();
        *pushes += 1;
        (may_wait && *pushes <= PUSHES_PER_NODE_MAX).then_some(arrived + self.time())
    }

    /// The number of pushes at which a batch stops waiting, given the arrival of its first.
    pub(super) fn enough(&self, first: Instant) -> usize {
        if self.is_cautious(first) { CAUTIOUS_PUSHES } else { BATCH_PUSHES }
    }

    /// Records the end of a batch that was free to wait, with the arrivals of its first and last push.
    pub(super) fn waited(&mut self, pushes: usize, first: Instant, last: Instant) {
        if self.is_cautious(first) {
            return;
        }
        // A wait was futile if no push arrived in its second half.
        if pushes >= BATCH_PUSHES || last > first + self.time() / 2 {
            self.caution = Duration::ZERO;
        } else {
            self.caution = (2 * self.caution).clamp(CAUTION_MIN, CAUTION_MAX);
            self.cautious_until = Some(first + self.time() + self.caution);
        }
    }

    fn time(&self) -> Duration {
        LINGER_PER_AGENT.mul_f64(self.agents as f64).min(LINGER_MAX)
    }

    fn is_cautious(&self, at: Instant) -> bool {
        self.cautious_until.is_some_and(|until| at < until)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;

    fn node(number: u32) -> NodeKey {
        NodeKey::parse("db", &format!("n{number}")).unwrap()
    }

    #[test]
    fn pushes_wait_for_batching_only_when_many_nodes_are_pushing() {
        for (case, nodes, per_second, pause_s, waits) in [
            ("a fleet", 1000, 70, 0, true),
            ("a small fleet", 100, 20, 0, false),
            ("one client in a loop", 1, 1000, 0, false),
            ("many clients in loops", 64, 1000, 0, false),
            ("a lone push after a fleet has stopped", 1000, 70, 5, false),
        ] {
            let (mut linger, start) = (Linger::default(), Instant::now());
            for push in 0..per_second {
                let arrived = start + WINDOW * push / per_second;
                assert_eq!(linger.record(&node(push % nodes), true, arrived), None, "{case}");
            }
            let mut push = || linger.record(&node(0), true, start + WINDOW * (1 + pause_s));
            assert_eq!(push().is_some(), waits, "{case}");
            assert_eq!(std::iter::repeat_with(push).nth(1), Some(None), "{case}: a node's third push");
        }
    }

    /// Batches pushes of different nodes as the queue does, for 20 simulated seconds after a warm-up. If `round_trip` is
    /// set, each push is followed by another that long after its batch has started. Returns the batches' sizes.
    fn simulate(
        arrivals: impl Iterator<Item = Duration>,
        has_deltas: bool,
        round_trip: Option<Duration>,
    ) -> Vec<usize> {
        let (mut linger, start) = (Linger::default(), Instant::now());
        let mut arrivals: VecDeque<Instant> = arrivals.map(|after| start + after).collect();
        let (mut sizes, mut nodes) = (Vec::new(), (0..).map(node));
        while let Some(first) = arrivals.pop_front().filter(|first| *first < start + 25 * WINDOW) {
            let until = linger.record(&nodes.next().unwrap(), has_deltas, first);
            let (enough, mut pushes, mut last) = (linger.enough(first), 1, first);
            let closes_at = |pushes: usize, last: Instant| until.filter(|_| pushes < enough).unwrap_or(last);
            while let Some(next) = arrivals.front().copied().filter(|next| *next <= closes_at(pushes, last)) {
                arrivals.pop_front();
                linger.record(&nodes.next().unwrap(), has_deltas, next);
                (pushes, last) = (pushes + 1, next);
            }
            if until.is_some() {
                linger.waited(pushes, first, last);
            }
            if let Some(round_trip) = round_trip {
                arrivals.extend(std::iter::repeat_n(closes_at(pushes, last) + round_trip, pushes));
            }
            sizes.extend((first >= start + 5 * WINDOW).then_some(pushes));
        }
        sizes
    }

    #[test]
    fn busier_fleet_needs_fewer_entries() {
        for (per_second, entries_per_second) in [(30, 15), (70, 8), (400, 8), (1_200, 8)] {
            for has_deltas in [true, false] {
                let arrivals = (0..25 * per_second).map(|push: u32| WINDOW * push / per_second);
                assert_eq!(simulate(arrivals, has_deltas, None).len() / 20, entries_per_second, "{per_second}/s");
            }
        }
    }

    #[test]
    fn clients_in_loops_over_many_nodes_keep_their_rate() {
        for (clients, has_deltas) in [(1, false), (4, true), (16, true), (16, false), (40, true)] {
            let round_trip = Duration::from_millis(10);
            let sizes = simulate(std::iter::repeat_n(Duration::ZERO, clients), has_deltas, Some(round_trip));
            let (pushes, without_waiting) = (sizes.iter().sum::<usize>(), clients * 2_000);
            assert!(100 * pushes >= 98 * without_waiting, "{clients} clients: {pushes} of {without_waiting} pushes");
        }
    }
}
