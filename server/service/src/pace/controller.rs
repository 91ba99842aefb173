//! The control law of the pace, without I/O. `simulation` tests it.
//!
//! A node learns the pace with a reply, and applies it to its next gap. A higher pace therefore changes nothing for one
//! whole gap, and the controller waits that long before it raises the pace again.

use std::time::Duration;

use tokio::time::Instant;

/// How often the controller runs.
pub(super) const PERIOD: Duration = Duration::from_secs(1);

/// A longer delay is overload. It is above that of an election, and far below the queue's timeout.
const DELAY_HIGH: Duration = Duration::from_millis(600);

/// The pace falls only below this delay, which includes the wait for a batch to fill.
const DELAY_LOW: Duration = Duration::from_millis(300);

/// The pace rises once the delays of consecutive periods have exceeded `DELAY_HIGH` by this sum.
const EXCESS_MAX: Duration = Duration::from_secs(1);

const RAISE_FACTOR: f64 = 1.5;

/// The time after one gap in which the queues can drain.
const DRAIN_TIME: Duration = Duration::from_secs(2);

/// In the nth period without overload, the pace falls by n times this share. It falls slowly near the cluster's capacity,
/// yet from 16 to 1 within 100 periods.
const FALL_PER_PERIOD: f64 = 0.0006;

/// The highest pace that late samples cause. They can have causes that fewer pushes do not cure.
const LATE_SAMPLES_PACE_MAX: f64 = 3.0;

/// What the leader has observed in one period.
#[derive(Debug, Clone, Copy)]
pub(super) struct Load {
    /// How long pushes wait.
    pub(super) delay: Duration,
    pub(super) has_late_samples: bool,
}

/// The leader's memory of earlier periods.
#[derive(Debug, Default)]
pub(super) struct Controller {
    excess: Duration,
    calm_periods: u32,
    /// When the last raise has had its effect.
    settled_at: Option<Instant>,
}

/// How the pace changes in one period.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Decision {
    /// Call [`Controller::raised`] once the new pace is committed.
    Raise(f64),
    Lower(f64),
    Keep,
}

impl Controller {
    /// Decides on the next pace, which is at most `pace_max`.
    pub(super) fn decide(&mut self, pace: f64, pace_max: f64, load: Load, now: Instant) -> Decision {
        self.excess = load.delay.checked_sub(DELAY_HIGH).map_or(Duration::ZERO, |excess| self.excess + excess);
        let wanted_max = match load.has_late_samples {
            _ if self.excess >= EXCESS_MAX => pace_max,
            true => pace_max.min(LATE_SAMPLES_PACE_MAX),
            false => 1.0,
        };
        if pace > pace_max {
            return Decision::Lower(pace_max);
        }
        if pace < wanted_max && self.settled_at.is_none_or(|at| now >= at) {
            return Decision::Raise(wanted_max.min(pace * RAISE_FACTOR));
        }
        if load.delay >= DELAY_LOW || pace <= wanted_max {
            self.calm_periods = 0;
            return Decision::Keep;
        }
        self.calm_periods += 1;
        Decision::Lower(wanted_max.max(pace * (1.0 - FALL_PER_PERIOD * f64::from(self.calm_periods))))
    }

    /// Records a raise. `gap` is the typical time between a node's pushes before it.
    pub(super) fn raised(&mut self, gap: Duration, now: Instant) {
        *self = Self { settled_at: Some(now + gap + DRAIN_TIME), ..Self::default() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GAP: Duration = Duration::from_secs(8);

    /// The pace after each of these periods.
    fn paces(mut pace: f64, pace_max: f64, loads: impl IntoIterator<Item = (u64, bool)>) -> Vec<f64> {
        let (mut controller, mut now) = (Controller::default(), Instant::now());
        let next = |(delay_ms, has_late_samples)| {
            now += PERIOD;
            let load = Load { delay: Duration::from_millis(delay_ms), has_late_samples };
            match controller.decide(pace, pace_max, load, now) {
                Decision::Raise(higher) => {
                    controller.raised(GAP, now);
                    pace = higher;
                }
                Decision::Lower(lower) => pace = lower,
                Decision::Keep => {}
            }
            pace
        };
        loads.into_iter().map(next).collect()
    }

    #[test]
    fn brief_delays_leave_the_pace_at_one() {
        let elections = [100, 1_000, 900, 100].map(|delay_ms| (delay_ms, false));
        assert_eq!(paces(1.0, 16.0, elections.repeat(10)), [1.0; 40]);
    }

    #[test]
    fn pace_rises_once_per_gap_up_to_its_maximum() {
        let paces = paces(1.0, 3.0, [(5_000, false); 40]);
        assert_eq!([paces[0], paces[9], paces[10], paces[19], paces[20], paces[39]], [1.5, 1.5, 2.25, 2.25, 3.0, 3.0]);
    }

    #[test]
    fn highest_default_pace_ends_within_two_minutes() {
        let paces = paces(16.0, 16.0, [(100, false); 120]);
        assert!(paces[20] > 13.0, "{paces:?}");
        assert_eq!(paces[100], 1.0);
    }

    #[test]
    fn maximum_of_one_ends_the_pacing_at_once() {
        assert_eq!(paces(8.0, 1.0, [(5_000, true); 3]), [1.0; 3]);
    }

    #[test]
    fn late_samples_alone_cause_only_a_moderate_pace() {
        for start in [1.0, 16.0] {
            assert_eq!(paces(start, 16.0, [(100, true); 200])[150..], [LATE_SAMPLES_PACE_MAX; 50]);
        }
    }
}
