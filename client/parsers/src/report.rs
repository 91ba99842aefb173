//! Messages about how input was interpreted.

use std::fmt::Display;

use unum_proto::model::Invalid;

use super::error::at;

/// Collects the messages of one parse.
#[derive(Debug, Default)]
pub(super) struct Report {
    /// Properties of the dialect, such as `delimiter ';'`.
    pub(super) dialect: Vec<String>,
    /// Routine adjustments, such as renamed columns.
    pub(super) notes: Vec<String>,
    /// Interpretations that may not be the intended ones.
    pub(super) warnings: Vec<String>,
    /// The first guess that would drop or change values. It fails the parse.
    pub(super) refusal: Option<Invalid>,
    pub(super) rounded_columns: Vec<String>,
    reported: Vec<&'static str>,
}

impl Report {
    pub(super) fn dialect(&mut self, property: impl Into<String>) {
        let property = property.into();
        if !self.dialect.contains(&property) {
            self.dialect.push(property);
        }
    }

    pub(super) fn warn(&mut self, line: u64, message: impl Display) {
        self.warnings.push(format!("line {line}: {message}"));
    }

    pub(super) fn refuse(&mut self, line: u64, what: impl Display, remedy: impl Into<String>) {
        self.refusal.get_or_insert_with(|| at(line, what.to_string(), remedy.into()));
    }

    /// Warns only about the first occurrence of `topic`.
    pub(super) fn warn_once(&mut self, topic: &'static str, line: u64, message: impl Display) {
        if self.is_first(topic) {
            self.warn(line, message);
        }
    }

    /// Records an occurrence of `topic` and returns whether it is the first.
    pub(super) fn is_first(&mut self, topic: &'static str) -> bool {
        let is_first = !self.reported.contains(&topic);
        if is_first {
            self.reported.push(topic);
        }
        is_first
    }
}
