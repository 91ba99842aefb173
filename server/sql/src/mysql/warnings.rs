//! Evaluation warnings: invalid numbers, invalid times and division by zero. Execution continues, as in MySQL.
//!
//! Warnings accumulate in the [statement's context](super::running) and are drained by [`taken`] when it ends. The
//! first [`SESSION_WARNINGS_MAX`] are kept; the rest are dropped without being counted.

use unum_proto::model::limits::SESSION_WARNINGS_MAX;

use super::running::{self, Running};

/// MySQL error codes used for warnings.
const ER_UNKNOWN_ERROR: i64 = 1105;
const ER_TRUNCATED_WRONG_VALUE: i64 = 1292;
const ER_DIVISION_BY_ZERO: i64 = 1365;

/// Message prefixes that `code` uses to classify a warning.
const TRUNCATED: &str = "Truncated incorrect ";
const INCORRECT: &str = "Incorrect ";
const DIVISION_BY_ZERO: &str = "Division by 0";

/// Maximum number of characters of a value quoted in a warning.
const SHOWN_MAX: usize = 64;

/// Removes and returns the current statement's warnings.
pub fn taken() -> Vec<String> {
    let take = |running: &Running| std::mem::take(&mut *running.told.lock());
    running::with(take).unwrap_or_default().into_iter().collect()
}

/// Returns the MySQL error code for a warning.
pub fn code(warning: &str) -> i64 {
    match warning {
        DIVISION_BY_ZERO => ER_DIVISION_BY_ZERO,
        value if value.starts_with(TRUNCATED) || value.starts_with(INCORRECT) => ER_TRUNCATED_WRONG_VALUE,
        _ => ER_UNKNOWN_ERROR,
    }
}

fn add_warning(warning: impl FnOnce() -> String) {
    let add = |running: &Running| {
        let mut told = running.told.lock();
        if told.len() < SESSION_WARNINGS_MAX {
            told.insert(warning());
        }
    };
    // Warnings raised outside a statement are discarded.
    running::with(add).unwrap_or_default();
}

/// Adds a warning with a custom message to the current statement.
pub(crate) fn add(warning: String) {
    add_warning(|| warning);
}

fn shown(text: &str) -> String {
    text.chars().take(SHOWN_MAX).collect()
}

/// Warns that converting `text` to the numeric type `of` ignored part of it.
pub fn truncated(of: &str, text: &str) {
    add_warning(|| format!("{TRUNCATED}{of} value: '{}'", shown(text)));
}

/// Warns that `text` is not a valid value of the temporal type `of`.
pub fn no_time(of: &str, text: &str) {
    add_warning(|| format!("{INCORRECT}{of} value: '{}'", shown(text)));
}

/// Warns about a division by zero.
pub fn division_by_zero() {
    add_warning(|| DIVISION_BY_ZERO.to_owned());
}
