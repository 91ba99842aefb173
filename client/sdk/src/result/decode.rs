//! Decoding of a query result's rows into structs.

use arrow::datatypes::DataType as ArrowType;
use serde::de::DeserializeOwned;
use unum_proto::model::ValueRef;

use super::{Found, QueryResult, Row, timestamp_nanos};
use crate::Error;
use crate::mapping::cell::Datum;
use crate::mapping::decode::{ResultRow, decode_rows};

impl QueryResult {
    /// Decodes each row into a `T`, whose fields take the columns of the same names. Other columns are ignored.
    ///
    /// A field can have any type that a `Node` publishes. A number fits any numeric type that can hold it, and any
    /// value fits a `String`. Use an `Option` for a column that can be NULL or absent.
    ///
    /// A field that accepts both text and nested values, such as a `serde_json::Value`, gets a JSON object or
    /// array parsed. A `String` keeps the text.
    ///
    /// # Errors
    /// [`Error::Refused`], with the row and the column, if a column is missing or its value does not fit the field.
    pub fn decode<T: DeserializeOwned>(&self) -> Result<Vec<T>, Error> {
        decode_rows(self.rows())
    }
}

impl ResultRow for Row<'_> {
    fn width(&self) -> usize {
        self.schema.fields().len()
    }

    fn name(&self, position: usize) -> &str {
        self.schema.field(position).name()
    }

    fn datum(&self, position: usize) -> Datum<'_> {
        match self.value(position) {
            Found::Plain(value) => Datum::Plain(value),
            // An array of this type has no validity bits.
            Found::Other(array, _) if *array.data_type() == ArrowType::Null => Datum::Plain(ValueRef::Null),
            value @ Found::Other(array, index) => match timestamp_nanos(array, index) {
                Some(nanos) => Datum::Timestamp { text: value.shown(), nanos },
                None if array.data_type().is_numeric() => Datum::Number(value.shown()),
                None => Datum::Other(value.shown()),
            },
        }
    }
}
