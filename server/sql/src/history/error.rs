//! Failures to read history, as errors of a statement.

use unum_history::Refused;

use crate::Error;

/// The error of a statement that cannot read a history file, or that the shared memory budget refuses.
pub fn history_error(error: impl Into<unum_history::Error>) -> Error {
    let error = error.into();
    match error {
        unum_history::Error::TooLarge { .. } => Error::TooLarge(format!(
            "the query needs more memory than sql.query_memory_bytes_max allows; use a shorter range, or raise the \
             limit: {error}"
        )),
        unum_history::Error::Refused(refused @ Refused::Cancelled) => Error::TooLarge(refused.to_string()),
        unum_history::Error::Refused(refused @ Refused::Exhausted { .. }) => Error::TooLarge(format!(
            "{refused}; retry later, use another replica, or raise sql.queries_memory_bytes_max"
        )),
        unum_history::Error::NotStored { .. } => Error::Invalid(error.to_string()),
        unum_history::Error::Invalid(_) => Error::Internal(error.to_string()),
        // Report the error as retryable, because another replica has its own copy of the file.
        _ => Error::unavailable(&error.to_string()),
    }
}
