//! Error codes of statements.
//!
//! They are separate from [`Error`], because programs match its variants exhaustively.

use std::sync::{Mutex, MutexGuard, PoisonError};

use tonic::Status;
use unum_proto::model::{Diagnostic, DiagnosticCode};
use unum_proto::net::{diagnostic, error_number};
use unum_proto::{fallback, syntax_error};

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
    /// The failure with a more specific code and, for a syntax error, its position.
    pub diagnostic: Box<Diagnostic>,
}

/// The MySQL error number, or 0, and the diagnostic of a statement's last attempt.
#[derive(Debug, Default)]
pub(crate) struct LastFailure(Mutex<(u32, Option<Diagnostic>)>);

impl LastFailure {
    fn lock(&self) -> MutexGuard<'_, (u32, Option<Diagnostic>)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn set(&self, status: &Status) {
        *self.lock() = (error_number::of(status), diagnostic::of(status).map(Diagnostic::from));
    }

    pub(crate) fn set_number(&self, number: u32) {
        *self.lock() = (number, None);
    }
}

impl ErrorCode {
    fn of(error: &Error, number: u32) -> Self {
        match (&error, number) {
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
        }
    }
}

impl QueryError {
    /// Classifies the error of the statement `sql` by what the last replica reported.
    pub(crate) fn new(error: Error, last: &LastFailure, sql: &str) -> Self {
        let (number, sent) = std::mem::take(&mut *last.lock());
        let code = ErrorCode::of(&error, number);
        let text = error.to_string();
        let mut failure = Self::with_code(code, error);
        // The retry loop's conclusion overrides the last reply.
        match sent.filter(|_| !matches!(code, ErrorCode::OutcomeUnknown | ErrorCode::Unreachable)) {
            Some(sent) => *failure.diagnostic = sent,
            None => failure.diagnostic.code = fallback::error_code(&text).unwrap_or(failure.diagnostic.code),
        }
        if failure.diagnostic.code == DiagnosticCode::Syntax && failure.diagnostic.position.is_none() {
            failure.diagnostic.position = syntax_error::position(&text, Some(sql));
        }
        failure.diagnostic.message = text;
        failure
    }

    /// A failure that no replica has described.
    pub(crate) fn with_code(code: ErrorCode, error: Error) -> Self {
        let general = match code {
            ErrorCode::Syntax => DiagnosticCode::Syntax,
            ErrorCode::UnknownDatabase => DiagnosticCode::UnknownSchema,
            ErrorCode::UnknownTable => DiagnosticCode::UnknownTable,
            ErrorCode::UnknownColumn => DiagnosticCode::UnknownColumn,
            ErrorCode::UnknownFunction => DiagnosticCode::UnknownFunction,
            ErrorCode::LimitExceeded => DiagnosticCode::LimitExceeded,
            ErrorCode::Killed => DiagnosticCode::Killed,
            ErrorCode::Timeout => DiagnosticCode::Timeout,
            ErrorCode::PermissionDenied => DiagnosticCode::PermissionDenied,
            ErrorCode::Unreachable => DiagnosticCode::Unavailable,
            ErrorCode::OutcomeUnknown => DiagnosticCode::OutcomeUnknown,
            ErrorCode::SchemaChanged => DiagnosticCode::SchemaChanged,
            ErrorCode::Other if matches!(error, Error::OtherCluster(_)) => DiagnosticCode::OtherCluster,
            ErrorCode::Other => DiagnosticCode::Failed,
        };
        Self { code, diagnostic: Box::new(Diagnostic::new(general, error.to_string())), error }
    }
}

impl From<QueryError> for Error {
    fn from(failure: QueryError) -> Self {
        failure.error
    }
}
