//! Selection of samples from the replicated index, and the gaps between them.

use unum_catalog::history::{History, Sample};
use unum_common::text::timestamp_text;
use unum_dialect::warnings;
use unum_proto::model::{Diagnostic, DiagnosticCode};

use crate::Error;
use crate::tables::read_context::ReadContext;

/// The number of sampling intervals for which a sample remains valid.
const INTERVALS_MAX: i64 = 2;

/// The maximum number of gaps that one scan's warnings list individually.
const GAP_WARNINGS_MAX: usize = 8;

/// A position in history, as the user specified it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Point {
    /// A sample ID.
    Sample(u64),
    /// The revision of a sample.
    Revision(u64),
    /// Microseconds since the epoch.
    Time(i64),
}

/// A period without readable samples.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Gap {
    /// The ID of the last readable sample before the gap.
    pub previous: Option<u64>,
    /// The ID of the first readable sample after the gap.
    pub next: Option<u64>,
    /// The time of `previous`, or else of the first lost sample.
    pub start_us: i64,
    /// The time of `next`, or else of the last lost sample.
    pub end_us: i64,
    /// `lost`, `expired` or `not sampled`.
    pub reason: &'static str,
}

/// How long a sample remains valid after it was taken.
pub(super) fn validity_us(sample: &Sample) -> i64 {
    i64::try_from(sample.interval_s).unwrap_or(i64::MAX).saturating_mul(INTERVALS_MAX * 1_000_000)
}

fn covers(sample: &Sample, at_us: i64) -> bool {
    !sample.is_lost && at_us.saturating_sub(sample.at_us) <= validity_us(sample)
}

pub(super) fn time(at_us: i64) -> String {
    format!("{} UTC", timestamp_text(at_us))
}

/// Describes a sample for errors and warnings.
pub(super) fn describe(sample: &Sample) -> String {
    format!("sample {} ({}, revision {})", sample.id, time(sample.at_us), sample.revision)
}

pub(super) fn readable(history: &History) -> impl DoubleEndedIterator<Item = &Sample> {
    history.samples().filter(|sample| !sample.is_lost)
}

/// All gaps, oldest first.
pub(crate) fn gaps(history: &History) -> Vec<Gap> {
    let mut gaps = Vec::new();
    let mut previous: Option<&Sample> = None;
    let mut lost: Option<(i64, i64)> = None;
    for sample in history.samples() {
        if sample.is_lost {
            lost = Some((lost.map_or(sample.at_us, |(first_us, _)| first_us), sample.at_us));
            continue;
        }
        let start = match (previous.replace(sample), lost.take()) {
            (None, None) => None,
            (None, Some((first_us, _))) => Some((None, first_us, "lost")),
            (Some(before), Some(_)) => Some((Some(before.id), before.at_us, "lost")),
            (Some(before), None) if before.id + 1 != sample.id => Some((Some(before.id), before.at_us, "expired")),
            (Some(before), None) => {
                let is_late = sample.at_us.saturating_sub(before.at_us) > validity_us(before).max(validity_us(sample));
                is_late.then_some((Some(before.id), before.at_us, "not sampled"))
            }
        };
        let (next, end_us) = (Some(sample.id), sample.at_us);
        gaps.extend(start.map(|(previous, start_us, reason)| Gap { previous, next, start_us, end_us, reason }));
    }
    if let Some((first_us, end_us)) = lost {
        let (previous, start_us) = previous.map_or((None, first_us), |before| (Some(before.id), before.at_us));
        gaps.push(Gap { previous, next: None, start_us, end_us, reason: "lost" });
    }
    gaps
}

fn warn(message: String) {
    warnings::add(Diagnostic::new(DiagnosticCode::HistoryIncomplete, message));
}

/// Adds warnings about these gaps to the statement.
pub(super) fn warn_of_gaps(mut gaps: impl Iterator<Item = Gap>) {
    for gap in gaps.by_ref().take(GAP_WARNINGS_MAX) {
        warn(format!("history has a gap from {} to {} ({})", time(gap.start_us), time(gap.end_us), gap.reason));
    }
    if gaps.next().is_some() {
        warn("history has more gaps in this range; see information_schema.history_gaps".to_owned());
    }
}

/// Builds the error for a point in history that has no sample. `is_after` returns whether a sample is later than that
/// point, so that the error can name the nearest samples.
fn no_sample(history: &History, cause: String, is_after: impl Fn(&Sample) -> bool) -> Error {
    let message = with_nearest(history, &cause, is_after);
    Error::Invalid(match readable(history).next() {
        Some(_) => format!("{message}; use the time or ID of a sample in information_schema.history_samples"),
        None => message,
    })
}

