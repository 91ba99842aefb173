//! Column types that hold all retained versions of a column, and access to single values.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BinaryArray, BooleanArray, Decimal128Array, Float64Array, Int64Array, StringArray,
    TimestampMicrosecondArray, UInt64Array, new_null_array,
};
use arrow::compute::concat;
use arrow::datatypes::{DataType as ArrowType, Field};
use arrow::error::ArrowError;
use unum_catalog::tables::columnar;
use unum_proto::model::{DataType, ValueRef};
use xxhash_rust::xxh3::xxh3_64_with_seed;

const DECIMAL: ArrowType = ArrowType::Decimal128(20, 0);

/// The type of a column in a history table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ColumnType {
    Plain(DataType),
    /// `DECIMAL(20,0)`, for a column that has been both signed and unsigned.
    MixedSign,
}

impl ColumnType {
    /// The narrowest type that holds the values of both.
    pub(super) fn merged(self, other: Self) -> Self {
        use DataType::{Bool, Bytes, Float64, Text};
        let is_either = |data_type| self == Self::Plain(data_type) || other == Self::Plain(data_type);
        match (self, other) {
            _ if self == other => self,
            _ if is_either(Bytes) => Self::Plain(Bytes),
            (Self::Plain(Bool), number) | (number, Self::Plain(Bool)) if number.is_number() => number,
            _ if !self.is_number() || !other.is_number() => Self::Plain(Text),
            _ if is_either(Float64) => Self::Plain(Float64),
            _ => Self::MixedSign,
        }
    }

    pub(super) fn is_number(self) -> bool {
        matches!(self, Self::MixedSign | Self::Plain(DataType::Int64 | DataType::UInt64 | DataType::Float64))
    }

    pub(super) fn field(self, name: &str, comment: &str) -> Field {
        match self {
            Self::Plain(data_type) => columnar::field(name, data_type, comment),
            Self::MixedSign => columnar::field(name, DataType::Int64, comment).with_data_type(DECIMAL),
        }
    }

    pub(super) fn build<'a>(self, values: impl Iterator<Item = ValueRef<'a>>) -> ArrayRef {
        match self {
            Self::Plain(data_type) => columnar::build(data_type, values),
            Self::MixedSign => Arc::new(values.map(integer).collect::<Decimal128Array>().with_data_type(DECIMAL)),
        }
    }

    pub(super) fn nulls(self, count: usize) -> ArrayRef {
        new_null_array(self.field("", "").data_type(), count)
    }

    /// Converts an array of a narrower type, or parses text as numbers.
    pub(super) fn widen(self, array: &ArrayRef) -> ArrayRef {
        let wanted = self.field("", "").data_type().clone();
        match array.data_type() {
            same if *same == wanted => Arc::clone(array),
            ArrowType::Null => self.nulls(array.len()),
            ArrowType::Utf8 if self.is_number() => {
                self.build(array.as_string::<i32>().iter().map(|text| text.and_then(parse).unwrap_or(ValueRef::Null)))
            }
            _ => {
                let values = Values::of(array);
                self.build((0..array.len()).map(|row| values.get(row)))
            }
        }
    }
}

fn parse(text: &str) -> Option<ValueRef<'static>> {
    let whole = text.parse().ok().map(from_integer).filter(|value| *value != ValueRef::Null);
    whole.or_else(|| text.parse().ok().filter(|number: &f64| number.is_finite()).map(ValueRef::Float64))
}

/// A hash that distinguishes the values of one column. Derived files store it.
pub(super) fn hash(value: ValueRef<'_>, seed: u64) -> u64 {
    let number = |bits: u64| xxh3_64_with_seed(&bits.to_le_bytes(), seed);
    match value {
        ValueRef::Null => xxh3_64_with_seed(&[], !seed),
        ValueRef::Bool(value) => xxh3_64_with_seed(&[2, value.into()], seed),
        ValueRef::Int64(value) | ValueRef::Timestamp(value) => number(value as u64),
        ValueRef::UInt64(value) => number(value),
        ValueRef::Float64(value) => number(value.to_bits()),
        ValueRef::Text(text) => xxh3_64_with_seed(text.as_bytes(), seed),
        ValueRef::Bytes(bytes) => xxh3_64_with_seed(bytes, seed),
    }
}

