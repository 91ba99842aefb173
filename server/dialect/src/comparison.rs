//! Comparison rules for values of any two types, and the common representation in which two columns are compared.

use std::cmp::Ordering;

use arrow::array::ArrayRef;
use arrow::buffer::{NullBuffer, ScalarBuffer};
use arrow::datatypes::ArrowNativeType;
use chrono::{NaiveDate, NaiveDateTime};

use super::functions::definition::{Call, Definition, Outcome, Stop, some};
use super::functions::json::json_scalar;
use super::functions::json::make::json_of;
use super::functions::kernel::Batch;
use super::numbers::{self, Values};
use super::types::Type;
use super::value::{Number, Value};

/// The common representation to which both operands of a comparison are converted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// Both operands are converted to this type.
    Typed(Type),
    /// An exact number and a string. Both become canonical strings, which are equal if the numbers are equal.
    ExactOrText,
    /// One operand is JSON. The other is converted to JSON without being parsed.
    Json,
}

/// Chooses the representation in which values of two types are compared.
pub(super) fn form(a: Type, b: Type) -> Form {
    use Type::{Bytes, Double, Json, Null, Text};
    match (a, b) {
        (Null, other) | (other, Null) => Form::Typed(if other == Null { Type::Int } else { other }),
        (Json, _) | (_, Json) => Form::Json,
        (a, b) if a == b => Form::Typed(a),
        (Bytes, b) if b.is_textual() => Form::Typed(Bytes),
        (a, Bytes) if a.is_textual() => Form::Typed(Bytes),
        (a, b) if a.has_date() && b.has_date() => Form::Typed(Type::DateTime(a.second_digits().max(b.second_digits()))),
        (a, b) if (a.has_date() && b.is_textual()) || (b.has_date() && a.is_textual()) => {
            Form::Typed(Type::DateTime(6))
        }
        (Type::Time(a), Type::Time(b)) => Form::Typed(Type::Time(a.max(b))),
        (Type::Time(_), b) if b.is_textual() => Form::Typed(Type::Time(6)),
        (a, Type::Time(_)) if a.is_textual() => Form::Typed(Type::Time(6)),
        (Type::Time(_), b) if b.has_date() => Form::Typed(Type::DateTime(6)),
        (a, Type::Time(_)) if a.has_date() => Form::Typed(Type::DateTime(6)),
        (a, b) => match (a.number(), b.number()) {
            (Double, Double) if a.is_textual() || b.is_textual() => match a == Double || b == Double {
                true => Form::Typed(Double),
                false => Form::Typed(Text),
            },
            (Double, other) if a.is_textual() && other != Double => Form::ExactOrText,
            (other, Double) if b.is_textual() && other != Double => Form::ExactOrText,
            (a, b) if a == b => Form::Typed(a),
            (a, b) => Form::Typed(a.merged(b)),
        },
    }
}

/// Compares two values. Returns `None` if either is NULL or cannot be converted to the comparison type.
pub(super) fn compare(a: &Value<'_>, b: &Value<'_>) -> Option<Ordering> {
    match (a, b) {
        (Value::Null, _) | (_, Value::Null) => None,
        (Value::Double(double), _) | (_, Value::Double(double)) if double.is_nan() => None,
        (Value::Json(_), _) | (_, Value::Json(_)) => Some(json_of(a).ok()?.order(&json_of(b).ok()?)),
        (Value::Bytes(_), other) | (other, Value::Bytes(_)) if other.is_textual() => {
            Some(a.to_bytes()?.as_ref().cmp(b.to_bytes()?.as_ref()))
        }
        (Value::Text(a), Value::Text(b)) => Some(a.cmp(b)),
        (Value::Date(_) | Value::DateTime(..), other) | (other, Value::Date(_) | Value::DateTime(..))
            if other.is_textual() || matches!(other, Value::Date(_) | Value::DateTime(..)) =>
        {
            Some(a.to_datetime()?.0.cmp(&b.to_datetime()?.0))
        }
        (Value::Time(..), other) | (other, Value::Time(..))
            if other.is_textual() || matches!(other, Value::Time(..)) =>
        {
            Some(a.to_time()?.0.cmp(&b.to_time()?.0))
        }
        _ => Some(a.to_number()?.compare(b.to_number()?)),
    }
}

/// Formats a number canonically, so that equal numbers give equal strings.
fn numeric_key(call: &Call<'_>) -> Outcome {
    Ok(Value::text(match call.number(0)? {
        Number::Exact(decimal) => {
            let text = decimal.to_string();
            match text.contains('.') {
                true => text.trim_end_matches('0').trim_end_matches('.').to_owned(),
                false => text,
            }
        }
        Number::Double(double) if double.fract() == 0.0 && double.abs() < 1e38 => format!("{}", double as i128),
        Number::Double(double) => format!("{double:e}"),
    }))
}

