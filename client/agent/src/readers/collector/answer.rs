//! Builds a collector's table from the database's text values, within the limits of a result.

use chrono::NaiveDateTime;
use unum_proto::model::limits::{IDENTIFIER_CHARS_MAX, ROW_BYTES_MAX, TIMESTAMPS_US};
use unum_proto::model::{ColumnName, PROVENANCE_COLUMNS, Row};
use unum_proto::schemas::collectors::result_comment;
use unum_proto::wire::Collector;
use unum_sdk::{Column, DataType, DiagnosticCode, Table, TableSchema, TableSnapshot, Value};

use super::Failure;

const BYTES_MAX: usize = 1 << 20;

/// The result of a run.
#[derive(Debug)]
pub(crate) struct Answer {
    /// `None` if the query was skipped, and the server did not describe it.
    schema: Option<TableSchema>,
    rows: Vec<Row>,
    rows_max: usize,
    bytes: usize,
    /// Whether the query did not run, because the server is not a primary.
    pub is_skipped: bool,
    /// Why the result may be inexact, such as a value that its column's type cannot hold.
    pub loss: Option<String>,
}

impl Answer {
    /// A result without rows. `columns` has the database's names.
    pub(crate) fn new(
        collector: &Collector,
        columns: Vec<(String, DataType)>,
        rows_max: usize,
        is_skipped: bool,
    ) -> Result<Self, Failure> {
        let schema = if is_skipped && columns.is_empty() { None } else { Some(schema(collector, columns)?) };
        Ok(Self { schema, rows: Vec::new(), rows_max: rows_max.min(BYTES_MAX), bytes: 0, is_skipped, loss: None })
    }

    /// The number of rows that shows whether the result is too large.
    pub(crate) fn rows_to_fetch(&self) -> usize {
        self.rows_max + 1
    }

    pub(crate) fn add<'a>(&mut self, cells: impl Iterator<Item = Option<&'a [u8]>>) -> Result<(), Failure> {
        let mut row = Row::new();
        for (column, cell) in self.schema.iter().flat_map(|schema| &schema.columns).zip(cells) {
            let value = cell.map_or(Some(Value::Null), |bytes| parse(bytes, column.data_type));
            if value.is_none() && self.loss.is_none() {
                let Column { name, data_type, .. } = column;
                self.loss = Some(format!("values of {name} that no {data_type} can hold are NULL; cast it to text"));
            }
            row.push(value.unwrap_or(Value::Null));
        }
        let bytes: usize = row.iter().map(Value::bytes).sum();
        self.bytes += bytes;
        self.rows.push(row);
        if bytes > ROW_BYTES_MAX {
            return Err(Self::row_too_large());
        }
        let why = if self.rows.len() > self.rows_max {
            format!("the result has more than {} rows; aggregate them, or raise the source's rows_max", self.rows_max)
        } else if self.bytes > BYTES_MAX {
            format!("the result has more than {BYTES_MAX} bytes; select fewer rows or columns")
        } else {
            return Ok(());
        };
        Err(Failure::new(DiagnosticCode::LimitExceeded, why))
    }

    /// The times in the result, in microseconds.
    pub(crate) fn times(&mut self) -> impl Iterator<Item = &mut i64> {
        self.rows
            .iter_mut()
            .flatten()
            .filter_map(|value| if let Value::Timestamp(us) = value { Some(us) } else { None })
    }

    pub(crate) fn row_too_large() -> Failure {
        let why = format!("a row has more than {ROW_BYTES_MAX} bytes; shorten its values with LEFT()");
        Failure::new(DiagnosticCode::LimitExceeded, why)
    }

    pub(crate) fn into_table(self) -> Option<TableSnapshot> {
        Some(Table::of(self.schema?, self.rows).snapshot())
    }
}

fn schema(collector: &Collector, described: Vec<(String, DataType)>) -> Result<TableSchema, Failure> {
    let mut columns: Vec<Column> = Vec::new();
    for (original, data_type) in described {
        let refused =
            |why: &str| Failure::invalid(format!("the column name {original:?} is {why}; select it AS another name"));
        let name = column_name(&original, columns.len());
        if PROVENANCE_COLUMNS.contains(&name.as_str()) {
            return Err(refused("reserved"));
        }
        if columns.iter().any(|column| column.name.as_str() == name) {
            return Err(refused("repeated"));
        }
        let name = name.parse().map_err(|_| refused("not an identifier (a letter, then a-z, 0-9 or _)"))?;
        let comment = if columns.is_empty() { result_comment(collector.definition_id) } else { String::new() };
        columns.push(Column { name, data_type, nullable: true, comment });
    }
    if columns.is_empty() {
        return Err(Failure::invalid(
            "the statement returns no columns; a collector must be one query or SHOW statement",
        ));
    }
    let schema = collector.name.parse().and_then(|name| TableSchema::new(name, columns));
    schema.map_err(|invalid| Failure::invalid(invalid.to_string()))
}

/// An identifier for the column at `position`. Servers name columns `COUNT(*)` or `Grants for u@%`, and those of a
/// `SHOW` cannot be renamed.
fn column_name(original: &str, position: usize) -> String {
    let name = original.to_ascii_lowercase().replace([' ', '.'], "_");
    if name.parse::<ColumnName>().is_ok() {
        return name;
    }
    let words: Vec<&str> = name.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty()).collect();
    let mut derived = words.join("_");
    derived.truncate(IDENTIFIER_CHARS_MAX);
    if derived.starts_with(|c: char| c.is_ascii_alphabetic()) { derived } else { format!("column_{}", position + 1) }
}

/// `None` for a value such as `NaN`, `infinity` or `0000-00-00`. A time is read as UTC.
fn parse(bytes: &[u8], data_type: DataType) -> Option<Value> {
    let text = String::from_utf8_lossy(bytes);
    match data_type {
        DataType::Text => Some(Value::Text(text.into_owned())),
        DataType::Bytes => Some(Value::Bytes(bytes.to_vec())),
        DataType::Bool => Some(Value::Bool(text == "t")),
        DataType::Int64 => text.parse().ok().map(Value::Int64),
        DataType::UInt64 => text.parse().ok().map(Value::UInt64),
        DataType::Float64 => text.parse().ok().filter(|number: &f64| number.is_finite()).map(Value::Float64),
        DataType::Timestamp => {
            let time = NaiveDateTime::parse_from_str(&text, "%Y-%m-%d %H:%M:%S%.f").ok()?;
            Some(time.and_utc().timestamp_micros()).filter(|us| TIMESTAMPS_US.contains(us)).map(Value::Timestamp)
        }
    }
}
