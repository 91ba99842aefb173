//! Finds episodes: periods in which a time series exceeds anything seen in the reference period.

/// The maximum number of episodes of one series, besides the latest, which shows whether a problem persists.
const EPISODES_MAX: usize = 3;

/// A metric's value over one sampling interval, which ends at `sample`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Point {
    pub(super) sample: u64,
    pub(super) value: f64,
    /// The point's weight in a mean: seconds for a rate, executions for a latency, and 1 for a gauge.
    pub(super) weight: f64,
}

/// How far a value must exceed the worst value of the reference period.
#[derive(Debug, Clone, Copy)]
pub(super) struct Threshold {
    /// The multiple of the reference value to exceed. With 0, the reference is ignored.
    pub(super) factor: f64,
    pub(super) margin: f64,
    /// The minimum weighted excess of an episode.
    pub(super) total: f64,
}

impl Threshold {
    pub(super) fn above(self, usual: f64) -> f64 {
        if self.factor == 0.0 { self.margin } else { (self.factor * usual).max(usual + self.margin) }
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Episode {
    /// The first and last sample of the episode.
    pub(super) first: u64,
    pub(super) last: u64,
    pub(super) mean: f64,
    pub(super) peak: f64,
    pub(super) total: f64,
    /// The mean during the reference period.
    pub(super) usual: f64,
    /// The amount by which `total` exceeds the prediction from the reference period.
    pub(super) excess: f64,
}

impl Episode {
    /// Splits the episode where a level that had lasted rose fivefold, so that a second, worse problem has its own
    /// onset.
    pub(super) fn split_at_step(&self, points: &[Point]) -> Vec<Self> {
        let run: Vec<_> =
            points.iter().filter(|point| (self.first..=self.last).contains(&point.sample)).copied().collect();
        // The first interval is partly healthy.
        let level = worst(&run[..run.len().min(2)], 1);
        match run.iter().position(|point| point.value > 2.0 * level).filter(|_| self.peak >= 5.0 * level) {
            Some(step) => vec![Self::of(&run[..step], self.usual), Self::of(&run[step..], self.usual)],
            None => vec![*self],
        }
    }

    fn of(run: &[Point], usual: f64) -> Self {
        let (first, last) = (run[0].sample, run[run.len() - 1].sample);
        Self {
            first,
            last,
            mean: mean(run),
            peak: worst(run, 1),
            total: total(run),
            usual,
            excess: total(run) - usual * weight(run),
        }
    }
}

fn total(points: &[Point]) -> f64 {
    points.iter().fold(0.0, |sum, point| sum + point.value * point.weight)
}

fn weight(points: &[Point]) -> f64 {
    points.iter().map(|point| point.weight).sum()
}

pub(super) fn mean(points: &[Point]) -> f64 {
    if weight(points) > 0.0 { total(points) / weight(points) } else { 0.0 }
}

/// The highest mean of `length` consecutive points, or the mean of all if there are fewer.
pub(super) fn worst(points: &[Point], length: usize) -> f64 {
    points.windows(length.min(points.len()).max(1)).map(mean).fold(0.0, f64::max)
}

/// Returns the largest episodes. An episode qualifies by its worst interval or by its mean, each compared with the
/// worst window of the same length in the reference period. It includes all adjacent elevated values, so that its full
/// cost is counted.
pub(super) fn find(points: &[Point], reference: &[Point], threshold: Threshold) -> Vec<Episode> {
    let usual = if threshold.factor == 0.0 { 0.0 } else { mean(reference) };
    let raised_from = usual + (threshold.above(usual) - usual) / 3.0;
    let raised: Vec<_> = (0..points.len()).filter(|at| points[*at].value >= raised_from).collect();
    let episode = |positions: &[usize]| {
        let run = &points[positions[0]..=positions[positions.len() - 1]];
        let exceeds = |length| worst(run, length) >= threshold.above(worst(reference, length));
        Some(Episode::of(run, usual)).filter(|one| one.excess >= threshold.total && (exceeds(1) || exceeds(run.len())))
    };
    // One normal interval does not end an episode.
    let mut episodes: Vec<_> = raised.chunk_by(|a, b| b - a <= 2).filter_map(episode).collect();
    episodes.sort_by(|a, b| b.excess.total_cmp(&a.excess));
    let (latest, mut rank) = (episodes.iter().map(|episode| episode.last).max(), 0);
    episodes.retain(|episode| {
        rank += 1;
        rank <= EPISODES_MAX || Some(episode.last) == latest
    });
    episodes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn episodes(reference: &[f64], range: &[f64]) -> Vec<(u64, u64, f64)> {
        let points = |values: &[f64]| -> Vec<_> {
            (1..).zip(values).map(|(sample, &value)| Point { sample, value, weight: 60.0 }).collect()
        };
        let found = find(&points(range), &points(reference), Threshold { factor: 2.0, margin: 1.0, total: 10.0 });
        found.iter().map(|episode| (episode.first, episode.last, episode.excess.round())).collect()
    }

    #[test]
    fn values_that_hover_around_the_threshold_form_one_complete_episode() {
        assert_eq!(episodes(&[0.0, 0.0], &[0.0, 0.5, 0.99, 1.01, 0.99, 1.01, 0.0]), [(2, 6, 270.0)]);
    }

    #[test]
    fn load_that_matches_the_reference_period_is_not_an_episode() {
        assert_eq!(episodes(&[0.0, 5.0, 0.0, 0.0], &[0.0, 6.0, 0.0, 0.0, 3.0, 3.0]), []);
        assert_eq!(episodes(&[1.0, 1.0], &[1.0, 1.1]), []);
    }

    #[test]
    fn spike_in_the_reference_period_does_not_hide_a_lasting_rise() {
        assert_eq!(episodes(&[0.0, 4.0, 0.0, 0.0], &[4.0; 4]), [(1, 4, 720.0)]);
    }

    #[test]
    fn worse_problem_during_an_episode_has_its_own_onset() {
        for (values, expected) in [(vec![0.1, 0.5, 0.5, 3.0, 8.0], vec![1, 4]), (vec![0.1, 8.0, 9.0], vec![1])] {
            let points: Vec<_> =
                (1..).zip(values).map(|(sample, value)| Point { sample, value, weight: 60.0 }).collect();
            let parts = Episode::of(&points, 0.0).split_at_step(&points);
            assert_eq!(parts.iter().map(|part| part.first).collect::<Vec<_>>(), expected);
        }
    }

    #[test]
    fn separate_episodes_are_ordered_by_size() {
        assert_eq!(episodes(&[], &[2.0, 0.0, 0.0, 3.0]), [(4, 4, 180.0), (1, 1, 120.0)]);
    }
}
