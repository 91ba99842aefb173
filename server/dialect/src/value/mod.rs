//! A single MySQL value and its type conversions, independent of columns.
//!
//! Each conversion is implemented once, here: string to number (by numeric prefix), number to string, string to
//! temporal, and temporal to number. Functions accept any value and convert it to the type they need.

mod decimal;
mod number;
mod numeric_text;
pub mod stored;
mod temporal;

use std::borrow::Cow;

use chrono::{NaiveDate, NaiveDateTime};
pub(crate) use decimal::{DIGITS_MAX, DIVISION_DIGITS, Decimal, HIDDEN_MAX, SCALE_MAX, quotient_digits};
pub(crate) use number::Number;
pub(crate) use numeric_text::{leading_integer, leading_number};
pub(crate) use temporal::{
    Clock, TIME_MICROS_MAX, date_number, has_clock, is_timestamp, parse_datetime, parse_instant,
    parse_number as datetime_of_number, parse_time, time_of_number, time_text,
};
pub(crate) use unum_common::text::{date_text, datetime_text, double_text};

use super::functions::json::json_scalar;
use super::warnings;

/// A SQL value.
#[derive(Debug, Clone, PartialEq)]
pub enum Value<'a> {
    /// NULL.
    Null,
    /// BIGINT. Booleans are 1 and 0.
    Int(i64),
    /// BIGINT UNSIGNED.
    UInt(u64),
    /// DECIMAL.
    Decimal(Decimal),
    /// DOUBLE.
    Double(f64),
    /// TEXT.
    Text(Cow<'a, str>),
    /// BLOB.
    Bytes(Cow<'a, [u8]>),
    /// The text of a JSON value.
    Json(Cow<'a, str>),
    /// DATE.
    Date(NaiveDate),
    /// DATETIME in the session time zone, with its fractional-second precision.
    DateTime(NaiveDateTime, u8),
    /// TIME, with its fractional-second precision.
    Time(Clock, u8),
}

/// Parses a leading number, and warns if it is not the whole string.
pub(crate) fn number_of(text: &str) -> Number {
    let (number, is_all) = leading_number(text);
    if !is_all {
        warnings::truncated("DOUBLE", text);
    }
    number
}

/// Parses a leading integer, and warns if it is not the whole string.
fn parse_integer(text: &str) -> i128 {
    if let Ok(plain) = text.parse::<i64>() {
        return plain.into();
    }
    let (number, is_all) = leading_number(text);
    let whole = leading_integer(text);
    let is_whole = matches!(number, Number::Exact(decimal) if decimal.scale() == 0);
    if !is_all || !is_whole {
        warnings::truncated("INTEGER", text);
    }
    whole
}

impl<'a> Value<'a> {
    /// Creates a TEXT value.
    pub fn text(text: impl Into<Cow<'a, str>>) -> Self {
        Self::Text(text.into())
    }

    /// Creates a BIGINT of 1 or 0.
    pub fn bool(truth: bool) -> Self {
        Self::Int(i64::from(truth))
    }

    /// Whether it is NULL.
    pub fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }

    /// Whether it is a binary string.
    pub fn is_binary(&self) -> bool {
        matches!(self, Self::Bytes(_))
    }

    /// Whether it is text, or bytes, or the text of JSON.
    pub fn is_textual(&self) -> bool {
        matches!(self, Self::Text(_) | Self::Bytes(_) | Self::Json(_))
    }

    /// The SQL value of a JSON number, string or boolean.
    fn unwrapped(&self) -> Option<Value<'_>> {
        let Self::Json(json) = self else { return None };
        Some(json_scalar(json)).filter(|scalar| !matches!(scalar, Value::Null | Value::Json(_)))
    }

    /// Converts to text. Returns `None` for NULL.
    #[inline]
    pub fn to_text(&self) -> Option<Cow<'_, str>> {
        match self {
            Self::Text(text) => Some(Cow::Borrowed(text)),
            other => other.formatted(),
        }
    }

    fn formatted(&self) -> Option<Cow<'_, str>> {
        Some(match self {
            Self::Null => return None,
            Self::Int(value) => Cow::Owned(value.to_string()),
            Self::UInt(value) => Cow::Owned(value.to_string()),
            Self::Decimal(value) => Cow::Owned(value.to_string()),
            Self::Double(value) => Cow::Owned(double_text(*value)),
            Self::Text(text) | Self::Json(text) => Cow::Borrowed(text),
            Self::Bytes(bytes) => String::from_utf8_lossy(bytes),
            Self::Date(date) => Cow::Owned(date_text(*date)),
            Self::DateTime(time, digits) => Cow::Owned(datetime_text(*time, *digits)),
            Self::Time(clock, digits) => Cow::Owned(time_text(*clock, *digits)),
        })
    }

    /// Converts to bytes. Returns `None` for NULL.
    pub fn to_bytes(&self) -> Option<Cow<'_, [u8]>> {
        match self {
            Self::Bytes(bytes) => Some(Cow::Borrowed(bytes)),
            other => Some(match other.to_text()? {
                Cow::Borrowed(text) => Cow::Borrowed(text.as_bytes()),
                Cow::Owned(text) => Cow::Owned(text.into_bytes()),
            }),
        }
    }

    /// Converts to a number. A string gives its numeric prefix or 0, and a temporal value its concatenated digits.
    /// Returns `None` for NULL.
    pub fn to_number(&self) -> Option<Number> {
        Some(match self {
            Self::Null => return None,
            Self::Int(value) => Number::Exact((*value).into()),
            Self::UInt(value) => Number::Exact((*value).into()),
            Self::Decimal(value) => Number::Exact(*value),
            Self::Double(value) => Number::Double(*value),
            Self::Text(text) => number_of(text),
            Self::Json(text) => {
                self.unwrapped().and_then(|scalar| scalar.to_number()).unwrap_or_else(|| number_of(text))
            }
            Self::Bytes(bytes) => number_of(&String::from_utf8_lossy(bytes)),
            Self::Date(date) => Number::Exact(date_number(date.and_hms_opt(0, 0, 0)?, None)),
            Self::DateTime(time, digits) => Number::Exact(date_number(*time, Some(*digits))),
            Self::Time(clock, digits) => Number::Exact(clock.number(*digits)),
        })
    }

    /// Converts to a double. Returns `None` for NULL.
    #[inline]
    pub fn to_f64(&self) -> Option<f64> {
        match self {
            Self::Int(value) => Some(*value as f64),
            Self::UInt(value) => Some(*value as f64),
            Self::Double(value) => Some(*value),
            // Restore the sign of `-0`, which is lost when the text is parsed as a decimal.
            Self::Text(text) if text.trim_start().starts_with("-0") => {
                self.to_number().map(|number| match number.is_zero() {
                    true => -0.0,
                    false => number.to_f64(),
                })
            }
            other => other.to_number().map(Number::to_f64),
        }
    }

    /// Converts to a decimal. Returns `None` for NULL or on overflow.
    pub fn to_decimal(&self) -> Option<Decimal> {
        match self.to_number()? {
            Number::Exact(decimal) => Some(decimal),
            Number::Double(double) => Decimal::from_f64(double),
        }
    }

    /// Converts to an integer, clamped to the combined range of BIGINT and BIGINT UNSIGNED. Numbers are rounded, and
    /// strings are truncated. Returns `None` for NULL.
    pub fn to_integer(&self) -> Option<i128> {
        const LEAST: i128 = i64::MIN as i128;
        const UNSIGNED_MAX: i128 = u64::MAX as i128;
        let clamped = |decimal: Decimal| match decimal.rounded().to_i128() {
            Some(whole) => whole.clamp(LEAST, UNSIGNED_MAX),
            None => {
                if decimal.is_negative() {
                    LEAST
                } else {
                    UNSIGNED_MAX
                }
            }
        };
        Some(match self {
            Self::Int(value) => i128::from(*value),
            Self::UInt(value) => i128::from(*value),
            Self::Text(text) => parse_integer(text).clamp(LEAST, UNSIGNED_MAX),
            Self::Json(text) => {
                self.unwrapped().and_then(|scalar| scalar.to_integer()).unwrap_or_else(|| parse_integer(text))
            }
            Self::Bytes(bytes) => parse_integer(&String::from_utf8_lossy(bytes)).clamp(LEAST, UNSIGNED_MAX),
            // A time is rounded before it becomes a number, so 23:59:59.5 carries into the next day.
            Self::DateTime(time, _) => clamped(date_number(temporal::nearest_second(*time), Some(0))),
            Self::Time(clock, _) => clamped(clock.nearest_second().number(0)),
            other => match other.to_number()? {
                Number::Exact(decimal) => clamped(decimal),
                Number::Double(double) => (double.round_ties_even() as i128).clamp(LEAST, UNSIGNED_MAX),
            },
        })
    }

    /// Converts to a BIGINT, saturating on overflow. Returns `None` for NULL.
    #[inline]
    pub fn to_i64(&self) -> Option<i64> {
        match self {
            Self::Int(value) => Some(*value),
            other => other
                .to_integer()
                .map(|whole| i64::try_from(whole).unwrap_or(if whole < 0 { i64::MIN } else { i64::MAX })),
        }
    }

    /// Converts to a 64-bit two's complement pattern. Returns `None` for NULL.
    pub fn to_bits(&self) -> Option<u64> {
        if let Self::Decimal(_) = self {
            // Decimals saturate to the signed range first.
            return self.to_i64().map(i64::cast_unsigned);
        }
        self.to_integer().map(|whole| match u64::try_from(whole) {
            Ok(bits) => bits,
            Err(_) if whole < 0 => i64::try_from(whole).unwrap_or(i64::MIN) as u64,
            Err(_) => u64::MAX,
        })
    }

    /// Converts to a boolean: nonzero is true. Returns `None` for NULL.
    #[inline]
    pub fn to_bool(&self) -> Option<bool> {
        match self {
            Self::Int(value) => Some(*value != 0),
            other => other.to_number().map(|number| !number.is_zero()),
        }
    }

    /// Converts to a DATETIME and its fractional-second precision. Returns `None` for NULL or invalid input.
    #[inline]
    pub fn to_datetime(&self) -> Option<(NaiveDateTime, u8)> {
        match self {
            Self::Null => None,
            Self::Date(date) => Some((date.and_hms_opt(0, 0, 0)?, 0)),
            Self::DateTime(time, digits) => Some((*time, *digits)),
            Self::Text(text) => parse_datetime(text),
            Self::Json(_) => self.unwrapped()?.to_datetime(),
            Self::Bytes(bytes) => parse_datetime(std::str::from_utf8(bytes).ok()?),
            // A TIME has no date, so `lower::dates` adds the current one beforehand.
            Self::Time(..) => None,
            Self::Int(_) | Self::UInt(_) | Self::Decimal(_) | Self::Double(_) => datetime_of_number(self.to_decimal()?),
        }
    }

    /// Converts to a DATE. Returns `None` for NULL or invalid input.
    pub fn to_date(&self) -> Option<NaiveDate> {
        self.to_datetime().map(|(time, _)| time.date())
    }

    /// Converts to a TIME and its fractional-second precision. Returns `None` for NULL or invalid input.
    pub fn to_time(&self) -> Option<(Clock, u8)> {
        match self {
            Self::Null => None,
            Self::Time(clock, digits) => Some((*clock, *digits)),
            Self::DateTime(time, digits) => Some((Clock::of_day(time.time()), *digits)),
            Self::Date(_) => Some((Clock::ZERO, 0)),
            Self::Text(text) => parse_time(text),
            Self::Json(_) => self.unwrapped()?.to_time(),
            Self::Bytes(bytes) => parse_time(std::str::from_utf8(bytes).ok()?),
            Self::Int(_) | Self::UInt(_) | Self::Decimal(_) | Self::Double(_) => time_of_number(self.to_decimal()?),
        }
    }

    /// Copies any borrowed data.
    pub fn into_owned(self) -> Value<'static> {
        match self {
            Self::Null => Value::Null,
            Self::Int(value) => Value::Int(value),
            Self::UInt(value) => Value::UInt(value),
            Self::Decimal(value) => Value::Decimal(value),
            Self::Double(value) => Value::Double(value),
            Self::Text(text) => Value::Text(Cow::Owned(text.into_owned())),
            Self::Bytes(bytes) => Value::Bytes(Cow::Owned(bytes.into_owned())),
            Self::Json(text) => Value::Json(Cow::Owned(text.into_owned())),
            Self::Date(date) => Value::Date(date),
            Self::DateTime(time, digits) => Value::DateTime(time, digits),
            Self::Time(clock, digits) => Value::Time(clock, digits),
        }
    }
}
