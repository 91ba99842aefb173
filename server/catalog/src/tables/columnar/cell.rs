//! Conversion of row values to an Arrow column, whose type is at least as wide as that of each value.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::{
    ArrayRef, BinaryBuilder, BooleanBuilder, Float64Builder, Int64Builder, StringBuilder, TimestampMicrosecondBuilder,
    UInt64Builder,
};
use unum_common::text::{double_text, parse_timestamp, timestamp_text};
use unum_proto::model::{DataType, Value, ValueRef};

/// Widening conversions. Each returns `None` if the value does not fit.
trait Converted<'a>: Sized {
    fn to_bool(self) -> Option<bool>;
    fn to_int64(self) -> Option<i64>;
    fn to_uint64(self) -> Option<u64>;
    fn to_float64(self) -> Option<f64>;
    fn to_timestamp(self) -> Option<i64>;
    fn to_text(self) -> Option<Cow<'a, str>>;
    fn to_bytes(self) -> Option<Cow<'a, [u8]>>;
}

impl<'a> Converted<'a> for ValueRef<'a> {
    fn to_bool(self) -> Option<bool> {
        if let Self::Bool(value) = self { Some(value) } else { None }
    }

    fn to_int64(self) -> Option<i64> {
        match self {
            Self::Bool(value) => Some(value.into()),
            Self::Int64(value) => Some(value),
            Self::UInt64(value) => i64::try_from(value).ok(),
            _ => None,
        }
    }

    fn to_uint64(self) -> Option<u64> {
        match self {
            Self::Bool(value) => Some(value.into()),
            Self::Int64(value) => u64::try_from(value).ok(),
            Self::UInt64(value) => Some(value),
            _ => None,
        }
    }

    fn to_float64(self) -> Option<f64> {
        match self {
            Self::Bool(value) => Some(u8::from(value).into()),
            Self::Int64(value) => Some(value as f64),
            Self::UInt64(value) => Some(value as f64),
            Self::Float64(value) => Some(value),
            _ => None,
        }
    }

    fn to_timestamp(self) -> Option<i64> {
        if let Self::Timestamp(value) = self { Some(value) } else { None }
    }

    fn to_text(self) -> Option<Cow<'a, str>> {
        Some(match self {
            Self::Null | Self::Bytes(_) => return None,
            // MySQL displays booleans as integers.
            Self::Bool(value) => Cow::Borrowed(if value { "1" } else { "0" }),
            Self::Int64(value) => Cow::Owned(value.to_string()),
            Self::UInt64(value) => Cow::Owned(value.to_string()),
            Self::Float64(value) => Cow::Owned(double_text(value)),
            Self::Text(value) => Cow::Borrowed(value),
            Self::Timestamp(value) => Cow::Owned(timestamp_text(value)),
        })
    }

    fn to_bytes(self) -> Option<Cow<'a, [u8]>> {
        match self {
            Self::Bytes(value) => Some(Cow::Borrowed(value)),
            other => Some(match other.to_text()? {
                Cow::Borrowed(text) => Cow::Borrowed(text.as_bytes()),
                Cow::Owned(text) => Cow::Owned(text.into_bytes()),
            }),
        }
    }
}

/// Widens a value to type `of`. Returns NULL if it does not fit.
pub fn converted(value: Value, of: DataType) -> Value {
    if value.data_type().is_none_or(|own| own == of) {
        return value;
    }
    let cell = ValueRef::from(&value);
    let converted = match of {
        DataType::Bool => cell.to_bool().map(Value::Bool),
        DataType::Int64 => cell.to_int64().map(Value::Int64),
        DataType::UInt64 => cell.to_uint64().map(Value::UInt64),
        DataType::Float64 => cell.to_float64().map(Value::Float64),
        DataType::Text => cell.to_text().map(|text| Value::Text(text.into_owned())),
        DataType::Bytes => cell.to_bytes().map(|bytes| Value::Bytes(bytes.into_owned())),
        DataType::Timestamp => cell.to_timestamp().map(Value::Timestamp),
    };
    converted.unwrap_or(Value::Null)
}

/// Converts a value to a possibly narrower type, or returns `None` if that would change it. Only formatting may be
/// lost, such as the leading zeros of `007`.
pub fn narrowed(value: &Value, of: DataType) -> Option<Value> {
    if value.fits(of) {
        return Some(converted(value.clone(), of));
    }
    let text = |text: &str| match of {
        DataType::Bool => match text {
            "1" | "true" => Some(Value::Bool(true)),
            "0" | "false" => Some(Value::Bool(false)),
            _ => None,
        },
        DataType::Int64 => text.parse().ok().map(Value::Int64),
        DataType::UInt64 => text.parse().ok().map(Value::UInt64),
        DataType::Float64 => {
            let keeps =
                |double: &f64| text.parse::<i128>().map_or(double.is_finite(), |whole| *double as i128 == whole);
            text.parse().ok().filter(keeps).map(Value::Float64)
        }
        DataType::Timestamp => parse_timestamp(text).map(Value::Timestamp),
        DataType::Text | DataType::Bytes => None,
    };
    match (value, of) {
        (Value::Bytes(bytes), DataType::Text) => String::from_utf8(bytes.clone()).ok().map(Value::Text),
        (Value::Bytes(bytes), _) => std::str::from_utf8(bytes).ok().and_then(text),
        (Value::Text(value), _) => text(value),
        (Value::Int64(_) | Value::UInt64(_) | Value::Float64(_), _) => text(&ValueRef::from(value).to_text()?),
        _ => None,
    }
}

/// Builds an Arrow array. Values that do not fit become NULL; pushes avoid this by widening the column.
pub fn build<'a>(data_type: DataType, cells: impl Iterator<Item = ValueRef<'a>>) -> ArrayRef {
    let rows = cells.size_hint().0;
    macro_rules! column {
        ($builder:expr, $read:ident) => {{
            let mut builder = $builder;
            cells.for_each(|cell| builder.append_option(cell.$read()));
            Arc::new(builder.finish())
        }};
    }
    match data_type {
        DataType::Bool => column!(BooleanBuilder::with_capacity(rows), to_bool),
        DataType::Int64 => column!(Int64Builder::with_capacity(rows), to_int64),
        DataType::UInt64 => column!(UInt64Builder::with_capacity(rows), to_uint64),
        DataType::Float64 => column!(Float64Builder::with_capacity(rows), to_float64),
        DataType::Text => column!(StringBuilder::with_capacity(rows, 0), to_text),
        DataType::Bytes => column!(BinaryBuilder::with_capacity(rows, 0), to_bytes),
        DataType::Timestamp => column!(TimestampMicrosecondBuilder::with_capacity(rows), to_timestamp),
    }
}
