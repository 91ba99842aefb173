//! Query results, as typed rows or Arrow record batches.

mod decode;
mod small;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arrow::array::{Array, AsArray, RecordBatch};
use arrow::datatypes::{self as types, DataType as ArrowType, SchemaRef, TimeUnit};
use arrow::util::display::{ArrayFormatter, FormatOptions};
use unum_proto::model::{
    Cells, DataType, Diagnostic, ReplicaId, ResultFooter, ResultHeader, Value, ValueRef, WrittenRows,
};

use crate::Error;
use crate::mapping::text;
use crate::transport::{RawResult, Rows};

/// The complete result of a query, read at one revision.
#[derive(Debug, Clone)]
pub struct QueryResult {
    /// The Arrow schema of the result.
    pub schema: SchemaRef,
    rows: Rows,
    /// The Arrow form of a row-encoded result, built on first use.
    batches: OnceLock<Vec<RecordBatch>>,
    /// The revision (applied Raft index) of the consistent snapshot that was read.
    pub revision: u64,
    /// The replica that ran the query.
    pub replica: ReplicaId,
    /// How many of the `nodes_total` nodes are up.
    pub nodes_up: u32,
    /// The number of nodes with rows in the queried tables.
    pub nodes_total: u32,
    /// The time spent on the server, including the read barrier.
    pub elapsed: Duration,
    /// Warnings about the result, for example that a node is down.
    pub warnings: Vec<String>,
    /// The same warnings in the same order, with their codes.
    pub diagnostics: Vec<Diagnostic>,
    written: Option<WrittenRows>,
}

impl From<RawResult> for QueryResult {
    fn from(raw: RawResult) -> Self {
        Self {
            schema: raw.schema,
            rows: raw.rows,
            batches: OnceLock::new(),
            revision: raw.header.revision,
            replica: raw.header.replica,
            nodes_up: raw.header.nodes_up,
            nodes_total: raw.header.nodes_total,
            elapsed: raw.footer.elapsed,
            warnings: raw.footer.warnings.iter().map(Diagnostic::to_string).collect(),
            diagnostics: raw.footer.warnings,
            written: raw.footer.written,
        }
    }
}

impl QueryResult {
    /// A result made of one batch, for tests of code that consumes results.
    #[doc(hidden)]
    pub fn from_batch(header: ResultHeader, footer: ResultFooter, batch: RecordBatch) -> Self {
        RawResult { header, footer, schema: batch.schema(), rows: Rows::Batches(vec![batch]) }.into()
    }

    /// Returns the number of rows.
    pub fn row_count(&self) -> usize {
        match &self.rows {
            Rows::Batches(batches) => batches.iter().map(RecordBatch::num_rows).sum(),
            Rows::Cells(cells, _) => cells.rows(),
        }
    }

    /// Returns the number of rows that a write of an operator table inserted, changed or deleted, or `None` for any other
    /// statement. As in MySQL, a row that `REPLACE` or `ON DUPLICATE KEY UPDATE` changes counts twice.
    pub fn affected_rows(&self) -> Option<u64> {
        self.written.map(|written| written.affected)
    }

    /// Like [`Self::affected_rows`], but also counts the rows that were set to the values that they had.
    pub fn matched_rows(&self) -> Option<u64> {
        self.written.map(|written| written.matched)
    }

    /// Returns the rows as Arrow record batches. A point lookup's result is converted on the first call.
    pub fn batches(&self) -> &[RecordBatch] {
        match &self.rows {
            Rows::Batches(batches) => batches,
            Rows::Cells(cells, types) => {
                self.batches.get_or_init(|| vec![small::batch(Arc::clone(&self.schema), cells, types)])
            }
        }
    }

    /// Iterates over the rows in order.
    pub fn rows(&self) -> impl Iterator<Item = Row<'_>> {
        let (batches, small) = match &self.rows {
            Rows::Batches(batches) => (batches.as_slice(), None),
            Rows::Cells(cells, types) => (&[][..], Some((cells, types.as_ref()))),
        };
        let of_batch = |batch| (0..RecordBatch::num_rows(batch)).map(move |index| RowLocation::Batch(batch, index));
        let of_small =
            |(cells, types)| (0..Cells::rows(cells)).map(move |index| RowLocation::Small(cells, types, index));
        let places = batches.iter().flat_map(of_batch).chain(small.into_iter().flat_map(of_small));
        places.map(|place| Row { schema: &self.schema, place })
    }
}

