//! Exact decimals matching MySQL's DECIMAL: precision up to 65, scale up to 30.

use std::cmp::Ordering;
use std::fmt;

use arrow::datatypes::i256;

/// Maximum precision of a DECIMAL.
pub(crate) const DIGITS_MAX: u8 = 65;
/// Maximum scale of a DECIMAL.
pub(crate) const SCALE_MAX: u8 = 30;
/// The digits that division adds to the dividend's scale (`div_precision_increment`).
pub(crate) const DIVISION_DIGITS: u8 = 4;

/// Digits per word in MySQL's decimal representation. Quotients are computed to a word boundary.
const WORD_DIGITS: u8 = 9;

/// Maximum number of hidden fractional digits in a quotient, limited by Arrow's widest decimal.
pub(crate) const HIDDEN_MAX: u8 = 10;

/// An exact decimal.
#[derive(Debug, Clone, Copy)]
pub struct Decimal {
    unscaled: i256,
    scale: u8,
}

/// The powers of 10 that fit in an `i256`.
static POWERS: [i256; 77] = {
    let mut powers = [i256::ONE; 77];
    let mut exponent = 1;
    while exponent < powers.len() {
        powers[exponent] = powers[exponent - 1].wrapping_mul(i256::from_i128(10));
        exponent += 1;
    }
    powers
};

/// 10 to the power of `exponent`. The result must fit in an `i256`.
#[inline]
fn power(exponent: u8) -> i256 {
    POWERS.get(usize::from(exponent)).copied().unwrap_or_else(|| POWERS[1].wrapping_pow(exponent.into()))
}

/// The value, if it fits in 64 bits.
#[inline]
fn short(value: i256) -> Option<i64> {
    i64::try_from(value.to_i128()?).ok()
}

/// The truncated quotient and the remainder. Nearly all operands fit a much faster 64-bit division.
#[inline(always)]
fn div_rem(over: i256, under: i256) -> (i256, i256) {
    match (short(over), short(under)) {
        (Some(over), Some(under @ 1..)) => (i256::from(over / under), i256::from(over % under)),
        _ => {
            let quotient = over.wrapping_div(under);
            (quotient, over.wrapping_sub(quotient.wrapping_mul(under)))
        }
    }
}

impl Decimal {
    /// 0.
    pub const ZERO: Self = Self { unscaled: i256::ZERO, scale: 0 };

    /// `unscaled` divided by 10 to the power of `scale`.
    pub const fn new(unscaled: i256, scale: u8) -> Self {
        Self { unscaled, scale }
    }

    /// Like [`Self::new`], for digits that fit in 128 bits.
    pub const fn narrow(unscaled: i128, scale: u8) -> Self {
        Self { unscaled: i256::from_i128(unscaled), scale }
    }

    /// The digits without the point.
    pub const fn unscaled(self) -> i256 {
        self.unscaled
    }

    /// The number of fractional digits.
    pub const fn scale(self) -> u8 {
        self.scale
    }

    /// Rounds to the maximum internal scale. Returns `None` if the result exceeds the maximum internal precision.
    fn bounded(self) -> Option<Self> {
        const SCALE: u8 = SCALE_MAX + HIDDEN_MAX;
        let fits = if self.scale > SCALE { self.rescaled(SCALE)? } else { self };
        (fits.digits() <= DIGITS_MAX + HIDDEN_MAX).then_some(fits)
    }

    /// The number of digits, excluding leading zeros.
    pub fn digits(self) -> u8 {
        let exponent = match short(self.unscaled) {
            Some(short) => short.unsigned_abs().checked_ilog10(),
            None => self.unscaled.checked_abs().unwrap_or(i256::MAX).checked_ilog10(),
        };
        exponent.map_or(1, |exponent| exponent as u8 + 1)
    }

    /// Parses a number with an optional exponent. Returns `None` if it is invalid or too long.
    pub fn parse(text: &str) -> Option<Self> {
        let (mantissa, exponent) = match text.split_once(['e', 'E']) {
            Some((mantissa, exponent)) => (mantissa, exponent.parse::<i32>().ok()?),
            None => (text, 0),
        };
        let (negative, mantissa) = match mantissa.strip_prefix('-') {
            Some(rest) => (true, rest),
            None => (false, mantissa.strip_prefix('+').unwrap_or(mantissa)),
        };
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        if whole.is_empty() && fraction.is_empty() {
            return None;
        }
        let mut unscaled = i256::ZERO;
        let mut digits = 0_u32;
        for byte in whole.bytes().chain(fraction.bytes()) {
            if !byte.is_ascii_digit() {
                return None;
            }
            if digits > 0 || byte != b'0' {
                digits += 1;
            }
            if digits > 76 {
                return None;
            }
            unscaled =
                unscaled.wrapping_mul(i256::from_i128(10)).wrapping_add(i256::from_i128(i128::from(byte - b'0')));
        }
        if negative {
            unscaled = unscaled.wrapping_neg();
        }
        if unscaled == i256::ZERO {
            let scale = i32::try_from(fraction.len()).ok()?.saturating_sub(exponent);
            return Some(Self { unscaled, scale: u8::try_from(scale.clamp(0, i32::from(SCALE_MAX))).ok()? });
        }
        let scale = i32::try_from(fraction.len()).ok()?.checked_sub(exponent)?;
        match scale {
            ..0 => {
                let shift = u8::try_from(-scale).ok().filter(|shift| *shift <= DIGITS_MAX)?;
                Self { unscaled: unscaled.checked_mul(power(shift))?, scale: 0 }.bounded()
            }
            0..=76 => Self { unscaled, scale: u8::try_from(scale).ok()? }.bounded(),
            _ => None,
        }
    }