macro_rules! comparisons {
    ($($name:ident, $text:literal, $test:expr;)*) => {
        $(
            /// A comparison of values of any types.
            pub(super) static $name: Definition = Definition::new($text, $text, (2, 2), |_| Type::Bool, |call| {
                let order = some(compare(call.any(0), call.any(1)))?;
                let test: fn(Ordering) -> bool = $test;
                Ok(Value::bool(test(order)))
            });
        )*
    };
}

comparisons! {
    EQUAL, "equal", Ordering::is_eq;
    NOT_EQUAL, "not_equal", Ordering::is_ne;
    LESS, "less", Ordering::is_lt;
    LESS_OR_EQUAL, "less_or_equal", Ordering::is_le;
    GREATER, "greater", Ordering::is_gt;
    GREATER_OR_EQUAL, "greater_or_equal", Ordering::is_ge;
}

/// Converts a string to a DATETIME for comparison. Invalid strings sort before all valid times.
pub(super) static MOMENT: Definition = Definition::new(
    "moment",
    "moment(text)",
    (1, 1),
    |_| Type::DateTime(6),
    |call| {
        let value = call.value(0)?;
        Ok(match value.to_datetime() {
            Some((time, digits)) => Value::DateTime(time, digits),
            None => Value::DateTime(some(first_moment())?, 0),
        })
    },
);

fn first_moment() -> Option<NaiveDateTime> {
    NaiveDate::from_ymd_opt(-1, 1, 1)?.and_hms_opt(0, 0, 0)
}

/// Unwraps a JSON scalar for GREATEST and LEAST, which do not compare as JSON. Strings lose their quotes.
pub(super) static JSON_SCALAR: Definition = Definition::new(
    "json_scalar",
    "json_scalar(json)",
    (1, 1),
    |_| Type::Text,
    |call| match call.value(0)? {
        Value::Json(json) => match json_scalar(json) {
            Value::Null => Err(Stop::Null),
            value => Ok(value.into_owned()),
        },
        other => Ok(other.clone().into_owned()),
    },
);

/// The comparison key for [`Form::ExactOrText`].
pub(super) static NUMERIC_KEY: Definition =
    Definition::new("numeric_key", "numeric_key(value)", (1, 1), |_| Type::Text, numeric_key);

/// The comparison key for [`Form::Json`].
pub(super) static JSON_KEY: Definition = Definition::new(
    "json_key",
    "json_key(value)",
    (1, 1),
    |_| Type::Text,
    |call| Ok(Value::text(json_of(call.value(0)?)?.normalized().to_string())),
);

/// The largest or smallest of several values.
fn extreme(call: &Call<'_>, wanted: Ordering) -> Outcome {
    let mut best = call.value(0)?;
    for at in 1..call.count() {
        let other = call.value(at)?;
        if some(compare(other, best))? == wanted {
            best = other;
        }
    }
    // An invalid date string becomes `first_moment()` when it is compared with a temporal value. Return NULL if that
    // sentinel is the result.
    let is_none = matches!(best, Value::DateTime(time, _) if Some(*time) == first_moment());
    if is_none { Err(Stop::Null) } else { Ok(best.clone().into_owned()) }
}

fn extremes(batch: &Batch<'_>, wanted: Ordering) -> Option<ArrayRef> {
    fn of<T: ArrowNativeType + PartialOrd>(best: &[T], other: &[T], wanted: Ordering) -> Option<ScalarBuffer<T>> {
        let better = |(best, other): (&T, &T)| Some(if other.partial_cmp(best)? == wanted { *other } else { *best });
        numbers::all(best.iter().zip(other).map(better))
    }
    let mut best = batch.numbers(0)?;
    for at in 1..batch.constants.count() {
        let other = batch.numbers(at)?;
        best.values = match (&best.values, &other.values) {
            (Values::Int(a), Values::Int(b)) => Values::Int(of(a, b, wanted)?),
            (Values::Double(a), Values::Double(b)) => Values::Double(of(a, b, wanted)?),
            (Values::Exact(a, scale), Values::Exact(b, same)) if scale == same => {
                Values::Exact(of(a, b, wanted)?, *scale)
            }
            _ => return None,
        };
        best.nulls = NullBuffer::union(best.nulls.as_ref(), other.nulls.as_ref());
    }
    best.into_column(batch.constants.returns)
}

pub(super) static GREATEST: Definition = Definition::new(
    "greatest",
    "GREATEST(value, …)",
    (2, usize::MAX),
    |_| Type::Null,
    |call| extreme(call, Ordering::Greater),
)
.with_kernel(|batch| extremes(batch, Ordering::Greater));

pub(super) static LEAST: Definition =
    Definition::new("least", "LEAST(value, …)", (2, usize::MAX), |_| Type::Null, |call| extreme(call, Ordering::Less))
        .with_kernel(|batch| extremes(batch, Ordering::Less));
