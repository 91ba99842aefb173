//! The validation error type.

/// A validation error, with its cause and remedy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{what}; {remedy}")]
pub struct Invalid {
    /// The cause, including the offending value.
    pub what: String,
    /// How to correct the input.
    pub remedy: String,
}

impl Invalid {
    /// Creates an error. Both parts should start in lower case and have no final period.
    pub fn new(what: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { what: what.into(), remedy: remedy.into() }
    }
}

/// Checks that `count` does not exceed `max`. `what` is formatted only on failure.
pub(super) fn at_most(what: impl std::fmt::Display, count: usize, max: usize, unit: &str) -> Result<(), Invalid> {
    if count <= max {
        return Ok(());
    }
    Err(Invalid::new(format!("{what} has {count} {unit}"), format!("the limit is {max}")))
}

/// Quotes a value for an error message, truncating it so that a huge value does not fill the message.
pub(crate) fn quoted(value: &str) -> String {
    const CHARS_MAX: usize = 80;
    let mut short: String = value.chars().take(CHARS_MAX).collect();
    if short.len() < value.len() {
        short.push('…');
    }
    format!("{short:?}")
}
