//! Chooses the samples that stand for a range of time.

use crate::Timestamp;
use crate::model::Range;

/// The maximum number of sampling intervals (four history blocks) that a query reads in full. A longer range is first
/// split into slices or narrowed to candidates.
pub(crate) const SLICE_INTERVALS: u64 = 240;

/// The number of samples in the largest bucket for which the server stores precomputed totals.
const COARSE_STEP: u64 = 720;

/// A readable history sample.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Sample {
    pub(crate) id: u64,
    pub(crate) at: Timestamp,
}

/// Readable samples in the order of their IDs.
#[derive(Debug, Clone, Default)]
pub(crate) struct Samples(pub(crate) Vec<Sample>);

impl Range {
    pub(crate) fn between(first: Sample, last: Sample) -> Self {
        let seconds = last.at.since(first.at);
        Self { first_sample: first.id, last_sample: last.id, from: first.at, to: last.at, seconds }
    }

    pub(crate) fn intervals(&self) -> u64 {
        self.last_sample - self.first_sample
    }

    /// Whether the ranges share an interval.
    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        self.first_sample < other.last_sample && other.first_sample < self.last_sample
    }

    pub(crate) fn union(&self, other: &Self) -> Self {
        let first = Sample { id: self.first_sample.min(other.first_sample), at: self.from.min(other.from) };
        Self::between(first, Sample { id: self.last_sample.max(other.last_sample), at: self.to.max(other.to) })
    }

    /// A `totals()` call for `statements_summary` in buckets of `COARSE_STEP` samples. These are the shortest buckets
    /// that cost no more to read than one total for the whole range.
    pub(crate) fn coarse_statements(&self) -> String {
        format!("totals('statements_summary', {}, {}, {COARSE_STEP})", self.first_sample, self.last_sample)
    }

    /// A call of a history function for this range.
    pub(crate) fn call(&self, function: &str, table: &str) -> String {
        format!("{function}('{table}', {}, {})", self.first_sample, self.last_sample)
    }

    /// A condition for the samples of this range in a history table.
    pub(crate) fn condition(&self) -> String {
        format!("sample_id BETWEEN {} AND {}", self.first_sample, self.last_sample)
    }

    /// A query that returns, per node, how many seconds of this range are covered by readings of `table`.
    pub(crate) fn covered(&self, table: &str, nodes: &str) -> String {
        format!(
            "SELECT node_type, node_id, SUM(interval_s) AS covered_s FROM {}
    WHERE {nodes} AND interval_s > 0 GROUP BY node_type, node_id",
            self.call("readings", table)
        )
    }
}

impl Samples {
    /// The smallest sample range that covers the period from `from` to `to`, ignoring samples more than `reach_s`
    /// seconds outside that period.
    pub(crate) fn covering(&self, from: Timestamp, to: Timestamp, reach_s: f64) -> Option<Range> {
        let before = self.0.iter().rfind(|sample| (from.plus(-reach_s)..=from).contains(&sample.at));
        let first = before.or_else(|| self.0.iter().find(|sample| (from..to).contains(&sample.at)))?;
        let after = self.0.iter().find(|sample| (to..=to.plus(reach_s)).contains(&sample.at));
        let last = after.or_else(|| self.0.iter().rfind(|sample| (from..to).contains(&sample.at)))?;
        (first.id < last.id).then(|| Range::between(*first, *last))
    }

    pub(crate) fn within(&self, range: &Range) -> &[Sample] {
        let start = self.0.partition_point(|sample| sample.id < range.first_sample);
        &self.0[start..self.0.partition_point(|sample| sample.id <= range.last_sample).max(start)]
    }

    /// The suffix of `range` that starts at the last sample taken at or before `since`. The result has at least one
    /// interval.
    pub(crate) fn tail(&self, range: &Range, since: Timestamp) -> Range {
        let first = self.within(range).iter().rfind(|sample| sample.at <= since && sample.id < range.last_sample);
        first.map_or(*range, |first| Range::between(*first, Sample { id: range.last_sample, at: range.to }))
    }

    /// Splits a range into consecutive ones. Each starts with the last sample of the one before it.
    pub(crate) fn slices(&self, range: &Range) -> Vec<Range> {
        let (samples, length) = (self.within(range), SLICE_INTERVALS as usize);
        let last = samples.len().saturating_sub(1);
        (0..last)
            .step_by(length)
            .map(|start| Range::between(samples[start], samples[last.min(start + length)]))
            .collect()
    }

    /// The last sample with at most this ID.
    pub(crate) fn at_or_before(&self, id: u64) -> Option<Sample> {
        self.0.iter().rfind(|sample| sample.id <= id).copied()
    }

    /// The range from sample `first` to sample `last`, each rounded down to a readable sample. The start is clamped to
    /// the earliest readable sample.
    pub(crate) fn span(&self, first: u64, last: u64) -> Option<Range> {
        Some(Range::between(self.at_or_before(first.min(last)).or(self.0.first().copied())?, self.at_or_before(last)?))
    }

    pub(crate) fn after(&self, id: u64) -> Option<Sample> {
        self.0.iter().find(|sample| sample.id > id).copied()
    }

    /// The first sample that shows what happened in `range`.
    pub(crate) fn first_to_show(&self, range: &Range) -> Sample {
        self.after(range.first_sample).unwrap_or(Sample { id: range.last_sample, at: range.to })
    }

    /// The earliest sample in the `seconds` before `range`. Falls back to the first sample of `range`.
    pub(crate) fn before(&self, range: &Range, seconds: f64) -> Sample {
        let is_near = |sample: &&Sample| sample.id < range.first_sample && sample.at >= range.from.plus(-seconds);
        self.0.iter().find(is_near).copied().unwrap_or(Sample { id: range.first_sample, at: range.from })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_extends_to_nearby_samples_but_not_across_a_gap() {
        let at = |second: i64| Timestamp(second * 1_000_000);
        let samples = (1..).zip([0, 60, 120, 180, 3600, 3660]).map(|(id, second)| Sample { id, at: at(second) });
        let samples = Samples(samples.collect());
        for (from, to, expected) in [
            (60, 120, Some((2, 3))),
            (70, 80, Some((2, 3))),
            (-999, 130, Some((1, 4))),
            (130, 2000, Some((3, 4))),
            (2000, 9999, Some((5, 6))),
            (1000, 2000, None),
            (3670, 9999, None),
        ] {
            let range = samples.covering(at(from), at(to), 120.0);
            assert_eq!(range.map(|range| (range.first_sample, range.last_sample)), expected, "{from} to {to}");
        }
    }
}
