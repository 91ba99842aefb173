//! Validation of untrusted Arrow IPC messages.
//!
//! The `arrow` crate assumes well-formed input, but a server may send anything. Results have only flat columns, each
//! with its own buffers; everything else is rejected before decoding.

use arrow::datatypes::{DataType, Schema};
use arrow::error::ArrowError;
use arrow::ipc::{self, DateUnit, Precision, TimeUnit, Type};

/// The maximum number of rows that a replica sends in one batch. The message size is no bound, because a NULL column
/// takes no bytes.
const ROWS_MAX: i64 = 1 << 16;

fn refused(what: &str) -> ArrowError {
    ArrowError::IpcError(format!("malformed result: {what}"))
}

/// Checks that the schema is little-endian and has only supported column types.
pub(super) fn check_schema(schema: ipc::Schema<'_>) -> Result<(), ArrowError> {
    let fields = schema.fields().ok_or_else(|| refused("no columns"))?;
    if schema.endianness() != ipc::Endianness::Little {
        return Err(refused("unsupported byte order"));
    }
    match fields.iter().all(is_plain) {
        true => Ok(()),
        false => Err(refused("unsupported column type")),
    }
}

fn is_plain(field: ipc::Field<'_>) -> bool {
    if field.dictionary().is_some() || field.children().is_some_and(|children| !children.is_empty()) {
        return false;
    }
    match field.type_type() {
        Type::Null | Type::Bool | Type::Utf8 | Type::LargeUtf8 | Type::Binary | Type::LargeBinary => true,
        Type::Int => field.type_as_int().is_some_and(|int| matches!(int.bitWidth(), 8 | 16 | 32 | 64)),
        Type::FloatingPoint => field
            .type_as_floating_point()
            .is_some_and(|float| [Precision::HALF, Precision::SINGLE, Precision::DOUBLE].contains(&float.precision())),
        Type::Timestamp => field.type_as_timestamp().is_some_and(|timestamp| is_unit(timestamp.unit())),
        Type::Duration => field.type_as_duration().is_some_and(|duration| is_unit(duration.unit())),
        Type::Date => {
            field.type_as_date().is_some_and(|date| [DateUnit::DAY, DateUnit::MILLISECOND].contains(&date.unit()))
        }
        Type::Time => field.type_as_time().is_some_and(|time| match time.bitWidth() {
            32 => [TimeUnit::SECOND, TimeUnit::MILLISECOND].contains(&time.unit()),
            64 => [TimeUnit::MICROSECOND, TimeUnit::NANOSECOND].contains(&time.unit()),
            _ => false,
        }),
        Type::Decimal => field.type_as_decimal().is_some_and(|decimal| {
            let digits = match decimal.bitWidth() {
                128 => 38,
                256 => 76,
                _ => return false,
            };
            (1..=digits).contains(&decimal.precision()) && (0..=decimal.precision()).contains(&decimal.scale())
        }),
        _ => false,
    }
}

fn is_unit(unit: TimeUnit) -> bool {
    [TimeUnit::SECOND, TimeUnit::MILLISECOND, TimeUnit::MICROSECOND, TimeUnit::NANOSECOND].contains(&unit)
}

/// Checks that a batch matches the schema and that its buffers lie within a message body of `body` bytes.
pub(super) fn check_rows(rows: ipc::RecordBatch<'_>, schema: &Schema, body: usize) -> Result<(), ArrowError> {
    let (nodes, buffers) = (rows.nodes().unwrap_or_default(), rows.buffers().unwrap_or_default());
    if rows.compression().is_some() || !(0..=ROWS_MAX).contains(&rows.length()) {
        return Err(refused("compressed batch or invalid row count"));
    }
    if nodes.len() != schema.fields().len() {
        return Err(refused("column count does not match the schema"));
    }
    let mut buffers = buffers.iter();
    for (node, field) in nodes.iter().zip(schema.fields()) {
        if node.length() != rows.length() || !(0..=node.length()).contains(&node.null_count()) {
            return Err(refused("inconsistent column lengths"));
        }
        // The column's buffer count, and the element width of its second buffer (values or offsets).
        let (count, width) = match field.data_type() {
            DataType::Null => (0, 1),
            DataType::Utf8 | DataType::Binary => (3, 4),
            DataType::LargeUtf8 | DataType::LargeBinary => (3, 8),
            plain => (2, plain.primitive_width().unwrap_or(1)),
        };
        for position in 0..count {
            let buffer = buffers.next().ok_or_else(|| refused("missing buffer"))?;
            let (Ok(offset), Ok(length)) = (usize::try_from(buffer.offset()), usize::try_from(buffer.length())) else {
                return Err(refused("invalid buffer offset or length"));
            };
            if offset.checked_add(length).is_none_or(|end| end > body) {
                return Err(refused("buffer extends past the end of the message"));
            }
            if position == 1 && length % width != 0 {
                return Err(refused("buffer length is not a multiple of the value size"));
            }
            // The first buffer is the validity bitmap.
            if position == 0 && node.null_count() > 0 && (length as u64) < node.length().unsigned_abs().div_ceil(8) {
                return Err(refused("validity bitmap is too short"));
            }
        }
    }
    Ok(())
}
