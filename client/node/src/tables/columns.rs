//! Derives a table's columns from the `Deserialize` implementation of its row type.
//!
//! Each probe offers the type one field, notes which kind of value it asks for, and ends the deserialization with that
//! finding as its error. No value is ever constructed, so types that validate their input, such as `IpAddr`, work too.

use std::fmt;

use serde::de::value::{StrDeserializer, U64Deserializer};
use serde::de::{self, DeserializeSeed, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor};
use serde::{Deserialize, Deserializer, forward_to_deserialize_any};
use unum_proto::model::PROVENANCE_COLUMNS;
use unum_sdk::{DataType, Invalid, TableSchema};

use crate::panics::catch;

/// The most wrappers around a value. It ends the probing of a recursive type.
const DEPTH_MAX: usize = 16;

const ROW_REMEDY: &str = "use a struct with named fields, and without #[serde(flatten)]";

const FIELD_REMEDY: &str = "use a bool, a number of up to 64 bits, a string, Vec<u8>, SystemTime, Duration, an enum \
    without data, or an Option or newtype of these; or omit the field with #[serde(skip)]";

/// The schema of the table `table` whose rows are of type `R`.
pub(super) fn schema_of<R: Deserialize<'static>>(table: &str) -> Result<TableSchema, Invalid> {
    let probe = |probe: RowProbe| match catch(|| R::deserialize(probe)) {
        Ok(Err(finding)) => finding,
        Ok(Ok(_)) | Err(_) => Finding::Unsupported,
    };
    schema(table, &probe)
}

fn schema(table: &str, probe: &dyn Fn(RowProbe) -> Finding) -> Result<TableSchema, Invalid> {
    let Finding::Struct(fields) = probe(RowProbe { field: None, variant: 0, depth: 0 }) else {
        return Err(Invalid::new(format!("the row type of table {table} is unsupported"), ROW_REMEDY));
    };
    let type_of = |field: Field| {
        let mut variant = 0;
        loop {
            match probe(RowProbe { field: Some(field), variant, depth: 0 }) {
                Finding::Column(data_type) => return Some(data_type),
                Finding::Byte => return Some(DataType::UInt64),
                Finding::MoreVariants => variant += 1,
                Finding::Struct(_) | Finding::Unsupported => return None,
            }
        }
    };
    let mut columns = Vec::with_capacity(fields.len());
    for &name in fields {
        if PROVENANCE_COLUMNS.contains(&name) {
            let remedy = format!("cluster_{table} adds a column of that name, so rename the field");
            return Err(Invalid::new(format!("the column name {table}.{name} is reserved"), remedy));
        }
        let unsupported = || Invalid::new(format!("the type of {table}.{name} is unsupported"), FIELD_REMEDY);
        columns.push((name, type_of(Field::Name(name)).ok_or_else(unsupported)?, ""));
    }
    let schema = TableSchema::of(table, &columns)?;
    // serde lists aliases among the names, so there are then more names than positions.
    if type_of(Field::Position(0)).is_some() && type_of(Field::Position(fields.len() as u64 - 1)).is_none() {
        return Err(Invalid::new(format!("a field of table {table} has several names"), "remove #[serde(alias)]"));
    }
    Ok(schema)
}

/// What the probed type asked for.
#[derive(Debug)]
enum Finding {
    /// A row with these fields.
    Struct(&'static [&'static str]),
    Column(DataType),
    /// A `u8`, which makes a sequence a BLOB.
    Byte,
    /// A variant without data that is not the last of its enum.
    MoreVariants,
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
    /// The variant to offer if the field is an enum.
    variant: usize,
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
        seed.deserialize(ValueProbe { variant: self.variant, depth: 0 })
    }
}

/// Probes the type of a field.
#[derive(Clone, Copy)]
struct ValueProbe {
    variant: usize,
    depth: usize,
}

impl ValueProbe {
    fn inner(self) -> Result<Self, Finding> {
        Ok(Self { depth: deeper(self.depth)?, ..self })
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
        Finding::Column(DataType::Int64) => deserialize_i8, deserialize_i16, deserialize_i32, deserialize_i64;
        Finding::Byte => deserialize_u8;
        Finding::Column(DataType::UInt64) => deserialize_u16, deserialize_u32, deserialize_u64;
        Finding::Column(DataType::Float64) => deserialize_f32, deserialize_f64;
        Finding::Column(DataType::Text) => deserialize_char, deserialize_str, deserialize_string;
        Finding::Column(DataType::Bytes) => deserialize_bytes, deserialize_byte_buf;
        Finding::Unsupported => deserialize_any;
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
            _ => Err(Finding::Unsupported),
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
            _ => Finding::Unsupported,
        })
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Finding> {
        let name = variants.get(self.variant).copied().ok_or(Finding::Unsupported)?;
        visitor.visit_enum(VariantProbe { name, is_last: self.variant + 1 == variants.len() })
    }

    forward_to_deserialize_any! { unit unit_struct tuple tuple_struct map identifier ignored_any }
}

impl<'de> SeqAccess<'de> for ValueProbe {
    type Error = Finding;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Finding> {
        // A type that ignores its element's error must not be offered elements forever.
        Err(seed.deserialize(*self).err().unwrap_or(Finding::Unsupported))
    }
}

/// Probes whether a variant has data.
struct VariantProbe {
    name: &'static str,
    is_last: bool,
}

impl<'de> EnumAccess<'de> for VariantProbe {
    type Error = Finding;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), Finding> {
        Ok((seed.deserialize(StrDeserializer::<Finding>::new(self.name))?, self))
    }
}

impl<'de> VariantAccess<'de> for VariantProbe {
    type Error = Finding;

    fn unit_variant(self) -> Result<(), Finding> {
        Err(if self.is_last { Finding::Column(DataType::Text) } else { Finding::MoreVariants })
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, _: S) -> Result<S::Value, Finding> {
        Err(Finding::Unsupported)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, _: V) -> Result<V::Value, Finding> {
        Err(Finding::Unsupported)
    }

    fn struct_variant<V: Visitor<'de>>(self, _: &'static [&'static str], _: V) -> Result<V::Value, Finding> {
        Err(Finding::Unsupported)
    }
}
