//! The summary that `unum push --dry-run` prints.

use chrono::DateTime;
use clap::ValueEnum;
use unum_proto::model::{Row, TableSnapshot, Value};

use super::Parsed;
use super::error::quoted;

impl Parsed {
    /// Describes the format, the column types and up to `rows_max` rows. Strings are quoted, so that padding is visible.
    /// `rest` are the rows that follow the table's own, as from [`Reading::parse_lazily`](crate::Reading::parse_lazily).
    pub fn preview(self, rest: impl ExactSizeIterator<Item = Row>, rows_max: usize) -> Vec<String> {
        let format = self.format.and_then(|format| format.to_possible_value());
        let format = format.as_ref().map_or("pattern", |format| format.get_name());
        let format: Vec<&str> = [format].into_iter().chain(self.dialect.iter().map(String::as_str)).collect();
        let TableSnapshot { schema, rows, .. } = self.table.snapshot();
        let count = rows.len() + rest.len();
        let columns: Vec<_> =
            schema.columns.iter().map(|column| format!("{} {}", column.name, column.data_type)).collect();
        let mut lines = vec![
            format!("format: {}", format.join(", ")),
            format!("columns: {}", columns.join(", ")),
            format!("rows: {count}"),
        ];
        let line = |row: Row| format!("  {}", row.iter().map(literal).collect::<Vec<_>>().join(", "));
        lines.extend(rows.into_iter().chain(rest).take(rows_max).map(line));
        if count > rows_max {
            lines.push(format!("  and {} more", count - rows_max));
        }
        lines
    }
}

fn literal(value: &Value) -> String {
    match value {
        Value::Null => "NULL".to_owned(),
        Value::Bool(value) => value.to_string(),
        Value::Int64(value) => value.to_string(),
        Value::UInt64(value) => value.to_string(),
        Value::Float64(value) => format!("{value:?}"),
        Value::Text(text) => quoted(text),
        Value::Bytes(bytes) => quoted(&String::from_utf8_lossy(bytes)),
        Value::Timestamp(micros) => DateTime::from_timestamp_micros(*micros)
            .map_or_else(|| micros.to_string(), |time| time.naive_utc().to_string()),
    }
}
