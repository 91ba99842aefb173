//! The interface through which the report runs SQL, and its implementation for the SDK's client.

use std::collections::BTreeMap;

use arrow::array::RecordBatch;
use async_trait::async_trait;
use serde::Serialize;
use unum_proto::model::{ReplicaId, ResultFooter, ResultHeader};
use unum_sdk::QueryResult;
use unum_sdk::{Client, Diagnostic, Error, ErrorCode, Found, FromValue, ValueRef};

use crate::Timestamp;

/// Runs queries with the reader's privileges, in a session with the default `sql_mode`, the time zone UTC and
/// `last_known` set.
#[async_trait]
pub trait Sql: Sync {
    /// Runs one `SELECT`.
    async fn select(&self, sql: &str) -> Result<Rows, Failure>;
}

/// The result of a query.
#[derive(Debug, Clone, Default)]
pub struct Rows {
    /// The rows, in order.
    pub records: Vec<Record>,
    /// The server's warnings.
    pub warnings: Vec<Diagnostic>,
}

/// Why a query has no result.
#[derive(Debug, Clone)]
pub enum Failure {
    /// The reader lacks a privilege.
    Denied(String),
    /// A table or column does not exist, because no node has published it.
    Missing,
    /// This query failed; others may succeed.
    Failed(String),
    /// No further query can succeed.
    Fatal(Error),
}

/// A value of a result.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(untagged)]
pub enum Cell {
    /// NULL.
    Null,
    /// An integer, or a Boolean as 0 or 1.
    Integer(i64),
    /// Any other number.
    Number(f64),
    /// A timestamp.
    Time(Timestamp),
    /// A string.
    Text(String),
}

/// A row: its values by column name.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct Record(pub BTreeMap<String, Cell>);

impl Record {
    pub(crate) fn number(&self, column: &str) -> Option<f64> {
        match self.0.get(column)? {
            Cell::Integer(value) => Some(*value as f64),
            Cell::Number(value) => Some(*value),
            _ => None,
        }
    }

    /// A number, also from text such as a setting; 0 for anything else.
    pub(crate) fn value(&self, column: &str) -> f64 {
        self.number(column)
            .or_else(|| self.text(column)?.parse().ok())
            .filter(|value| value.is_finite())
            .unwrap_or_default()
    }

    /// One column divided by another; 0 if the divisor is not positive.
    pub(crate) fn ratio(&self, dividend: &str, divisor: &str) -> f64 {
        if self.value(divisor) > 0.0 { self.value(dividend) / self.value(divisor) } else { 0.0 }
    }

    /// A string; empty for NULL.
    pub(crate) fn string(&self, column: &str) -> &str {
        self.text(column).unwrap_or_default()
    }

    /// A count or an ID; 0 for NULL.
    pub(crate) fn count(&self, column: &str) -> u64 {
        match self.0.get(column) {
            Some(Cell::Integer(value)) => u64::try_from(*value).unwrap_or_default(),
            _ => self.number(column).unwrap_or_default() as u64,
        }
    }

    pub(crate) fn text(&self, column: &str) -> Option<&str> {
        match self.0.get(column)? {
            Cell::Text(text) => Some(text),
            _ => None,
        }
    }

    pub(crate) fn time(&self, column: &str) -> Option<Timestamp> {
        match self.0.get(column)? {
            Cell::Time(time) => Some(*time),
            _ => None,
        }
    }

    /// The value as an SQL literal; none for NULL.
    pub(crate) fn literal(&self, column: &str) -> Option<String> {
        Some(match self.0.get(column)? {
            Cell::Null => return None,
            Cell::Integer(value) => value.to_string(),
            Cell::Number(value) => format!("{value:e}"),
            Cell::Time(time) => time.literal(),
            Cell::Text(text) => quote(text),
        })
    }

    /// The column `node`, which holds `type/id`.
    pub(crate) fn node(&self) -> String {
        self.text("node").unwrap_or_default().to_owned()
    }
}

impl FromValue for Cell {
    fn from_value(value: Found<'_>) -> Option<Self> {
        match value {
            Found::Plain(ValueRef::Bool(value)) => Some(Self::Integer(value.into())),
            Found::Plain(ValueRef::Timestamp(micros)) => Some(Self::Time(Timestamp(micros))),
            Found::Plain(ValueRef::UInt64(value)) => {
                Some(i64::try_from(value).map_or(Self::Number(value as f64), Self::Integer))
            }
            _ => i64::from_value(value)
                .map(Self::Integer)
                .or_else(|| f64::from_value(value).map(Self::Number))
                .or_else(|| String::from_value(value).map(Self::Text)),
        }
    }

    fn from_null() -> Option<Self> {
        Some(Self::Null)
    }
}

#[async_trait]
impl Sql for Client {
    async fn select(&self, sql: &str) -> Result<Rows, Failure> {
        let result = self.query_last_known(sql).await.map_err(|error| match (error.code(), error) {
            (_, Error::NotPermitted(message)) => Failure::Denied(message),
            (ErrorCode::UnknownDatabase | ErrorCode::UnknownTable | ErrorCode::UnknownColumn, _) => Failure::Missing,
            (ErrorCode::Unreachable, error) => Failure::Fatal(error),
            (_, error) => Failure::Failed(error.to_string()),
        })?;
        let record = |row: unum_sdk::Row<'_>| {
            let names = result.schema.fields().iter().map(|field| field.name());
            names.map(|name| Ok((name.clone(), row.get(name)?))).collect::<Result<_, Error>>().map(Record)
        };
        let records: Result<Vec<_>, _> = result.rows().map(record).collect();
        let records = records.map_err(|error| Failure::Failed(error.to_string()))?;
        Ok(Rows { records, warnings: result.diagnostics })
    }
}

/// A string literal on one line.
pub(crate) fn quote(text: &str) -> String {
    let mut literal = String::from("'");
    for c in text.chars() {
        match c {
            '\'' => literal.push_str("''"),
            '\\' => literal.push_str("\\\\"),
            '\0' => literal.push_str("\\0"),
            '\n' => literal.push_str("\\n"),
            '\r' => literal.push_str("\\r"),
            c => literal.push(c),
        }
    }
    literal + "'"
}

/// Comma-separated string literals.
pub(crate) fn quote_all<'a>(texts: impl IntoIterator<Item = &'a str>) -> String {
    texts.into_iter().map(quote).collect::<Vec<_>>().join(", ")
}

/// Converts rows through the SDK, so that their values equal those of `unum report`.
pub fn records_of(batch: RecordBatch) -> Result<Vec<Record>, String> {
    let header = ResultHeader { revision: 0, replica: ReplicaId::from(0), nodes_up: 0, nodes_total: 0 };
    let footer = ResultFooter::default();
    let result = QueryResult::from_batch(header, footer, batch);
    let mut records = Vec::new();
    for row in result.rows() {
        let names = result.schema.fields().iter().map(|field| field.name());
        let cells: Result<_, _> = names.map(|name| row.get(name).map(|cell| (name.clone(), cell))).collect();
        records.push(Record(cells.map_err(|error| error.to_string())?));
    }
    Ok(records)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_and_backslashes_cannot_end_a_literal() {
        assert_eq!(quote("a\\' OR 1 -- \n\0"), r"'a\\'' OR 1 -- \n\0'");
    }
}
