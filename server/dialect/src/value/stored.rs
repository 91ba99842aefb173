//! Converts a value for a column of an operator table.
//!
//! The result is MySQL's in strict mode, or a refusal. Where MySQL would round a fraction to an integer or read a number as
//! a time, this refuses.

use std::ops::RangeInclusive;

use chrono::NaiveDateTime;
use sqlparser::tokenizer::Token;
use unum_proto::model::Value as Stored;
use unum_proto::model::limits::TIMESTAMPS_US;
use unum_proto::stored::{ColumnType, OperatorColumn};

use super::{Decimal, Number, Value, leading_number, parse_datetime, parse_instant};
use crate::conversion::rounded;
use crate::functions::zone::Zone;
use crate::syntax::is_word;
use crate::{Error, ErrorKind};

/// The maximum size of a TEXT or BLOB.
const TEXT_BYTES_MAX: usize = 65_535;

/// The range of MySQL's TIMESTAMP: from 1970 to January 2038.
const TIMESTAMP_RANGE_US: RangeInclusive<i64> = 1_000_000..=2_147_483_647_999_999;

/// The number of characters of a value that an error shows.
const SHOWN_MAX: usize = 40;

/// Why a column cannot hold a value.
enum Mismatch {
    Type,
    Range,
    Length,
}

/// A column's type as `SHOW CREATE TABLE` writes it.
pub fn type_text(column: &OperatorColumn) -> String {
    let name = column.column_type().as_str_name().trim_start_matches("COLUMN_TYPE_").to_lowercase();
    match column.column_type() {
        ColumnType::Boolean => "tinyint(1)".to_owned(),
        ColumnType::Varchar | ColumnType::Varbinary => format!("{name}({})", column.length),
        ColumnType::Datetime | ColumnType::Timestamp if column.length > 0 => format!("{name}({})", column.length),
        _ if column.is_unsigned => format!("{name} unsigned"),
        _ => name,
    }
}

/// The constant that some tokens start with, and the number of its tokens. They must not include white space.
pub fn leading_literal(tokens: &[&Token]) -> Option<(Value<'static>, usize)> {
    Some(match tokens {
        [Token::Number(digits, false), ..] => (number_literal(digits)?, 1),
        [Token::Minus, Token::Number(digits, false), ..] => (number_literal(&format!("-{digits}"))?, 2),
        [Token::LParen, Token::Minus, Token::Number(digits, false), Token::RParen, ..] => {
            (number_literal(&format!("-{digits}"))?, 4)
        }
        [Token::SingleQuotedString(text) | Token::DoubleQuotedString(text), ..] => (Value::text(text.clone()), 1),
        [Token::HexStringLiteral(hex), ..] if hex.bytes().all(|digit| digit.is_ascii_hexdigit()) => {
            let byte = |at: usize| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok();
            (Value::Bytes((0..hex.len()).step_by(2).map(byte).collect::<Option<Vec<u8>>>()?.into()), 1)
        }
        [word, Token::SingleQuotedString(text), ..] if is_word(word, &["TIMESTAMP"]) && is_plain_time(text) => {
            let (time, digits) = parse_datetime(text).filter(|_| parse_instant(text).is_none())?;
            (Value::DateTime(time, digits), 2)
        }
        [word, ..] if is_word(word, &["NULL"]) => (Value::Null, 1),
        [word, ..] if is_word(word, &["TRUE", "FALSE"]) => (Value::bool(is_word(word, &["TRUE"])), 1),
        _ => return None,
    })
}

fn number_literal(text: &str) -> Option<Value<'static>> {
    match leading_number(text) {
        (Number::Exact(decimal), true) => Some(Value::Decimal(decimal)),
        _ => text.parse().ok().filter(|double: &f64| double.is_finite()).map(Value::Double),
    }
}

/// The value that `column` stores for `value`. A time without a UTC offset is in `zone`.
///
/// # Errors
/// Names the column and the value, if the column cannot hold it.
pub fn store(value: &Value<'_>, column: &OperatorColumn, zone: Zone) -> Result<Stored, Error> {
    let name = &column.name;
    let Some(text) = value.to_text() else {
        if column.is_not_null {
            return Err(Error::Wrong(ErrorKind::NullValue, format!("column {name} cannot be NULL")));
        }
        return Ok(Stored::Null);
    };
    convert(value, column, zone).map_err(|mismatch| {
        let more = if text.chars().count() > SHOWN_MAX { "…" } else { "" };
        let (shown, of) = (format!("'{text:.SHOWN_MAX$}{more}'"), type_text(column));
        match mismatch {
            Mismatch::Type => {
                Error::Wrong(ErrorKind::WrongType, format!("column {name} is {of}, and cannot hold {shown}"))
            }
            Mismatch::Range => Error::Wrong(
                ErrorKind::ColumnRange,
                format!("{shown} is out of range for column {name}, which is {of}"),
            ),
            Mismatch::Length => {
                Error::Wrong(ErrorKind::TooLong, format!("{shown} is too long for column {name}, which is {of}"))
            }
        }
    })
}

