//! Formats values as MySQL displays them.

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
        ValueRef::Timestamp(micros) => {
            format!("{}.{:06}", time(micros.div_euclid(1_000_000))?, micros.rem_euclid(1_000_000))
        }
    })
}

/// Formats seconds since 1970 as chrono does, which `unum-node` does not depend on.
pub(crate) fn time(seconds: i64) -> Option<String> {
    // humantime formats only the years from 1970 to 9999.
    let cycle_seconds = DAYS_PER_CYCLE * SECONDS_PER_DAY;
    let in_cycle = std::time::Duration::from_secs(seconds.rem_euclid(cycle_seconds).unsigned_abs());
    let text = humantime::format_rfc3339_seconds(std::time::UNIX_EPOCH + in_cycle).to_string().replace('T', " ");
    let (year, rest) = text.trim_end_matches('Z').split_once('-')?;
    match year.parse::<i64>().ok()? + 400 * seconds.div_euclid(cycle_seconds) {
        year @ 0..=9999 => Some(format!("{year:04}-{rest}")),
        year @ -262_143..=262_142 => Some(format!("{year:+05}-{rest}")),
        _ => None,
    }
}

/// Formats a double with the fewest digits that round-trip, using an exponent from 10^15 upward and below 10^-15.
fn double(value: f64) -> String {
    const POINT_MAX: i32 = 15;
    let scientific = format!("{value:e}");
    match scientific.split_once('e').and_then(|(_, exponent)| exponent.parse::<i32>().ok()) {
        Some(exponent) if !(-POINT_MAX..POINT_MAX).contains(&exponent) => scientific,
        _ => format!("{value}"),
    }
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