/// One row of a result.
#[derive(Debug, Clone, Copy)]
pub struct Row<'a> {
    schema: &'a SchemaRef,
    place: RowLocation<'a>,
}

/// A row's backing data and its index in that data.
#[derive(Debug, Clone, Copy)]
enum RowLocation<'a> {
    Batch(&'a RecordBatch, usize),
    Small(&'a Cells, &'a [DataType], usize),
}

impl Row<'_> {
    fn value(&self, position: usize) -> Found<'_> {
        match self.place {
            RowLocation::Batch(batch, index) => Found::of(batch.column(position), index),
            RowLocation::Small(cells, types, index) => Found::Plain(cells.get(index, position, types[position])),
        }
    }

    /// Returns the value of the named column as a `T`.
    ///
    /// # Errors
    /// [`Error::Refused`] if the column does not exist, the value cannot be converted to `T`, or it is NULL and `T`
    /// does not accept NULL. Use an `Option` for nullable columns.
    pub fn get<T: FromValue>(&self, column: &str) -> Result<T, Error> {
        let (position, field) = self.schema.column_with_name(column).ok_or_else(|| {
            let names: Vec<_> = self.schema.fields().iter().map(|field| field.name().clone()).collect();
            Error::Refused(format!("the result has no column {column:?}; it has {}", names.join(", ")))
        })?;
        let mistyped = |what: &str| {
            Error::Refused(format!("column {column:?} is {what}; read it as another type, or as an Option"))
        };
        match self.value(position) {
            Found::Plain(ValueRef::Null) => T::from_null().ok_or_else(|| mistyped("NULL")),
            value => T::from_value(value).ok_or_else(|| mistyped(&field.data_type().to_string())),
        }
    }
}

