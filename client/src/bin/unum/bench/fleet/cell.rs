//! Recorded values that can be computed for any node and any lap through the recording.
//!
//! Numbers and times differ between nodes, so that batches and snapshots do not compress better than those of a real
//! fleet. A value that is unchanged between two readings stays unchanged, and a counter never decreases.

use std::borrow::Cow;
use std::num::NonZeroU32;
use std::ops::Range;

use unum_sdk::Value;

/// The range of integers that are varied between nodes. Integers outside it, such as IDs, flags and hashes, are the
/// same on every node.
const VARIED: Range<i64> = 100..1 << 48;

/// The most that a timestamp may advance in one pass through the recording and still be extrapolated. A faster one is
/// not a clock, and would soon be out of range.
const TIME_GROWTH_US_MAX: i64 = 86_400_000_000;

/// The node and the lap (pass through the recording) for which a cell's value is computed.
#[derive(Debug, Clone, Copy)]
pub(super) struct Variant {
    pub(super) node: u32,
    pub(super) lap: i64,
}

/// A recorded value, and the amount by which it grows in each lap (pass through the recording).
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Cell {
    Fixed(Value),
    /// A text that only this many consecutive nodes share.
    Shared {
        text: String,
        copies: NonZeroU32,
    },
    Integer {
        kind: Kind,
        value: i64,
        growth: i64,
    },
    Fraction {
        value: f64,
        growth: f64,
    },
}

/// The type in which an integer is published.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Int64,
    UInt64,
    Float64,
    Text,
    Timestamp,
}

fn integer(value: &Value) -> Option<(Kind, i64)> {
    let (kind, number) = match value {
        Value::Timestamp(at_us) => return (*at_us >= 0).then_some((Kind::Timestamp, *at_us)),
        Value::Int64(number) => (Kind::Int64, *number),
        Value::UInt64(number) => (Kind::UInt64, i64::try_from(*number).ok()?),
        Value::Float64(number) if number.fract() == 0.0 => (Kind::Float64, *number as i64),
        Value::Text(text) => (Kind::Text, text.parse().ok()?),
        _ => return None,
    };
    (0..VARIED.end).contains(&number).then_some((kind, number))
}

fn float(value: &Value) -> Option<f64> {
    if let Value::Float64(number) = value { number.is_finite().then_some(*number) } else { None }
}

impl Cell {
    /// A value that is the same in every lap.
    pub(super) fn repeating(value: &Value) -> Self {
        match (float(value), integer(value)) {
            (_, Some((kind, value))) if kind != Kind::Text => Self::Integer { kind, value, growth: 0 },
            (Some(value), _) => Self::Fraction { value, growth: 0.0 },
            _ => Self::Fixed(value.clone()),
        }
    }

    /// Builds one cell per reading for one column of a row that appears in every reading. The last cell also starts the
    /// next pass through the recording.
    pub(super) fn series(values: &[&Value]) -> Vec<Self> {
        let (first, last) = (values[0], values[values.len() - 1]);
        if first != last
            && let Some(counter) = Self::counter(values)
        {
            return counter;
        }
        // Replace the leading run of equal values with the last value, so that wrapping around changes no more rows
        // than the recording did.
        let unchanged = values.iter().take_while(|value| **value == first).count();
        std::iter::repeat_n(last, unchanged).chain(values[unchanged..].iter().copied()).map(Self::repeating).collect()
    }

    /// Returns `None` unless the values are numbers that never decrease.
    fn counter(values: &[&Value]) -> Option<Vec<Self>> {
        if let Some(integers) = values.iter().copied().map(integer).collect::<Option<Vec<_>>>() {
            let ((kind, first), (_, last)) = (*integers.first()?, *integers.last()?);
            let growth = last - first;
            let is_counter = integers.is_sorted_by_key(|(_, value)| *value)
                && (kind != Kind::Timestamp || growth <= TIME_GROWTH_US_MAX);
            let cells = integers.into_iter().map(|(kind, value)| Self::Integer { kind, value, growth });
            return is_counter.then(|| cells.collect());
        }
        let floats = values.iter().copied().map(float).collect::<Option<Vec<_>>>()?;
        let growth = floats.last()? - floats.first()?;
        floats.is_sorted().then(|| floats.into_iter().map(|value| Self::Fraction { value, growth }).collect())
    }

    pub(super) fn value(&self, Variant { node, lap }: Variant) -> Cow<'_, Value> {
        // A pseudorandom factor from 1 to 1024, fixed for each node.
        let share = i64::from(node.wrapping_mul(2_654_435_761) >> 22) + 1;
        Cow::Owned(match *self {
            Self::Fixed(ref value) => return Cow::Borrowed(value),
            Self::Shared { ref text, copies } => Value::Text(format!("{text}{:04x}", node / copies)),
            // Scale fractional values down, never up, so that ratios stay within their range.
            Self::Fraction { value, growth } => ((value + growth * lap as f64) * (1.0 - share as f64 / 8192.0)).into(),
            Self::Integer { kind, value, growth } => {
                let number = value.saturating_add(growth.saturating_mul(lap));
                let extra = if number < VARIED.start { 0 } else { number.min(VARIED.end) * share / 1024 };
                let varied = number.saturating_add(extra);
                match kind {
                    Kind::Int64 => Value::Int64(varied),
                    Kind::UInt64 => Value::UInt64(varied as u64),
                    Kind::Float64 => Value::Float64(varied as f64),
                    Kind::Text => Value::Text(varied.to_string()),
                    Kind::Timestamp => Value::Timestamp(number.saturating_add(i64::from(node) * 1_001)),
                }
            }
        })
    }
}
