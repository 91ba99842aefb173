//! Converts a value to the type of its column.

use std::time::{Duration, UNIX_EPOCH};

use unum_proto::model::{DataType, Value};

/// The error does not quote the value, which may be private.
pub(super) fn to_type(value: Value, column: DataType) -> Result<Value, String> {
    let Some(own) = value.data_type().filter(|own| *own != column) else { return Ok(value) };
    converted(value, column).ok_or_else(|| {
        format!("its value does not convert from {own} to {column}; declare another type for the column")
    })
}

fn converted(value: Value, column: DataType) -> Option<Value> {
    let text = match value {
        Value::Bool(flag) if column != DataType::Text => u8::from(flag).to_string(),
        Value::Bool(flag) => flag.to_string(),
        Value::Int64(number) => number.to_string(),
        Value::UInt64(number) => number.to_string(),
        Value::Float64(number) => number.to_string(),
        Value::Text(text) => text,
        Value::Null | Value::Bytes(_) | Value::Timestamp(_) => return None,
    };
    match column {
        DataType::Bool => match text.as_str() {
            "0" | "false" => Some(Value::Bool(false)),
            "1" | "true" => Some(Value::Bool(true)),
            _ => None,
        },
        DataType::Int64 => text.parse().ok().map(Value::Int64),
        DataType::UInt64 => text.parse().ok().map(Value::UInt64),
        DataType::Float64 => text.parse().ok().map(Value::Float64),
        DataType::Text => Some(Value::Text(text)),
        DataType::Bytes => Some(Value::Bytes(text.into_bytes())),
        DataType::Timestamp => timestamp_us(&text).map(Value::Timestamp),
    }
}

/// Reads an RFC 3339 time since 1970. A time without an offset is in UTC, and a date alone is its midnight.
fn timestamp_us(text: &str) -> Option<i64> {
    const DATE_BYTES: usize = "2000-01-01".len();
    let since_epoch = |utc: &str| humantime::parse_rfc3339_weak(utc).ok()?.duration_since(UNIX_EPOCH).ok();
    let micros = |time: Duration| i64::try_from(time.as_micros()).ok();
    if text.len() == DATE_BYTES {
        return micros(since_epoch(&format!("{text}T00:00:00"))?);
    }
    // A zone's name may follow the offset, as in `+01:00[Europe/Berlin]`.
    let text = text.split_once('[').map_or(text, |(time, _)| time);
    let Some(sign) = text.rfind(['+', '-']).filter(|position| *position > DATE_BYTES) else {
        return micros(since_epoch(text)?);
    };
    let local_us = micros(since_epoch(&text[..sign])?)?;
    let offset_us = micros(since_epoch(&format!("1970-01-01T{}:00", &text[sign + 1..]))?)?;
    Some(if text[sign..].starts_with('+') { local_us - offset_us } else { local_us + offset_us })
}

#[cfg(all(test, feature = "full"))]
mod tests {
    use chrono::{DateTime, FixedOffset};
    use rand::rngs::StdRng;
    use rand::{Rng, SeedableRng};

    use super::*;

    #[test]
    fn times_are_read_as_chrono_writes_them_and_damaged_ones_never_panic() {
        let mut random = StdRng::seed_from_u64(1);
        for _ in 0..2_000 {
            let micros = random.random_range(100_000_000_000..200_000_000_000_000_000);
            let offset = FixedOffset::east_opt(random.random_range(-1_439..1_440) * 60).unwrap();
            let time = DateTime::from_timestamp_micros(micros).unwrap();
            let mut text = time.with_timezone(&offset).to_rfc3339();
            for form in [&text, &format!("{text}[Zone/A-B]"), &format!("{time:?}"), &time.naive_utc().to_string()] {
                assert_eq!(timestamp_us(form), Some(micros), "{form}");
            }
            let midnight_us = micros - micros % 86_400_000_000;
            assert_eq!(timestamp_us(&time.date_naive().to_string()), Some(midnight_us));

            text.insert(random.random_range(0..text.len()), 'é');
            assert_eq!(timestamp_us(&text), None, "{text}");
        }
    }
}
