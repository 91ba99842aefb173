//! Evaluation of a function on a whole batch, for its usual argument types.
//!
//! A kernel shares the function's logic, but prepares the constant arguments once and reads typed columns. It returns
//! `None` for anything unusual, such as an error or a warning, and the batch is then evaluated row by row.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, Int64Array, NullBufferBuilder, StringArray, TimestampMicrosecondArray, make_array,
};
use arrow::buffer::{NullBuffer, OffsetBuffer, ScalarBuffer};
use arrow::compute::cast;
use arrow::datatypes::{DataType, TimeUnit, TimestampMicrosecondType};

use super::calendar::COMMON_ERA;
use super::definition::{Call, RESULT_BYTES_MAX, Stop};
use crate::columns::BYTES_MAX;
use crate::evaluation::Arguments;
use crate::numbers::{Numbers, Values};
use crate::types::Type;

/// Evaluates a function for all rows, with the same result as row by row.
pub(crate) type Kernel = fn(&Batch<'_>) -> Option<ArrayRef>;

/// A call for many rows.
pub(crate) struct Batch<'a> {
    /// The call with only its constant arguments. The others are NULL.
    pub constants: &'a Call<'a>,
    pub arguments: &'a Arguments,
    pub rows: usize,
}

/// Times from the year 1 to 9999, in microseconds since 1970.
pub(crate) struct Times(pub TimestampMicrosecondArray);

impl Batch<'_> {
    /// An argument, if it is the only one that is not constant.
    pub(crate) fn only(&self, at: usize) -> Option<&ArrayRef> {
        self.arguments.varying().eq([at]).then(|| self.arguments.array(at))
    }

    pub(crate) fn numbers(&self, at: usize) -> Option<Numbers> {
        Numbers::of(&self.arguments.repeated(at, self.rows)?)
    }

    pub(crate) fn times(&self, at: usize) -> Option<Times> {
        if let Some((constant, _)) = self.constants.any(at).to_datetime() {
            return Times::new(TimestampMicrosecondArray::from_value(constant.and_utc().timestamp_micros(), self.rows));
        }
        let array = self.arguments.repeated(at, self.rows)?;
        Type::from(array.data_type()).has_date().then_some(())?;
        let micros = cast(&array, &DataType::Timestamp(TimeUnit::Microsecond, None)).ok()?;
        Times::new(micros.as_primitive::<TimestampMicrosecondType>().clone())
    }

    /// Applies a function to the first argument as a double. `None` is NULL.
    #[inline]
    pub(crate) fn map_doubles(&self, of: impl Fn(f64) -> Option<f64>) -> Option<ArrayRef> {
        let Numbers { values, nulls } = Numbers::of(self.only(0)?)?;
        let mut is_valid = NullBufferBuilder::new(self.rows);
        let mut are_finite = true;
        let result = |value: &f64| {
            let result = of(*value);
            is_valid.append(result.is_some());
            are_finite &= result.is_none_or(f64::is_finite);
            result.unwrap_or_default()
        };
        let values = Values::Double(values.doubles().iter().map(result).collect());
        let nulls = NullBuffer::union(nulls.as_ref(), is_valid.finish().as_ref());
        are_finite.then(|| Numbers { values, nulls }.into_column(self.constants.returns))?
    }

    /// Applies a function to the first argument, which is text or JSON. It appends its result to the string.
    #[inline]
    pub(crate) fn map_texts(&self, write: impl Fn(&str, &mut String) -> Result<(), Stop>) -> Option<ArrayRef> {
        self.constants.args.iter().all(|arg| !arg.is_binary()).then_some(())?;
        let texts = self.texts(0)?;
        self.write_texts(texts.nulls(), |row, out| write(texts.value(row), out))
    }

    /// An argument that is text or JSON, and the only one that is not constant.
    pub(crate) fn texts(&self, at: usize) -> Option<StringArray> {
        let array = self.only(at)?;
        matches!(array.data_type(), DataType::Utf8 | DataType::LargeUtf8).then_some(())?;
        Some(cast(array, &DataType::Utf8).ok()?.as_string().clone())
    }

    /// Builds a result of text or JSON. `write` appends the value of a row that is not among `nulls`.
    #[inline]
    pub(crate) fn write_texts(
        &self,
        nulls: Option<&NullBuffer>,
        mut write: impl FnMut(usize, &mut String) -> Result<(), Stop>,
    ) -> Option<ArrayRef> {
        let (mut text, mut is_valid) = (String::with_capacity(16 * self.rows), NullBufferBuilder::new(self.rows));
        let mut offsets = Vec::with_capacity(self.rows + 1);
        offsets.push(0);
        for row in 0..self.rows {
            let start = text.len();
            let is_null = nulls.is_some_and(|nulls| nulls.is_null(row));
            match if is_null { Err(Stop::Null) } else { write(row, &mut text) } {
                Ok(()) if text.len() - start <= RESULT_BYTES_MAX && text.len() <= BYTES_MAX => {
                    is_valid.append_non_null()
                }
                Err(Stop::Null) => {
                    text.truncate(start);
                    is_valid.append_null();
                }
                _ => return None,
            }
            offsets.push(i32::try_from(text.len()).ok()?);
        }
        let texts = StringArray::new(OffsetBuffer::new(offsets.into()), text.into_bytes().into(), is_valid.finish());
        cast(&texts, &self.constants.returns.arrow()).ok()
    }

    /// Builds a DATETIME result. Digits that its type lacks are dropped.
    pub(crate) fn datetimes(&self, times: TimestampMicrosecondArray) -> Option<ArrayRef> {
        let Times(times) = Times::new(times)?;
        let ticks: Int64Array = match self.constants.returns {
            Type::DateTime(0) => times.unary(|micros| micros.div_euclid(1_000_000)),
            Type::DateTime(1..=3) => times.unary(|micros| micros.div_euclid(1_000)),
            Type::DateTime(_) => return Some(Arc::new(times)),
            _ => return None,
        };
        ticks.into_data().into_builder().data_type(self.constants.returns.arrow()).build().ok().map(make_array)
    }
}

impl Times {
    /// MySQL's year 0 differs from the calendar's, so only the row-by-row path handles it.
    fn new(times: TimestampMicrosecondArray) -> Option<Self> {
        let are_common =
            times.values().iter().fold(true, |are_common, micros| are_common & COMMON_ERA.contains(micros));
        are_common.then_some(Self(times))
    }

    /// Computes a BIGINT from each time.
    #[inline]
    pub(crate) fn map(&self, of: impl Fn(i64) -> i64) -> Option<ArrayRef> {
        let integers: Int64Array = self.0.unary(of);
        Some(Arc::new(integers))
    }

    /// Computes a BIGINT from each pair of times.
    #[inline]
    pub(crate) fn zip(&self, other: &Self, of: impl Fn(i64, i64) -> i64) -> Option<ArrayRef> {
        let values: ScalarBuffer<i64> = self.0.values().iter().zip(other.0.values()).map(|(a, b)| of(*a, *b)).collect();
        Some(Arc::new(Int64Array::new(values, NullBuffer::union(self.0.nulls(), other.0.nulls()))))
    }
}
