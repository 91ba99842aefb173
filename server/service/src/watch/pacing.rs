//! The time between a watch's runs: the requested interval, stretched when all watches together exceed their budget.

use std::time::Duration;

use unum_proto::model::Invalid;

const INTERVAL_MS_DEFAULT: u32 = 1000;
const INTERVAL_MS_MIN: u32 = 100;
/// The maximum watch interval. Proxies close streams that are idle for longer.
const INTERVAL_MS_MAX: u32 = 60_000;

/// The threads that the watches of each kind may keep busy: a quarter of the two that run short queries.
pub(super) const THREADS_MAX: f64 = 0.5;

/// A validated interval.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Interval(pub(super) Duration);

impl Interval {
    /// `None` selects the default.
    ///
    /// # Errors
    /// If it is out of range.
    pub fn from_ms(ms: Option<u32>) -> Result<Self, Invalid> {
        match ms.unwrap_or(INTERVAL_MS_DEFAULT) {
            ms @ INTERVAL_MS_MIN..=INTERVAL_MS_MAX => Ok(Self(Duration::from_millis(ms.into()))),
            ms => Err(Invalid::new(
                format!("the watch interval of {ms} ms is out of range"),
                format!("use {INTERVAL_MS_MIN} to {INTERVAL_MS_MAX} ms"),
            )),
        }
    }

    /// The threads that a watch keeps busy if each run takes `cost`.
    pub(super) fn load(self, cost: Duration) -> f64 {
        cost.div_duration_f64(self.0)
    }

    /// The interval to use, given the loads of all watches.
    pub(super) fn stretched(self, load: f64, all_loads: Vec<f64>) -> Duration {
        self.0.mul_f64((load / fair_share(all_loads)).max(1.0))
    }
}

/// The max-min fair limit on one watch's load, so that expensive watches do not slow down cheap ones.
fn fair_share(mut loads: Vec<f64>) -> f64 {
    loads.sort_by(f64::total_cmp);
    let mut left = THREADS_MAX;
    for (position, load) in loads.iter().enumerate() {
        let share = left / (loads.len() - position) as f64;
        if *load > share {
            return share;
        }
        left -= load;
    }
    THREADS_MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_most_expensive_watches_get_longer_intervals() {
        let second = Interval::from_ms(None).unwrap();
        for (costs_ms, expected_ms) in [
            (vec![0, 500], vec![1000, 1000]),
            (vec![2000], vec![4000]),
            (vec![100, 400, 800], vec![1000, 2000, 4000]),
            (vec![10; 100], vec![2000; 100]),
        ] {
            let loads: Vec<f64> = costs_ms.iter().map(|ms| second.load(Duration::from_millis(*ms))).collect();
            let interval_ms =
                |load: &f64| (second.stretched(*load, loads.clone()).as_secs_f64() * 1000.0).round() as u64;
            assert_eq!(loads.iter().map(interval_ms).collect::<Vec<_>>(), expected_ms);
        }
    }
}
