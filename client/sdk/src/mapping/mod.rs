//! The mapping from a program's types to values, for rows and parameters. `decode` is its inverse.
//!
//! `scalar` converts what has a column type of its own, and `json` everything else. `convert` then fits the value to
//! its column.

pub(crate) mod cell;
mod convert;
pub(crate) mod decode;
mod json;
mod scalar;
pub(crate) mod text;

use serde::Serialize;
use unum_proto::model::limits::MESSAGE_BYTES_MAX;
use unum_proto::model::{DataType, Value};

use crate::Error;
use scalar::{ScalarWriter, Stop};

/// Converts a parameter of a statement as a `Node` converts a field of a row. A list, a map or a struct becomes JSON
/// text. So does an empty `Vec<u8>`, which looks like any other empty list; use [`Value::Bytes`] for it.
///
/// # Errors
/// [`Error::Refused`] if the value's `Serialize` fails, or the value is too large or too deeply nested.
pub fn to_value<T: Serialize + ?Sized>(value: &T) -> Result<Value, Error> {
    column_value(value, None, MESSAGE_BYTES_MAX).map_err(|why| Error::Refused(format!("invalid parameter: {why}")))
}

/// Converts `value` to the type of its column, if that is known. The error is the cause.
#[doc(hidden)]
pub fn column_value<T: Serialize + ?Sized>(
    value: &T,
    column: Option<DataType>,
    bytes_max: usize,
) -> Result<Value, String> {
    let written = match value.serialize(ScalarWriter::new(column, bytes_max)) {
        Ok(scalar) => scalar,
        Err(Stop::Failed(why)) => return Err(why),
        Err(Stop::Nested | Stop::Byte(_)) => Value::Text(json::text(value, bytes_max)?),
    };
    match column {
        Some(column) => convert::to_type(written, column),
        None => Ok(written),
    }
}

fn too_large(bytes_max: usize) -> String {
    format!("the value exceeds {} KiB", bytes_max >> 10)
}
