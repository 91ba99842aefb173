//! Numeric functions: rounding (exact for exact types) and floating-point math. Formatting is in `number_format`.

use arrow::array::ArrayRef;
use arrow::datatypes::i256;

use crate::functions::definition::{Argument, Call, Definition, Outcome, Stop, some};
use crate::functions::kernel::Batch;
use crate::functions::returns;
use crate::numbers::{Numbers, Values};
use crate::types::Type;
use crate::value::{Decimal, Number, SCALE_MAX, Value};

/// Defines a function of one double. It returns `None` outside its domain.
macro_rules! of_double {
    ($name:literal, $usage:literal, $of:expr) => {
        Definition::new($name, $usage, (1, 1), returns::double, |call| unary(call, $of))
            .with_kernel(|batch| batch.map_doubles($of))
    };
}

/// Defines a function that keeps exact numbers exact. `$prepare` reads the other arguments, and returns the
/// calculations for a decimal and for a double.
macro_rules! of_number {
    ($name:literal, $usage:literal, $count:expr, $returns:expr, $prepare:expr) => {
        Definition::new($name, $usage, $count, $returns, |call| changed(call, $prepare(call)?))
            .with_kernel(|batch| all_changed(batch, $prepare(batch.constants).ok()?))
    };
}

pub(crate) static FUNCTIONS: &[Definition] = &[
    of_number!("abs", "abs(number)", (1, 1), same_number, abs),
    Definition::new("sign", "sign(number)", (1, 1), returns::int, sign),
    of_number!("ceil", "ceil(number)", (1, 1), whole_number, ceil),
    of_number!("ceiling", "ceiling(number)", (1, 1), whole_number, ceil),
    of_number!("floor", "floor(number)", (1, 1), whole_number, floor),
    of_number!("round", "round(number[, digits])", (1, 2), rounded_number, |call| rounding(call, false)),
    of_number!("truncate", "truncate(number, digits)", (2, 2), truncated_number, |call| rounding(call, true)),
    Definition::new("pow", "pow(number, exponent)", (2, 2), returns::double, |call| binary(call, f64::powf))
        .with_kernel(|batch| {
            let exponent = batch.constants.double(1).ok()?;
            batch.map_doubles(|base| Some(base.powf(exponent)))
        }),
    Definition::new("power", "power(number, exponent)", (2, 2), returns::double, |call| binary(call, f64::powf)),
    of_double!("sqrt", "sqrt(number)", |x| (x >= 0.0).then(|| x.sqrt())),
    of_double!("exp", "exp(number)", |x| Some(x.exp())),
    of_double!("ln", "ln(number)", natural),
    Definition::new("log", "log([base, ]number)", (1, 2), returns::double, log),
    of_double!("log2", "log2(number)", |x| Some(natural(x)? / std::f64::consts::LN_2)),
    of_double!("log10", "log10(number)", |x| (x > 0.0).then(|| x.log10())),
    of_double!("sin", "sin(angle)", |x| Some(x.sin())),
    of_double!("cos", "cos(angle)", |x| Some(x.cos())),
    of_double!("tan", "tan(angle)", |x| Some(x.tan())),
    of_double!("cot", "cot(angle)", |x| Some(1.0 / x.tan())),
    of_double!("asin", "asin(number)", |x| (x.abs() <= 1.0).then(|| x.asin())),
    of_double!("acos", "acos(number)", |x| (x.abs() <= 1.0).then(|| x.acos())),
    Definition::new("atan", "atan(number[, x])", (1, 2), returns::double, |call| match call.count() {
        1 => unary(call, |x| Some(x.atan())),
        _ => binary(call, f64::atan2),
    }),
    Definition::new("atan2", "atan2(y, x)", (2, 2), returns::double, |call| binary(call, f64::atan2)),
    of_double!("degrees", "degrees(angle)", |x| Some(x * (180.0 / std::f64::consts::PI))),
    of_double!("radians", "radians(angle)", |x| Some(x * (std::f64::consts::PI / 180.0))),
    Definition::new("pi", "pi()", (0, 0), returns::double, |_| Ok(Value::Double(std::f64::consts::PI))),
];

fn number_type(args: &[Argument]) -> Type {
    args.first().map_or(Type::Null, |arg| arg.data_type.number())
}

fn same_number(args: &[Argument]) -> Type {
    match number_type(args) {
        Type::Null => Type::Double,
        known => known,
    }
}

