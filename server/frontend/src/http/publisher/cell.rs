//! The values of a row as plain JSON. The column's type says what a number or a string means.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::de::{Deserialize, Deserializer, Error, Visitor};
use unum_proto::wire::value::Kind;
use unum_proto::wire::{self, DataType};

/// A JSON scalar. It is read without its column's type, because the schema may follow the rows.
pub(super) struct Cell(Option<Kind>);

impl Cell {
    /// Converts the value to `data_type`. A value that does not convert stays as it is, so that validation rejects its
    /// table, as it does over gRPC.
    pub(super) fn into_value(self, data_type: DataType) -> wire::Value {
        wire::Value { kind: self.0.map(|kind| converted(&kind, data_type).unwrap_or(kind)) }
    }
}

fn converted(kind: &Kind, data_type: DataType) -> Option<Kind> {
    Some(match (data_type, kind) {
        (DataType::Int64, _) => Kind::Int64Value(signed(kind)?),
        (DataType::Timestamp, _) => Kind::TimestampUs(signed(kind)?),
        (DataType::Uint64, Kind::TextValue(digits)) => Kind::Uint64Value(digits.parse().ok()?),
        (DataType::Float64, Kind::Int64Value(number)) => Kind::Float64Value(*number as f64),
        (DataType::Float64, Kind::Uint64Value(number)) => Kind::Float64Value(*number as f64),
        (DataType::Float64, Kind::TextValue(name)) => Kind::Float64Value(match name.as_str() {
            "NaN" => f64::NAN,
            "Infinity" => f64::INFINITY,
            "-Infinity" => f64::NEG_INFINITY,
            _ => return None,
        }),
        (DataType::Bytes, Kind::TextValue(text)) => Kind::BytesValue(STANDARD.decode(text).ok()?),
        _ => return None,
    })
}

fn signed(kind: &Kind) -> Option<i64> {
    match kind {
        Kind::Int64Value(number) => Some(*number),
        Kind::Uint64Value(number) => i64::try_from(*number).ok(),
        Kind::TextValue(digits) => digits.parse().ok(),
        _ => None,
    }
}

impl<'de> Deserialize<'de> for Cell {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Scalar)
    }
}

struct Scalar;

impl Visitor<'_> for Scalar {
    type Value = Cell;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a string, number, boolean or null")
    }

    fn visit_unit<E: Error>(self) -> Result<Cell, E> {
        Ok(Cell(None))
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Cell, E> {
        Ok(Cell(Some(Kind::BoolValue(value))))
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Cell, E> {
        Ok(Cell(Some(Kind::Int64Value(value))))
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Cell, E> {
        Ok(Cell(Some(Kind::Uint64Value(value))))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Cell, E> {
        Ok(Cell(Some(Kind::Float64Value(value))))
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<Cell, E> {
        Ok(Cell(Some(Kind::TextValue(value.to_owned()))))
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::{self, Value};

    use super::*;

    #[test]
    fn value_that_would_change_is_not_converted() {
        for (json, data_type) in [
            ("9223372036854775808", model::DataType::Int64),
            ("1.5", model::DataType::Int64),
            ("-1", model::DataType::UInt64),
            ("18446744073709551616", model::DataType::UInt64),
            ("\"1.5\"", model::DataType::Float64),
            ("1", model::DataType::Bool),
            ("1", model::DataType::Text),
            ("\"not base64\"", model::DataType::Bytes),
            ("\"2026-01-01\"", model::DataType::Timestamp),
        ] {
            let value = Value::from(serde_json::from_str::<Cell>(json).unwrap().into_value(data_type.into()));
            assert!(value.data_type().is_some_and(|actual| actual != data_type), "{json} became {value:?}");
        }
    }
}
