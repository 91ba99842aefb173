//! Reads the cells of one column directly from Arrow's buffers.

use std::ops::Range;

use arrow::array::{
    Array, ArrayRef, AsArray, BinaryArray, BooleanArray, GenericByteArray, LargeStringArray, StringArray,
};
use arrow::buffer::NullBuffer;
use arrow::datatypes::{
    ArrowNativeType, ByteArrayType, DataType, Float64Type, Int64Type, TimeUnit, TimestampMicrosecondType, ToByteSlice,
    UInt64Type,
};
use arrow::util::bit_chunk_iterator::BitChunks;
use chrono::DateTime;
use unum_sql::values::{Column as Values, Value};

use super::{Cell, RowFormat};

/// A downcast array. The ranges that its methods take must be neither empty nor longer than a block.
pub(super) struct Column<'a> {
    position: usize,
    nulls: Option<&'a NullBuffer>,
    data: Data<'a>,
}

enum Data<'a> {
    Bool(&'a BooleanArray),
    Int(&'a [i64]),
    UInt(&'a [u64]),
    Double(&'a [f64]),
    Micros(&'a [i64]),
    Text(&'a StringArray),
    Json(&'a LargeStringArray),
    Bytes(&'a BinaryArray),
    /// Any other type, all of which have a fixed size.
    Other(Values<'a>),
}

impl<'a> Column<'a> {
    /// Fails unless the array has a canonical type.
    pub(super) fn new(position: usize, array: &'a ArrayRef) -> Result<Self, unum_sql::Error> {
        let data = match array.data_type() {
            DataType::Boolean => Data::Bool(array.as_boolean()),
            DataType::Int64 => Data::Int(array.as_primitive::<Int64Type>().values()),
            DataType::UInt64 => Data::UInt(array.as_primitive::<UInt64Type>().values()),
            DataType::Float64 => Data::Double(array.as_primitive::<Float64Type>().values()),
            DataType::Timestamp(TimeUnit::Microsecond, _) => {
                Data::Micros(array.as_primitive::<TimestampMicrosecondType>().values())
            }
            DataType::Utf8 => Data::Text(array.as_string()),
            DataType::LargeUtf8 => Data::Json(array.as_string()),
            DataType::Binary => Data::Bytes(array.as_binary()),
            _ => Data::Other(Values::new(array, false)?),
        };
        Ok(Self { position, nulls: array.nulls(), data })
    }

    /// The concatenated values of `rows`, or nothing if the type has a fixed size.
    pub(super) fn strings(&self, rows: Range<usize>) -> &'a [u8] {
        match self.data {
            Data::Text(texts) => concatenated(texts, rows),
            Data::Json(texts) => concatenated(texts, rows),
            Data::Bytes(bytes) => concatenated(bytes, rows),
            _ => &[],
        }
    }

    /// Whether all of `rows` are known to have the same value. Doubles are compared by their bits.
    pub(super) fn is_constant(&self, rows: Range<usize>) -> bool {
        let valid = self.validity(rows.clone()).count_ones() as usize;
        if valid < rows.len() {
            return valid == 0;
        }
        match self.data {
            Data::Int(numbers) | Data::Micros(numbers) => are_numbers_equal(&numbers[rows]),
            Data::UInt(numbers) => are_numbers_equal(&numbers[rows]),
            Data::Double(numbers) => are_numbers_equal(&numbers[rows]),
            Data::Text(texts) => are_strings_equal(texts, rows),
            Data::Json(texts) => are_strings_equal(texts, rows),
            Data::Bytes(bytes) => are_strings_equal(bytes, rows),
            Data::Bool(_) | Data::Other(_) => false,
        }
    }

    /// Appends one cell to each row of `out`, beginning with the cell in row `start`.
    pub(super) fn put(&self, format: &impl RowFormat, start: usize, out: &mut [Vec<u8>]) {
        let strings = self.strings(start..start + out.len());
        match self.data {
            Data::Bool(truths) => self.put_each(format, start, out, move |row| Cell::Bool(truths.value(row))),
            Data::Int(numbers) => self.put_each(format, start, out, move |row| Cell::Int(numbers[row])),
            Data::UInt(numbers) => self.put_each(format, start, out, move |row| Cell::UInt(numbers[row])),
            Data::Double(numbers) => self.put_each(format, start, out, move |row| Cell::Double(numbers[row])),
            Data::Micros(micros) => self.put_each(format, start, out, move |row| timestamp_cell(micros[row])),
            Data::Text(texts) => {
                let is_plain = format.is_plain(strings);
                self.put_each(format, start, out, move |row| Cell::Text(texts.value(row), is_plain));
            }
            Data::Json(texts) => self.put_each(format, start, out, move |row| Cell::Text(texts.value(row), false)),
            Data::Bytes(bytes) => self.put_each(format, start, out, move |row| Cell::Bytes(bytes.value(row))),
            Data::Other(ref values) => {
                for (at, row) in out.iter_mut().enumerate() {
                    format.put(row, self.position, other_cell(&values.get(start + at)));
                }
            }
        }
    }

    fn put_each(&self, format: &impl RowFormat, start: usize, out: &mut [Vec<u8>], cell: impl Fn(usize) -> Cell<'a>) {
        let validity = self.validity(start..start + out.len());
        for (at, row) in out.iter_mut().enumerate() {
            match (validity >> at) & 1 {
                0 => format.put(row, self.position, Cell::Null),
                _ => format.put(row, self.position, cell(start + at)),
            }
        }
    }

    /// One bit for each of `rows`, set unless it is NULL. The remaining bits are set only if no row is NULL.
    fn validity(&self, rows: Range<usize>) -> u64 {
        let Some(nulls) = self.nulls else { return u64::MAX };
        let bits = BitChunks::new(nulls.validity(), nulls.offset() + rows.start, rows.len());
        bits.iter().next().unwrap_or_else(|| bits.remainder_bits())
    }
}

/// A time beyond chrono's range is NULL, as it is in SQL.
#[inline]
fn timestamp_cell<'a>(micros: i64) -> Cell<'a> {
    DateTime::from_timestamp_micros(micros).map_or(Cell::Null, |time| Cell::DateTime(time.naive_utc(), 6))
}

/// Converts a value of [`Data::Other`].
fn other_cell<'a>(value: &'a Value<'a>) -> Cell<'a> {
    match value {
        Value::Null => Cell::Null,
        Value::Date(date) => Cell::Date(*date),
        Value::DateTime(time, digits) => Cell::DateTime(*time, *digits),
        Value::Decimal(decimal) => {
            let short = decimal.unscaled().to_i128().and_then(|unscaled| i64::try_from(unscaled).ok());
            short.map_or(Cell::Other(value), |unscaled| Cell::Decimal(unscaled, decimal.scale()))
        }
        _ => Cell::Other(value),
    }
}

fn concatenated<T: ByteArrayType>(array: &GenericByteArray<T>, rows: Range<usize>) -> &[u8] {
    let offset = |row: usize| ArrowNativeType::as_usize(array.value_offsets()[row]);
    &array.value_data()[offset(rows.start)..offset(rows.end)]
}

fn are_numbers_equal<T: ArrowNativeType>(numbers: &[T]) -> bool {
    is_periodic(numbers.to_byte_slice(), size_of::<T>())
}

fn are_strings_equal<T: ByteArrayType>(array: &GenericByteArray<T>, mut rows: Range<usize>) -> bool {
    let length = array.value_length(rows.start);
    is_periodic(concatenated(array, rows.clone()), ArrowNativeType::as_usize(length))
        && rows.all(|row| array.value_length(row) == length)
}

/// Whether `bytes` repeat every `period` bytes. This is one `memcmp`, which stops at the first difference.
fn is_periodic(bytes: &[u8], period: usize) -> bool {
    bytes[period..] == bytes[..bytes.len() - period]
}
