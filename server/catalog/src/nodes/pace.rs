//! The pace: the factor by which the leader asks nodes to lengthen their intervals. From feature level 5 on.
//!
//! It is only advice. Nothing else in `apply` reads it.

pub use unum_proto::stored::Pace;

use crate::State;
use crate::encoding::record_map::record_map;
use crate::transition::Transition;

record_map! {
    /// Empty until the cluster is first paced.
    pub(crate) struct PaceRecord(RecordMap<b'A', (), Pace>);
}

/// The pace of a healthy cluster, in percent.
pub const UNPACED_PERCENT: u32 = 100;

/// The highest pace, in percent.
pub const PERCENT_MAX: u32 = 10_000;

/// For how long after the pace has returned to 1 its peak is carried into the next overload. Nodes can still be in a gap
/// that it set.
const PEAK_KEPT_US: i64 = 600_000_000;

/// For how long a follower may still send the previous pace.
const FOLLOWER_LAG_US: i64 = 5_000_000;

fn factor(percent: u32) -> f64 {
    f64::from(percent) / f64::from(UNPACED_PERCENT)
}

impl State {
    /// The record of the pace, unless the cluster has never been paced.
    pub fn pace_record(&self) -> Option<&Pace> {
        self.pace.get(&()).map(|record| record.value())
    }

    /// The pace in percent.
    pub fn pace_percent(&self) -> u32 {
        self.pace_record().map_or(UNPACED_PERCENT, |pace| pace.percent)
    }

    /// The pace as a factor of at least 1.
    pub fn pace(&self) -> f64 {
        factor(self.pace_percent())
    }

    /// An upper bound on the pace since a push that the leader received at that time.
    pub fn highest_pace_since(&self, received_at_us: i64) -> f64 {
        let was_paced = |pace: &&Pace| {
            pace.percent > UNPACED_PERCENT || received_at_us <= pace.changed_at_us.saturating_add(FOLLOWER_LAG_US)
        };
        self.pace_record().filter(was_paced).map_or(1.0, |pace| factor(pace.peak_percent))
    }
}

impl Transition<'_> {
    pub(crate) fn set_pace(&mut self, percent: u32) -> Result<(), String> {
        if !(UNPACED_PERCENT..=PERCENT_MAX).contains(&percent) {
            return Err(format!("a pace of {percent}% is not between {UNPACED_PERCENT}% and {PERCENT_MAX}%"));
        }
        let is_recent = |pace: &&Pace| {
            pace.percent > UNPACED_PERCENT || self.at_us.saturating_sub(pace.changed_at_us) < PEAK_KEPT_US
        };
        let earlier_peak = self.state.pace_record().filter(is_recent).map_or(0, |pace| pace.peak_percent);
        let pace = Pace { percent, peak_percent: percent.max(earlier_peak), changed_at_us: self.at_us };
        self.state.pace.put((), Some(pace));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::FeatureLevel;
    use unum_proto::stored::change::Kind;

    use super::*;
    use crate::{Command, Outcome};

    const SECOND: i64 = 1_000_000;

    fn set(state: &mut State, at_s: i64, percent: u32) -> Outcome {
        let command =
            Command::StoredChange { at_us: at_s * SECOND, change_key: "k".into(), change: Kind::SetPace(percent) };
        state.apply(state.revision + 1, command).outcome
    }

    fn at_level(level: u32) -> State {
        let mut state = State::default();
        for level in 2..=level {
            state.apply(state.revision + 1, Command::SetLevel { at_us: 0, level: FeatureLevel::new(level) });
        }
        state
    }

    #[test]
    fn peak_covers_the_pushes_until_the_pace_has_ended() {
        let mut state = at_level(5);
        assert_eq!([state.pace(), state.highest_pace_since(0)], [1.0, 1.0]);
        for (at_s, percent) in [(10, 400), (20, 150)] {
            set(&mut state, at_s, percent);
        }
        assert_eq!([state.pace(), state.highest_pace_since(99 * SECOND)], [1.5, 4.0]);
        set(&mut state, 30, 100);
        assert_eq!([30, 36].map(|at_s| state.highest_pace_since(at_s * SECOND)), [4.0, 1.0]);
        for (at_s, peak) in [(40, 4.0), (4_000, 2.0)] {
            set(&mut state, at_s, 200);
            assert_eq!(state.highest_pace_since(0), peak);
            set(&mut state, at_s, 100);
        }
    }

    #[test]
    fn pace_below_level_5_or_out_of_range_changes_nothing() {
        for (level, percent) in [(4, 200), (5, 99), (5, PERCENT_MAX + 1)] {
            let mut state = at_level(level);
            let outcome = set(&mut state, 1, percent);
            assert!(matches!(outcome, Outcome::Illegal(_) | Outcome::Changed(Err(_))), "{outcome:?}");
            assert_eq!(state.pace_record(), None);
        }
    }
}
