//! Decides whether a batch of delta pushes waits for more.
//!
//! A fleet's agents push independently, so most of their pushes would get a log entry, a sync and a round of messages of
//! their own. Agents do not notice a short delay. A client that pushes in a loop would, so it is exempt.

use std::collections::HashMap;
use std::time::Duration;

use tokio::time::Instant;
use unum_proto::model::NodeKey;

/// How long after its arrival the first push of a batch may still wait.
const LINGER: Duration = Duration::from_millis(30);

/// The number of pushes at which a batch stops waiting. Without this limit, the delay could slow a client that loops
/// over many nodes until it resembles a fleet of agents, so that it would keep being delayed.
pub(super) const ENOUGH_PUSHES: usize = 4;

/// The period over which the load is measured.
const WINDOW: Duration = Duration::from_secs(1);

/// The minimum number of nodes that must push within a `WINDOW` for batches to wait. With fewer nodes, waiting would
/// rarely add a push.
const NODES_MIN: usize = 40;

/// Maximum pushes per `WINDOW` for a node to count as an agent, which merges its feeds into one or two pushes. More
/// pushes indicate a client that pushes in a loop.
const PUSHES_PER_NODE_MAX: usize = 2;

/// The recent delta pushes of one queue.
#[derive(Debug, Default)]
pub(super) struct Linger {
    window_start: Option<Instant>,
    pushes: HashMap<NodeKey, usize>,
    /// Whether at least `NODES_MIN` agents pushed in the previous window.
    is_fleet: bool,
}

impl Linger {
    /// Records a delta push, and returns the time until which its batch may wait.
    pub(super) fn record(&mut self, node: &NodeKey, arrived: Instant) -> Option<Instant> {
        let age = arrived - *self.window_start.get_or_insert(arrived);
        if age >= WINDOW {
            let agents = self.pushes.values().filter(|pushes| **pushes <= PUSHES_PER_NODE_MAX).count();
            let is_fleet = age < 2 * WINDOW && agents >= NODES_MIN;
            *self = Self { window_start: Some(arrived), is_fleet, ..Self::default() };
        }
        let pushes = self.pushes.entry(node.clone()).or_default();
        *pushes += 1;
        (self.is_fleet && *pushes <= PUSHES_PER_NODE_MAX).then_some(arrived + LINGER)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
            let node = |number: u32| NodeKey::parse("db", &format!("n{}", number % nodes)).unwrap();
            for push in 0..per_second {
                assert_eq!(linger.record(&node(push), start + WINDOW * push / per_second), None, "{case}");
            }
            let mut push = || linger.record(&node(0), start + WINDOW * (1 + pause_s));
            assert_eq!(push().is_some(), waits, "{case}");
            assert_eq!(std::iter::repeat_with(push).nth(1), Some(None), "{case}: a node's third push");
        }
    }
}
