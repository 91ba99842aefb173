//! Values and rows.

use serde::{Deserialize, Serialize};

use super::DataType;

/// One value of a table. Its variants are those of [`DataType`], and NULL.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Value {
    /// SQL NULL.
    Null,
    /// True or false.
    Bool(bool),
    /// A signed integer.
    Int64(i64),
    /// An unsigned integer.
    UInt64(u64),
    /// A double.
    Float64(f64),
    /// UTF-8 text.
    Text(String),
    /// Binary data.
    Bytes(Vec<u8>),
    /// Microseconds since 1970-01-01T00:00:00Z.
    Timestamp(i64),
}

/// One value per column, in schema order.
pub type Row = Vec<Value>;

impl Value {
    /// Returns the value's type, or `None` for NULL.
    #[inline]
    pub fn data_type(&self) -> Option<DataType> {
        ValueRef::from(self).data_type()
    }

    /// Returns the approximate stored size in bytes, which counts toward the row size limit.
    #[inline]
    pub fn bytes(&self) -> usize {
        ValueRef::from(self).bytes()
    }
}

macro_rules! value_from {
    ($($from:ty => $variant:ident),* $(,)?) => {$(
        impl From<$from> for Value {
            fn from(value: $from) -> Self {
                Self::$variant(value.into())
            }
        }
    )*};
}

value_from!(bool => Bool, i64 => Int64, i32 => Int64, u64 => UInt64, u32 => UInt64, f64 => Float64, &str => Text, String => Text);

impl<T: Into<Value>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Null, Into::into)
    }
}

/// A borrowed [`Value`], with the same variants and units.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub enum ValueRef<'a> {
    /// SQL NULL.
    Null,
    #[expect(missing_docs)]
    Bool(bool),
    #[expect(missing_docs)]
    Int64(i64),
    #[expect(missing_docs)]
    UInt64(u64),
    #[expect(missing_docs)]
    Float64(f64),
    #[expect(missing_docs)]
    Text(&'a str),
    #[expect(missing_docs)]
    Bytes(&'a [u8]),
    #[expect(missing_docs)]
    Timestamp(i64),
}

impl<'a> From<&'a Value> for ValueRef<'a> {
    #[inline]
    fn from(value: &'a Value) -> Self {
        match value {
            Value::Null => Self::Null,
            Value::Bool(value) => Self::Bool(*value),
            Value::Int64(value) => Self::Int64(*value),
            Value::UInt64(value) => Self::UInt64(*value),
            Value::Float64(value) => Self::Float64(*value),
            Value::Text(value) => Self::Text(value),
            Value::Bytes(value) => Self::Bytes(value),
            Value::Timestamp(value) => Self::Timestamp(*value),
        }
    }
}

impl From<ValueRef<'_>> for Value {
    fn from(value: ValueRef<'_>) -> Self {
        match value {
            ValueRef::Null => Self::Null,
            ValueRef::Bool(value) => Self::Bool(value),
            ValueRef::Int64(value) => Self::Int64(value),
            ValueRef::UInt64(value) => Self::UInt64(value),
            ValueRef::Float64(value) => Self::Float64(value),
            ValueRef::Text(value) => Self::Text(value.to_owned()),
            ValueRef::Bytes(value) => Self::Bytes(value.to_owned()),
            ValueRef::Timestamp(value) => Self::Timestamp(value),
        }
    }
}

impl ValueRef<'_> {
    /// See [`Value::data_type`].
    #[inline]
    pub fn data_type(self) -> Option<DataType> {
        Some(match self {
            Self::Null => return None,
            Self::Bool(_) => DataType::Bool,
            Self::Int64(_) => DataType::Int64,
            Self::UInt64(_) => DataType::UInt64,
            Self::Float64(_) => DataType::Float64,
            Self::Text(_) => DataType::Text,
            Self::Bytes(_) => DataType::Bytes,
            Self::Timestamp(_) => DataType::Timestamp,
        })
    }

    /// See [`Value::bytes`].
    #[inline]
    pub fn bytes(self) -> usize {
        match self {
            Self::Null | Self::Bool(_) => 1,
            Self::Int64(_) | Self::UInt64(_) | Self::Float64(_) | Self::Timestamp(_) => 8,
            Self::Text(text) => text.len() + 4,
            Self::Bytes(bytes) => bytes.len() + 4,
        }
    }
}
