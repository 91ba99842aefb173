//! Row builder that maps a source's column names and value formats to the schema of a published table.

use chrono::{DateTime, NaiveDateTime};
use serde_json::Value as Json;
use unum_proto::model::{DataType, Row, TableSnapshot, Value};
use unum_proto::schemas::PublishedTable;
use unum_sdk::Table;

/// Size limit for one string. Rows have a separate limit.
pub(crate) const TEXT_BYTES_MAX: usize = 8 * 1024;

/// Size limit for a name that a client can choose.
const NAME_BYTES_MAX: usize = 128;

/// The column that flags a row with a truncated string.
const CUT: &str = "cut";

/// A result row as `(column name, value)` pairs.
pub(crate) type Named = Vec<(String, Value)>;

/// The text of a column, unless it is NULL.
pub(crate) fn text(row: &Named, column: &str) -> Option<String> {
    text_ref(row, column).map(str::to_owned)
}

/// Like [`text`], without a copy.
pub(crate) fn text_ref<'a>(row: &'a Named, column: &str) -> Option<&'a str> {
    row.iter().find_map(|(name, value)| match value {
        Value::Text(text) if name == column => Some(text.as_str()),
        _ => None,
    })
}

/// The value of a column as a number, unless it is NULL.
pub(crate) fn number(row: &Named, column: &str) -> Option<f64> {
    text_ref(row, column)?.parse().ok()
}

/// The first `bytes_max` bytes of a text, or fewer to end at a character.
pub(crate) fn shortened(text: &str, bytes_max: usize) -> String {
    text[..text.floor_char_boundary(bytes_max)].to_owned()
}

/// A name of bounded length, or `None` for an empty one.
pub(crate) fn short_name(name: Option<&str>) -> Option<String> {
    name.filter(|name| !name.is_empty()).map(|name| shortened(name, NAME_BYTES_MAX))
}

/// An address without its port.
pub(crate) fn host_of(address: &str) -> &str {
    match address.rsplit_once(':') {
        Some((host, port)) if port.parse::<u16>().is_ok() && address.parse::<std::net::IpAddr>().is_err() => {
            host.trim_matches(['[', ']'])
        }
        _ => address,
    }
}

/// Rounds a rate to six decimal places.
pub(crate) fn rounded(rate: f64) -> f64 {
    (rate * 1e6).round() / 1e6
}

/// Rows of one table.
#[derive(Debug)]
pub(crate) struct Rows {
    table: &'static PublishedTable,
    rows: Vec<Row>,
}

impl Rows {
    pub(crate) fn of(table: &'static PublishedTable) -> Self {
        Self { table, rows: Vec::new() }
    }

    /// Adds a row. Unknown columns are ignored. For a repeated column, the last value wins.
    pub(crate) fn add<'a>(&mut self, cells: impl IntoIterator<Item = (&'a str, Value)>) {
        self.add_to(vec![Value::Null; self.table.columns.len()], cells);
    }

    /// Adds a row that was made before, with some cells replaced.
    pub(crate) fn add_to<'a>(&mut self, mut row: Row, cells: impl IntoIterator<Item = (&'a str, Value)>) {
        let columns = self.table.columns;
        let mut is_cut = false;
        for (name, value) in cells {
            if let Some(position) = columns.iter().position(|(column, ..)| *column == name) {
                row[position] = as_type(cut(value, &mut is_cut), columns[position].1);
            }
        }
        if let Some(position) = columns.iter().position(|(column, ..)| *column == CUT) {
            row[position] = (is_cut || row[position] == Value::Bool(true)).into();
        }
        self.rows.push(row);
    }

    /// Adds a row of a query result.
    pub(crate) fn add_named(&mut self, row: &Named) {
        self.add(row.iter().map(|(name, value)| (name.as_str(), value.clone())));
    }

    pub(crate) fn snapshot(self) -> TableSnapshot {
        let table = Table::new(self.table.name, self.table.columns).expect("the names of published tables are legal");
        self.rows.into_iter().fold(table, Table::row).snapshot()
    }

    pub(crate) fn into_rows(self) -> Vec<Row> {
        self.rows
    }

    /// Wraps rows that already match the table's schema.
    pub(crate) fn with(table: &'static PublishedTable, rows: Vec<Row>) -> Self {
        Self { table, rows }
    }
}

fn cut(value: Value, is_cut: &mut bool) -> Value {
    match value {
        Value::Text(mut text) if text.len() > TEXT_BYTES_MAX => {
            text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
            *is_cut = true;
            Value::Text(text)
        }
        other => other,
    }
}

