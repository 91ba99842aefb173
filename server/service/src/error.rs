//! Query errors, grouped by what the caller should do next.

use std::time::Duration;

use unum_proto::model::{QueryId, ReplicaId};
use unum_raft::BarrierError;

use crate::auth::principal::AuthorizationError;
use crate::query_registry::AdmissionError;

/// Why a query failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    /// The read barrier failed.
    #[error(transparent)]
    Barrier(#[from] BarrierError),
    /// The SQL engine returned an error.
    #[error(transparent)]
    Sql(#[from] unum_sql::Error),
    /// The deadline expired after the read barrier.
    #[error(
        "the query did not finish within {} ms; narrow the query or raise the timeout (--timeout, \
         timeout_ms over HTTP, or max_execution_time in a MySQL client)",
        .0.as_millis()
    )]
    Deadline(Duration),
    /// The session's `max_execution_time` expired before the caller's deadline.
    #[error("the query did not finish within its max_execution_time of {} ms; narrow the query or raise max_execution_time", .0.as_millis())]
    Interrupted(Duration),
    /// The query was cancelled by `KILL`.
    #[error("query {0} was killed")]
    Killed(QueryId),
    /// The target of `KILL` does not exist.
    #[error(
        "no running query has ID {0}; for a database's session, use KILL {0} ON NODE 'type/id' (see SELECT id, \
         node_type, node_id FROM cluster_processlist)"
    )]
    NoQuery(QueryId),
    /// The query was cancelled to free memory.
    #[error(
        "the query was cancelled: it was using {} MB when this replica exceeded its query memory limit; \
         narrow the query, retry later, or raise sql.queries_memory_bytes_max",
        .0 / 1_000_000
    )]
    OverMemory(u64),
    /// The client is no longer waiting for the result.
    #[error("the client disconnected")]
    Gone,
    /// No leader took a write, which changed nothing.
    #[error("cannot write now: {0}; nothing was changed")]
    NoLeader(String),
    /// The change may or may not have committed.
    #[error(
        "{0}; the outcome of the change is unknown: check whether it was applied (config_changes lists \
         configuration changes), or retry with the same change key"
    )]
    ChangeUnknown(String),
    /// The change was cancelled on purpose and may have committed. It must not be retried.
    #[error(
        "{0}; the outcome of the change is unknown: check whether it was applied (config_changes lists \
         configuration changes)"
    )]
    ChangeEnded(String),
    /// A database session may have been killed. Retrying the statement would not tell.
    #[error("{0}; the outcome is unknown: check cluster_processlist")]
    KillUnknown(String),
    /// The current state rejects the change. An earlier attempt may have committed.
    #[error("{0}")]
    ChangeRefused(String),
    /// The change was committed, but its nodes did not apply it.
    #[error("the change did not succeed: {0}")]
    ChangeFailed(String),
    /// The change was committed, and `WAIT` expired before it ended.
    #[error("WAIT expired, but the change continues: {0}")]
    ChangePending(String),
    /// The replica began to shut down before the statement finished.
    #[error("replica {replica} is stopping and did not finish the statement; try another replica")]
    Stopping {
        /// The replica executing the query.
        replica: ReplicaId,
    },
    /// The limit on concurrent queries was reached.
    #[error(transparent)]
    TooMany(#[from] AdmissionError),
    /// The replica that runs the query to be killed did not answer.
    #[error("cannot kill query {query}: replica {replica} is unreachable: {why}; check it with `unum status`")]
    KillFailed {
        /// The target of `KILL`.
        query: QueryId,
        /// The replica executing the query.
        replica: ReplicaId,
        /// The error from contacting the replica.
        why: String,
    },
}

impl From<AuthorizationError> for Error {
    fn from(ungranted: AuthorizationError) -> Self {
        match ungranted {
            AuthorizationError::Denied(denied) => unum_sql::Error::denied(denied).into(),
            AuthorizationError::Unknown(why) => why.into(),
        }
    }
}

impl Error {
    /// Creates an error that indicates a bug in Unum.
    pub(crate) fn internal(what: impl Into<String>) -> Self {
        Self::Sql(unum_sql::Error::Internal(what.into()))
    }

    /// Creates an invalid-statement error.
    pub(crate) fn refused(why: impl Into<String>) -> Self {
        Self::Sql(unum_sql::Error::Invalid(why.into()))
    }

    /// The error for a client that has seen a later revision than a read barrier returned.
    pub(crate) fn unknown_revision(seen: u64, newest: u64) -> Self {
        Self::refused(format!(
            "the client has seen revision {seen}, but the cluster's latest revision is {newest}: the cluster was \
             recreated or is a different cluster; reconnect"
        ))
    }

    /// Whether this is an authorization failure.
    pub(crate) fn is_denied(&self) -> bool {
        matches!(self, Self::Sql(unum_sql::Error::Denied(_)))
    }

    /// Adapts the error for a statement that may already have committed a change.
    #[must_use]
    pub(crate) fn after_possible_commit(self) -> Self {
        match self {
            // These errors already state the outcome.
            Self::Sql(_)
            | Self::TooMany(_)
            | Self::NoLeader(_)
            | Self::ChangeUnknown(_)
            | Self::ChangeEnded(_)
            | Self::KillUnknown(_)
            | Self::ChangeRefused(_)
            | Self::ChangeFailed(_)
            | Self::ChangePending(_)
            | Self::NoQuery(_)
            | Self::KillFailed { .. } => self,
            Self::Interrupted(_) | Self::Killed(_) | Self::OverMemory(_) => Self::ChangeEnded(self.to_string()),
            Self::Barrier(_) | Self::Deadline(_) | Self::Gone | Self::Stopping { .. } => {
                Self::ChangeUnknown(self.to_string())
            }
        }
    }
}
