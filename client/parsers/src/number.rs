//! Numbers as people write them: with a decimal point or comma, and with or without thousands separators.

use std::borrow::Cow;

use super::options::Decimal;

/// The characters that [`normalize`] removes or replaces in a number with a decimal point.
pub(super) const DECORATIONS: [char; 7] = [',', ' ', '\'', '’', '−', '\u{a0}', '\u{202f}'];

/// Converts a number to the syntax of [`str::parse`]. Returns `None` if the text is not a number, or looks more like an
/// identifier: `007`, `+49` or the hash `1234e56`.
pub(super) fn normalize(text: &str, decimal: Decimal) -> Option<Cow<'_, str>> {
    if is_digits(text) {
        return (text.len() == 1 || !text.starts_with('0')).then_some(Cow::Borrowed(text));
    }
    let (point, thousands) = if decimal == Decimal::Point { ('.', ',') } else { (',', '.') };
    let unsigned = text.strip_prefix(['-', '−']).unwrap_or(text);
    let (mantissa, exponent) = split(unsigned, *b"eE");
    let (whole, fraction) = split(mantissa, [point as u8]);
    if fraction.is_some_and(|fraction| !is_digits(fraction)) || (whole.len() > 1 && whole.starts_with('0')) {
        return None;
    }
    let is_ungrouped = is_digits(whole) || (whole.is_empty() && fraction.is_some() && point == '.');
    let is_valid = match exponent {
        Some(exponent) => {
            let digits = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
            let is_scientific = fraction.is_some() || whole.len() == 1 || digits.len() < exponent.len();
            is_ungrouped && is_digits(digits) && digits.len() <= 3 && is_scientific
        }
        None => is_ungrouped || is_grouped(whole, thousands, fraction.is_some()),
    };
    if !is_valid {
        return None;
    }
    if is_ungrouped && (fraction.is_none() || point == '.') && !text.starts_with('−') {
        return Some(Cow::Borrowed(text));
    }
    let plain = |c: char| match c {
        '−' => Some('-'),
        c if c == point => Some('.'),
        '0'..='9' | '-' | '+' | 'e' | 'E' => Some(c),
        _ => None,
    };
    Some(Cow::Owned(text.chars().filter_map(plain).collect()))
}

/// Splits at the first of some ASCII characters.
fn split<const N: usize>(text: &str, separators: [u8; N]) -> (&str, Option<&str>) {
    let at = text.bytes().position(|byte| separators.contains(&byte));
    at.map_or((text, None), |at| (&text[..at], Some(&text[at + 1..])))
}

pub(super) fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Whether the digits are in groups of three.
fn is_grouped(whole: &str, thousands: char, has_fraction: bool) -> bool {
    let Some(separator) = whole.chars().find(|c| !c.is_ascii_digit()) else { return false };
    let mut groups = whole.split(separator);
    let is_allowed = match separator {
        '\u{a0}' | '\u{202f}' | '\'' | '’' => true,
        // `100 200` can also be a list.
        ' ' => has_fraction || thousands == '.',
        '.' if !has_fraction && whole.parse::<std::net::Ipv4Addr>().is_ok() => false,
        other => other == thousands,
    };
    is_allowed
        && groups.next().is_some_and(|first| is_digits(first) && first.len() <= 3)
        && groups.all(|group| is_digits(group) && group.len() == 3)
}

/// Whether a normalized number has neither a fraction nor an exponent.
pub(super) fn is_integer(number: &str) -> bool {
    is_digits(number.strip_prefix('-').unwrap_or(number))
}

/// Whether a double preserves every significant digit of a normalized number.
pub(super) fn fits_double(number: &str) -> bool {
    fn significant(number: &str) -> String {
        let digits: String = split(number, *b"eE").0.chars().filter(char::is_ascii_digit).collect();
        digits.trim_matches('0').to_owned()
    }
    /// The length of the longest exact decimal expansion of a double.
    const DIGITS_MAX: usize = 767;
    if number.len() <= f64::DIGITS as usize && split(number, *b"eE").1.is_none() {
        return true;
    }
    let Some(double) = number.parse::<f64>().ok().filter(|double| double.is_finite()) else { return false };
    let digits = significant(number);
    // Programs print doubles either with the fewest digits or with a fixed precision, such as `%.17g`.
    digits == significant(&format!("{double:e}"))
        || (!is_integer(number)
            && (1..=DIGITS_MAX).contains(&digits.len())
            && digits == significant(&format!("{double:.*e}", digits.len() - 1)))
}

/// Whether a double preserves the integer part of a normalized number, and the leading digits of its fraction.
pub(super) fn loses_only_fraction(number: &str) -> bool {
    const EXACT_MAX: f64 = (1_u64 << f64::MANTISSA_DIGITS) as f64;
    number.parse::<f64>().is_ok_and(|double| double.is_normal() && double.abs() < EXACT_MAX)
}

/// The digits after the decimal point of a normalized number without an exponent.
pub(super) fn fraction(number: &str) -> Option<&str> {
    split(number, *b".").1.filter(|fraction| is_digits(fraction))
}

/// Whether the text is a number with a unit, a currency or accounting notation: `12 ms`, `$5`, `70%`, `(3)` or `3-`.
pub(super) fn is_decorated(text: &str) -> bool {
    const UNIT_CHARS_MAX: usize = 5;
    let unprefixed = text.trim_start_matches(['$', '€', '£', '¥', '(', '+', '-', ' ']);
    let bare = unprefixed.trim_end_matches(|c: char| !c.is_ascii_digit());
    bare.len() < text.len()
        && unprefixed[bare.len()..].chars().count() <= UNIT_CHARS_MAX
        && (normalize(bare, Decimal::Point).is_some() || normalize(bare, Decimal::Comma).is_some())
}
