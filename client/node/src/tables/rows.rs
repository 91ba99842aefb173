//! Converts a program's structs and maps to rows through `Serialize`.

use serde::de::value::Error;
use serde::ser::{Error as _, Impossible, SerializeMap, SerializeStruct};
use serde::{Serialize, Serializer};
use unum_proto::model::Row;
use unum_proto::model::limits::ROW_BYTES_MAX;
use unum_sdk::{DataType, Value, column_value};

use super::columns::Columns;

/// The most memory that the rows of one table may take. The cluster's quota may be lower.
const TABLE_BYTES_MAX: usize = 32 << 20;

/// Converts `values`, and stops reading them at the first error. Returns `None` while no column is known.
pub(super) fn convert<R: Serialize>(
    columns: &mut Columns,
    values: impl IntoIterator<Item = R>,
) -> Result<Option<unum_sdk::Table>, String> {
    let mut rows = Vec::new();
    let mut value_bytes = 0;
    for value in values {
        let row = vec![Value::Null; columns.count()];
        let mut writer = RowWriter { columns, row, key: String::new(), next: 0, bytes: 0 };
        value.serialize(&mut writer).map_err(|error| format!("row {}: {error}", rows.len() + 1))?;
        value_bytes += writer.bytes;
        rows.push(writer.row);
        // Earlier rows are padded to the columns of the later ones.
        if value_bytes + rows.len() * (size_of::<Row>() + columns.count() * size_of::<Value>()) > TABLE_BYTES_MAX {
            return Err(format!("the table exceeds {} MiB; publish fewer rows", TABLE_BYTES_MAX >> 20));
        }
    }
    Ok(columns.table(rows))
}

fn not_a_row() -> Error {
    Error::custom("it is neither a struct with named fields nor a map")
}

macro_rules! not_rows {
    ($($method:ident($($argument:ty),*) -> $output:ident;)*) => {$(
        fn $method(self, $(_: $argument),*) -> Result<Self::$output, Error> {
            Err(not_a_row())
        }
    )*};
}

/// Fills one row. A field that is not serialized stays NULL.
struct RowWriter<'a> {
    columns: &'a mut Columns,
    row: Row,
    /// The key of the map's next value.
    key: String,
    /// The position at which the next field is expected.
    next: usize,
    bytes: usize,
}

impl RowWriter<'_> {
    fn write<T: Serialize + ?Sized>(&mut self, field: &str, value: &T) -> Result<(), Error> {
        let written = self.columns.position(field, self.next).and_then(|position| {
            self.store(position, column_value(value, self.columns.data_type(position), ROW_BYTES_MAX)?)
        });
        written.map_err(|why| Error::custom(format_args!("field {field}: {why}")))
    }

    fn store(&mut self, position: usize, value: Value) -> Result<(), String> {
        self.bytes += value.bytes();
        if self.bytes > ROW_BYTES_MAX {
            return Err(format!("the row exceeds {} KiB", ROW_BYTES_MAX >> 10));
        }
        self.columns.learn(position, &value);
        self.row.resize(self.columns.count(), Value::Null);
        self.row[position] = value;
        self.next = position + 1;
        Ok(())
    }
}

impl Serializer for &mut RowWriter<'_> {
    type Ok = ();
    type Error = Error;
    type SerializeStruct = Self;
    type SerializeMap = Self;
    type SerializeSeq = Impossible<(), Error>;
    type SerializeTuple = Impossible<(), Error>;
    type SerializeTupleStruct = Impossible<(), Error>;
    type SerializeTupleVariant = Impossible<(), Error>;
    type SerializeStructVariant = Impossible<(), Error>;

    not_rows! {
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
        serialize_unit() -> Ok;
        serialize_unit_struct(&'static str) -> Ok;
        serialize_unit_variant(&'static str, u32, &'static str) -> Ok;
        serialize_seq(Option<usize>) -> SerializeSeq;
        serialize_tuple(usize) -> SerializeTuple;
        serialize_tuple_struct(&'static str, usize) -> SerializeTupleStruct;
        serialize_tuple_variant(&'static str, u32, &'static str, usize) -> SerializeTupleVariant;
        serialize_struct_variant(&'static str, u32, &'static str, usize) -> SerializeStructVariant;
    }

    fn serialize_some<T: Serialize + ?Sized>(self, _: &T) -> Result<(), Error> {
        Err(not_a_row())
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        _: &'static str,
        _: &T,
    ) -> Result<(), Error> {
        Err(not_a_row())
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Result<(), Error> {
        value.serialize(self)
    }

    fn serialize_struct(self, _: &'static str, _: usize) -> Result<Self, Error> {
        Ok(self)
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Self, Error> {
        Ok(self)
    }
}

impl SerializeStruct for &mut RowWriter<'_> {
    type Ok = ();
    type Error = Error;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, field: &'static str, value: &T) -> Result<(), Error> {
        self.write(field, value)
    }

    fn end(self) -> Result<(), Error> {
        Ok(())
    }
}

impl SerializeMap for &mut RowWriter<'_> {
    type Ok = ();
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        let Ok(Value::Text(key)) = column_value(key, Some(DataType::Text), ROW_BYTES_MAX) else {
            return Err(Error::custom("a key of the map is not a column name"));
        };
        self.key = key;
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        let field = std::mem::take(&mut self.key);
        self.write(&field, value)
    }

    fn end(self) -> Result<(), Error> {
        Ok(())
    }
}
