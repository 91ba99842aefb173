//! Converts a program's structs to rows through `Serialize`, and checks them against the columns.

use serde::de::value::Error;
use serde::ser::{Error as _, Impossible, SerializeSeq, SerializeStruct};
use serde::{Serialize, Serializer};
use unum_proto::model::Row;
use unum_proto::model::limits::ROW_BYTES_MAX;
use unum_sdk::{TableSchema, Value};

/// The most memory that the rows of one table may take. The cluster's quota may be lower.
const TABLE_BYTES_MAX: usize = 32 << 20;

/// Converts `values`, and stops reading them at the first error.
pub(super) fn convert<R: Serialize>(
    schema: &TableSchema,
    values: impl IntoIterator<Item = R>,
) -> Result<Vec<Row>, String> {
    let (mut rows, mut bytes) = (Vec::new(), 0);
    for value in values {
        let writer = RowWriter { schema, row: vec![Value::Null; schema.columns.len()], next: 0, bytes: 0 };
        let written = value.serialize(writer).map_err(|error| format!("row {}: {error}", rows.len() + 1))?;
        bytes += written.bytes + size_of::<Row>() + size_of_val(written.row.as_slice());
        if bytes > TABLE_BYTES_MAX {
            return Err(format!("the table exceeds {} MiB; publish fewer rows", TABLE_BYTES_MAX >> 20));
        }
        rows.push(written.row);
    }
    Ok(rows)
}

fn mismatch() -> Error {
    Error::custom("Serialize and Deserialize disagree on its type")
}

fn check_size(bytes: usize) -> Result<(), Error> {
    if bytes > ROW_BYTES_MAX {
        return Err(Error::custom(format_args!("the row exceeds {} KiB", ROW_BYTES_MAX >> 10)));
    }
    Ok(())
}

/// Implements methods of `Serializer` for values that `Deserialize` did not announce.
macro_rules! mismatches {
    ($($method:ident($($argument:ty),*) -> $output:ident;)*) => {$(
        fn $method(self, $(_: $argument),*) -> Result<Self::$output, Error> {
            Err(mismatch())
        }
    )*};
}

/// The items of `Serializer` for shapes that are neither a row nor a value.
macro_rules! unsupported_shapes {
    ($ok:ty) => {
        type SerializeTuple = Impossible<$ok, Error>;
        type SerializeTupleStruct = Impossible<$ok, Error>;
        type SerializeTupleVariant = Impossible<$ok, Error>;
        type SerializeMap = Impossible<$ok, Error>;
        type SerializeStructVariant = Impossible<$ok, Error>;

        mismatches! {
            serialize_unit() -> Ok;
            serialize_unit_struct(&'static str) -> Ok;
            serialize_tuple(usize) -> SerializeTuple;
            serialize_tuple_struct(&'static str, usize) -> SerializeTupleStruct;
            serialize_tuple_variant(&'static str, u32, &'static str, usize) -> SerializeTupleVariant;
            serialize_map(Option<usize>) -> SerializeMap;
            serialize_struct_variant(&'static str, u32, &'static str, usize) -> SerializeStructVariant;
        }

        fn serialize_newtype_variant<T: Serialize + ?Sized>(
            self,
            _: &'static str,
            _: u32,
            _: &'static str,
            _: &T,
        ) -> Result<$ok, Error> {
            Err(mismatch())
        }
    };
}

/// Fills one row. A field that is not serialized stays NULL.
struct RowWriter<'a> {
    schema: &'a TableSchema,
    row: Row,
    /// The position at which the next field is expected.
    next: usize,
    bytes: usize,
}

impl Serializer for RowWriter<'_> {
    type Ok = Self;
    type Error = Error;
    type SerializeStruct = Self;
    type SerializeSeq = Impossible<Self, Error>;

    unsupported_shapes!(Self);

    mismatches! {
        serialize_bool(bool) -> Ok;
        serialize_i8(i8) -> Ok;
        serialize_i16(i16) -> Ok;
        serialize_i32(i32) -> Ok;
        serialize_i64(i64) -> Ok;
        serialize_u8(u8) -> Ok;
        serialize_u16(u16) -> Ok;
        serialize_u32(u32) -> Ok;
        serialize_u64(u64) -> Ok;
        serialize_f32(f32) -> Ok;
        serialize_f64(f64) -> Ok;
        serialize_char(char) -> Ok;
        serialize_str(&str) -> Ok;
        serialize_bytes(&[u8]) -> Ok;
        serialize_none() -> Ok;
        serialize_unit_variant(&'static str, u32, &'static str) -> Ok;
        serialize_seq(Option<usize>) -> SerializeSeq;
    }

    fn serialize_some<T: Serialize + ?Sized>(self, _: &T) -> Result<Self, Error> {
        Err(mismatch())
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Result<Self, Error> {
        value.serialize(self)
    }

    fn serialize_struct(self, _: &'static str, _: usize) -> Result<Self, Error> {
        Ok(self)
    }
}

impl RowWriter<'_> {
    fn write(&mut self, field: &str, value: Value) -> Result<(), Error> {
        let is_next = self.schema.columns.get(self.next).is_some_and(|column| column.name.as_str() == field);
        let position = if is_next { Some(self.next) } else { self.schema.position(field) };
        let position =
            position.ok_or_else(|| Error::custom("Serialize writes it, but Deserialize has no such field"))?;
        if value.data_type().is_some_and(|actual| actual != self.schema.columns[position].data_type) {
            return Err(mismatch());
        }
        self.bytes += value.bytes();
        self.row[position] = value;
        self.next = position + 1;
        check_size(self.bytes)
    }
}

