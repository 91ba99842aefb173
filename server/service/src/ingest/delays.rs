//! How long pushes take on this replica, from entering a queue until their outcome is known.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

/// With fewer pushes in progress, they wait for a slow disk or network instead of each other.
const IN_PROGRESS_MIN: u32 = 32;

/// The pushes that have ended since the last measurement. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct PushDelays(Arc<Mutex<Sum>>);

#[derive(Debug, Default)]
struct Sum {
    pushes: u32,
    time: Duration,
}

impl PushDelays {
    /// Records pushes that took `time` in total.
    pub(super) fn record(&self, pushes: u32, time: Duration) {
        let mut sum = self.0.lock();
        sum.pushes = sum.pushes.saturating_add(pushes);
        sum.time += time;
    }

    /// Records a connection that is still waiting for its handshake. Its node's push has waited at least as long.
    pub fn record_waiting_connection(&self, waited: Duration) {
        self.record(1, waited);
    }

    /// The mean time of a push in the `period` since the last call, or zero if fewer pushes would not shorten it.
    pub fn take_mean(&self, period: Duration) -> Duration {
        let Sum { pushes, time } = std::mem::take(&mut *self.0.lock());
        // By Little's law, the total time divided by the period is the mean number in progress.
        if time > period * IN_PROGRESS_MIN { time / pushes } else { Duration::ZERO }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_slow_pushes_are_not_a_queue() {
        let (delays, second) = (PushDelays::default(), Duration::from_secs(1));
        delays.record(5, 10 * second);
        assert_eq!(delays.take_mean(second), Duration::ZERO);
        delays.record(20, 10 * second);
        delays.record(30, 90 * second);
        assert_eq!(delays.take_mean(second), 2 * second);
        assert_eq!(delays.take_mean(Duration::ZERO), Duration::ZERO);
    }
}