fn convert(value: &Value<'_>, column: &OperatorColumn, zone: Zone) -> Result<Stored, Mismatch> {
    let length = column.length as usize;
    let fitting =
        |size: usize, max: usize, stored: Stored| if size <= max { Ok(stored) } else { Err(Mismatch::Length) };
    // MySQL would store the text -0, which Unum never prints.
    let is_negative_zero = matches!(value, Value::Double(double) if *double == 0.0 && double.is_sign_negative());
    match column.column_type() {
        ColumnType::Varchar | ColumnType::Text | ColumnType::Varbinary | ColumnType::Blob if is_negative_zero => {
            Err(Mismatch::Type)
        }
        ColumnType::Boolean => match integer(value)? {
            number @ (0 | 1) => Ok(Stored::Bool(number == 1)),
            _ => Err(Mismatch::Range),
        },
        ColumnType::Tinyint => sized_integer(value, 8, column.is_unsigned),
        ColumnType::Smallint => sized_integer(value, 16, column.is_unsigned),
        ColumnType::Int => sized_integer(value, 32, column.is_unsigned),
        ColumnType::Bigint => sized_integer(value, 64, column.is_unsigned),
        ColumnType::Double => double(value).map(Stored::Float64),
        ColumnType::Varchar => text(value).and_then(|text| fitting(text.chars().count(), length, Stored::Text(text))),
        ColumnType::Text => text(value).and_then(|text| fitting(text.len(), TEXT_BYTES_MAX, Stored::Text(text))),
        ColumnType::Varbinary | ColumnType::Blob => {
            let bytes = value.to_bytes().ok_or(Mismatch::Type)?.into_owned();
            let max = if column.column_type() == ColumnType::Blob { TEXT_BYTES_MAX } else { length };
            fitting(bytes.len(), max, Stored::Bytes(bytes))
        }
        ColumnType::Datetime => time(value, column, zone, TIMESTAMPS_US),
        ColumnType::Timestamp => time(value, column, zone, TIMESTAMP_RANGE_US),
        ColumnType::Unspecified => Err(Mismatch::Type),
    }
}

fn integer(value: &Value<'_>) -> Result<i128, Mismatch> {
    let decimal = match value {
        Value::Int(number) => return Ok((*number).into()),
        Value::UInt(number) => return Ok((*number).into()),
        // The cast saturates, beyond the range of every column.
        Value::Double(double) if double.fract() == 0.0 => return Ok(*double as i128),
        Value::Decimal(decimal) => *decimal,
        Value::Text(text) => match leading_number(text) {
            (Number::Exact(decimal), true) => decimal,
            _ => return Err(Mismatch::Type),
        },
        _ => return Err(Mismatch::Type),
    };
    if !decimal.sub(decimal.truncated(0)).is_some_and(Decimal::is_zero) {
        return Err(Mismatch::Type);
    }
    decimal.rounded().to_i128().ok_or(Mismatch::Range)
}

fn sized_integer(value: &Value<'_>, bits: u32, is_unsigned: bool) -> Result<Stored, Mismatch> {
    let number = integer(value)?;
    let range = if is_unsigned { 0..1 << bits } else { -(1 << (bits - 1))..1 << (bits - 1) };
    if !range.contains(&number) {
        return Err(Mismatch::Range);
    }
    Ok(if is_unsigned { Stored::UInt64(number as u64) } else { Stored::Int64(number as i64) })
}

fn double(value: &Value<'_>) -> Result<f64, Mismatch> {
    let double = match value {
        Value::Int(_) | Value::UInt(_) | Value::Decimal(_) | Value::Double(_) => value.to_f64(),
        Value::Text(text) if leading_number(text).1 => text.trim().parse().ok(),
        _ => None,
    };
    let double: f64 = double.ok_or(Mismatch::Type)?;
    if double.is_finite() { Ok(double) } else { Err(Mismatch::Range) }
}

fn text(value: &Value<'_>) -> Result<String, Mismatch> {
    match value {
        Value::Bytes(bytes) => String::from_utf8(bytes.to_vec()).map_err(|_| Mismatch::Type),
        other => other.to_text().map(Into::into).ok_or(Mismatch::Type),
    }
}

fn time(
    value: &Value<'_>,
    column: &OperatorColumn,
    zone: Zone,
    range: RangeInclusive<i64>,
) -> Result<Stored, Mismatch> {
    let local = |time: Option<(NaiveDateTime, u8)>| zone.utc(time?.0);
    let utc = match value {
        Value::Date(_) | Value::DateTime(..) => local(value.to_datetime()),
        Value::Text(text) if is_plain_time(text) => {
            parse_instant(text).map(|(utc, _)| utc).or_else(|| local(parse_datetime(text)))
        }
        _ => None,
    };
    let digits = u8::try_from(column.length).unwrap_or(u8::MAX);
    let us = rounded(utc.ok_or(Mismatch::Type)?, digits).map(|time| time.and_utc().timestamp_micros());
    us.filter(|us| range.contains(us)).map(Stored::Timestamp).ok_or(Mismatch::Range)
}

/// Whether all of a text is a date or a time in ISO 8601's order. The parser of times would ignore a rest.
fn is_plain_time(text: &str) -> bool {
    let shape: String = text.chars().map(|c| if c.is_ascii_digit() { '0' } else { c }).collect();
    let Some(rest) = shape.strip_prefix("0000-00-00") else { return false };
    let Some(rest) = rest.strip_prefix([' ', 'T']).and_then(|clock| clock.strip_prefix("00:00")) else {
        return rest.is_empty();
    };
    let Some(rest) = rest.strip_prefix(":00") else { return rest.is_empty() };
    let offset = rest.strip_prefix(".0").map_or(rest, |fraction| fraction.trim_start_matches('0'));
    matches!(offset, "" | "Z" | "+00:00" | "-00:00")
}
