//! Row-wise access to result columns for the MySQL and HTTP encoders.
//!
//! A [`Value`] costs more to build and drop than to encode, so the catalog's common types are read directly from
//! Arrow's buffers.

use arrow::array::{Array, AsArray, RecordBatch, StringArray};
use arrow::buffer::NullBuffer;
use arrow::datatypes::{DataType, Float64Type, Int64Type, TimeUnit, TimestampMicrosecondType, UInt64Type};
use chrono::{DateTime, NaiveDateTime};
use unum_sql::values::{BatchValues, Column, Type, Value};

/// The fractional digits of a [`Cell::Timestamp`].
pub(super) const TIMESTAMP_DIGITS: u8 = 6;

#[derive(Debug, Clone, Copy)]
pub(super) enum Cell<'a> {
    Null,
    Int(i64),
    UInt(u64),
    Double(f64),
    Text(&'a str),
    Timestamp(NaiveDateTime),
    /// A value of any other type. Read it with [`CellReader::value`].
    Other,
}

/// Reads the values of one column.
pub(super) struct CellReader<'a> {
    pub sql_type: Type,
    nulls: Option<&'a NullBuffer>,
    data: Data<'a>,
    values: Column<'a>,
}

#[derive(Clone, Copy)]
enum Data<'a> {
    Int(&'a [i64]),
    UInt(&'a [u64]),
    Double(&'a [f64]),
    Text(&'a StringArray),
    Timestamp(&'a [i64]),
    Other,
}

/// A batch that is prepared for row-wise access.
#[derive(Debug)]
pub(super) struct BatchCells {
    pub batch: RecordBatch,
    values: BatchValues,
}

impl BatchCells {
    /// Fails if a column has an unsupported type.
    pub(super) fn new(batch: RecordBatch) -> Result<Self, unum_sql::Error> {
        Ok(Self { values: BatchValues::of(&batch)?, batch })
    }

    pub(super) fn columns(&self) -> Result<Vec<CellReader<'_>>, unum_sql::Error> {
        let columns = self.batch.columns().iter().zip(self.values.columns()?).zip(self.values.types());
        Ok(columns.map(|((array, values), sql_type)| CellReader::new(array.as_ref(), values, sql_type)).collect())
    }
}

impl<'a> CellReader<'a> {
    fn new(array: &'a dyn Array, values: Column<'a>, sql_type: Type) -> Self {
        let data = match array.data_type() {
            DataType::Int64 => Data::Int(array.as_primitive::<Int64Type>().values()),
            DataType::UInt64 => Data::UInt(array.as_primitive::<UInt64Type>().values()),
            DataType::Float64 => Data::Double(array.as_primitive::<Float64Type>().values()),
            DataType::Utf8 => Data::Text(array.as_string()),
            DataType::Timestamp(TimeUnit::Microsecond, None) => {
                Data::Timestamp(array.as_primitive::<TimestampMicrosecondType>().values())
            }
            _ => Data::Other,
        };
        Self { sql_type, nulls: array.nulls().filter(|nulls| nulls.null_count() > 0), data, values }
    }

    /// Returns the cell at `row`. Always inlined, so that the compiler merges this `match` with the caller's.
    #[inline(always)]
    pub(super) fn cell(&self, row: usize) -> Cell<'a> {
        if self.nulls.is_some_and(|nulls| nulls.is_null(row)) {
            return Cell::Null;
        }
        match self.data {
            Data::Int(numbers) => Cell::Int(numbers[row]),
            Data::UInt(numbers) => Cell::UInt(numbers[row]),
            Data::Double(numbers) => Cell::Double(numbers[row]),
            Data::Text(texts) => Cell::Text(texts.value(row)),
            Data::Timestamp(micros) => DateTime::from_timestamp_micros(micros[row])
                .map_or(Cell::Null, |time| Cell::Timestamp(time.naive_utc())),
            Data::Other => Cell::Other,
        }
    }

    /// The slower accessor that supports every type.
    pub(super) fn value(&self, row: usize) -> Value<'a> {
        self.values.get(row)
    }

    /// The bytes of all of the column's [`Cell::Text`] values.
    pub(super) fn text_bytes(&self) -> &'a [u8] {
        let Data::Text(texts) = self.data else { return &[] };
        let offsets = texts.value_offsets();
        &texts.value_data()[offsets[0] as usize..offsets[texts.len()] as usize]
    }
}

/// Batches with the boundary values of each kind of cell, including slices and single columns.
#[cfg(test)]
pub(super) fn test_batches() -> Vec<RecordBatch> {
    use std::sync::Arc;

    use arrow::array::{
        ArrayRef, BinaryArray, BooleanArray, Date32Array, Float64Array, Int32Array, Int64Array, NullArray,
        TimestampMicrosecondArray, TimestampSecondArray, UInt64Array,
    };

    const ROWS: usize = 14;
    fn column<A: Array + FromIterator<Option<T>> + 'static, T: Copy>(values: &[T]) -> ArrayRef {
        Arc::new(
            values
                .iter()
                .copied()
                .map(Some)
                .chain([None])
                .cycle()
                .take(ROWS)
                .collect::<Vec<_>>()
                .into_iter()
                .collect::<A>(),
        )
    }
    let long = "x".repeat(1 << 16);
    let doubles = [0.0, -0.0, -1.5, 0.1 + 0.2, 1e15, 1e-16, f64::MIN, f64::NAN, f64::INFINITY];
    let micros = [0, -1, 1_000_000, 1_709_294_400_123_450, i64::MAX, i64::MAX / 7, i64::MIN / 7];
    let columns = [
        ("int", column::<Int64Array, _>(&[0, -7, i64::MIN, i64::MAX])),
        ("uint", column::<UInt64Array, _>(&[0, 100_000_000, u64::MAX])),
        ("double", column::<Float64Array, _>(&doubles)),
        ("plain", column::<StringArray, _>(&["", "=ä,\u{7f}\u{85}", &long[..250], &long[..251], &long])),
        ("a \"quoted\" name", column::<StringArray, _>(&["a", "\"", "\\", "\n", "\u{1f}"])),
        ("a column name of more than 32 bytes", column::<TimestampMicrosecondArray, _>(&micros)),
        ("seconds", column::<TimestampSecondArray, _>(&[1_709_294_400_i64])),
        ("int", column::<Int32Array, _>(&[-1_i32])),
        ("bool", column::<BooleanArray, _>(&[true, false])),
        ("bytes", column::<BinaryArray, &[u8]>(&[b"", b"\xff"])),
        ("date", column::<Date32Array, _>(&[19_782_i32])),
        ("null", Arc::new(NullArray::new(ROWS))),
    ];
    let all = RecordBatch::try_from_iter(columns).unwrap();
    let rows = (0..ROWS).map(|row| all.slice(row, 1));
    rows.chain((0..all.num_columns()).map(|column| all.project(&[column]).unwrap())).chain([all.clone()]).collect()
}