/// Builds an overflow error, such as `BIGINT value is out of range in 'abs(-9223372036854775808)'`.
fn out_of_range(call: &Call<'_>, type_name: &str) -> Stop {
    let args: Vec<_> = call.args.iter().map(|arg| arg.to_text().unwrap_or("NULL".into())).collect();
    Stop::OutOfRange(format!("{type_name} value is out of range in '{}({})'", call.name, args.join(",")))
}

/// Returns a numeric argument. Exact numbers stay exact, and strings become doubles.
fn number(call: &Call<'_>, at: usize) -> Result<Number, Stop> {
    match call.value(at)? {
        value if value.is_textual() => Ok(Number::Double(call.double(at)?)),
        _ => call.number(at),
    }
}

/// Converts an exact result to the declared return type.
pub(crate) fn exact(call: &Call<'_>, decimal: Decimal) -> Outcome {
    match call.returns {
        Type::Decimal(_, scale) => Ok(Value::Decimal(some(decimal.rescaled(scale))?)),
        Type::Double => Ok(Value::Double(decimal.to_f64())),
        Type::UInt => match decimal.rounded().to_i128().map(u64::try_from) {
            Some(Ok(number)) => Ok(Value::UInt(number)),
            _ => Err(out_of_range(call, "BIGINT UNSIGNED")),
        },
        _ => match decimal.rounded().to_i128().map(i64::try_from) {
            Some(Ok(number)) => Ok(Value::Int(number)),
            _ => Err(out_of_range(call, "BIGINT")),
        },
    }
}

/// A calculation for each kind of number.
struct Change<E, D> {
    of_decimal: E,
    of_double: D,
}

trait OfDecimal: Fn(Decimal) -> Decimal {}
impl<F: Fn(Decimal) -> Decimal> OfDecimal for F {}

trait OfDouble: Fn(f64) -> f64 {}
impl<F: Fn(f64) -> f64> OfDouble for F {}

fn changed(call: &Call<'_>, change: Change<impl OfDecimal, impl OfDouble>) -> Outcome {
    match number(call, 0)? {
        Number::Exact(decimal) => exact(call, (change.of_decimal)(decimal)),
        Number::Double(double) => Ok(Value::Double((change.of_double)(double))),
    }
}

fn all_changed(batch: &Batch<'_>, change: Change<impl OfDecimal, impl OfDouble>) -> Option<ArrayRef> {
    let returns = batch.constants.returns;
    let mut numbers = Numbers::of(batch.only(0)?)?;
    numbers.values = match &numbers.values {
        Values::Double(doubles) => Values::Double(doubles.iter().copied().map(change.of_double).collect()),
        exact => {
            let scale = if let Type::Decimal(_, scale) = returns { scale } else { 0 };
            Values::Exact(exact.map_exact(scale, change.of_decimal)?, scale)
        }
    };
    numbers.into_column(returns)
}

fn abs(_: &Call<'_>) -> Result<Change<impl OfDecimal + use<>, impl OfDouble + use<>>, Stop> {
    Ok(Change { of_decimal: Decimal::abs, of_double: f64::abs })
}

fn ceil(_: &Call<'_>) -> Result<Change<impl OfDecimal + use<>, impl OfDouble + use<>>, Stop> {
    Ok(Change { of_decimal: Decimal::ceil, of_double: f64::ceil })
}

fn floor(_: &Call<'_>) -> Result<Change<impl OfDecimal + use<>, impl OfDouble + use<>>, Stop> {
    Ok(Change { of_decimal: Decimal::floor, of_double: f64::floor })
}

fn sign(call: &Call<'_>) -> Outcome {
    let number = number(call, 0)?;
    Ok(Value::Int(match number {
        _ if number.is_zero() => 0,
        Number::Exact(decimal) => {
            if decimal.is_negative() {
                -1
            } else {
                1
            }
        }
        Number::Double(double) => {
            if double < 0.0 {
                -1
            } else {
                1
            }
        }
    }))
}

/// The return type of CEIL and FLOOR. A DECIMAL becomes BIGINT if its integer part always fits.
fn whole_number(args: &[Argument]) -> Type {
    const BIGINT_DIGITS: u8 = 18;
    match same_number(args) {
        number @ Type::Decimal(..) => match number.digits().0 {
            ..BIGINT_DIGITS => Type::Int,
            whole => Type::decimal(whole.saturating_add(1), 0),
        },
        other => other,
    }
}

