//! A column of numbers in machine types, for calculations on whole columns.
//!
//! Nearly all decimals fit 128 bits. Each operation returns `None` for a column that it cannot handle exactly, and the
//! caller then evaluates row by row.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Decimal128Array, Decimal256Array, Float64Array, Int64Array, UInt64Array};
use arrow::buffer::{NullBuffer, ScalarBuffer};
use arrow::datatypes::{DataType, Decimal128Type, Decimal256Type, Float64Type, Int64Type, UInt64Type, i256};

use crate::types::Type;
use crate::value::Decimal;

/// A numeric column. The slots of NULLs hold arbitrary values.
#[derive(Debug, Clone)]
pub(crate) struct Numbers {
    pub values: Values,
    pub nulls: Option<NullBuffer>,
}

#[derive(Debug, Clone)]
pub(crate) enum Values {
    /// Integers. Unsigned ones are included if they fit.
    Int(ScalarBuffer<i64>),
    /// Unscaled decimals and their scale.
    Exact(ScalarBuffer<i128>, u8),
    Double(ScalarBuffer<f64>),
}

/// Collects values, unless one is `None`. Having no early exit makes the loop much faster.
#[inline]
pub(crate) fn all<T: Default, C: From<Vec<T>>>(values: impl Iterator<Item = Option<T>>) -> Option<C> {
    let mut is_complete = true;
    let noted = values.map(|value| {
        is_complete &= value.is_some();
        value.unwrap_or_default()
    });
    let values: Vec<T> = noted.collect();
    is_complete.then(|| values.into())
}

/// 10 to the power of `exponent`.
pub(crate) fn power(exponent: u8) -> Option<i128> {
    10_i128.checked_pow(exponent.into())
}

/// The product, without the slow 128-bit overflow check where it is not needed.
#[inline]
pub(crate) fn product(a: i128, b: i128) -> Option<i128> {
    match (i64::try_from(a), i64::try_from(b)) {
        (Ok(a), Ok(b)) => Some(i128::from(a) * i128::from(b)),
        _ => a.checked_mul(b),
    }
}

impl Numbers {
    /// Reads a column in [canonical](crate::columns::canonical) form.
    pub(crate) fn of(array: &dyn Array) -> Option<Self> {
        let values = match array.data_type() {
            DataType::Boolean => Values::Int(array.as_boolean().values().iter().map(i64::from).collect()),
            DataType::Int64 => Values::Int(array.as_primitive::<Int64Type>().values().clone()),
            DataType::UInt64 => {
                let unsigned = array.as_primitive::<UInt64Type>().values();
                match i64::try_from(unsigned.iter().fold(0, |bits, value| bits | value)) {
                    Ok(_) => Values::Int(unsigned.inner().clone().into()),
                    Err(_) => Values::Exact(unsigned.iter().map(|value| i128::from(*value)).collect(), 0),
                }
            }
            DataType::Float64 => Values::Double(array.as_primitive::<Float64Type>().values().clone()),
            DataType::Decimal128(_, scale) => {
                Values::Exact(array.as_primitive::<Decimal128Type>().values().clone(), u8::try_from(*scale).ok()?)
            }
            DataType::Decimal256(_, scale) => {
                let wide = array.as_primitive::<Decimal256Type>().values();
                Values::Exact(all(wide.iter().map(|value| value.to_i128()))?, u8::try_from(*scale).ok()?)
            }
            _ => return None,
        };
        Some(Self { values, nulls: array.nulls().cloned() })
    }

    /// Converts to a column of `data_type`, like [`crate::columns::Builder`].
    pub(crate) fn into_column(self, data_type: Type) -> Option<ArrayRef> {
        let Self { values, nulls } = self;
        Some(match (data_type, &values) {
            // Adding 0.0 normalizes negative zero.
            (Type::Double, _) => Arc::new(Float64Array::new(values.doubles().iter().map(|x| x + 0.0).collect(), nulls)),
            (Type::Int, Values::Int(ints)) => Arc::new(Int64Array::new(ints.clone(), nulls)),
            (Type::Int, _) => {
                let ints = all(values.unscaled(0)?.iter().map(|value| i64::try_from(*value).ok()))?;
                Arc::new(Int64Array::new(ints, nulls))
            }
            (Type::UInt, Values::Int(ints)) => {
                Arc::new(UInt64Array::new(all(ints.iter().map(|value| u64::try_from(*value).ok()))?, nulls))
            }
            (Type::UInt, _) => {
                let ints = all(values.unscaled(0)?.iter().map(|value| u64::try_from(*value).ok()))?;
                Arc::new(UInt64Array::new(ints, nulls))
            }
            (Type::Decimal(precision, scale), _) => {
                const INT_DIGITS: u8 = 19;
                let unscaled = values.unscaled(scale)?;
                let always_fits = matches!(values, Values::Int(_)) && precision >= INT_DIGITS + scale;
                if let Some(limit) = power(precision).filter(|_| !always_fits)
                    && unscaled.iter().any(|value| value.unsigned_abs() >= limit.unsigned_abs())
                {
                    return None;
                }
                match data_type.arrow() {
                    narrow @ DataType::Decimal128(..) => {
                        Arc::new(Decimal128Array::new(unscaled, nulls).with_data_type(narrow))
                    }
                    wide => {
                        let unscaled = unscaled.iter().map(|value| i256::from_i128(*value)).collect();
                        Arc::new(Decimal256Array::new(unscaled, nulls).with_data_type(wide))
                    }
                }
            }
            _ => return None,
        })
    }
}

impl Values {
    /// The number of fractional digits of exact numbers.
    pub(crate) fn scale(&self) -> u8 {
        if let Self::Exact(_, scale) = self { *scale } else { 0 }
    }

    /// The nearest doubles.
    pub(crate) fn doubles(&self) -> ScalarBuffer<f64> {
        match self {
            Self::Int(values) => values.iter().map(|value| *value as f64).collect(),
            Self::Exact(values, scale) => values.iter().map(|value| Decimal::narrow(*value, *scale).to_f64()).collect(),
            Self::Double(values) => values.clone(),
        }
    }

    /// The digits of exact numbers at `scale`, rounded if necessary.
    pub(crate) fn unscaled(&self, scale: u8) -> Option<ScalarBuffer<i128>> {
        match self {
            Self::Int(values) if scale == 0 => Some(values.iter().map(|value| i128::from(*value)).collect()),
            Self::Int(values) => {
                let factor = power(scale)?;
                match i64::try_from(factor) {
                    Ok(short) => Some(values.iter().map(|value| i128::from(*value) * i128::from(short)).collect()),
                    Err(_) => all(values.iter().map(|value| factor.checked_mul((*value).into()))),
                }
            }
            Self::Exact(values, own) if *own == scale => Some(values.clone()),
            Self::Exact(values, own) if *own < scale => {
                let factor = power(scale - own)?;
                all(values.iter().map(|value| product(*value, factor)))
            }
            Self::Exact(..) => self.map_exact(scale, |decimal| decimal),
            Self::Double(_) => None,
        }
    }

    /// Applies `change` to exact numbers, and returns the digits of the results at `scale`.
    #[inline]
    pub(crate) fn map_exact(&self, scale: u8, change: impl Fn(Decimal) -> Decimal) -> Option<ScalarBuffer<i128>> {
        let own = self.scale();
        let changed = |value: &i128| change(Decimal::narrow(*value, own)).rescaled(scale)?.unscaled().to_i128();
        all(self.unscaled(own)?.iter().map(changed))
    }
}
