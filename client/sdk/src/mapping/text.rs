//! Formats values as MySQL displays them.

use std::time::{Duration, UNIX_EPOCH};

use unum_proto::model::ValueRef;

const SECONDS_PER_DAY: i64 = 86_400;

/// The Gregorian calendar repeats every 400 years.
const DAYS_PER_CYCLE: i64 = 146_097;

/// Timestamps have a space and six fractional digits, and whole doubles no fraction. Returns `None` for NULL.
pub(crate) fn shown(value: ValueRef<'_>) -> Option<String> {
    Some(match value {
        ValueRef::Null => return None,
        ValueRef::Bool(value) => value.to_string(),
        ValueRef::Int64(value) => value.to_string(),
        ValueRef::UInt64(value) => value.to_string(),
        ValueRef::Float64(value) => double(value),
        ValueRef::Text(value) => value.to_owned(),
        ValueRef::Bytes(value) => value.iter().map(|byte| format!("{byte:02x}")).collect(),
        ValueRef::Timestamp(micros) => time(micros.div_euclid(1_000_000), micros.rem_euclid(1_000_000), 6)?,
    })
}

/// Formats seconds since 1970 and their microseconds as chrono does, which `unum-node` does not depend on.
pub(crate) fn time(seconds: i64, micros: i64, digits: usize) -> Option<String> {
    // humantime formats only the years from 1970 to 9999.
    let cycle_seconds = DAYS_PER_CYCLE * SECONDS_PER_DAY;
    let in_cycle = Duration::from_micros((seconds.rem_euclid(cycle_seconds) * 1_000_000 + micros).unsigned_abs());
    let mut text = humantime::format_rfc3339_micros(UNIX_EPOCH + in_cycle).to_string();
    text.truncate("1970-01-01T00:00:00".len() + if digits > 0 { 1 + digits } else { 0 });
    text.replace_range("1970-01-01".len().."1970-01-01T".len(), " ");
    let cycles = seconds.div_euclid(cycle_seconds);
    if cycles == 0 {
        return Some(text);
    }
    let (year, rest) = text.split_once('-')?;
    match year.parse::<i64>().ok()? + 400 * cycles {
        year @ 0..=9999 => Some(format!("{year:04}-{rest}")),
        year @ -262_143..=262_142 => Some(format!("{year:+05}-{rest}")),
        _ => None,
    }
}

/// Formats a double with the fewest digits that round-trip, using an exponent from 10^15 upward and below 10^-15.
fn double(value: f64) -> String {
    let is_plain = value == 0.0 || (1e-15..1e15).contains(&value.abs());
    if is_plain { format!("{value}") } else { format!("{value:e}") }
}

#[cfg(test)]
mod tests {
    use rand::rngs::SmallRng;
    use rand::{Rng, SeedableRng};

    use super::*;

    #[test]
    fn timestamps_are_formatted_as_by_chrono() {
        let mut random = SmallRng::seed_from_u64(127);
        for _ in 0..20_000 {
            let micros = random.random::<i64>() >> random.random_range(0..20_u32);
            let expected = chrono::DateTime::from_timestamp_micros(micros);
            let expected = expected.map(|time| time.format("%Y-%m-%d %H:%M:%S%.6f").to_string());
            assert_eq!(shown(ValueRef::Timestamp(micros)), expected);
        }
    }
}
