//! Parse errors with their position in the input.

use std::fmt;

use unum_proto::model::Invalid;

/// The reason that input produced no table.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum ParseError {
    /// The input is malformed or does not fit the schema.
    Invalid(Invalid),
    /// The input has neither rows nor column names, like an empty log. This can also result from a failed export.
    NoColumns,
    /// The input is JSON that states that there are no rows, like `[]`.
    EmptyList,
    /// The input exceeds [`Options::max_rows`](super::Options::max_rows) or
    /// [`Options::max_bytes`](super::Options::max_bytes).
    TooLarge(Invalid),
}

impl From<Invalid> for ParseError {
    fn from(invalid: Invalid) -> Self {
        Self::Invalid(invalid)
    }
}

impl From<ParseError> for Invalid {
    fn from(error: ParseError) -> Self {
        match error {
            ParseError::Invalid(invalid) | ParseError::TooLarge(invalid) => invalid,
            ParseError::NoColumns | ParseError::EmptyList => Self::new(
                "the input has no rows to infer the columns from",
                "pass --schema to publish an empty table, or correct a --pattern that matches no line",
            ),
        }
    }
}

impl fmt::Display for ParseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Invalid::from(self.clone()).fmt(f)
    }
}

impl std::error::Error for ParseError {}

/// An error prefixed with its line number.
pub(super) fn at(line: u64, what: impl fmt::Display, remedy: impl Into<String>) -> Invalid {
    Invalid::new(format!("line {line}: {what}"), remedy)
}

/// The start of a value that is quoted in an error, so that a huge one does not fill the message.
pub(super) fn quoted(text: &str) -> String {
    const CHARS_MAX: usize = 80;
    let mut short: String = text.chars().take(CHARS_MAX).collect();
    if short.len() < text.len() {
        short.push('…');
    }
    format!("{short:?}")
}

/// The line number, from 1, of a byte offset.
pub(super) fn line_of(text: &str, offset: usize) -> u64 {
    text[..offset].matches('\n').count() as u64 + 1
}
