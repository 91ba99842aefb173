//! PostgreSQL's notation for numbers with units and for lists.

use unum_proto::model::config::{parse_duration, parse_size};

/// Units in microseconds and in bytes, largest first.
const TIME_UNITS: [(&str, u64); 6] =
    [("d", 86_400_000_000), ("h", 3_600_000_000), ("min", 60_000_000), ("s", 1_000_000), ("ms", 1_000), ("us", 1)];
const MEMORY_UNITS: [(&str, u64); 5] = [("TB", 1 << 40), ("GB", 1 << 30), ("MB", 1 << 20), ("kB", 1 << 10), ("B", 1)];

fn micros(unit: &str) -> Option<u64> {
    TIME_UNITS.iter().find(|(name, _)| *name == unit).map(|(_, micros)| *micros)
}

/// The size of a `pg_settings.unit`, such as `ms` or `8kB`, in microseconds or bytes.
fn base(unit: &str) -> Option<u64> {
    micros(unit).or_else(|| parse_size(unit).or_else(|| parse_size(&format!("1{unit}")))?.try_into().ok())
}

/// A value in multiples of its setting's `unit`. Also accepts Unum's notation, such as `5m` and `64MiB`.
pub(super) fn number(value: &str, unit: Option<&str>, is_integer: bool) -> Option<f64> {
    let value = value.trim();
    let radix = match value.strip_prefix("0x") {
        Some(digits) => i64::from_str_radix(digits, 16).ok(),
        None => value.strip_prefix('0').and_then(|digits| i64::from_str_radix(digits, 8).ok()),
    };
    if let Some(number) = radix.filter(|_| is_integer).map(|number| number as f64).or_else(|| value.parse().ok()) {
        return Some(number).filter(|number| number.is_finite());
    }
    let unit = unit?;
    let amount = match micros(unit) {
        Some(_) => {
            let (digits, suffix) = value.split_at(value.find(|c: char| c.is_ascii_alphabetic())?);
            let native = digits.trim().parse::<f64>().ok().zip(micros(suffix));
            native.map(|(number, factor)| number * factor as f64).or_else(|| Some(parse_duration(value)? as f64))?
        }
        None => parse_size(value)? as f64,
    };
    Some(amount / base(unit)? as f64)
}

/// An integer as `SHOW` prints it: in the largest unit that divides it.
pub(super) fn shown(number: i64, unit: Option<&str>) -> String {
    let in_units = unit.filter(|_| number > 0).and_then(|unit| {
        let amount = u128::from(number.unsigned_abs()) * u128::from(base(unit)?);
        let units = if micros(unit).is_some() { &TIME_UNITS[..] } else { &MEMORY_UNITS[..] };
        let (name, factor) = units.iter().find(|(_, factor)| amount.is_multiple_of(u128::from(*factor)))?;
        Some(format!("{}{name}", amount / u128::from(*factor)))
    });
    in_units.unwrap_or_else(|| number.to_string())
}

/// Splits a list of files such as `"my library", auto_explain` into unquoted elements.
pub(super) fn elements(list: &str) -> Vec<String> {
    split(list, false)
}

/// Splits a list of SQL names such as `"$user", Public`. A name without quotes is in lowercase.
pub(super) fn names(list: &str) -> Vec<String> {
    split(list, true)
}

fn split(list: &str, folds: bool) -> Vec<String> {
    let mut elements = vec![String::new()];
    let mut is_quoted = false;
    let mut chars = list.chars().peekable();
    while let Some(c) = chars.next() {
        let Some(last) = elements.last_mut() else { break };
        match c {
            '"' if is_quoted && chars.next_if_eq(&'"').is_some() => last.push('"'),
            '"' => is_quoted = !is_quoted,
            ',' if !is_quoted => elements.push(String::new()),
            c if c.is_whitespace() && !is_quoted => {}
            c if folds && !is_quoted => last.push(c.to_ascii_lowercase()),
            c => last.push(c),
        }
    }
    elements.retain(|element| !element.is_empty());
    elements
}

/// A list of library or directory names as `SHOW` prints it.
pub(super) fn shown_list(elements: &[String]) -> String {
    let shown = |name: &String| {
        let is_plain = name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'));
        match is_plain && !name.starts_with(|c: char| c.is_ascii_digit()) {
            true => name.clone(),
            false => format!("\"{}\"", name.replace('"', "\"\"")),
        }
    };
    elements.iter().map(shown).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_split_into_unquoted_elements() {
        for (list, expected) in [
            ("pg_stat_statements, auto_explain", &["pg_stat_statements", "auto_explain"][..]),
            (r#""$user", public"#, &["$user", "public"]),
            (r#""a, ""b""" ,c"#, &[r#"a, "b""#, "c"]),
            (r#""""#, &[]),
            ("", &[]),
        ] {
            assert_eq!(elements(list), expected, "{list}");
        }
        assert_eq!(names(r#"Sales, "Sales", Öl"#), ["sales", "Sales", "Öl"]);
    }

    #[test]
    fn setting_values_formatted_with_units_parse_back_to_the_same_number() {
        let mut seed = 1_u64;
        for unit in [None, Some("ms"), Some("s"), Some("min"), Some("B"), Some("kB"), Some("8kB"), Some("MB")] {
            for _ in 0..500 {
                seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                let value = (seed >> 54) as i64 * [1, 60, 1000, 1024, 86_400, 1 << 20][(seed >> 33) as usize % 6];
                assert_eq!(number(&shown(value, unit), unit, true), Some(value as f64), "{value} {unit:?}");
            }
        }
    }

    #[test]
    fn malformed_numbers_are_left_to_the_server() {
        for value in ["", "0x", "inf", "NaN", "ms", "5 parsecs", "1.2.3s", "é5s", "5é"] {
            assert_eq!([Some("ms"), Some("kB"), None].map(|unit| number(value, unit, true)), [None; 3], "{value}");
        }
    }
}