/// Converts a value to a column type, or to NULL if that is impossible.
pub(crate) fn as_type(value: Value, of: DataType) -> Value {
    match (value, of) {
        (Value::Null, _) => Value::Null,
        (value, of) if value.data_type() == Some(of) => value,
        (Value::Text(text), of) => parsed(&text, of),
        (Value::Bytes(bytes), of) => parsed(&String::from_utf8_lossy(&bytes), of),
        (Value::Bool(value), DataType::Int64) => i64::from(value).into(),
        (Value::Int64(value), DataType::UInt64) => u64::try_from(value).map_or(Value::Null, Into::into),
        (Value::Int64(value), DataType::Float64) => (value as f64).into(),
        (Value::Int64(value), DataType::Bool) => (value != 0).into(),
        (Value::UInt64(value), DataType::Int64) => i64::try_from(value).map_or(Value::Null, Into::into),
        (Value::UInt64(value), DataType::Float64) => (value as f64).into(),
        (Value::UInt64(value), DataType::Bool) => (value != 0).into(),
        (Value::Float64(value), DataType::Int64) => (value.round() as i64).into(),
        (Value::Float64(value), DataType::UInt64) if value >= 0.0 => (value.round() as u64).into(),
        (value @ (Value::Int64(_) | Value::UInt64(_) | Value::Float64(_)), DataType::Text) => plain(&value).into(),
        (value @ (Value::Int64(_) | Value::UInt64(_) | Value::Float64(_)), DataType::Timestamp) => {
            parsed(&plain(&value), of)
        }
        _ => Value::Null,
    }
}

fn plain(value: &Value) -> String {
    match value {
        Value::Int64(value) => value.to_string(),
        Value::UInt64(value) => value.to_string(),
        Value::Float64(value) => value.to_string(),
        _ => String::new(),
    }
}

/// Parses a database's text representation. Timestamps are UTC or epoch seconds.
pub(crate) fn parsed(text: &str, of: DataType) -> Value {
    let text = text.trim_matches('\0');
    let number = || text.trim().parse::<f64>().ok().filter(|number| number.is_finite());
    let value = match of {
        DataType::Text => return text.into(),
        DataType::Bytes => return Value::Bytes(text.as_bytes().to_vec()),
        // Databases write sums and averages with a fraction.
        DataType::Int64 => {
            text.trim().parse::<i64>().ok().or_else(|| number().map(|n| n.round() as i64)).map(Into::into)
        }
        DataType::UInt64 => text
            .trim()
            .parse::<u64>()
            .ok()
            .or_else(|| number().filter(|n| *n >= 0.0).map(|n| n.round() as u64))
            .map(Into::into),
        DataType::Float64 => number().map(Into::into),
        DataType::Bool => match text.trim().to_ascii_lowercase().as_str() {
            "1" | "t" | "true" | "on" | "yes" => Some(true.into()),
            "0" | "f" | "false" | "off" | "no" => Some(false.into()),
            _ => None,
        },
        DataType::Timestamp => micros(text.trim()).map(Value::Timestamp),
    };
    value.unwrap_or(Value::Null)
}

/// Parses a timestamp into epoch microseconds. Returns `None` before 1970, as for MySQL's `0000-00-00`.
fn micros(text: &str) -> Option<i64> {
    let at = match text.parse::<f64>() {
        Ok(seconds) => (seconds * 1e6).round() as i64,
        Err(_) => match DateTime::parse_from_rfc3339(text) {
            Ok(time) => time.timestamp_micros(),
            Err(_) => NaiveDateTime::parse_from_str(text, "%Y-%m-%d %H:%M:%S%.f").ok()?.and_utc().timestamp_micros(),
        },
    };
    (at > 0).then_some(at)
}

/// Converts a JSON value. Arrays and objects become JSON text.
pub(crate) fn of_json(json: &Json) -> Value {
    match json {
        Json::Null => Value::Null,
        Json::Bool(value) => (*value).into(),
        Json::String(text) => text.as_str().into(),
        Json::Number(number) => match (number.as_i64(), number.as_u64(), number.as_f64()) {
            (Some(number), ..) => number.into(),
            (_, Some(number), _) => number.into(),
            (.., number) => number.map_or(Value::Null, Into::into),
        },
        nested => nested.to_string().into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn database_text_is_converted_to_the_column_type() {
        for (text, of, expected) in [
            ("12.6", DataType::UInt64, Value::UInt64(13)),
            ("-1", DataType::UInt64, Value::Null),
            ("18446744073709551615", DataType::UInt64, Value::UInt64(u64::MAX)),
            ("on", DataType::Bool, true.into()),
            ("1700000000.5", DataType::Timestamp, Value::Timestamp(1_700_000_000_500_000)),
            ("2024-03-01 12:00:00.25", DataType::Timestamp, Value::Timestamp(1_709_294_400_250_000)),
            ("2024-03-01T13:00:00+01:00", DataType::Timestamp, Value::Timestamp(1_709_294_400_000_000)),
            ("0000-00-00 00:00:00", DataType::Timestamp, Value::Null),
            ("nan", DataType::Float64, Value::Null),
            ("", DataType::Int64, Value::Null),
        ] {
            assert_eq!(parsed(text, of), expected, "{text:?} as {of}");
        }
    }

    #[test]
    fn overlong_text_is_truncated_and_flagged() {
        let mut rows = Rows::of(&unum_proto::schemas::slow_query::TABLE);
        rows.add([("query", Value::Text("ü".repeat(9_000))), ("user", "a".into()), ("nonsense", 1i64.into())]);
        rows.add([("query", "SELECT 1".into())]);
        let table = rows.snapshot();
        let of = |row: usize, column: &str| table.rows[row][table.schema.position(column).unwrap()].clone();
        assert_eq!((of(0, "cut"), of(1, "cut"), of(0, "user")), (true.into(), false.into(), "a".into()));
        assert!(matches!(of(0, "query"), Value::Text(text) if text.len() == TEXT_BYTES_MAX));
    }
}