/// A borrowed result value, as passed to [`FromValue::from_value`].
#[derive(Debug, Clone, Copy)]
pub enum Found<'a> {
    /// NULL, or a value of one of the catalog's column types.
    Plain(ValueRef<'a>),
    /// An array and an index into it, for any other Arrow type, such as the decimal that a sum of integers yields.
    Other(&'a dyn Array, usize),
}

impl<'a> Found<'a> {
    fn of(array: &'a dyn Array, index: usize) -> Self {
        Self::Plain(match array.data_type() {
            _ if array.is_null(index) => ValueRef::Null,
            ArrowType::Boolean => ValueRef::Bool(array.as_boolean().value(index)),
            ArrowType::Int64 => ValueRef::Int64(array.as_primitive::<types::Int64Type>().value(index)),
            ArrowType::UInt64 => ValueRef::UInt64(array.as_primitive::<types::UInt64Type>().value(index)),
            ArrowType::Float64 => ValueRef::Float64(array.as_primitive::<types::Float64Type>().value(index)),
            ArrowType::Utf8 => ValueRef::Text(array.as_string::<i32>().value(index)),
            ArrowType::Binary => ValueRef::Bytes(array.as_binary::<i32>().value(index)),
            ArrowType::Timestamp(TimeUnit::Microsecond, _) => {
                ValueRef::Timestamp(array.as_primitive::<types::TimestampMicrosecondType>().value(index))
            }
            _ => return Self::Other(array, index),
        })
    }

    /// Formats the value as MySQL does: timestamps with a space and their type's precision, and whole doubles without a
    /// fraction. Returns `None` for NULL.
    fn shown(self) -> Option<String> {
        match self {
            Self::Plain(value) => text::shown(value),
            Self::Other(array, index) => match array.data_type() {
                ArrowType::Timestamp(TimeUnit::Second, _) => {
                    text::time(array.as_primitive::<types::TimestampSecondType>().value(index), 0, 0)
                }
                ArrowType::Timestamp(TimeUnit::Millisecond, _) => {
                    let millis = array.as_primitive::<types::TimestampMillisecondType>().value(index);
                    text::time(millis.div_euclid(1000), 1000 * millis.rem_euclid(1000), 3)
                }
                ArrowType::Timestamp(TimeUnit::Microsecond, _) => Self::of(array, index).shown(),
                _ => {
                    let formatter = ArrayFormatter::try_new(array, &FormatOptions::default()).ok()?;
                    Some(formatter.value(index).to_string())
                }
            },
        }
    }
}

/// The nanoseconds since the Unix epoch, if the array has timestamps.
fn timestamp_nanos(array: &dyn Array, index: usize) -> Option<i128> {
    let ArrowType::Timestamp(unit, _) = array.data_type() else { return None };
    let (count, nanos_each) = match unit {
        TimeUnit::Second => (array.as_primitive::<types::TimestampSecondType>().value(index), 1_000_000_000),
        TimeUnit::Millisecond => (array.as_primitive::<types::TimestampMillisecondType>().value(index), 1_000_000),
        TimeUnit::Microsecond => (array.as_primitive::<types::TimestampMicrosecondType>().value(index), 1_000),
        TimeUnit::Nanosecond => (array.as_primitive::<types::TimestampNanosecondType>().value(index), 1),
    };
    Some(i128::from(count) * nanos_each)
}

/// The value at `index` in one of the catalog's types, or else as text.
#[doc(hidden)]
pub fn value(array: &dyn Array, index: usize) -> Value {
    match Found::of(array, index) {
        Found::Plain(value) => value.into(),
        _ if *array.data_type() == ArrowType::Null => Value::Null,
        other => {
            let micros = timestamp_nanos(array, index).and_then(|nanos| nanos.div_euclid(1000).try_into().ok());
            let typed = micros
                .map(Value::Timestamp)
                .or_else(|| i64::from_value(other).filter(|_| array.data_type().is_integer()).map(Value::Int64));
            typed.unwrap_or_else(|| other.shown().into())
        }
    }
}

/// Conversion from a result value to a Rust type.
pub trait FromValue: Sized {
    /// Converts a non-NULL value. Returns `None` if this type cannot represent it.
    fn from_value(value: Found<'_>) -> Option<Self>;

    /// Returns this type's representation of NULL, or `None` (the default) if it has none.
    fn from_null() -> Option<Self> {
        None
    }
}

macro_rules! integers {
    ($($rust:ty),*) => {$(
        impl FromValue for $rust {
            fn from_value(value: Found<'_>) -> Option<Self> {
                match value {
                    Found::Plain(ValueRef::Int64(value)) => value.try_into().ok(),
                    Found::Plain(ValueRef::UInt64(value)) => value.try_into().ok(),
                    Found::Plain(_) => None,
                    Found::Other(array, index) => match array.data_type() {
                        ArrowType::Int32 => array.as_primitive::<types::Int32Type>().value(index).try_into().ok(),
                        // A sum of integers is a DECIMAL with scale 0.
                        ArrowType::Decimal128(_, 0) => {
                            array.as_primitive::<types::Decimal128Type>().value(index).try_into().ok()
                        }
                        _ => None,
                    },
                }
            }
        }
    )*};
}
integers!(i64, u64);

impl FromValue for f64 {
    fn from_value(value: Found<'_>) -> Option<Self> {
        match value {
            Found::Plain(ValueRef::Float64(value)) => Some(value),
            // Round a decimal to the nearest `f64`.
            Found::Other(array, _)
                if matches!(array.data_type(), ArrowType::Decimal128(..) | ArrowType::Decimal256(..)) =>
            {
                value.shown()?.parse().ok()
            }
            _ => None,
        }
    }
}

impl FromValue for bool {
    fn from_value(value: Found<'_>) -> Option<Self> {
        match value {
            Found::Plain(ValueRef::Bool(value)) => Some(value),
            // Boolean expressions yield integers, as in MySQL.
            Found::Plain(ValueRef::Int64(value)) => Some(value != 0),
            _ => None,
        }
    }
}

/// Formats the value at `index` as MySQL displays it. Returns `None` for NULL.
pub fn shown(array: &dyn Array, index: usize) -> Option<String> {
    Found::of(array, index).shown()
}

/// Returns strings unchanged and formats values of every other type for display.
impl FromValue for String {
    fn from_value(value: Found<'_>) -> Option<Self> {
        value.shown()
    }
}

impl<T: FromValue> FromValue for Option<T> {
    fn from_value(value: Found<'_>) -> Option<Self> {
        T::from_value(value).map(Some)
    }

    fn from_null() -> Option<Self> {
        Some(None)
    }
}
