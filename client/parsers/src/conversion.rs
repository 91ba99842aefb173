//! Conversion of one cell to a column's type.

use std::borrow::Cow;

use chrono::DateTime;
use unum_proto::model::{DataType, Value};

use super::options::{DateOrder, Decimal};
use super::sheet::{Entry, Kind};
use super::{datetime, number};

/// How the cells of one column become values.
#[derive(Debug, Clone, Copy)]
pub(super) struct Conversion {
    pub(super) data_type: DataType,
    /// `None` accepts only plain numbers.
    pub(super) decimal: Option<Decimal>,
    pub(super) date_order: Option<DateOrder>,
    /// Whether the text values are dates to be stored in ISO format.
    pub(super) rewrites_dates: bool,
}

impl Conversion {
    pub(super) fn to(data_type: DataType) -> Self {
        Self { data_type, decimal: None, date_order: None, rewrites_dates: false }
    }

    /// Formats a date as `2024-01-31`.
    pub(super) fn iso_date(self, text: &str) -> Option<String> {
        let micros = datetime::parse(text, self.date_order)?.micros;
        Some(DateTime::from_timestamp_micros(micros)?.date_naive().to_string())
    }

    /// The [`Value::bytes`] of the converted cell.
    pub(super) fn bytes(self, entry: Entry<'_>) -> usize {
        match self.data_type {
            DataType::Bool => 1,
            DataType::Text | DataType::Bytes => entry.text.len() + 4,
            DataType::Int64 | DataType::UInt64 | DataType::Float64 | DataType::Timestamp => 8,
        }
    }

    pub(super) fn value(self, entry: Entry<'_>) -> Option<Value> {
        let text = entry.text;
        match self.data_type {
            DataType::Text => {
                let date = self.rewrites_dates.then(|| self.iso_date(text)).flatten();
                Some(Value::Text(date.unwrap_or_else(|| text.to_owned())))
            }
            DataType::Bytes => Some(Value::Bytes(text.as_bytes().to_vec())),
            _ if text.is_empty() && entry.kind == Kind::Untyped => Some(Value::Null),
            DataType::Bool => boolean(text).map(Value::Bool),
            DataType::Int64 => integer(&self.number(entry)?).map(Value::Int64),
            DataType::UInt64 => integer(&self.number(entry)?).map(Value::UInt64),
            DataType::Float64 => self.number(entry)?.parse().ok().filter(|n: &f64| n.is_finite()).map(Value::Float64),
            DataType::Timestamp => datetime::parse(text, self.date_order).map(|moment| Value::Timestamp(moment.micros)),
        }
    }

    /// Whether a number would lose digits as a DOUBLE.
    pub(super) fn rounds(self, entry: Entry<'_>) -> bool {
        matches!(self.value(entry), Some(Value::Float64(_)))
            && self.number(entry).is_some_and(|number| !number::fits_double(&number))
    }

    /// The text to parse as a number. Declared columns also accept what inference rejects, such as `007`.
    fn number(self, entry: Entry<'_>) -> Option<Cow<'_, str>> {
        let decimal = self.decimal.filter(|_| entry.kind != Kind::Number);
        let is_misread = decimal == Some(Decimal::Comma) && entry.text.contains('.');
        let normalized = decimal.and_then(|decimal| number::normalize(entry.text, decimal));
        normalized.or_else(|| (!is_misread).then(|| entry.text.trim().into()))
    }
}

/// Also accepts `3.0`, which pandas writes in an integer column that has missing values.
fn integer<T: std::str::FromStr>(text: &str) -> Option<T> {
    text.strip_suffix(".0").unwrap_or(text).parse().ok()
}

fn boolean(text: &str) -> Option<bool> {
    let is_any = |words: [&str; 6]| words.iter().any(|word| text.eq_ignore_ascii_case(word));
    let is_true = is_any(["true", "1", "t", "yes", "y", "on"]);
    (is_true || is_any(["false", "0", "f", "no", "n", "off"])).then_some(is_true)
}
