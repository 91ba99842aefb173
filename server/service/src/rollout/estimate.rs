//! The effect of a change: how the changed nodes differ from their own past, less how the unchanged ones do.
//!
//! Nodes are the units, because a node's requests are correlated. `docs/design/guard.md` gives the method.

use std::iter::Sum;
use std::ops::AddAssign;

use statrs::distribution::{ContinuousCDF, StudentsT};
use unum_proto::stored::RolloutMeasure;

/// The upper quantile of a 95% interval.
const QUANTILE: f64 = 0.975;

/// A node with fewer requests in either period is left out.
const REQUESTS_MIN: f64 = 20.0;

/// Failures or seconds, and the requests that they belong to.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Ratio {
    pub(super) total: f64,
    pub(super) requests: f64,
}

impl Ratio {
    pub(super) fn value(self) -> f64 {
        self.total / self.requests
    }
}

impl AddAssign for Ratio {
    fn add_assign(&mut self, other: Self) {
        self.total += other.total;
        self.requests += other.requests;
    }
}

impl Sum for Ratio {
    fn sum<I: Iterator<Item = Self>>(ratios: I) -> Self {
        let mut sum = Self::default();
        ratios.for_each(|ratio| sum += ratio);
        sum
    }
}

/// A node's work in one part of a period.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Slice {
    pub(super) failures: Ratio,
    pub(super) time: Ratio,
}

/// How one node differs from its own past.
#[derive(Debug, Clone, Copy)]
pub(super) struct NodeChange {
    pub(super) before: Ratio,
    pub(super) after: Ratio,
    /// The difference in the share of failures, or in the logarithm of the time.
    difference: f64,
    /// The variance of `difference`, as far as the node's own slices show it.
    variance: f64,
}

impl NodeChange {
    /// Returns `None` if the node has too few requests, or lacks the measure.
    pub(super) fn new(measure: RolloutMeasure, before: &[Ratio], after: &[Ratio]) -> Option<Self> {
        let (level_before, variance_before) = level(measure, before)?;
        let (level_after, variance_after) = level(measure, after)?;
        Some(Self {
            before: before.iter().copied().sum(),
            after: after.iter().copied().sum(),
            difference: level_after - level_before,
            variance: variance_before + variance_after,
        })
    }
}

/// A period's value on the scale of its measure, and the variance of that value.
fn level(measure: RolloutMeasure, slices: &[Ratio]) -> Option<(f64, f64)> {
    let whole: Ratio = slices.iter().copied().sum();
    if whole.requests < REQUESTS_MIN {
        return None;
    }

    // A burst in one slice makes the value uncertain.
    let (value, count) = (whole.value(), slices.len() as f64);
    let squares: f64 = slices.iter().map(|slice| (slice.total - value * slice.requests).powi(2)).sum();
    let variance_of_total = squares * count / (count - 1.0).max(1.0);

    let (level, variance) = match measure {
        // Even steady failures come by chance, and none in a period does not mean that there are never any.
        RolloutMeasure::Failures => (value, variance_of_total.max(whole.total + 0.5) / whole.requests.powi(2)),
        RolloutMeasure::Time => (value.ln(), variance_of_total / whole.total.powi(2)),
    };
    (level.is_finite() && variance.is_finite()).then_some((level, variance))
}

/// The effect and the ends of its interval. Returns `None` without three nodes, of which one is on each side.
pub(super) fn effect(measure: RolloutMeasure, changed: &[NodeChange], unchanged: &[NodeChange]) -> Option<[f64; 3]> {
    if changed.is_empty() || unchanged.is_empty() {
        return None;
    }
    let freedom = (changed.len() + unchanged.len() - 2) as f64;
    let distribution = StudentsT::new(0.0, 1.0, freedom).ok()?;

    // Both sides were drawn from one pool, so they share one variance between nodes.
    let mean = |nodes: &[NodeChange]| nodes.iter().map(|node| node.difference).sum::<f64>() / nodes.len() as f64;
    let squares = |nodes: &[NodeChange]| {
        let mean = mean(nodes);
        nodes.iter().map(|node| (node.difference - mean).powi(2)).sum::<f64>()
    };
    let between_nodes = (squares(changed) + squares(unchanged)) / freedom;

    // A side whose own nodes are noisier than that gets their variance instead.
    let variance_of_mean = |nodes: &[NodeChange]| {
        let count = nodes.len() as f64;
        let within_nodes = nodes.iter().map(|node| node.variance).sum::<f64>() / count;
        between_nodes.max(within_nodes) / count
    };
    let margin = distribution.inverse_cdf(QUANTILE) * (variance_of_mean(changed) + variance_of_mean(unchanged)).sqrt();

    let effect = mean(changed) - mean(unchanged);
    let figures = [effect, effect - margin, effect + margin];
    Some(if measure == RolloutMeasure::Time { figures.map(f64::exp_m1) } else { figures })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(differences: &[f64]) -> Vec<NodeChange> {
        let (before, after) = Default::default();
        differences.iter().map(|&difference| NodeChange { before, after, difference, variance: 0.0 }).collect()
    }

    /// The expected values are those of SciPy's `ttest_ind(a, b).confidence_interval()`.
    #[test]
    fn steady_nodes_get_the_interval_of_students_test() {
        let (changed, unchanged) = (nodes(&[0.31, 0.18, 0.26]), nodes(&[0.02, -0.07, 0.11, 0.04, -0.01]));
        let figures = effect(RolloutMeasure::Failures, &changed, &unchanged).unwrap();
        for (figure, expected) in figures.into_iter().zip([0.232, 0.114_186_283, 0.349_813_717]) {
            assert!((figure - expected).abs() < 1e-6, "{figures:?}");
        }
    }

    #[test]
    fn two_nodes_or_one_side_give_no_interval() {
        for (changed, unchanged) in [(&[1.0][..], &[0.0][..]), (&[1.0, 2.0, 3.0], &[])] {
            assert_eq!(effect(RolloutMeasure::Time, &nodes(changed), &nodes(unchanged)), None);
        }
    }
}