    /// Converts a double using its shortest decimal representation.
    pub fn from_f64(value: f64) -> Option<Self> {
        value.is_finite().then(|| Self::parse(&format!("{value:e}"))).flatten().or_else(|| {
            // Values too small for the maximum scale round to zero.
            (value.is_finite() && value.abs() < 1.0).then_some(Self::ZERO)
        })
    }

    /// The nearest double.
    #[inline]
    pub fn to_f64(self) -> f64 {
        const EXACT_MAX: u64 = 1 << f64::MANTISSA_DIGITS;
        match (short(self.unscaled), short(power(self.scale))) {
            (Some(whole), Some(1)) => whole as f64,
            // Both operands are exact doubles, so the quotient is correctly rounded.
            (Some(over), Some(under)) if over.unsigned_abs() <= EXACT_MAX => over as f64 / under as f64,
            _ => self.to_string().parse().unwrap_or(f64::NAN),
        }
    }

    /// Changes the scale, rounding ties away from zero. Returns `None` on overflow.
    #[inline(always)]
    pub fn rescaled(self, scale: u8) -> Option<Self> {
        match scale.cmp(&self.scale) {
            Ordering::Equal => Some(self),
            Ordering::Greater => Some(Self { unscaled: self.unscaled.checked_mul(power(scale - self.scale))?, scale }),
            Ordering::Less => {
                let unscaled = divided(self.unscaled, power(self.scale - scale));
                Some(Self { unscaled, scale })
            }
        }
    }

    /// Truncates toward zero to at most `scale` fractional digits.
    #[inline]
    pub fn truncated(self, scale: u8) -> Self {
        if scale >= self.scale {
            return self;
        }
        let (unscaled, _) = div_rem(self.unscaled, power(self.scale - scale));
        Self { unscaled, scale }
    }

    /// Rounds to the nearest integer, with ties away from zero.
    pub fn rounded(self) -> i256 {
        self.rescaled(0).map_or(i256::ZERO, |whole| whole.unscaled)
    }

    /// Returns `-self`.
    pub fn negated(self) -> Self {
        Self { unscaled: self.unscaled.wrapping_neg(), scale: self.scale }
    }

    /// The absolute value.
    pub fn abs(self) -> Self {
        if self.is_negative() { self.negated() } else { self }
    }

    /// Whether it is less than 0.
    pub fn is_negative(self) -> bool {
        self.unscaled < i256::ZERO
    }

    /// Whether it is 0.
    pub fn is_zero(self) -> bool {
        self.unscaled == i256::ZERO
    }

    /// Rounds toward negative infinity.
    #[inline]
    pub fn floor(self) -> Self {
        let (whole, rest) = div_rem(self.unscaled, power(self.scale));
        let less = if rest.is_negative() { i256::ONE } else { i256::ZERO };
        Self { unscaled: whole.wrapping_sub(less), scale: 0 }
    }

    /// Rounds toward positive infinity.
    pub fn ceil(self) -> Self {
        self.negated().floor().negated()
    }

    fn aligned(self, other: Self) -> Option<(i256, i256, u8)> {
        let scale = self.scale.max(other.scale);
        Some((self.rescaled(scale)?.unscaled, other.rescaled(scale)?.unscaled, scale))
    }

    /// Returns the sum, or `None` on overflow.
    pub fn add(self, other: Self) -> Option<Self> {
        let (a, b, scale) = self.aligned(other)?;
        Self { unscaled: a.checked_add(b)?, scale }.bounded()
    }

    /// Returns the difference, or `None` on overflow.
    pub fn sub(self, other: Self) -> Option<Self> {
        self.add(other.negated())
    }

    /// Returns the product, or `None` on overflow.
    pub fn mul(self, other: Self) -> Option<Self> {
        let product = Self { unscaled: self.unscaled.checked_mul(other.unscaled)?, scale: self.scale + other.scale };
        product.bounded()
    }

    /// Divides, truncating to `scale` fractional digits. Returns `None` on division by zero or overflow.
    pub fn div(self, other: Self, scale: u8) -> Option<Self> {
        // (a / 10^x) / (b / 10^y) with z digits is a * 10^(y + z - x) / b.
        let shift = i32::from(other.scale) + i32::from(scale) - i32::from(self.scale);
        let (mut over, mut under) = (self.unscaled, other.unscaled);
        match u8::try_from(shift) {
            Ok(shift) => over = over.checked_mul(power(shift))?,
            Err(_) => under = under.checked_mul(power(u8::try_from(-shift).ok()?))?,
        }
        (under != i256::ZERO).then(|| Self { unscaled: div_rem(over, under).0, scale })?.bounded()
    }

