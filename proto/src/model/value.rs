//! Values and rows.

use serde::{Deserialize, Serialize};

use super::{DataType, ValueRef};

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
