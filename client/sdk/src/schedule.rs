//! The times of a node's periodic pushes.
//!
//! Nodes that start together must not stay in step, so each moves its schedule forward by a random offset. Afterwards
//! the schedule is fixed, so that neither an outage nor a fleet-wide `SET CONFIG` aligns the nodes again.

use std::time::Duration;

use tokio::time::Instant;

/// The largest offset. Longer intervals need no wider spread.
const OFFSET_MAX: Duration = Duration::from_secs(30);

/// The offset is divided among this many gaps, because rates measured over a very short one would be noisy.
const STEPS: u32 = 2;

/// Keeps the arithmetic from overflowing.
const INTERVAL_MIN: Duration = Duration::from_millis(1);
const INTERVAL_MAX: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// One node's random offset. Schedules that share it stay aligned if their intervals are multiples of each other.
#[derive(Debug, Clone, Copy)]
pub struct Offset(Duration);

impl Offset {
    /// Draws an offset.
    pub fn random() -> Self {
        Self(OFFSET_MAX.mul_f64(rand::random()))
    }
}

/// A periodic schedule. Two rounds are at most one interval apart, and at least half of one unless the first was late.
#[derive(Debug, Clone)]
pub struct Schedule {
    interval: Duration,
    /// By how much each of the next `steps` gaps is shortened.
    step: Duration,
    steps: u32,
    due: Instant,
}

impl Schedule {
    /// The first round is due at `now`.
    pub fn new(interval: Duration, Offset(offset): Offset, now: Instant) -> Self {
        let interval = interval.clamp(INTERVAL_MIN, INTERVAL_MAX);
        Self { interval, step: remainder(offset, interval) / STEPS, steps: STEPS, due: now }
    }

    /// When the next round is due.
    pub fn due(&self) -> Instant {
        self.due
    }

    /// Records that a round starts. An early one changes nothing, and a late one replaces all that were missed.
    pub fn advance(&mut self, now: Instant) {
        if now < self.due {
            return;
        }
        self.due += if self.steps > 0 { self.interval - self.step } else { self.interval };
        self.steps = self.steps.saturating_sub(1);
        if self.due <= now {
            self.due = now + self.interval - remainder(now - self.due, self.interval);
        }
    }
}

fn remainder(time: Duration, interval: Duration) -> Duration {
    Duration::from_nanos(u64::try_from(time.as_nanos() % interval.as_nanos()).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn offset_shortens_the_first_gaps_and_late_or_early_rounds_keep_the_phase() {
        let start = Instant::now();
        let mut schedule = Schedule::new(10 * SECOND, Offset(28 * SECOND), start);
        for (round_s, due_s) in [(0, 6), (6, 12), (12, 22), (15, 22), (67, 72), (72, 82)] {
            schedule.advance(start + round_s * SECOND);
            assert_eq!(schedule.due() - start, due_s * SECOND, "after the round at {round_s} s");
        }
    }

    #[test]
    fn nodes_that_start_together_spread_over_the_interval() {
        let (start, mut per_second) = (Instant::now(), [0; 5]);
        for _ in 0..5000 {
            let mut schedule = Schedule::new(5 * SECOND, Offset::random(), start);
            for _ in 0..3 {
                schedule.advance(schedule.due());
            }
            per_second[(schedule.due() - start).as_secs() as usize % 5] += 1;
        }
        assert!(per_second.iter().all(|nodes| (800..1200).contains(nodes)), "{per_second:?}");
    }
}
