//! SDK errors, grouped by what the caller should do next.

use std::time::Duration;

use unum_proto::model::{Diagnostic, DiagnosticCode, Invalid};

use crate::ErrorCode;

/// The error of an SDK call. [`Error::code`] and [`Error::diagnostic`] classify every variant.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A statement or a watch failed, and had no effect.
    #[error("{0}")]
    Statement(Box<Diagnostic>),
    /// Another request was rejected and had no effect. Correct it before retrying.
    #[error("{0}")]
    Refused(String),
    /// Another live publisher holds the lease on the node's name, so nothing was pushed. The message identifies the
    /// holder and explains how to take over.
    #[error("{0}")]
    NameHeld(String),
    /// The endpoints belong to a different cluster than the one this client is pinned to, for example after a new
    /// bootstrap or a restore. The request had no effect. Create a new client to use that cluster.
    #[error("{0}")]
    OtherCluster(String),
    /// Authentication or authorization failed.
    #[error("not permitted: {0}")]
    NotPermitted(String),
    /// No endpoint could be reached: check the addresses and the replicas.
    #[error("no replica reachable at {}: {last}", endpoints.join(", "))]
    Unreachable {
        /// The addresses that were tried.
        endpoints: Vec<String>,
        /// The last error message.
        last: String,
    },
    /// Replicas were reachable, but none completed the request in time, for example without a quorum. The request had
    /// no effect and can be retried.
    #[error("no answer within {} ms: {last}", timeout.as_millis())]
    Deadline {
        /// The timeout of the call.
        timeout: Duration,
        /// The last error message.
        last: String,
        /// The reason that a replica gave last, such as `Overloaded`, or else `Timeout`.
        cause: DiagnosticCode,
    },
    /// The request may or may not have taken effect. A `SELECT` is safe to retry, and
    /// [`Publisher::settle`](crate::Publisher::settle) safely retries a push. For other requests, check the state
    /// first.
    #[error("the outcome is unknown: {last}")]
    OutcomeUnknown {
        /// The timeout of the call.
        timeout: Duration,
        /// The last error message.
        last: String,
    },
    /// A malformed reply or an internal server error, which usually indicates incompatible versions or a bug.
    #[error("unexpected reply: {0}")]
    Protocol(String),
}

impl From<Invalid> for Error {
    fn from(invalid: Invalid) -> Self {
        Self::Refused(invalid.to_string())
    }
}

impl Error {
    /// The kind of failure.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Unreachable { .. } => ErrorCode::Unreachable,
            Self::Deadline { cause, .. } if *cause != DiagnosticCode::Overloaded => ErrorCode::Timeout,
            _ => ErrorCode::of(self.diagnostic_code()),
        }
    }

    /// Whether the cluster did not answer, so that a later attempt may succeed.
    #[doc(hidden)]
    pub fn is_outage(&self) -> bool {
        matches!(self, Self::Unreachable { .. } | Self::Deadline { .. } | Self::OutcomeUnknown { .. })
    }

    /// The failure with a more specific code and, for a syntax error, its position.
    pub fn diagnostic(&self) -> Diagnostic {
        match self {
            Self::Statement(diagnostic) => Diagnostic::clone(diagnostic),
            _ => Diagnostic::new(self.diagnostic_code(), self.to_string()),
        }
    }

    fn diagnostic_code(&self) -> DiagnosticCode {
        match self {
            Self::Statement(diagnostic) => diagnostic.code,
            Self::Refused(_) | Self::Protocol(_) => DiagnosticCode::Failed,
            Self::NameHeld(_) => DiagnosticCode::LeaseHeld,
            Self::OtherCluster(_) => DiagnosticCode::OtherCluster,
            Self::NotPermitted(_) => DiagnosticCode::PermissionDenied,
            Self::Unreachable { .. } => DiagnosticCode::Unavailable,
            Self::Deadline { cause, .. } => *cause,
            Self::OutcomeUnknown { .. } => DiagnosticCode::OutcomeUnknown,
        }
    }

    /// The failure of a statement that the client itself has detected.
    #[cfg(feature = "full")]
    pub(crate) fn statement(code: DiagnosticCode, message: impl ToString) -> Self {
        Self::Statement(Box::new(Diagnostic::new(code, message.to_string())))
    }

    /// The exit code of the `unum` command for this error.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Statement(_) | Self::Refused(_) | Self::OtherCluster(_) | Self::Protocol(_) => 1,
            Self::Unreachable { .. } => 3,
            Self::NotPermitted(_) => 4,
            Self::NameHeld(_) => 6,
            Self::Deadline { .. } | Self::OutcomeUnknown { .. } => 5,
        }
    }
}
