//! Decides what the regressions of one node mean.
//!
//! A regression is first measured against the node's own past. Comparison nodes then tell whether the change is to blame.

use super::compare::{Comparison, Measure, Series};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The change has harmed the node.
    Worse,
    /// The node is clearly worse, but so are the comparison nodes. The change can reach them through their clients.
    Shared,
    /// The regression may be chance.
    Uncertain,
}

/// The load of a node and of its comparison nodes in one period.
pub(super) struct Period<'a> {
    pub(super) own: Series<'a>,
    pub(super) controls: Vec<Series<'a>>,
    pub(super) are_controls_changed: bool,
}

impl<'a> Period<'a> {
    /// Changed nodes count only for timings, which also follow the traffic and the hardware.
    fn controls_for(&self, measure: Measure<'_>) -> &[Series<'a>] {
        if self.are_controls_changed && !measure.is_timing() { &[] } else { self.controls.as_slice() }
    }

    pub(super) fn compare(&self, measure: Measure<'a>) -> Option<Comparison<'a>> {
        self.own.compare(measure, self.controls_for(measure))
    }

    /// Judges the failures of the whole period, even if they came at once and have stopped.
    ///
    /// Only evictions are then harm. A burst of errors is common enough to be chance, and to be ignored if it is shared.
    pub(super) fn losses(&self) -> Vec<(Verdict, Comparison<'a>)> {
        let judge = |measure: Measure<'a>| {
            let is_harm = self.own.loss(measure, &[])?.is_certain && measure.is_eviction();
            let verdict = match (is_harm, self.own.loss(measure, self.controls_for(measure)).is_some()) {
                (true, true) => Verdict::Worse,
                (true, false) => Verdict::Shared,
                (false, true) => Verdict::Uncertain,
                (false, false) => return None,
            };
            Some((verdict, self.compare(measure)?))
        };
        self.own.after.failure_measures().filter_map(judge).collect()
    }
}

/// Judges the regressions that show in both halves of a window. One in only the first half was transient, like a cold
/// cache.
pub(super) fn lasting<'a>(first: &Period<'a>, second: &Period<'a>) -> Vec<(Verdict, Comparison<'a>)> {
    let corrected = in_both(&first.own.regressions(&first.controls), &second.own.regressions(&second.controls));
    let judge = |alone: Comparison<'a>| {
        let blamed = match second.controls_for(alone.measure) {
            [] => Some(alone),
            _ => corrected.iter().copied().find(|one| one.measure.is_like(alone.measure)),
        };
        let shown = second.compare(alone.measure).unwrap_or(alone);
        match blamed {
            Some(blamed) if blamed.is_certain => (Verdict::Worse, blamed),
            _ if alone.is_certain => (Verdict::Shared, shown),
            _ => (Verdict::Uncertain, shown),
        }
    };
    in_both(&first.own.regressions(&[]), &second.own.regressions(&[])).into_iter().map(judge).collect()
}

fn in_both<'a>(earlier: &[Comparison<'a>], recent: &[Comparison<'a>]) -> Vec<Comparison<'a>> {
    let confirm = |one: &Comparison<'a>| {
        let mut confirmed = *one;
        confirmed.is_certain &= earlier.iter().find(|other| other.measure.is_like(one.measure))?.is_certain;
        Some(confirmed)
    };
    recent.iter().filter_map(confirm).collect()
}
