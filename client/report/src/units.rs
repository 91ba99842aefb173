//! Numbers for people: about three significant digits, with a unit.

/// A number with thousands separators.
pub(crate) fn number(value: f64) -> String {
    let decimals = match value.abs() {
        size if size.fract() == 0.0 || size >= 99.95 => 0,
        size if size >= 9.995 => 1,
        size if size >= 0.1 => 2,
        size if size >= 0.001 => 3,
        _ => return "<0.001".into(),
    };
    let mut text = format!("{value:.decimals$}");
    let first_digit = usize::from(text.starts_with('-'));
    let mut end = text.find('.').unwrap_or(text.len());
    while end > first_digit + 3 {
        end -= 3;
        text.insert(end, ',');
    }
    text
}

pub(crate) fn seconds(value: f64) -> String {
    let (size, unit) = match value.abs() {
        0.0 => (1.0, "s"),
        ..1e-3 => (1e-6, "µs"),
        ..1.0 => (1e-3, "ms"),
        ..120.0 => (1.0, "s"),
        ..7200.0 => (60.0, "min"),
        _ => (3600.0, "h"),
    };
    format!("{} {unit}", number(value / size))
}

pub(crate) fn bytes(value: f64) -> String {
    let power = (value.max(1.0).log2() / 10.0).min(4.0) as usize;
    format!("{} {}", number(value.round() / 1024_f64.powi(power as i32)), ["bytes", "KiB", "MiB", "GiB", "TiB"][power])
}

pub(crate) fn percent(value: f64) -> String {
    if value == 0.0 || value >= 9.95 { format!("{value:.0}%") } else { format!("{value:.1}%") }
}

/// A count and a noun with a regular plural.
pub(crate) fn counted(count: u64, noun: &str) -> String {
    format!("{} {noun}{}", number(count as f64), if count == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_formatted_with_three_significant_digits() {
        let numbers = [0.0, 0.0004, 0.012, 1.5, 12.34, 999.6, -1234567.0].map(number);
        assert_eq!(numbers, ["0", "<0.001", "0.012", "1.50", "12.3", "1,000", "-1,234,567"]);
        let times = [0.0, 0.0001234, 0.04567, 90.0, 600.0, 86_400.0].map(seconds);
        assert_eq!(times, ["0 s", "123 µs", "45.7 ms", "90 s", "10 min", "24 h"]);
    }

    #[test]
    fn long_durations_keep_the_format_of_release_0_2() {
        let times = [152.4, -152.4, 3600.0, 7200.0, 9000.0].map(seconds);
        assert_eq!(times, ["2.54 min", "-2.54 min", "60 min", "2 h", "2.50 h"]);
    }
}
