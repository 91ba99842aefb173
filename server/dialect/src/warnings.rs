//! Evaluation warnings: invalid numbers, invalid times and division by zero. Execution continues, as in MySQL.
//!
//! Warnings accumulate in the [statement's context](super::running) and are drained by [`taken`] when it ends. The
//! first [`SESSION_WARNINGS_MAX`] are kept; the rest are dropped without being counted.

use unum_proto::model::limits::SESSION_WARNINGS_MAX;
use unum_proto::model::{Diagnostic, DiagnosticCode};

use super::running::{self, Running};

/// MySQL error codes used for warnings.
const ER_UNKNOWN_ERROR: i64 = 1105;
const ER_TRUNCATED_WRONG_VALUE: i64 = 1292;
const ER_DIVISION_BY_ZERO: i64 = 1365;

/// Maximum number of characters of a value quoted in a warning.
const SHOWN_MAX: usize = 64;

/// Removes and returns the current statement's warnings.
pub fn taken() -> Vec<Diagnostic> {
    let take = |running: &Running| std::mem::take(&mut *running.warnings.lock());
    running::with(take).unwrap_or_default().into_values().collect()
}

/// Whether the current statement has raised a warning.
pub fn has_any() -> bool {
    running::with(|running| !running.warnings.lock().is_empty()).unwrap_or_default()
}

/// Returns the MySQL error code for a warning.
pub fn code(warning: &Diagnostic) -> i64 {
    match warning.code {
        DiagnosticCode::DivisionByZero => ER_DIVISION_BY_ZERO,
        DiagnosticCode::InvalidValue => ER_TRUNCATED_WRONG_VALUE,
        _ => ER_UNKNOWN_ERROR,
    }
}

fn add_warning(warning: impl FnOnce() -> Diagnostic) {
    let add = |running: &Running| {
        let mut warnings = running.warnings.lock();
        if warnings.len() < SESSION_WARNINGS_MAX {
            let warning = warning();
            warnings.entry(warning.to_string()).or_insert(warning);
        }
    };
    // Warnings raised outside a statement are discarded.
    running::with(add).unwrap_or_default();
}

/// Adds a warning to the current statement.
pub fn add(warning: Diagnostic) {
    add_warning(|| warning);
}

fn invalid_value(start: &str, of: &str, text: &str) -> Diagnostic {
    Diagnostic::new(DiagnosticCode::InvalidValue, format!("{start} {of} value: '{text:.SHOWN_MAX$}'"))
}

/// Warns that converting `text` to the numeric type `of` ignored part of it.
pub fn truncated(of: &str, text: &str) {
    add_warning(|| invalid_value("Truncated incorrect", of, text));
}

/// Warns that `text` is not a valid value of the temporal type `of`.
pub fn no_time(of: &str, text: &str) {
    add_warning(|| invalid_value("Incorrect", of, text));
}

/// Warns that a calculation treated NaN or infinity as NULL.
pub(super) fn not_finite() {
    let message = "Incorrect DOUBLE value: NaN or infinity was treated as NULL";
    add_warning(|| Diagnostic::new(DiagnosticCode::InvalidValue, message));
}

/// Warns about a division by zero.
pub fn division_by_zero() {
    add_warning(|| Diagnostic::new(DiagnosticCode::DivisionByZero, "Division by 0"));
}
