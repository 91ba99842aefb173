//! Converts the values that have a column type of their own, and stops at any other.

use std::fmt::Display;

use serde::ser::{self, Impossible, SerializeSeq, SerializeStruct};
use serde::{Serialize, Serializer};
use unum_proto::model::{DataType, Value};

use super::too_large;

#[derive(Debug, thiserror::Error)]
pub(super) enum Stop {
    #[error("the value is nested")]
    Nested,
    /// An element of a sequence is a `u8`.
    #[error("the value is a byte")]
    Byte(u8),
    #[error("{0}")]
    Failed(String),
}

impl ser::Error for Stop {
    fn custom<T: Display>(why: T) -> Self {
        Self::Failed(why.to_string())
    }
}

#[derive(Clone, Copy)]
pub(super) struct ScalarWriter {
    column: Option<DataType>,
    bytes_max: usize,
    /// Whether the value is an element of a sequence, or a part of a time.
    is_inner: bool,
}

impl ScalarWriter {
    pub(super) fn new(column: Option<DataType>, bytes_max: usize) -> Self {
        Self { column, bytes_max, is_inner: false }
    }

    fn inner(self) -> Result<Self, Stop> {
        if self.is_inner { Err(Stop::Nested) } else { Ok(Self { is_inner: true, ..self }) }
    }

    fn check_size(self, bytes: usize) -> Result<(), Stop> {
        if bytes > self.bytes_max { Err(Stop::Failed(too_large(self.bytes_max))) } else { Ok(()) }
    }
}

macro_rules! values {
    ($($variant:ident: $($method:ident($argument:ty)),+;)*) => {$($(
        fn $method(self, value: $argument) -> Result<Value, Stop> {
            Ok(Value::$variant(value.into()))
        }
    )+)*};
}

macro_rules! nested {
    ($($method:ident($($argument:ty),*) -> $output:ident;)*) => {$(
        type $output = Impossible<Value, Stop>;

        fn $method(self, $(_: $argument),*) -> Result<Self::$output, Stop> {
            Err(Stop::Nested)
        }
    )*};
}

impl Serializer for ScalarWriter {
    type Ok = Value;
    type Error = Stop;
    type SerializeStruct = TimeWriter;
    type SerializeSeq = BytesWriter;

    values! {
        Bool: serialize_bool(bool);
        Int64: serialize_i8(i8), serialize_i16(i16), serialize_i32(i32), serialize_i64(i64);
        UInt64: serialize_u16(u16), serialize_u32(u32), serialize_u64(u64);
        Float64: serialize_f32(f32), serialize_f64(f64);
        Text: serialize_char(char);
    }

    nested! {
        serialize_tuple(usize) -> SerializeTuple;
        serialize_tuple_struct(&'static str, usize) -> SerializeTupleStruct;
        serialize_tuple_variant(&'static str, u32, &'static str, usize) -> SerializeTupleVariant;
        serialize_map(Option<usize>) -> SerializeMap;
        serialize_struct_variant(&'static str, u32, &'static str, usize) -> SerializeStructVariant;
    }

    fn serialize_u8(self, byte: u8) -> Result<Value, Stop> {
        if self.is_inner { Err(Stop::Byte(byte)) } else { Ok(Value::UInt64(byte.into())) }
    }

    fn serialize_i128(self, number: i128) -> Result<Value, Stop> {
        Ok(number.try_into().map_or_else(|_| Value::Text(number.to_string()), Value::Int64))
    }

    fn serialize_u128(self, number: u128) -> Result<Value, Stop> {
        Ok(number.try_into().map_or_else(|_| Value::Text(number.to_string()), Value::UInt64))
    }

    fn serialize_str(self, text: &str) -> Result<Value, Stop> {
        self.check_size(text.len()).map(|()| Value::Text(text.to_owned()))
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Result<Value, Stop> {
        self.check_size(bytes.len()).map(|()| Value::Bytes(bytes.to_owned()))
    }

    fn serialize_none(self) -> Result<Value, Stop> {
        Ok(Value::Null)
    }

    fn serialize_unit(self) -> Result<Value, Stop> {
        Ok(Value::Null)
    }

    fn serialize_unit_struct(self, _: &'static str) -> Result<Value, Stop> {
        Ok(Value::Null)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<Value, Stop> {
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Result<Value, Stop> {
        value.serialize(self)
    }

    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Result<Value, Stop> {
        self.serialize_str(variant)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        _: &'static str,
        _: &T,
    ) -> Result<Value, Stop> {
        Err(Stop::Nested)
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<BytesWriter, Stop> {
        match self.column {
            None | Some(DataType::Bytes) => Ok(BytesWriter { element: self.inner()?, bytes: Vec::new() }),
            Some(_) => Err(Stop::Nested),
        }
    }

    fn serialize_struct(self, name: &'static str, _: usize) -> Result<TimeWriter, Stop> {
        match name {
            "Duration" | "SystemTime" => Ok(TimeWriter { part: self.inner()?, name, seconds: None, nanos: 0 }),
            _ => Err(Stop::Nested),
        }
    }
}

pub(super) struct BytesWriter {
    element: ScalarWriter,
    bytes: Vec<u8>,
}

impl SerializeSeq for BytesWriter {
    type Ok = Value;
    type Error = Stop;

    fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Stop> {
        let Err(Stop::Byte(byte)) = value.serialize(self.element) else { return Err(Stop::Nested) };
        self.bytes.push(byte);
        self.element.check_size(self.bytes.len())
    }

    fn end(self) -> Result<Value, Stop> {
        // Nothing reveals the type of an empty sequence's elements, and most sequences are lists.
        if self.bytes.is_empty() && self.element.column.is_none() {
            return Err(Stop::Nested);
        }
        Ok(Value::Bytes(self.bytes))
    }
}

/// Converts a `Duration` or a `SystemTime`, which serde writes as structs. A program's own struct of such a name has
/// other fields, and is nested.
pub(super) struct TimeWriter {
    part: ScalarWriter,
    name: &'static str,
    seconds: Option<u64>,
    nanos: u64,
}

impl SerializeStruct for TimeWriter {
    type Ok = Value;
    type Error = Stop;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, field: &'static str, value: &T) -> Result<(), Stop> {
        match (field, value.serialize(self.part)) {
            ("secs" | "secs_since_epoch", Ok(Value::UInt64(seconds))) => self.seconds = Some(seconds),
            ("nanos" | "nanos_since_epoch", Ok(Value::UInt64(nanos))) => self.nanos = nanos,
            _ => return Err(Stop::Nested),
        }
        Ok(())
    }

    fn end(self) -> Result<Value, Stop> {
        let seconds = self.seconds.ok_or(Stop::Nested)?;
        if self.name == "Duration" {
            return Ok(Value::Float64(seconds as f64 + self.nanos as f64 / 1e9));
        }
        let micros = u128::from(seconds) * 1_000_000 + u128::from(self.nanos / 1_000);
        // The cluster stores a time after the year 9999 as NULL, and warns of it.
        Ok(Value::Timestamp(i64::try_from(micros).unwrap_or(i64::MAX)))
    }
}
