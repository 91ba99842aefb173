//! Evaluation warnings: invalid numbers, invalid times and division by zero. Execution continues, as in MySQL.
//!
//! Warnings accumulate in the [statement's context](super::running) and are drained by [`taken`] when it ends. The
//! first [`SESSION_WARNINGS_MAX`] are kept; the rest are dropped without being counted.

use unum_proto::model::limits::SESSION_WARNINGS_MAX;

use super::running::{self, Running};

/// MySQL's codes: of what has none of its own, of a value that is none of its type, of a division by 0.
const ER_UNKNOWN_ERROR: i64 = 1105;
const ER_TRUNCATED_WRONG_VALUE: i64 = 1292;
const ER_DIVISION_BY_ZERO: i64 = 1365;

/// How warnings begin: those of a text that has more in it than a number, of a value that is no time, of a division by 0.
const TRUNCATED: &str = "Truncated incorrect ";
const INCORRECT: &str = "Incorrect ";
const DIVISION_BY_ZERO: &str = "Division by 0";

/// Characters of a value that a warning shows.
const SHOWN_MAX: usize = 64;

/// What the statement that runs has told so far; it is not told again.
pub fn taken() -> Vec<String> {
    let take = |running: &Running| std::mem::take(&mut *running.told.lock());
    running::with(take).unwrap_or_default().into_iter().collect()
}

/// MySQL's number of a warning.
pub fn code(warning: &str) -> i64 {
    match warning {
        DIVISION_BY_ZERO => ER_DIVISION_BY_ZERO,
        value if value.starts_with(TRUNCATED) || value.starts_with(INCORRECT) => ER_TRUNCATED_WRONG_VALUE,
        _ => ER_UNKNOWN_ERROR,
    }
}

fn tell(warning: impl FnOnce() -> String) {
    let add = |running: &Running| {
        let mut told = running.told.lock();
        if told.len() < SESSION_WARNINGS_MAX {
            told.insert(warning());
        }
    };
    // Nobody listens outside of a statement.
    running::with(add).unwrap_or_default();
}

/// Adds a warning with a text of its own.
pub(crate) fn add(warning: String) {
    tell(|| warning);
}

fn shown(text: &str) -> String {
    text.chars().take(SHOWN_MAX).collect()
}

/// A text has more in it than the number that it begins with.
pub fn truncated(of: &str, text: &str) {
    tell(|| format!("{TRUNCATED}{of} value: '{}'", shown(text)));
}

/// A value is no time.
pub fn no_time(of: &str, text: &str) {
    tell(|| format!("{INCORRECT}{of} value: '{}'", shown(text)));
}

/// Something was divided by 0.
pub fn division_by_zero() {
    tell(|| DIVISION_BY_ZERO.to_owned());
}
