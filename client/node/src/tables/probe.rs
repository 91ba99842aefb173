//! Finds the fields of a row type and their column types, through its `Deserialize` implementation.
//!
//! Each probe offers the type one field, notes which kind of value it asks for, and ends the deserialization with that
//! finding as its error. No value is ever constructed, so types that validate their input, such as `IpAddr`, work too.

use std::fmt;

use serde::de::value::{StrDeserializer, U64Deserializer};
use serde::de::{self, DeserializeSeed, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, forward_to_deserialize_any};
use unum_sdk::{DataType, Invalid};

use crate::panics::catch;

/// The most wrappers around a value. It ends the probing of a recursive type.
const DEPTH_MAX: usize = 16;

/// The name of each field, and its column type unless the probe could not find it.
pub(super) type Fields = Vec<(&'static str, Option<DataType>)>;

/// The fields of `R`, which is the row type of `table`.
pub(super) fn fields_of<R: Deserialize<'static>>(table: &str) -> Result<Fields, Invalid> {
    let probe = |field: Option<Field>| match catch(|| R::deserialize(RowProbe { field, depth: 0 })) {
        Ok(Err(finding)) => finding,
        Ok(Ok(_)) | Err(_) => Finding::Unsupported,
    };
    fields(table, &probe)
}

fn fields(table: &str, probe: &dyn Fn(Option<Field>) -> Finding) -> Result<Fields, Invalid> {
    let Finding::Struct(names) = probe(None) else {
        let remedy = "use a struct with named fields; for a map or #[serde(flatten)], use TableOptions::from_rows";
        return Err(Invalid::new(format!("the row type of table {table} is unsupported"), remedy));
    };
    let type_of = |field: Field| match probe(Some(field)) {
        Finding::Column(data_type) => Some(data_type),
        Finding::Byte => Some(DataType::UInt64),
        Finding::Struct(_) | Finding::Unsupported => None,
    };
    let fields: Fields = names.iter().map(|name| (*name, type_of(Field::Name(name)))).collect();
    // serde lists aliases among the names, so there are then more names than positions.
    if fields.last().is_some_and(|(_, data_type)| data_type.is_some())
        && type_of(Field::Position(0)).is_some()
        && type_of(Field::Position(names.len() as u64 - 1)).is_none()
    {
        let remedy = "remove #[serde(alias)], or use TableOptions::from_rows";
        return Err(Invalid::new(format!("a field of table {table} has several names"), remedy));
    }
    Ok(fields)
}

/// What the probed type asked for.
#[derive(Debug)]
enum Finding {
    /// A row with these fields.
    Struct(&'static [&'static str]),
    Column(DataType),
    /// A `u8`, which makes a sequence a BLOB.
    Byte,
    Unsupported,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl std::error::Error for Finding {}

impl de::Error for Finding {
    fn custom<T: fmt::Display>(_: T) -> Self {
        Self::Unsupported
    }
}

fn deeper(depth: usize) -> Result<usize, Finding> {
    if depth < DEPTH_MAX { Ok(depth + 1) } else { Err(Finding::Unsupported) }
}

#[derive(Clone, Copy)]
enum Field {
    Name(&'static str),
    Position(u64),
}

/// Probes one field of a row. Without a field, it finds the names of all.
#[derive(Clone, Copy)]
struct RowProbe {
    field: Option<Field>,
    depth: usize,
}

impl<'de> Deserializer<'de> for RowProbe {
    type Error = Finding;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Finding> {
        Err(Finding::Unsupported)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, Finding> {
        visitor.visit_newtype_struct(Self { depth: deeper(self.depth)?, ..self })
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Finding> {
        if self.field.is_some() { visitor.visit_map(self) } else { Err(Finding::Struct(fields)) }
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct seq tuple
        tuple_struct map enum identifier ignored_any
    }
}

impl<'de> MapAccess<'de> for RowProbe {
    type Error = Finding;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Finding> {
        match self.field.take() {
            Some(Field::Name(name)) => seed.deserialize(StrDeserializer::<Finding>::new(name)).map(Some),
            Some(Field::Position(position)) => seed.deserialize(U64Deserializer::<Finding>::new(position)).map(Some),
            None => Ok(None),
        }
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Finding> {
        seed.deserialize(ValueProbe { depth: 0 })
    }
}

/// Probes the type of a field.
#[derive(Clone, Copy)]
struct ValueProbe {
    depth: usize,
}

impl ValueProbe {
    fn inner(self) -> Result<Self, Finding> {
        Ok(Self { depth: deeper(self.depth)? })
    }
}

macro_rules! findings {
    ($($finding:expr => $($method:ident),+;)*) => {$($(
        fn $method<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Finding> {
            Err($finding)
        }
    )+)*};
}

impl<'de> Deserializer<'de> for ValueProbe {
    type Error = Finding;

    findings! {
        Finding::Column(DataType::Bool) => deserialize_bool;
        Finding::Column(DataType::Int64) => deserialize_i8, deserialize_i16, deserialize_i32, deserialize_i64, deserialize_i128;
        Finding::Byte => deserialize_u8;
        Finding::Column(DataType::UInt64) => deserialize_u16, deserialize_u32, deserialize_u64, deserialize_u128;
        Finding::Column(DataType::Float64) => deserialize_f32, deserialize_f64;
        Finding::Column(DataType::Text) => deserialize_char, deserialize_str, deserialize_string, deserialize_any;
        Finding::Column(DataType::Bytes) => deserialize_bytes, deserialize_byte_buf;
        Finding::Unsupported => deserialize_ignored_any;
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Finding> {
        visitor.visit_some(self.inner()?)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, Finding> {
        visitor.visit_newtype_struct(self.inner()?)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Finding> {
        match visitor.visit_seq(self.inner()?) {
            Err(Finding::Byte) => Err(Finding::Column(DataType::Bytes)),
            _ => Err(Finding::Column(DataType::Text)),
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        _: V,
    ) -> Result<V::Value, Finding> {
        Err(match (name, fields) {
            ("Duration", ["secs", "nanos"]) => Finding::Column(DataType::Float64),
            ("SystemTime", ["secs_since_epoch", "nanos_since_epoch"]) => Finding::Column(DataType::Timestamp),
            _ => Finding::Column(DataType::Text),
        })
    }

    forward_to_deserialize_any! { unit unit_struct tuple tuple_struct map enum identifier }
}

impl<'de> SeqAccess<'de> for ValueProbe {
    type Error = Finding;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Finding> {
        // A type that ignores its element's error must not be offered elements forever.
        Err(seed.deserialize(*self).err().unwrap_or(Finding::Unsupported))
    }
}