fn rounded_number(args: &[Argument]) -> Type {
    rounded_type(args, 1)
}

fn truncated_number(args: &[Argument]) -> Type {
    rounded_type(args, 0)
}

/// The return type of ROUND and TRUNCATE. `carry` is the number of integer digits that rounding can add.
fn rounded_type(args: &[Argument], carry: u8) -> Type {
    let number @ Type::Decimal(..) = number_type(args) else { return same_number(args) };
    let (whole, scale) = number.digits();
    let digits = match args.get(1) {
        None => 0,
        Some(Argument { constant: None, .. }) => i64::from(scale),
        Some(constant) => constant.constant_int().unwrap_or(0),
    };
    let wanted = u8::try_from(digits.clamp(0, i64::from(SCALE_MAX))).unwrap_or(0);
    let carry = if wanted < scale { carry } else { 0 };
    Type::decimal(whole.saturating_add(carry), wanted)
}

fn rounding(call: &Call<'_>, cut: bool) -> Result<Change<impl OfDecimal + use<>, impl OfDouble + use<>>, Stop> {
    let digits = if call.count() > 1 { call.int(1)? } else { 0 };
    Ok(Change {
        of_decimal: move |decimal| rounded_decimal(decimal, digits, cut),
        of_double: move |double| rounded_double(double, digits, cut),
    })
}

/// Rounds to `digits` decimal places, or truncates if `cut` is set. Negative `digits` zero out integer digits.
#[inline]
pub(crate) fn rounded_decimal(decimal: Decimal, digits: i64, cut: bool) -> Decimal {
    if let Ok(digits) = u8::try_from(digits) {
        return match (digits < decimal.scale(), cut) {
            (false, _) => decimal,
            (true, true) => decimal.truncated(digits),
            (true, false) => decimal.rescaled(digits).unwrap_or(decimal),
        };
    }
    let Ok(zeros @ 1..=65) = u8::try_from(digits.saturating_neg()) else {
        return if digits > 0 { decimal } else { Decimal::ZERO };
    };
    // Shift the affected digits into the fraction, round or truncate, then shift back.
    let ten = i256::from_i128(10).wrapping_pow(zeros.into());
    let moved = Decimal::new(decimal.truncated(0).unscaled(), zeros);
    let whole = if cut { moved.truncated(0) } else { Decimal::new(moved.rounded(), 0) };
    Decimal::new(whole.unscaled().wrapping_mul(ten), 0)
}

/// Rounds or truncates to `digits` decimal places. Ties round to even, as in the C library.
#[inline]
pub(crate) fn rounded_double(value: f64, digits: i64, cut: bool) -> f64 {
    let to_integer = |scaled: f64| if cut { scaled.trunc() } else { scaled.round_ties_even() };
    let ten: f64 = match digits.unsigned_abs() {
        // These powers are exact.
        small @ ..=18 => 10_u64.pow(small as u32) as f64,
        large => format!("1e{}", large.min(400)).parse().unwrap_or(f64::INFINITY),
    };
    if digits < 0 {
        return if ten.is_infinite() { 0.0 } else { to_integer(value / ten) * ten };
    }
    let scaled = value * ten;
    if scaled.is_finite() { to_integer(scaled) / ten } else { value }
}

fn natural(x: f64) -> Option<f64> {
    (x > 0.0).then(|| x.ln())
}

/// Applies `of`. Returns NULL outside its domain, and an error if the result is not finite.
fn unary(call: &Call<'_>, of: fn(f64) -> Option<f64>) -> Outcome {
    finite(call, some(of(call.double(0)?))?)
}

fn binary(call: &Call<'_>, of: fn(f64, f64) -> f64) -> Outcome {
    finite(call, of(call.double(0)?, call.double(1)?))
}

fn finite(call: &Call<'_>, result: f64) -> Outcome {
    match result.is_finite() {
        true => Ok(Value::Double(result)),
        false => Err(out_of_range(call, "DOUBLE")),
    }
}

fn log(call: &Call<'_>) -> Outcome {
    if call.count() == 1 {
        return unary(call, natural);
    }
    let (base, x) = (call.double(0)?, call.double(1)?);
    let (over, under) = (some(natural(x))?, some(natural(base))?);
    if under == 0.0 { Err(Stop::Null) } else { finite(call, over / under) }
}
