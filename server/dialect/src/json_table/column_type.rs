//! The column types of `JSON_TABLE`. Unlike `CAST`, a column rejects a value that does not fit.

use std::ops::RangeInclusive;

use crate::conversion::{rounded, rounded_time};
use crate::functions::json::value::Json;
use crate::functions::zone::Zone;
use crate::operator::Target;
use crate::types::Type;
use crate::value::{Number, Value, leading_number};

#[derive(Debug)]
pub(super) enum ColumnType {
    Integer(RangeInclusive<i128>),
    /// With the maximum number of characters.
    Text(Option<usize>),
    Other(Type),
}

impl ColumnType {
    /// Parses a name such as `INT UNSIGNED` or `DECIMAL(10,2)`.
    pub(super) fn parse(name: &str) -> Option<Self> {
        let name = name.to_ascii_uppercase();
        let bits = match name.split(['(', ' ']).next()? {
            "TINYINT" | "BOOL" | "BOOLEAN" => 8,
            "SMALLINT" => 16,
            "MEDIUMINT" => 24,
            "INT" | "INTEGER" => 32,
            "BIGINT" => 64,
            "TINYTEXT" | "MEDIUMTEXT" | "LONGTEXT" => return Some(Self::Text(None)),
            _ => {
                return Target::parse(&name).and_then(|target| match target {
                    Target::Char(characters_max) => Some(Self::Text(characters_max)),
                    Target::Signed | Target::Unsigned | Target::Year => None,
                    other => Some(Self::Other(other.returns(Type::Json))),
                });
            }
        };
        let least = if name.ends_with("UNSIGNED") { 0 } else { -(1 << (bits - 1)) };
        Some(Self::Integer(least..=least + (1 << bits) - 1))
    }

    pub(super) fn data_type(&self) -> Type {
        match self {
            Self::Integer(range) if *range.start() == 0 => Type::UInt,
            Self::Integer(_) => Type::Int,
            Self::Text(_) => Type::Text,
            Self::Other(data_type) => *data_type,
        }
    }

    /// Returns `None` if the value does not fit. A time with a UTC offset is converted to `zone`.
    pub(super) fn convert(&self, json: &Json, zone: Zone) -> Option<Value<'static>> {
        let text = match json {
            Json::Null => return Some(Value::Null),
            _ if self.data_type() == Type::Json => return Some(Value::Json(json.to_string().into())),
            Json::Array(_) | Json::Object(_) => return None,
            Json::Text(text) => text.clone(),
            other => other.to_string(),
        };
        let number = || match json {
            Json::Bool(truth) => Some(Value::bool(*truth)),
            _ => match leading_number(&text) {
                (Number::Exact(decimal), true) => Some(Value::Decimal(decimal)),
                (Number::Double(double), true) => Some(Value::Double(double)),
                (_, false) => None,
            },
        };
        let time = || Value::text(zone.local_text(&text).unwrap_or_else(|| text.clone()));
        match *self {
            Self::Integer(ref range) => {
                let integer = match json {
                    Json::Bool(truth) => i128::from(*truth),
                    Json::Double(double) => double.round_ties_even() as i128,
                    _ => text.trim().parse().ok()?,
                };
                range.contains(&integer).then(|| i64::try_from(integer).map_or(Value::UInt(integer as u64), Value::Int))
            }
            Self::Text(Some(characters_max)) if text.chars().count() > characters_max => None,
            Self::Other(Type::Double) => number(),
            Self::Other(Type::Decimal(precision, scale)) => {
                let decimal = number()?.to_decimal()?.rescaled(scale)?;
                (decimal.digits() <= precision).then_some(Value::Decimal(decimal))
            }
            Self::Other(Type::Date) => time().to_date().map(Value::Date),
            Self::Other(Type::DateTime(digits)) => {
                Some(Value::DateTime(rounded(time().to_datetime()?.0, digits)?, digits))
            }
            Self::Other(Type::Time(digits)) => Some(Value::Time(rounded_time(time().to_time()?.0, digits), digits)),
            Self::Text(_) | Self::Other(_) => Some(Value::text(text)),
        }
    }
}
