//! MySQL-compatible text formatting of values, shared by the catalog and the SQL layer.

use chrono::{DateTime, Datelike, NaiveDate, NaiveDateTime, Timelike};

/// Formats bytes as lowercase hexadecimal.
pub fn hex(bytes: impl AsRef<[u8]>) -> String {
    let digit = |four: u8| char::from(b"0123456789abcdef"[usize::from(four & 15)]);
    bytes.as_ref().iter().flat_map(|byte| [digit(byte >> 4), digit(*byte)]).collect()
}

/// Formats a double like MySQL: the shortest digits that round-trip. Uses an exponent for magnitudes below 10^-15 and
/// for integers of 10^15 or more.
pub fn double_text(value: f64) -> String {
    const POINT_MAX: i32 = 15;
    // The common case, which avoids formatting twice.
    if (1e-15..1e15).contains(&value.abs()) {
        return value.to_string();
    }
    if value == 0.0 {
        return "0".into();
    }
    let scientific = format!("{value:e}");
    let Some((digits, exponent)) = scientific.split_once('e') else { return scientific };
    let exponent: i32 = exponent.parse().unwrap_or(0);
    // A value with a fractional part stays in fixed notation, however large.
    let after_first = digits.split_once('.').map_or(0, |(_, after)| after.len());
    let has_fraction = exponent >= POINT_MAX && usize::try_from(exponent).is_ok_and(|exponent| after_first > exponent);
    match (-POINT_MAX..POINT_MAX).contains(&exponent) || has_fraction {
        true => format!("{value}"),
        false => format!("{digits}e{exponent}"),
    }
}

/// Microseconds since 1970-01-01T00:00:00Z as MySQL shows a TIMESTAMP(6), in UTC.
pub fn timestamp_text(us: i64) -> String {
    let time = DateTime::from_timestamp_micros(us).unwrap_or(if us < 0 {
        DateTime::<chrono::Utc>::MIN_UTC
    } else {
        DateTime::<chrono::Utc>::MAX_UTC
    });
    datetime_text(time.naive_utc(), 6)
}

/// A date as `2024-02-29`.
pub fn date_text(date: NaiveDate) -> String {
    let mut text = String::with_capacity(DATETIME_CHARS);
    put_date(&mut text, date);
    text
}

/// Formats a time like `2024-02-29 23:59:59.5`, with `digits` fractional digits (at most 6).
pub fn datetime_text(time: NaiveDateTime, digits: u8) -> String {
    let mut text = String::with_capacity(DATETIME_CHARS);
    put_date(&mut text, time.date());
    for (before, number) in [(' ', time.hour()), (':', time.minute()), (':', time.second())] {
        text.push(before);
        put_digits(&mut text, number, 2);
    }
    if digits > 0 {
        text.push('.');
        let digits = u32::from(digits.min(6));
        put_digits(&mut text, time.nanosecond() / 1_000 % 1_000_000 / 10_u32.pow(6 - digits), digits);
    }
    text
}

const DATETIME_CHARS: usize = "2024-02-29 23:59:59.123456".len();

/// Writes the digits directly: chrono parses its format string for each value, which slows large results.
fn put_date(text: &mut String, date: NaiveDate) {
    match u32::try_from(date.year()) {
        Ok(year @ 0..=9999) => put_digits(text, year, 4),
        // Other years need a sign in ISO 8601.
        _ => text.push_str(&date.format("%Y").to_string()),
    }
    for part in [date.month(), date.day()] {
        text.push('-');
        put_digits(text, part, 2);
    }
}

fn put_digits(text: &mut String, number: u32, digits: u32) {
    let digit = |place: u32| char::from_digit(number / 10_u32.pow(place) % 10, 10).unwrap_or('0');
    text.extend((0..digits).rev().map(digit));
}

/// The inverse of [`timestamp_text`]; the fraction may be missing.
pub fn parse_timestamp(text: &str) -> Option<i64> {
    let parsed = chrono::NaiveDateTime::parse_from_str(text, "%Y-%m-%d %H:%M:%S%.f");
    parsed.ok().map(|time| time.and_utc().timestamp_micros())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected strings are those of MariaDB and MySQL.
    #[test]
    fn doubles_are_formatted_like_mysql() {
        for (double, text) in [
            (1e14, "100000000000000"),
            (1e15, "1e15"),
            (1_000_000_000_000_003.5, "1000000000000003.5"),
            (-1_234_567_890_123_456.7, "-1234567890123456.8"),
            (1_234_567_890_123_456.0, "1.234567890123456e15"),
            (12_345_678_901_234_567.0, "1.2345678901234568e16"),
            (1e-15, "0.000000000000001"),
            (-0.0, "0"),
        ] {
            assert_eq!(double_text(double), text);
        }
    }

    #[test]
    fn timestamps_are_formatted_like_chrono() {
        assert_eq!(timestamp_text(1_709_294_400_000_000), "2024-03-01 12:00:00.000000");
        assert_eq!(timestamp_text(-1), "1969-12-31 23:59:59.999999");
        // Compare with chrono's slower formatter.
        let times = [
            0,
            -62_135_596_800_000_001,
            i64::MAX / 7,
            253_402_300_799_999_999,
            253_402_300_800_000_000,
            951_782_400_123_450,
        ];
        for us in times {
            let time = DateTime::from_timestamp_micros(us).unwrap();
            assert_eq!(timestamp_text(us), time.format("%Y-%m-%d %H:%M:%S%.6f").to_string());
            assert_eq!(date_text(time.date_naive()), time.format("%Y-%m-%d").to_string());
            assert_eq!(datetime_text(time.naive_utc(), 3), time.format("%Y-%m-%d %H:%M:%S%.3f").to_string());
            assert_eq!(datetime_text(time.naive_utc(), 0), time.format("%Y-%m-%d %H:%M:%S").to_string());
        }
    }
}