    /// Integer division. Returns `None` on division by zero.
    pub fn div_integer(self, other: Self) -> Option<i256> {
        let (a, b, _) = self.aligned(other)?;
        (b != i256::ZERO).then(|| div_rem(a, b).0)
    }

    /// The remainder, with the sign of the dividend. Returns `None` on division by zero.
    pub fn rem(self, other: Self) -> Option<Self> {
        let (a, b, scale) = self.aligned(other)?;
        (b != i256::ZERO).then(|| Self { unscaled: div_rem(a, b).1, scale })
    }
}

/// The internal scale of a quotient, given the scales of the dividend (`over`) and divisor (`under`).
pub(crate) fn quotient_digits(over: u8, under: u8) -> u8 {
    let words = |digits: u8| digits.div_ceil(WORD_DIGITS) * WORD_DIGITS;
    let spare = words(over) - over + words(under) - under;
    words(words(over) + words(under) + DIVISION_DIGITS.saturating_sub(spare))
}

/// Divides, rounding ties away from zero.
#[inline]
fn divided(over: i256, under: i256) -> i256 {
    let (quotient, rest) = div_rem(over, under);
    // Doubling cannot overflow: `|rest| < |under| <= 2^255 / 2` for every decimal of 65 digits.
    let twice = rest.wrapping_abs().wrapping_add(rest.wrapping_abs());
    if twice < under.wrapping_abs() {
        return quotient;
    }
    match (over < i256::ZERO) == (under < i256::ZERO) {
        true => quotient.wrapping_add(i256::ONE),
        false => quotient.wrapping_sub(i256::ONE),
    }
}

impl From<i64> for Decimal {
    fn from(value: i64) -> Self {
        Self { unscaled: i256::from_i128(value.into()), scale: 0 }
    }
}

impl From<u64> for Decimal {
    fn from(value: u64) -> Self {
        Self { unscaled: i256::from_i128(value.into()), scale: 0 }
    }
}

impl PartialEq for Decimal {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Decimal {}

impl PartialOrd for Decimal {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Decimal {
    fn cmp(&self, other: &Self) -> Ordering {
        match self.aligned(*other) {
            Some((a, b, _)) => a.cmp(&b),
            // Aligning the scales overflowed, so compare as doubles.
            None => self.to_f64().total_cmp(&other.to_f64()),
        }
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Formatting an `i256` allocates a big integer.
        let digits = self.unscaled.to_i128().map_or_else(|| self.unscaled.to_string(), |narrow| narrow.to_string());
        let (sign, digits) = digits.strip_prefix('-').map_or(("", digits.as_str()), |rest| ("-", rest));
        let scale = usize::from(self.scale);
        match scale {
            0 => write!(f, "{sign}{digits}"),
            _ => {
                let digits = format!("{digits:0>width$}", width = scale + 1);
                let (whole, fraction) = digits.split_at(digits.len() - scale);
                write!(f, "{sign}{whole}.{fraction}")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected values come from MariaDB 10.11.
    #[test]
    fn decimals_are_exact_and_round_away_from_zero() {
        let decimal = |text: &str| Decimal::parse(text).expect(text);
        for (a, op, b, expected) in [
            ("1.005", '+', "2", "3.005"),
            ("0.1", '*', "0.2", "0.02"),
            ("5", '/', "2", "2.500000000"),
            ("1", '/', "3", "0.333333333"),
            ("2", '/', "3", "0.666666666"),
            ("-2", '/', "3", "-0.666666666"),
            ("1.00", '/', "3", "0.333333333"),
            ("7.5", '%', "2", "1.5"),
            ("-7.5", '%', "2", "-1.5"),
            ("99999999999999999999999999999999999", '*', "10", "999999999999999999999999999999999990"),
        ] {
            let (a, b) = (decimal(a), decimal(b));
            let result = match op {
                '+' => a.add(b),
                '*' => a.mul(b),
                '/' => a.div(b, 9),
                _ => a.rem(b),
            };
            assert_eq!(result.expect("no overflow").to_string(), expected);
        }
        for (text, scale, expected) in
            [("1.005", 2, "1.01"), ("2.5", 0, "3"), ("-2.5", 0, "-3"), ("1.4999", 0, "1"), ("12", 2, "12.00")]
        {
            assert_eq!(decimal(text).rescaled(scale).expect("no overflow").to_string(), expected);
        }
        assert_eq!(decimal("1e3").to_string(), "1000");
        assert_eq!(decimal("-.5").to_string(), "-0.5");
        assert_eq!(Decimal::parse("."), None);
        assert!(decimal("9".repeat(75).as_str()).add(decimal("1")).is_none());
    }
}