impl SerializeStruct for RowWriter<'_> {
    type Ok = Self;
    type Error = Error;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, field: &'static str, value: &T) -> Result<(), Error> {
        let written = value.serialize(ValueWriter).and_then(|value| self.write(field, value));
        written.map_err(|error| Error::custom(format_args!("field {field}: {error}")))
    }

    fn end(self) -> Result<Self, Error> {
        Ok(self)
    }
}

struct ValueWriter;

macro_rules! values {
    ($($variant:ident: $($method:ident($argument:ty)),+;)*) => {$($(
        fn $method(self, value: $argument) -> Result<Value, Error> {
            Ok(Value::$variant(value.into()))
        }
    )+)*};
}

impl Serializer for ValueWriter {
    type Ok = Value;
    type Error = Error;
    type SerializeStruct = TimeWriter;
    type SerializeSeq = BytesWriter;

    unsupported_shapes!(Value);

    values! {
        Bool: serialize_bool(bool);
        Int64: serialize_i8(i8), serialize_i16(i16), serialize_i32(i32), serialize_i64(i64);
        UInt64: serialize_u8(u8), serialize_u16(u16), serialize_u32(u32), serialize_u64(u64);
        Float64: serialize_f32(f32), serialize_f64(f64);
        Text: serialize_char(char);
    }

    fn serialize_str(self, text: &str) -> Result<Value, Error> {
        check_size(text.len()).map(|()| Value::Text(text.to_owned()))
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Result<Value, Error> {
        check_size(bytes.len()).map(|()| Value::Bytes(bytes.to_owned()))
    }

    fn serialize_none(self) -> Result<Value, Error> {
        Ok(Value::Null)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<Value, Error> {
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Result<Value, Error> {
        value.serialize(self)
    }

    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Result<Value, Error> {
        self.serialize_str(variant)
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<BytesWriter, Error> {
        Ok(BytesWriter(Vec::new()))
    }

    fn serialize_struct(self, name: &'static str, _: usize) -> Result<TimeWriter, Error> {
        Ok(TimeWriter { name, seconds: 0, nanos: 0 })
    }
}

fn unsigned<T: Serialize + ?Sized>(value: &T) -> Result<u64, Error> {
    match value.serialize(ValueWriter)? {
        Value::UInt64(number) => Ok(number),
        _ => Err(mismatch()),
    }
}

struct BytesWriter(Vec<u8>);

impl SerializeSeq for BytesWriter {
    type Ok = Value;
    type Error = Error;

    fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.0.push(u8::try_from(unsigned(value)?).map_err(|_| mismatch())?);
        check_size(self.0.len())
    }

    fn end(self) -> Result<Value, Error> {
        Ok(Value::Bytes(self.0))
    }
}

/// Converts a `Duration` or a `SystemTime`, which serde writes as structs.
struct TimeWriter {
    name: &'static str,
    seconds: u64,
    nanos: u64,
}

impl SerializeStruct for TimeWriter {
    type Ok = Value;
    type Error = Error;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, field: &'static str, value: &T) -> Result<(), Error> {
        match field {
            "secs" | "secs_since_epoch" => self.seconds = unsigned(value)?,
            "nanos" | "nanos_since_epoch" => self.nanos = unsigned(value)?,
            _ => return Err(mismatch()),
        }
        Ok(())
    }

    fn end(self) -> Result<Value, Error> {
        let micros = u128::from(self.seconds) * 1_000_000 + u128::from(self.nanos / 1_000);
        match self.name {
            "Duration" => Ok(Value::Float64(self.seconds as f64 + self.nanos as f64 / 1e9)),
            // The cluster stores a time after the year 9999 as NULL, and warns of it.
            "SystemTime" => Ok(Value::Timestamp(i64::try_from(micros).unwrap_or(i64::MAX))),
            _ => Err(mismatch()),
        }
    }
}
