//! The coarse classification of errors.

use unum_proto::model::DiagnosticCode;

/// Why a call failed.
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
    /// Any other failure.
    Other,
    /// The columns of a watched result changed.
    SchemaChanged,
    /// An operator table already has a row with this primary key.
    DuplicateKey,
}

impl ErrorCode {
    pub(crate) fn of(code: DiagnosticCode) -> Self {
        match code {
            DiagnosticCode::Syntax => Self::Syntax,
            DiagnosticCode::UnknownSchema => Self::UnknownDatabase,
            DiagnosticCode::UnknownTable => Self::UnknownTable,
            DiagnosticCode::UnknownColumn => Self::UnknownColumn,
            DiagnosticCode::UnknownFunction => Self::UnknownFunction,
            DiagnosticCode::LimitExceeded | DiagnosticCode::Overloaded => Self::LimitExceeded,
            DiagnosticCode::Killed => Self::Killed,
            DiagnosticCode::Timeout => Self::Timeout,
            DiagnosticCode::PermissionDenied => Self::PermissionDenied,
            DiagnosticCode::OutcomeUnknown => Self::OutcomeUnknown,
            DiagnosticCode::SchemaChanged => Self::SchemaChanged,
            DiagnosticCode::DuplicateKey => Self::DuplicateKey,
            _ => Self::Other,
        }
    }
}
