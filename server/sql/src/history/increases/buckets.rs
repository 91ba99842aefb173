//! Divides the intervals of a range into buckets. An interval belongs to the bucket of the sample at its end.

use std::ops::Range;

use unum_catalog::history::{BLOCK_SAMPLES, Sample, block_of};
use unum_dialect::value::Value;
use unum_dialect::warnings;
use unum_proto::model::{Diagnostic, DiagnosticCode};

use crate::Error;
use crate::history::counters::Grain;
use crate::history::samples::validity_us;

/// The maximum number of buckets per function call, including those in gaps. It exceeds the number of samples that a
/// cluster retains.
const BUCKETS_MAX: usize = 200_000;

/// The width of a bucket.
#[derive(Debug, Clone, Copy)]
pub(in crate::history) enum Step {
    Whole,
    Samples(u64),
    Microseconds(i64),
}

impl Step {
    pub(in crate::history) fn parse(value: &Value<'_>) -> Result<Self, Error> {
        let Some(text) = value.to_text() else { return Ok(Self::Whole) };
        let step = match text.parse() {
            Ok(samples) => (samples > 0).then_some(Self::Samples(samples)),
            Err(_) => {
                let micros = humantime::parse_duration(&text).ok().and_then(|step| step.as_micros().try_into().ok());
                micros.filter(|micros| *micros > 0).map(Self::Microseconds)
            }
        };
        step.ok_or_else(|| {
            let hint = "use a duration such as '5m' or INTERVAL 5 MINUTE, or a number of samples";
            Error::Invalid(format!("'{text:.64}' is not a valid step; {hint}"))
        })
    }

    fn number(self, sample: &Sample) -> i64 {
        match self {
            Self::Whole => 0,
            Self::Samples(samples) => ((sample.id - 1) / samples) as i64,
            Self::Microseconds(micros) => sample.at_us.div_euclid(micros),
        }
    }
}

#[derive(Debug)]
pub(super) struct Bucket {
    pub(super) start_us: i64,
    /// The index of the closing sample of each interval in this bucket. Empty if the bucket lies in a gap in history.
    pub(super) ends: Range<usize>,
}

/// The buckets of a range, in time order.
#[derive(Debug, Default)]
pub(in crate::history) struct Buckets(pub(super) Vec<Bucket>);

impl Buckets {
    /// Groups the intervals between `samples` into buckets of width `step`. Omits empty buckets between regularly
    /// spaced samples, so that a `step` shorter than the sampling interval does not look like missing data.
    ///
    /// A summarized block has one total per key, so for that grain it counts as one interval.
    pub(in crate::history) fn new(
        samples: &[Sample],
        step: Step,
        grain: Grain,
        includes_gaps: bool,
    ) -> Result<Self, Error> {
        let is_joined =
            |a: &Sample, b: &Sample| grain == Grain::Key && a.is_summarized && block_of(a.id) == block_of(b.id);
        let ends = samples.chunk_by(is_joined).flat_map(|run| std::iter::repeat_n(&run[run.len() - 1], run.len()));
        let numbers: Vec<i64> = ends.map(|end| step.number(end)).collect();
        if samples.iter().zip(&numbers).skip(1).any(|(sample, number)| step.number(sample) != *number) {
            let message = format!(
                "samples of this range have expired, so the total of each block of {BLOCK_SAMPLES} counts in the \
                 bucket of its last sample"
            );
            warnings::add(Diagnostic::new(DiagnosticCode::HistoryIncomplete, message));
        }
        let mut buckets: Vec<Bucket> = Vec::new();
        for (end, pair) in (1..).zip(samples.windows(2)) {
            let (before, after) = (&pair[0], &pair[1]);
            let (previous, number) = (numbers[end - 1], numbers[end]);
            if let Some(last) = buckets.last_mut().filter(|_| number <= previous) {
                last.ends.end = end + 1;
                continue;
            }
            let mut start_us = before.at_us;
            if let Step::Microseconds(micros) = step {
                start_us = number.saturating_mul(micros);
                let is_late = after.at_us.saturating_sub(before.at_us) > validity_us(before).max(validity_us(after));
                if includes_gaps && (is_late || before.id + 1 != after.id) {
                    let gap = (previous + 1..number).map(|number| Bucket { start_us: number * micros, ends: end..end });
                    buckets.extend(gap.take(BUCKETS_MAX));
                }
            }
            buckets.push(Bucket { start_us, ends: end..end + 1 });
            if buckets.len() > BUCKETS_MAX {
                return Err(Error::Invalid(format!(
                    "the range has more than {BUCKETS_MAX} buckets; use a longer step"
                )));
            }
        }
        Ok(Self(buckets))
    }

    /// The index of the bucket that contains the interval ending at sample index `end`.
    pub(super) fn of(&self, end: usize) -> usize {
        self.0.partition_point(|bucket| bucket.ends.end <= end)
    }
}
