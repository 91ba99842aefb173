//! Arithmetic on whole columns. It returns `None` on an overflow, so that the row-by-row path reports the operands.

use arrow::buffer::{BooleanBuffer, NullBuffer, ScalarBuffer};
use arrow::datatypes::ArrowNativeType;

use crate::numbers::{Numbers, Values, all, product};
use crate::operator::Binary;
use crate::operator::Binary::{Add, Divide, DivideWhole, Multiply, Remainder, Subtract};
use crate::types::Type;
use crate::warnings;

/// Applies `op`, whose result has `data_type`.
pub(super) fn apply(op: Binary, left: &Numbers, right: &Numbers, data_type: Type) -> Option<Numbers> {
    let values = match (data_type, &left.values, &right.values) {
        (Type::Double, a, b) => Values::Double(doubles(op, &a.doubles(), &b.doubles())?),
        (Type::Int | Type::UInt, Values::Int(a), Values::Int(b)) => {
            let values = integers(op, a, b)?;
            if data_type == Type::UInt && values.iter().fold(0, |bits, value| bits | value) < 0 {
                return None;
            }
            Values::Int(values)
        }
        (Type::Decimal(_, kept), a, b) => decimals(op, a, b, kept)?,
        _ => return None,
    };
    let mut nulls = NullBuffer::union(left.nulls.as_ref(), right.nulls.as_ref());
    if matches!(op, Divide | DivideWhole | Remainder) {
        let null_count = |nulls: &Option<NullBuffer>| nulls.as_ref().map_or(0, NullBuffer::null_count);
        let before = null_count(&nulls);
        nulls = NullBuffer::union(nulls.as_ref(), nonzero(&right.values).as_ref());
        if null_count(&nulls) > before {
            warnings::division_by_zero();
        }
    }
    Some(Numbers { values, nulls })
}

/// Marks the zeros as NULL, if there are any.
fn nonzero(values: &Values) -> Option<NullBuffer> {
    fn of<T: ArrowNativeType>(values: &[T]) -> Option<NullBuffer> {
        let zero = T::default();
        values.contains(&zero).then(|| BooleanBuffer::collect_bool(values.len(), |row| values[row] != zero).into())
    }
    match values {
        Values::Int(values) => of(values),
        Values::Exact(values, _) => of(values),
        Values::Double(values) => of(values),
    }
}

#[inline]
fn each<T: ArrowNativeType>(a: &[T], b: &[T], combine: impl Fn(T, T) -> Option<T>) -> Option<ScalarBuffer<T>> {
    all(a.iter().zip(b).map(|(a, b)| combine(*a, *b)))
}

/// Like [`each`], but skips the rows with a zero divisor, which become NULL.
#[inline]
fn divided<T: ArrowNativeType>(a: &[T], b: &[T], divide: impl Fn(T, T) -> Option<T>) -> Option<ScalarBuffer<T>> {
    each(a, b, |a, b| if b == T::default() { Some(b) } else { divide(a, b) })
}

fn doubles(op: Binary, a: &[f64], b: &[f64]) -> Option<ScalarBuffer<f64>> {
    let values = match op {
        Add => each(a, b, |a, b| Some(a + b)),
        Subtract => each(a, b, |a, b| Some(a - b)),
        Multiply => each(a, b, |a, b| Some(a * b)),
        Divide => divided(a, b, |a, b| Some(a / b)),
        Remainder => divided(a, b, |a, b| Some(a % b)),
        _ => None,
    };
    values.filter(|values| values.iter().fold(true, |are_finite, value| are_finite & value.is_finite()))
}

fn integers(op: Binary, a: &[i64], b: &[i64]) -> Option<ScalarBuffer<i64>> {
    match op {
        Add => each(a, b, i64::checked_add),
        Subtract => each(a, b, i64::checked_sub),
        Multiply => each(a, b, i64::checked_mul),
        DivideWhole => divided(a, b, i64::checked_div),
        Remainder => divided(a, b, i64::checked_rem),
        Binary::BitAnd => each(a, b, |a, b| Some(a & b)),
        Binary::BitOr => each(a, b, |a, b| Some(a | b)),
        Binary::BitXor => each(a, b, |a, b| Some(a ^ b)),
        Binary::ShiftLeft => each(a, b, |a, b| Some(a.cast_unsigned().checked_shl(b.try_into().ok()?)?.cast_signed())),
        Binary::ShiftRight => each(a, b, |a, b| Some(a.cast_unsigned().checked_shr(b.try_into().ok()?)?.cast_signed())),
        _ => None,
    }
}

/// Calculates with at most `kept` fractional digits.
fn decimals(op: Binary, a: &Values, b: &Values, kept: u8) -> Option<Values> {
    let (own, other) = (a.scale(), b.scale());
    let common = own.max(other);
    let aligned = || a.unscaled(common).zip(b.unscaled(common));
    let (values, scale) = match op {
        Add => (aligned().and_then(|(a, b)| each(&a, &b, i128::checked_add)), common),
        Subtract => (aligned().and_then(|(a, b)| each(&a, &b, i128::checked_sub)), common),
        Remainder => (aligned().and_then(|(a, b)| divided(&a, &b, i128::checked_rem)), common),
        Multiply => (each(&a.unscaled(own)?, &b.unscaled(other)?, product), own + other),
        Divide if kept + other >= own => (divided(&a.unscaled(kept + other)?, &b.unscaled(other)?, quotient), kept),
        _ => return None,
    };
    (scale <= kept).then_some(Values::Exact(values?, scale))
}

/// The truncated quotient. A 64-bit division is several times faster.
#[inline]
fn quotient(a: i128, b: i128) -> Option<i128> {
    match (u64::try_from(a), u64::try_from(b)) {
        (Ok(a), Ok(b)) => a.checked_div(b).map(i128::from),
        _ => a.checked_div(b),
    }
}
