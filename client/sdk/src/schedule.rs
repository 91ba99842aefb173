//! The times of a node's periodic pushes.
//!
//! Nodes that start together must not stay in step, so each moves its schedule forward by a random offset. Afterwards
//! the schedule is fixed, so that neither an outage nor a fleet-wide `SET CONFIG` aligns the nodes again. Under
//! overload a node keeps its schedule too, and skips rounds.

use std::time::Duration;

use tokio::time::Instant;

/// The largest offset. Longer intervals need no wider spread.
const OFFSET_MAX: Duration = Duration::from_secs(30);

/// The offset is divided among this many gaps, because rates measured over a very short one would be noisy.
const STEPS: u32 = 2;

/// Keeps the arithmetic from overflowing.
const PACE_MAX: f64 = 128.0;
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

/// A periodic schedule. At a pace of 1, two rounds are at most one interval apart, and at least half of one unless the
/// first was late.
#[derive(Debug, Clone)]
pub struct Schedule {
    interval: Duration,
    /// By how much each of the next `steps` gaps is shortened.
    step: Duration,
    steps: u32,
    /// When the next round would be due at a pace of 1.
    due: Instant,
    pace: f64,
    /// The fraction of a round that earlier paces have left to skip. It starts with the offset, so that nodes skip
    /// different rounds.
    carry: f64,
}

impl Schedule {
    /// The first round is due at `now`.
    pub fn new(interval: Duration, Offset(offset): Offset, now: Instant) -> Self {
        let interval = interval.clamp(INTERVAL_MIN, INTERVAL_MAX);
        let carry = offset.div_duration_f64(OFFSET_MAX).fract();
        Self { interval, step: remainder(offset, interval) / STEPS, steps: STEPS, due: now, pace: 1.0, carry }
    }

    /// When the next round is due.
    pub fn due(&self) -> Instant {
        self.due + self.interval.mul_f64(self.rounds_to_skip().floor())
    }

    /// Lengthens the gaps by this factor on average, starting with the current one.
    pub fn set_pace(&mut self, pace: f64) {
        self.pace = pace.clamp(1.0, PACE_MAX);
    }

    fn rounds_to_skip(&self) -> f64 {
        let is_first_round = self.steps == STEPS;
        self.carry + if is_first_round { 0.0 } else { self.pace - 1.0 }
    }

    /// Records that a round starts. An early one changes nothing, and a late one replaces all that were missed.
    pub fn advance(&mut self, now: Instant) {
        if now < self.due() {
            return;
        }
        self.due = self.due();
        self.carry = self.rounds_to_skip().fract();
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
    fn pace_skips_whole_rounds_and_can_end_within_a_gap() {
        let start = Instant::now();
        let mut schedule = Schedule::new(10 * SECOND, Offset(Duration::ZERO), start);
        schedule.advance(start);
        schedule.set_pace(2.5);
        for due_s in [20, 50, 70, 100] {
            assert_eq!(schedule.due() - start, due_s * SECOND);
            schedule.advance(schedule.due());
        }
        schedule.set_pace(1.0);
        assert_eq!(schedule.due() - start, 110 * SECOND);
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