fn with_nearest(history: &History, cause: &str, is_after: impl Fn(&Sample) -> bool) -> String {
    let before = readable(history).rfind(|sample| !is_after(sample));
    let after = readable(history).find(|sample| is_after(sample));
    let remedy = match (before, after) {
        (Some(before), Some(after)) => format!("the nearest are {} and {}", describe(before), describe(after)),
        (Some(before), None) => format!("the latest is {}", describe(before)),
        (None, Some(after)) => format!("the oldest is {}", describe(after)),
        (None, None) => "the cluster has no samples; run CREATE SAMPLE".to_owned(),
    };
    format!("{cause}; {remedy}")
}

/// The sample that is valid at a point in history.
pub(crate) fn at(history: &History, point: Point) -> Result<Sample, Error> {
    let cause = |found: Option<&Sample>, otherwise: String| match found {
        Some(lost) if lost.is_lost => format!("{} is lost", describe(lost)),
        _ => otherwise,
    };
    match point {
        Point::Sample(id) => match history.sample(id) {
            Some(sample) if !sample.is_lost => Ok(*sample),
            found => {
                let cause = cause(found, format!("sample {id} does not exist or has expired"));
                Err(no_sample(history, cause, |sample| sample.id > id))
            }
        },
        Point::Revision(revision) => match history.sample_of_revision(revision) {
            Some(sample) if !sample.is_lost => Ok(*sample),
            found => {
                let cause = cause(found, format!("there is no sample at revision {revision}"));
                Err(no_sample(history, cause, |sample| sample.revision > revision))
            }
        },
        Point::Time(at_us) => match history.sample_at(at_us) {
            Some(sample) if covers(sample, at_us) => Ok(*sample),
            found => {
                let cause = cause(found, format!("there is no sample at or shortly before {}", time(at_us)));
                Err(no_sample(history, cause, |sample| sample.at_us > at_us))
            }
        },
    }
}

/// The last sample before those that the replica needs several seconds more to write, if a range that ends now should
/// stop there. Rules read exactly their own sample, and a range never omits a sample from `CREATE SAMPLE`.
pub(crate) fn before_delayed(view: &ReadContext) -> Option<&Sample> {
    let (history, first) = (view.state.history(), view.live.delayed_sample().filter(|_| !view.reader.is_rule())?);
    let is_awaited = first > history.latest_id() || history.samples_in(first..=u64::MAX).any(|sample| sample.is_manual);
    readable(history).rfind(|sample| sample.id < first).filter(|_| !is_awaited)
}

/// Why a range ends at the result of [`before_delayed`].
pub(crate) fn delay_message(last: &Sample) -> String {
    format!("this replica is still writing the latest sample, so the range ends at {}", describe(last))
}

/// Removes the samples that are still being written, with a warning, unless fewer than `samples_min` would remain.
pub(super) fn omit_delayed(view: &ReadContext, samples: &mut Vec<Sample>, samples_min: usize) {
    let Some(last) = before_delayed(view) else { return };
    let count = samples.partition_point(|sample| sample.id <= last.id);
    if (samples_min..samples.len()).contains(&count) {
        samples.truncate(count);
        warn(delay_message(&samples[count - 1]));
    }
}

pub(super) fn reversed() -> Error {
    Error::Invalid("the range ends before it starts; pass the earlier point first".into())
}

/// The samples of a range, or the reason why it has none to read.
pub(super) type Selected = Result<Vec<Sample>, String>;

/// The readable samples of a range. If a bound has no sample, the range is narrowed with a warning.
pub(super) fn between(history: &History, from: Point, to: Point) -> Result<Selected, Error> {
    if matches!((from, to), (Point::Time(from_us), Point::Time(to_us)) if from_us > to_us) {
        return Err(reversed());
    }
    let mut moved = Vec::new();
    let mut bound = |point: Point, is_start: bool| match (at(history, point), point) {
        (Err(_), Point::Time(at_us)) => {
            let (nearest, verb) = match is_start {
                true => (readable(history).find(|sample| sample.at_us > at_us), "starts"),
                false => (readable(history).rfind(|sample| sample.at_us <= at_us), "ends"),
            };
            let Some(nearest) = nearest else { return Ok(None) };
            moved.push(format!("there is no sample at {}, so the range {verb} at {}", time(at_us), describe(nearest)));
            Ok(Some(*nearest))
        }
        (found, _) => found.map(Some),
    };
    let (first, last) = match (bound(from, true)?, bound(to, false)?) {
        (Some(first), Some(last)) if first.id <= last.id => (first, last),
        (Some(_), Some(_)) if moved.is_empty() => return Err(reversed()),
        (_, last) => {
            let is_after = |sample: &Sample| last.is_none_or(|last| sample.id > last.id);
            return Ok(Err(no_sample(history, "the range has no samples".into(), is_after).to_string()));
        }
    };
    moved.into_iter().for_each(warn);
    let is_inside = |id: Option<u64>| id.is_some_and(|id| (first.id..=last.id).contains(&id));
    warn_of_gaps(gaps(history).into_iter().filter(|gap| is_inside(gap.previous) && is_inside(gap.next)));
    Ok(Ok(history.samples_in(first.id..=last.id).filter(|sample| !sample.is_lost).copied().collect()))
}
