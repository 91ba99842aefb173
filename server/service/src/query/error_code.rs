//! Classifies and counts the errors of statements, for all protocols.

use unum_raft::BarrierError;

use super::Error;

/// The class of an error. The names are gRPC's status codes, and the label values of `unum_query_errors_total`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorCode {
    Aborted,
    Cancelled,
    DeadlineExceeded,
    Internal,
    InvalidArgument,
    PermissionDenied,
    ResourceExhausted,
    Unavailable,
    Unknown,
}

impl ErrorCode {
    const ALL: [Self; 9] = [
        Self::Aborted,
        Self::Cancelled,
        Self::DeadlineExceeded,
        Self::Internal,
        Self::InvalidArgument,
        Self::PermissionDenied,
        Self::ResourceExhausted,
        Self::Unavailable,
        Self::Unknown,
    ];

    pub fn of(error: &Error) -> Self {
        match error {
            Error::Barrier(BarrierError::NoQuorum { .. }) | Error::Deadline(_) => Self::DeadlineExceeded,
            // Another replica may answer at once.
            Error::Barrier(
                BarrierError::Overloaded { .. } | BarrierError::Stopping { .. } | BarrierError::LeftBehind { .. },
            )
            | Error::TooMany(_)
            | Error::NoLeader(_)
            | Error::Stopping { .. } => Self::Unavailable,
            Error::Sql(unum_sql::Error::Unavailable(_)) => Self::Unavailable,
            Error::Gone | Error::ChangeEnded(_) | Error::KillUnknown(_) => Self::Cancelled,
            Error::ChangeUnknown(_) => Self::Unknown,
            Error::Interrupted(_)
            | Error::Killed(_)
            | Error::KillFailed { .. }
            | Error::ChangeRefused(_)
            | Error::ChangeFailed(_)
            | Error::ChangePending(_) => Self::Aborted,
            Error::NoQuery(_) => Self::InvalidArgument,
            Error::Sql(
                unum_sql::Error::Invalid(_)
                | unum_sql::Error::Wrong(..)
                | unum_sql::Error::Syntax(_)
                | unum_sql::Error::Empty
                | unum_sql::Error::TooFewSamples(_)
                | unum_sql::Error::Unknown(..)
                | unum_sql::Error::ReadsOnly(_),
            ) => Self::InvalidArgument,
            Error::Sql(unum_sql::Error::Denied(_)) => Self::PermissionDenied,
            Error::Sql(unum_sql::Error::TooLarge(_)) | Error::OverMemory(_) => Self::ResourceExhausted,
            Error::Sql(unum_sql::Error::Internal(_)) => Self::Internal,
        }
    }

    fn counter(self) -> metrics::Counter {
        metrics::counter!("unum_query_errors_total", "code" => format!("{self:?}"))
    }
}

/// Starts every series at 0, so that Prometheus's `rate()` sees the first error.
pub(super) fn register() {
    ErrorCode::ALL.into_iter().for_each(|code| code.counter().increment(0));
}

/// Counts an error as it leaves the query service, and logs it if it is a bug.
pub(super) fn counted(error: Error) -> Error {
    let code = ErrorCode::of(&error);
    if code == ErrorCode::Internal {
        tracing::error!(%error, "query failed");
    }
    code.counter().increment(1);
    error
}
