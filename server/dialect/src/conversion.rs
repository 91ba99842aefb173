//! Type conversion functions, for CAST and for implicit operand coercion.

use std::borrow::Cow;

use arrow::array::ArrayRef;
use chrono::{Datelike, Duration, NaiveDateTime, Timelike};

use super::functions::definition::{Definition, Stop, some};
use super::functions::kernel::Batch;
use super::numbers::Values;
use super::types::Type;
use super::value::{Clock, Decimal, Value};

/// Converts a value to the call's return type.
pub(super) static CONVERT: Definition = Definition::new(
    "convert",
    "CAST(value AS type)",
    (1, 1),
    |_| Type::Null,
    |call| Ok(call.any(0).clone().into_owned()),
)
.with_kernel(converted);

/// Converts numbers that are in the range of the return type.
fn converted(batch: &Batch<'_>) -> Option<ArrayRef> {
    batch.numbers(0)?.into_column(batch.constants.returns)
}

fn unsigned(batch: &Batch<'_>) -> Option<ArrayRef> {
    batch.numbers(0).filter(|numbers| matches!(numbers.values, Values::Int(_)))?.into_column(Type::UInt)
}

/// Converts a value to a boolean: nonzero is true.
pub(super) static TRUTH: Definition =
    Definition::new("is_true", "value", (1, 1), |_| Type::Bool, |call| Ok(Value::bool(some(call.any(0).to_bool())?)));

/// Checks that a sum, variance or standard deviation is finite.
pub(super) static FINITE: Definition = Definition::new(
    "total",
    "SUM(value)",
    (1, 1),
    |_| Type::Double,
    |call| match call.double(0)? {
        finite if finite.is_finite() => Ok(Value::Double(finite)),
        _ => Err(Stop::OutOfRange(
            "DOUBLE value is out of range in an aggregate; use CAST(… AS DECIMAL(65,30)) or filter the rows".into(),
        )),
    },
)
.with_kernel(|batch| batch.map_doubles(Some));

/// `-a`.
pub(super) static NEGATE: Definition = Definition::new(
    "negate",
    "-value",
    (1, 1),
    |_| Type::Null,
    |call| {
        let range = |what: &dyn std::fmt::Display| {
            let name = call.returns.name();
            Stop::OutOfRange(format!(
                "{} value is out of range in '-({what})'",
                name.split('(').next().unwrap_or_default()
            ))
        };
        match call.returns {
            Type::Int => {
                let whole = some(call.any(0).to_integer())?;
                i64::try_from(-whole).map(Value::Int).map_err(|_| range(&whole))
            }
            Type::Decimal(..) => call.decimal(0).map(|decimal| Value::Decimal(decimal.negated())),
            _ => call.double(0).map(|double| Value::Double(-double)),
        }
    },
);

/// `~a`.
pub(super) static BIT_NOT: Definition = Definition::new(
    "bit_not",
    "~value",
    (1, 1),
    |_| Type::UInt,
    |call| match call.value(0)? {
        Value::Bytes(bytes) => Ok(Value::Bytes(bytes.iter().map(|byte| !byte).collect())),
        _ => call.bits(0).map(|bits| Value::UInt(!bits)),
    },
);

/// Converts a value to a 64-bit pattern for bitwise operations.
pub(super) static BITS: Definition =
    Definition::new("bits", "value", (1, 1), |_| Type::UInt, |call| call.bits(0).map(Value::UInt))
        .with_kernel(unsigned);

/// `CAST(a AS SIGNED)`. On overflow, UNSIGNED values wrap around and other values saturate.
pub(super) static SIGNED: Definition = Definition::new(
    "signed",
    "CAST(value AS SIGNED)",
    (1, 1),
    |_| Type::Int,
    |call| {
        Ok(Value::Int(match call.value(0)? {
            Value::Int(value) => *value,
            Value::UInt(value) => value.cast_signed(),
            text if text.is_textual() => match some(text.to_integer())? {
                whole if whole > i128::from(i64::MAX) => u64::try_from(whole).unwrap_or(u64::MAX).cast_signed(),
                whole => i64::try_from(whole).unwrap_or(i64::MIN),
            },
            other => some(other.to_i64())?,
        }))
    },
)
.with_kernel(converted);

/// `CAST(a AS UNSIGNED)`. Negative integers become their two's complement.
pub(super) static UNSIGNED: Definition = Definition::new(
    "unsigned",
    "CAST(value AS UNSIGNED)",
    (1, 1),
    |_| Type::UInt,
    |call| match call.value(0)? {
        // Negative decimals saturate at 0.
        Value::Decimal(decimal) if decimal.is_negative() => Ok(Value::UInt(0)),
        other => some(other.to_bits()).map(Value::UInt),
    },
)
.with_kernel(unsigned);

/// `CAST(a AS CHAR(n))`: truncates to `n` characters.
pub(super) static CHARACTERS: Definition = Definition::new(
    "characters",
    "CAST(value AS CHAR(n))",
    (2, 2),
    |_| Type::Text,
    |call| {
        let (text, count) = (call.text(0)?, call.int(1)?);
        let end = usize::try_from(count)
            .ok()
            .and_then(|count| text.char_indices().nth(count))
            .map_or(text.len(), |(at, _)| at);
        Ok(Value::text(text[..end].to_owned()))
    },
);