/// Converts a numeric value to `f64`.
#[inline]
pub(super) fn float(value: ValueRef<'_>) -> Option<f64> {
    match value {
        ValueRef::Float64(value) => Some(value),
        ValueRef::Int64(value) => Some(value as f64),
        ValueRef::UInt64(value) => Some(value as f64),
        _ => None,
    }
}

/// Converts an integer or boolean value to `i128`.
pub(super) fn integer(value: ValueRef<'_>) -> Option<i128> {
    match value {
        ValueRef::Bool(value) => Some(value.into()),
        ValueRef::Int64(value) => Some(value.into()),
        ValueRef::UInt64(value) => Some(value.into()),
        _ => None,
    }
}

/// The inverse of [`integer`]; NULL if the number has more than 64 bits.
pub(super) fn from_integer(number: i128) -> ValueRef<'static> {
    let unsigned = |_| u64::try_from(number).map_or(ValueRef::Null, ValueRef::UInt64);
    i64::try_from(number).map_or_else(unsigned, ValueRef::Int64)
}

/// An Arrow array that is downcast once, so that reading a value needs no further downcast.
#[derive(Debug)]
pub(super) enum Values {
    Null,
    Bool(BooleanArray),
    Int64(Int64Array),
    UInt64(UInt64Array),
    Float64(Float64Array),
    Text(StringArray),
    Bytes(BinaryArray),
    Timestamp(TimestampMicrosecondArray),
    MixedSign(Decimal128Array),
}

impl Values {
    pub(super) fn of(array: &ArrayRef) -> Self {
        match array.data_type() {
            ArrowType::Null => Self::Null,
            _ if array.null_count() == array.len() => Self::Null,
            ArrowType::Boolean => Self::Bool(array.as_boolean().clone()),
            ArrowType::Int64 => Self::Int64(array.as_primitive().clone()),
            ArrowType::UInt64 => Self::UInt64(array.as_primitive().clone()),
            ArrowType::Float64 => Self::Float64(array.as_primitive().clone()),
            ArrowType::Utf8 => Self::Text(array.as_string().clone()),
            ArrowType::Binary => Self::Bytes(array.as_binary().clone()),
            ArrowType::Timestamp(..) => Self::Timestamp(array.as_primitive().clone()),
            ArrowType::Decimal128(..) => Self::MixedSign(array.as_primitive().clone()),
            other => unreachable!("{other} is not the type of a pushed column"),
        }
    }

    #[inline]
    pub(super) fn get(&self, row: usize) -> ValueRef<'_> {
        match self {
            Self::Bool(array) if array.is_valid(row) => ValueRef::Bool(array.value(row)),
            Self::Int64(array) if array.is_valid(row) => ValueRef::Int64(array.value(row)),
            Self::UInt64(array) if array.is_valid(row) => ValueRef::UInt64(array.value(row)),
            Self::Float64(array) if array.is_valid(row) => ValueRef::Float64(array.value(row)),
            Self::Text(array) if array.is_valid(row) => ValueRef::Text(array.value(row)),
            Self::Bytes(array) if array.is_valid(row) => ValueRef::Bytes(array.value(row)),
            Self::Timestamp(array) if array.is_valid(row) => ValueRef::Timestamp(array.value(row)),
            Self::MixedSign(array) if array.is_valid(row) => from_integer(array.value(row)),
            _ => ValueRef::Null,
        }
    }
}

/// The size of the array's own values, without buffers that it shares with other slices.
pub(super) fn bytes(array: &ArrayRef) -> usize {
    let strings = |offsets: &[i32]| size_of_val(offsets) + (offsets[offsets.len() - 1] - offsets[0]) as usize;
    match array.data_type() {
        ArrowType::Utf8 => strings(array.as_string::<i32>().value_offsets()),
        ArrowType::Binary => strings(array.as_binary::<i32>().value_offsets()),
        other => other.primitive_width().map_or(array.len() / 8, |width| width * array.len()),
    }
}

/// Concatenates at least one array, without copying if all values are NULL.
pub(super) fn concatenate(arrays: &[&dyn Array]) -> Result<ArrayRef, ArrowError> {
    match arrays.iter().all(|array| array.null_count() == array.len()) {
        true => Ok(new_null_array(arrays[0].data_type(), arrays.iter().map(|array| array.len()).sum())),
        false => concat(arrays),
    }
}
