//! MySQL-compatible text formatting of values, shared by the catalog and the SQL layer.

use std::io::Write;
use std::ops::Range;

use chrono::{DateTime, Datelike, NaiveDate, NaiveDateTime, Timelike};

/// The magnitudes at which MySQL formats a double as Rust does.
const WITHOUT_EXPONENT: Range<f64> = 1e-15..1e15;

/// Formats bytes as lowercase hexadecimal.
pub fn hex(bytes: impl AsRef<[u8]>) -> String {
    hex_digits(bytes.as_ref()).map(char::from).collect()
}

/// Appends [`hex`].
pub fn put_hex(out: &mut Vec<u8>, bytes: &[u8]) {
    out.extend(hex_digits(bytes));
}

fn hex_digits(bytes: &[u8]) -> impl Iterator<Item = u8> {
    bytes.iter().flat_map(|&byte| [byte >> 4, byte & 15].map(|four| b"0123456789abcdef"[usize::from(four)]))
}

/// Formats a double like MySQL: the shortest digits that round-trip. Uses an exponent for magnitudes below 10^-15 and
/// for integers of 10^15 or more.
pub fn double_text(value: f64) -> String {
    const POINT_MAX: i32 = 15;
    // The common case, which avoids formatting twice.
    if WITHOUT_EXPONENT.contains(&value.abs()) {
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

/// Appends [`double_text`].
#[inline]
pub fn put_double(out: &mut Vec<u8>, value: f64) {
    const MILLION: u64 = 1_000_000;
    let magnitude = value.abs();
    // No two decimals of at most 15 digits round to the same double, so one that round-trips is the shortest.
    let millionths = (magnitude * MILLION as f64 + 0.5) as u64;
    let (whole, fraction) = if magnitude < 1e9 && millionths as f64 / MILLION as f64 == magnitude {
        (millionths / MILLION, millionths % MILLION)
    } else if magnitude < 1e15 && magnitude as u64 as f64 == magnitude {
        (magnitude as u64, 0)
    } else {
        return put_long_double(out, value);
    };
    if value < 0.0 {
        out.push(b'-');
    }
    put_unsigned(out, whole);
    if fraction > 0 {
        out.push(b'.');
        let digits = eight_digits(100 * fraction as u32);
        put_digits(out, digits, 8 - digits.leading_zeros() / 8);
    }
}

/// Uses the standard formatter. Faster ones such as Ryu choose another last digit when two are equally close.
fn put_long_double(out: &mut Vec<u8>, value: f64) {
    match WITHOUT_EXPONENT.contains(&value.abs()) {
        true => write!(out, "{value}").expect("a Vec accepts every write"),
        false => out.extend_from_slice(double_text(value).as_bytes()),
    }
}

/// Appends `unscaled` divided by 10 to the power of `scale`, with `scale` fractional digits.
pub fn put_decimal(out: &mut Vec<u8>, unscaled: i64, scale: u8) {
    let (magnitude, scale) = (unscaled.unsigned_abs(), usize::from(scale));
    if unscaled < 0 {
        out.push(b'-');
    }
    let digits = magnitude.checked_ilog10().map_or(1, |log| log as usize + 1);
    out.resize(out.len() + (scale + 1).saturating_sub(digits), b'0');
    put_unsigned(out, magnitude);
    if scale > 0 {
        out.insert(out.len() - scale, b'.');
    }
}

/// Appends an integer in decimal.
#[inline]
pub fn put_signed(out: &mut Vec<u8>, value: i64) {
    if value < 0 {
        out.push(b'-');
    }
    put_unsigned(out, value.unsigned_abs());
}

/// Appends an integer in decimal.
#[inline]
pub fn put_unsigned(out: &mut Vec<u8>, value: u64) {
    const GROUP: u64 = 100_000_000;
    let (high, digits) = (value / GROUP, eight_digits((value % GROUP) as u32));
    if high > 0 {
        put_unsigned(out, high);
        return put_digits(out, digits, 8);
    }
    let leading_zeros = (digits.trailing_zeros() / 8).min(7);
    put_digits(out, digits >> (8 * leading_zeros), 8 - leading_zeros);
}

/// The decimal digits of a number below 10^8, one per byte, with the first digit in the lowest byte.
#[inline]
fn eight_digits(number: u32) -> u64 {
    // Each step divides all lanes at once, by multiplying with the reciprocal of 100 or 10.
    let fours = u64::from(number / 10_000) | u64::from(number % 10_000) << 32;
    let hundreds = ((fours * 10_486) >> 20) & 0x0000_007f_0000_007f;
    let twos = hundreds | (fours - 100 * hundreds) << 16;
    let tens = ((twos * 103) >> 10) & 0x000f_000f_000f_000f;
    tens | (twos - 10 * tens) << 8
}

#[inline]
fn ascii(digits: u64) -> [u8; 8] {
    (digits | u64::from_le_bytes([b'0'; 8])).to_le_bytes()
}

/// Appends the first `count` of [`eight_digits`].
#[inline]
fn put_digits(out: &mut Vec<u8>, digits: u64, count: u32) {
    let end = out.len() + count as usize;
    // A copy of constant size is one store instead of a call.
    out.extend_from_slice(&ascii(digits));
    out.truncate(end);
}

/// A date as `2024-02-29`.
pub fn date_text(date: NaiveDate) -> String {
    temporal_text(|out| put_date(out, date))
}

/// Formats a time like `2024-02-29 23:59:59.5`, with `digits` fractional digits (at most 6).
pub fn datetime_text(time: NaiveDateTime, digits: u8) -> String {
    temporal_text(|out| put_datetime(out, time, digits))
}

fn temporal_text(put: impl FnOnce(&mut Vec<u8>)) -> String {
    let mut text = Vec::with_capacity("2024-02-29 23:59:59.12345678".len());
    put(&mut text);
    String::from_utf8(text).expect("dates and times are ASCII")
}

/// Appends [`datetime_text`].
pub fn put_datetime(out: &mut Vec<u8>, time: NaiveDateTime, digits: u8) {
    put_date(out, time.date());
    let [_, _, h1, h2, m1, m2, s1, s2] =
        ascii(eight_digits(10_000 * time.hour() + 100 * time.minute() + time.second()));
    out.extend_from_slice(&[b' ', h1, h2, b':', m1, m2, b':', s1, s2]);
    if digits > 0 {
        out.push(b'.');
        put_digits(out, eight_digits(time.nanosecond() % 1_000_000_000 / 10), digits.min(6).into());
    }
}

/// Appends [`date_text`]. Writes the digits directly, because chrono parses its format string for each value.
pub fn put_date(out: &mut Vec<u8>, date: NaiveDate) {
    let Ok(year @ 0..=9999) = u32::try_from(date.year()) else {
        // Years outside 0 to 9999 need a sign in ISO 8601.
        return out.extend_from_slice(date.format("%Y-%m-%d").to_string().as_bytes());
    };
    let [y1, y2, y3, y4, m1, m2, d1, d2] = ascii(eight_digits(10_000 * year + 100 * date.month() + date.day()));
    out.extend_from_slice(&[y1, y2, y3, y4, b'-', m1, m2, b'-', d1, d2]);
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

    fn written<T>(put: fn(&mut Vec<u8>, T), value: T) -> String {
        let mut out = Vec::new();
        put(&mut out, value);
        String::from_utf8(out).unwrap()
    }

    /// Every group of four digits, the neighbors of each power of ten, and scattered numbers of every length.
    fn numbers() -> impl Iterator<Item = u64> {
        let powers = (0..20).flat_map(|exponent| 10_u64.pow(exponent) - 1..=10_u64.pow(exponent) + 1);
        let scattered = (0..10_000_u64).map(|n| n.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (n % 64));
        (0..10_000).map(|group| group * 10_001).chain(powers).chain(scattered).chain([1 << 63, u64::MAX])
    }

    #[test]
    fn integers_are_formatted_like_the_standard_library() {
        for number in numbers() {
            assert_eq!(written(put_unsigned, number), number.to_string());
            assert_eq!(written(put_signed, number.cast_signed()), number.cast_signed().to_string());
        }
    }

    #[test]
    fn short_decimals_and_their_neighbors_keep_their_shortest_digits() {
        let decimals = numbers().flat_map(|number| [1.0, -1e2, 1e6, 1e7].map(|divisor| number as f64 / divisor));
        for decimal in decimals.chain([f64::NAN, f64::INFINITY, f64::MIN]) {
            for double in [decimal.next_down(), decimal, decimal.next_up()] {
                assert_eq!(written(put_double, double), double_text(double));
            }
        }
    }

    #[test]
    fn decimals_keep_their_scale_and_have_a_leading_digit() {
        for (unscaled, scale, text) in [
            (0, 0, "0"),
            (0, 2, "0.00"),
            (-5, 3, "-0.005"),
            (100, 2, "1.00"),
            (99, 2, "0.99"),
            (i64::MIN, 4, "-922337203685477.5808"),
            (i64::MAX, 21, "0.009223372036854775807"),
        ] {
            let mut out = b"x".to_vec();
            put_decimal(&mut out, unscaled, scale);
            assert_eq!(out[1..], *text.as_bytes(), "{text}");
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
