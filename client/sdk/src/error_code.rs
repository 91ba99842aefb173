//! Error codes of statements.
//!
//! They are separate from [`Error`], because programs match its variants exhaustively.

use crate::Error;

/// MySQL's `ER_TABLE_DEF_CHANGED`.
pub(crate) const SCHEMA_CHANGED: u32 = 1412;

/// Why a statement failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ErrorCode {
    /// The statement is empty or cannot be parsed.
    Syntax,
    /// The database does not exist.
    UnknownDatabase,
    /// The table does not exist.
    UnknownTable,
    /// The column does not exist.
    UnknownColumn,
    /// The function does not exist.
    UnknownFunction,
    /// A limit on statement length, result size, memory or concurrent queries was exceeded.
    LimitExceeded,
    /// The statement was ended by `KILL`.
    Killed,
    /// The client's timeout or `max_execution_time` expired.
    Timeout,
    /// Authentication or authorization failed.
    PermissionDenied,
    /// No replica could be reached.
    Unreachable,
    /// The statement may or may not have taken effect.
    OutcomeUnknown,
    /// Any other failure, including statement errors from replicas of version 0.1.0, which send no code.
    Other,
    /// The columns of a watched result changed.
    SchemaChanged,
}

/// A failure of [`Client::execute`](crate::Client::execute).
#[derive(Debug, Clone, thiserror::Error)]
#[error("{error}")]
#[non_exhaustive]
pub struct QueryError {
    /// The kind of failure.
    pub code: ErrorCode,
    /// The error that [`Client::query`](crate::Client::query) would return.
    pub error: Error,
}

impl QueryError {
    /// Classifies an error by the MySQL error number of the last attempt.
    pub(crate) fn new(error: Error, number: u32) -> Self {
        let code = match (&error, number) {
            (Error::OutcomeUnknown { .. }, _) => ErrorCode::OutcomeUnknown,
            (Error::NotPermitted(_), _) => ErrorCode::PermissionDenied,
            (Error::Unreachable { .. }, _) => ErrorCode::Unreachable,
            (_, 1064 | 1065) => ErrorCode::Syntax,
            (_, 1049) => ErrorCode::UnknownDatabase,
            (_, 1146) => ErrorCode::UnknownTable,
            (_, 1054) => ErrorCode::UnknownColumn,
            (_, 1305) => ErrorCode::UnknownFunction,
            (_, 1041 | 1104 | 1226) => ErrorCode::LimitExceeded,
            (_, 1317) => ErrorCode::Killed,
            (_, SCHEMA_CHANGED) => ErrorCode::SchemaChanged,
            (_, 3024) | (Error::Deadline { .. }, _) => ErrorCode::Timeout,
            _ => ErrorCode::Other,
        };
        Self { code, error }
    }
}

impl From<QueryError> for Error {
    fn from(failure: QueryError) -> Self {
        failure.error
    }
}