/// `CAST(a AS BINARY(n))`: truncates or zero-pads to `n` bytes.
pub(super) static BYTES: Definition = Definition::new(
    "binary",
    "CAST(value AS BINARY(n))",
    (2, 2),
    |_| Type::Bytes,
    |call| {
        let (bytes, count) = (call.bytes(0)?, usize::try_from(call.int(1)?).map_err(|_| Stop::Null)?);
        call.allow(count)?;
        let mut bytes = bytes.into_owned();
        bytes.resize(count, 0);
        Ok(Value::Bytes(Cow::Owned(bytes)))
    },
);

/// `CAST(a AS DECIMAL(p, s))`: rounds to the scale and saturates on overflow.
pub(super) static DECIMAL: Definition = Definition::new(
    "decimal",
    "CAST(value AS DECIMAL(p, s))",
    (1, 1),
    |_| Type::Null,
    |call| {
        let Type::Decimal(precision, scale) = call.returns else { return Err(Stop::Null) };
        let number = call.number(0)?;
        let most = || {
            let nines = Decimal::parse(&"9".repeat(usize::from(precision)));
            nines.map(|nines| Decimal::new(nines.unscaled(), scale))
        };
        let rounded = call.any(0).to_decimal().and_then(|decimal| decimal.rescaled(scale));
        let fits = rounded.filter(|decimal| decimal.digits() <= precision);
        some(match fits {
            Some(fits) => Some(fits),
            None if number.to_f64() < 0.0 => most().map(Decimal::negated),
            None => most(),
        })
        .map(Value::Decimal)
    },
)
.with_kernel(converted);

/// `CAST(a AS DATETIME(n))` and `TIME(n)`: rounds to `n` fractional digits.
pub(super) static TEMPORAL: Definition = Definition::new(
    "temporal",
    "CAST(value AS DATETIME)",
    (1, 1),
    |_| Type::Null,
    |call| match call.returns {
        Type::DateTime(digits) => {
            let (time, _) = call.datetime(0)?;
            some(rounded(time, digits)).map(|time| Value::DateTime(time, digits))
        }
        Type::Time(digits) => Ok(Value::Time(rounded_time(call.time(0)?.0, digits), digits)),
        _ => call.date(0).map(Value::Date),
    },
);

pub(super) fn rounded_time(clock: Clock, digits: u8) -> Clock {
    let step = 10_i64.pow(u32::from(6_u8.saturating_sub(digits)));
    Clock::clamped((clock.micros().abs() + step / 2) / step * step * clock.micros().signum())
}

pub(super) fn rounded(time: NaiveDateTime, digits: u8) -> Option<NaiveDateTime> {
    let step = 10_i64.pow(u32::from(6_u8.saturating_sub(digits)));
    let micros = i64::from(time.nanosecond() / 1_000);
    let up = (micros + step / 2) / step * step - micros;
    time.checked_add_signed(Duration::microseconds(up)).filter(|time| (0..=9999).contains(&time.year()))
}

/// `CAST(a AS FLOAT)`: rounded to single precision.
pub(super) static FLOAT: Definition = Definition::new(
    "to_float",
    "CAST(value AS FLOAT)",
    (1, 1),
    |_| Type::Double,
    |call| match call.double(0)? as f32 {
        single if single.is_finite() => Ok(Value::Double(single.into())),
        _ => Err(Stop::OutOfRange("FLOAT value is out of range in a cast; use CAST(… AS DOUBLE)".into())),
    },
);

/// A FLOAT as MySQL displays it, with six significant digits.
pub(super) static DISPLAYED_FLOAT: Definition = Definition::new(
    "displayed_float",
    "value",
    (1, 1),
    |_| Type::Double,
    |call| some(format!("{:.5e}", call.double(0)?).parse().ok()).map(Value::Double),
);

/// `CAST(a AS YEAR)`.
pub(super) static YEAR: Definition = Definition::new(
    "to_year",
    "CAST(value AS YEAR)",
    (1, 1),
    |_| Type::Int,
    |call| {
        let year = match call.value(0)? {
            Value::Date(_) | Value::DateTime(..) => call.date(0)?.year().into(),
            _ => call.int(0)?,
        };
        Ok(Value::Int(match year {
            0 => 0,
            1..70 => 2000 + year,
            70..100 => 1900 + year,
            1901..=2155 => year,
            _ => return Err(Stop::Null),
        }))
    },
);

/// `CAST(a AS JSON)`.
pub(super) static JSON: Definition = Definition::new(
    "to_json",
    "CAST(value AS JSON)",
    (1, 1),
    |_| Type::Json,
    |call| {
        let text = call.text(0)?;
        match call.value(0)? {
            Value::Double(double) if !double.is_finite() => Err(Stop::Null),
            Value::Json(_) | Value::Int(_) | Value::UInt(_) | Value::Decimal(_) | Value::Double(_) => {
                Ok(Value::Json(text.into_owned().into()))
            }
            Value::Text(_) | Value::Bytes(_) => match serde_json::from_str::<serde_json::Value>(&text) {
                Ok(_) => Ok(Value::Json(text.into_owned().into())),
                Err(e) => Err(Stop::error(format!("{text:?} is not valid JSON: {e}"))),
            },
            _ => Ok(Value::Json(serde_json::Value::String(text.into_owned()).to_string().into())),
        }
    },
);
