//! Offers one value of a result to a field, in its plain form.

use std::time::Duration;

use serde::de::value::{Error as DecodeError, SeqDeserializer, StrDeserializer};
use serde::de::{Error as _, Visitor};
use serde::{Deserialize as _, Deserializer, forward_to_deserialize_any};
use unum_proto::model::ValueRef;

use super::text;

/// A value of a result. One of a type that the catalog lacks has its text, unless it cannot be formatted.
#[cfg_attr(not(feature = "full"), allow(dead_code, reason = "only Arrow results have every type"))]
pub(crate) enum Datum<'a> {
    Plain(ValueRef<'a>),
    Number(Option<String>),
    Timestamp { text: Option<String>, nanos: i128 },
    Other(Option<String>),
}

impl Datum<'_> {
    pub(super) fn shown(&self) -> Option<String> {
        match self {
            Self::Plain(value) => text::shown(*value),
            Self::Number(text) | Self::Timestamp { text, .. } | Self::Other(text) => text.clone(),
        }
    }
}

pub(super) struct Cell<'a>(pub(super) &'a Datum<'a>);

impl Cell<'_> {
    /// The time since the Unix epoch, if this is a timestamp that is not earlier.
    fn since_epoch(&self) -> Option<Duration> {
        match *self.0 {
            Datum::Plain(ValueRef::Timestamp(micros)) => micros.try_into().ok().map(Duration::from_micros),
            Datum::Timestamp { nanos, .. } => nanos.try_into().ok().map(Duration::from_nanos_u128),
            _ => None,
        }
    }

    fn text(&self) -> Result<String, DecodeError> {
        self.0.shown().ok_or_else(|| DecodeError::custom("the value cannot be written as text"))
    }
}

/// Visits a number of a type that the catalog does not have, such as the decimal that a sum yields.
fn visit_number<'de, V: Visitor<'de>>(text: &str, visitor: V) -> Result<V::Value, DecodeError> {
    if let Ok(number) = text.parse::<i64>() {
        return visitor.visit_i64(number);
    }
    if let Ok(number) = text.parse::<u64>() {
        return visitor.visit_u64(number);
    }
    visitor.visit_f64(text.parse::<f64>().map_err(DecodeError::custom)?)
}

impl<'de> Deserializer<'de> for Cell<'_> {
    type Error = DecodeError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        match *self.0 {
            Datum::Plain(ValueRef::Null) => {
                visitor.visit_unit::<DecodeError>().map_err(|_| DecodeError::custom("it is NULL; use an Option"))
            }
            Datum::Plain(ValueRef::Bool(value)) => visitor.visit_bool(value),
            Datum::Plain(ValueRef::Int64(value)) => visitor.visit_i64(value),
            Datum::Plain(ValueRef::UInt64(value)) => visitor.visit_u64(value),
            Datum::Plain(ValueRef::Float64(value)) => visitor.visit_f64(value),
            Datum::Plain(ValueRef::Bytes(value)) => visitor.visit_bytes(value),
            Datum::Number(_) => visit_number(&self.text()?, visitor),
            _ => visitor.visit_string(self.text()?),
        }
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        match *self.0 {
            // Boolean expressions yield integers, as in MySQL.
            Datum::Plain(ValueRef::Int64(value)) => visitor.visit_bool(value != 0),
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        self.deserialize_string(visitor)
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        match self.0.shown() {
            Some(text) => visitor.visit_string(text),
            None => self.deserialize_any(visitor),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        if matches!(self.0, Datum::Plain(ValueRef::Null)) { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, DecodeError> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        match *self.0 {
            Datum::Plain(ValueRef::Bytes(bytes)) => {
                visitor.visit_seq(SeqDeserializer::<_, DecodeError>::new(bytes.iter().copied()))
            }
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        let time = match name {
            "Duration" => {
                let seconds = f64::deserialize(self)?;
                Duration::try_from_secs_f64(seconds).map_err(DecodeError::custom)?
            }
            "SystemTime" if !matches!(self.0, Datum::Plain(ValueRef::Null)) => {
                self.since_epoch().ok_or_else(|| DecodeError::custom("it is not a timestamp since 1970"))?
            }
            _ => return self.deserialize_any(visitor),
        };
        let parts = [time.as_secs(), u64::from(time.subsec_nanos())];
        visitor.visit_seq(SeqDeserializer::<_, DecodeError>::new(parts.into_iter()))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        match self.0.shown() {
            Some(text) => visitor.visit_enum(StrDeserializer::<DecodeError>::new(&text)),
            None => self.deserialize_any(visitor),
        }
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        visitor.visit_unit()
    }

    forward_to_deserialize_any! {
        i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char bytes byte_buf unit unit_struct tuple tuple_struct map
        identifier
    }
}
