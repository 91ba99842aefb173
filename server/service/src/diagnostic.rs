//! The diagnostic of a failed statement or watch, for every protocol.

use unum_proto::model::{Diagnostic, DiagnosticCode as Code};
use unum_proto::syntax_error;
use unum_raft::BarrierError;
use unum_sql::{ErrorKind, Named};

use super::error::Error;
use crate::live;

impl Error {
    pub fn diagnostic(&self) -> Diagnostic {
        let code = match self {
            Self::Sql(error) => code_of_statement(error),
            Self::Barrier(BarrierError::Overloaded { .. }) | Self::TooMany(_) => Code::Overloaded,
            Self::Barrier(_) | Self::NoLeader(_) | Self::Stopping { .. } | Self::KillFailed { .. } => Code::Unavailable,
            Self::Deadline(_) | Self::Interrupted(_) => Code::Timeout,
            Self::Killed(_) | Self::Gone => Code::Killed,
            Self::NoQuery(_) => Code::NotFound,
            Self::OverMemory(_) => Code::LimitExceeded,
            Self::ChangeUnknown(_) | Self::ChangeEnded(_) | Self::KillUnknown(_) => Code::OutcomeUnknown,
            Self::ChangeRefused(_) => Code::Conflict,
            Self::ChangeFailed(_) => Code::ChangeFailed,
            Self::ChangePending(_) => Code::ChangePending,
        };
        let mut diagnostic = Diagnostic::new(code, self.to_string());
        if code == Code::Syntax {
            diagnostic.position = syntax_error::position(&diagnostic.message, None);
        }
        diagnostic
    }
}

fn code_of_statement(error: &unum_sql::Error) -> Code {
    use ErrorKind::{ColumnRange, NoDefault, NullValue, TooLong, ValueCount, WrongType};
    use unum_sql::Error;
    match error {
        Error::Wrong(ErrorKind::DuplicateKey, _) => Code::DuplicateKey,
        Error::Wrong(ErrorKind::TableFull, _) => Code::LimitExceeded,
        Error::Wrong(ValueCount | NullValue | NoDefault | WrongType | ColumnRange | TooLong, _) => Code::InvalidRow,
        Error::Invalid(_) | Error::Wrong(..) => Code::InvalidRequest,
        Error::Unavailable(_) => Code::HistoryUnavailable,
        Error::TooFewSamples(_) => Code::TooFewSamples,
        Error::Syntax(_) | Error::Empty => Code::Syntax,
        Error::Unknown(Named::Schema, _) => Code::UnknownSchema,
        Error::Unknown(Named::Table, _) => Code::UnknownTable,
        Error::Unknown(Named::Column, _) => Code::UnknownColumn,
        Error::Unknown(Named::Function, _) => Code::UnknownFunction,
        Error::Unknown(Named::Variable | Named::Session, _) => Code::NotFound,
        Error::ReadsOnly(_) => Code::ReadOnly,
        Error::Denied(_) => Code::PermissionDenied,
        Error::TooLarge(_) => Code::LimitExceeded,
        Error::Internal(_) => Code::Internal,
    }
}

impl live::Error {
    pub fn diagnostic(&self) -> Diagnostic {
        let code = match self {
            Self::Query(error) => return error.diagnostic(),
            Self::LiveLimit { .. } => Code::Overloaded,
            Self::SchemaChanged => Code::SchemaChanged,
            Self::Overtaken => Code::Timeout,
        };
        Diagnostic::new(code, self.to_string())
    }
}
