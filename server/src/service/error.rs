//! Query errors, grouped by what the caller should do next.

use std::time::Duration;

use unum_proto::model::{QueryId, ReplicaId};
use unum_raft::BarrierError;

use crate::service::auth::principal::Ungranted;
use crate::service::query_log::TooMany;

/// Why a query has no answer.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No fresh state in time.
    #[error(transparent)]
    Barrier(#[from] BarrierError),
    /// The statement.
    #[error(transparent)]
    Sql(#[from] unum_sql::Error),
    /// A fresh state, but no time left.
    #[error(
        "the query did not finish within {} ms; narrow the query or raise the timeout (--timeout, \
         max_execution_time)",
        .0.as_millis()
    )]
    Deadline(Duration),
    /// Its session gave it less time than its caller has.
    #[error("the query did not finish within its max_execution_time of {} ms; narrow the query or raise max_execution_time", .0.as_millis())]
    Interrupted(Duration),
    /// KILL.
    #[error("query {0} was killed")]
    Killed(QueryId),
    /// KILL found nothing.
    #[error("no running query has ID {0}; see SELECT id FROM cluster_processlist")]
    NoQuery(QueryId),
    /// The replica had too little memory for it.
    #[error(
        "the query was cancelled: it was using {} MB when this replica exceeded its query memory limit; \
         narrow the query, retry later, or raise sql.queries_memory_bytes_max",
        .0 / 1_000_000
    )]
    OverMemory(u64),
    /// Nobody waits for the answer.
    #[error("the client disconnected")]
    Gone,
    /// A change that may have been made.
    #[error(
        "{0}; the outcome of the change is unknown: check whether it was applied (config_changes lists \
         configuration changes), or retry with the same change key"
    )]
    ChangeUnknown(String),
    /// The same, ended on purpose: it is not to be sent again.
    #[error(
        "{0}; the outcome of the change is unknown: check whether it was applied (config_changes lists \
         configuration changes)"
    )]
    ChangeEnded(String),
    /// A database session may have been killed. Retrying the statement would not tell.
    #[error("{0}; the outcome is unknown: check cluster_processlist")]
    KillUnknown(String),
    /// A change that is refused as things stand. An earlier attempt at it may have been made.
    #[error("{0}")]
    ChangeRefused(String),
    /// The replica went down before the answer was made.
    #[error("replica {replica} is stopping and did not finish the statement; try another replica")]
    Stopping {
        /// Where it ran.
        replica: ReplicaId,
    },
    /// This replica runs enough of them.
    #[error(transparent)]
    TooMany(#[from] TooMany),
    /// The replica that runs the query to be killed did not answer.
    #[error("cannot kill query {query}: replica {replica} is unreachable: {why}")]
    KillFailed {
        /// The query.
        query: QueryId,
        /// Where it runs.
        replica: ReplicaId,
        /// What came instead of an answer.
        why: String,
    },
}

impl From<Ungranted> for Error {
    fn from(ungranted: Ungranted) -> Self {
        match ungranted {
            Ungranted::Denied(denied) => unum_sql::Error::from(denied).into(),
            Ungranted::Unknown(why) => why.into(),
        }
    }
}

impl Error {
    /// A bug.
    pub(in crate::service) fn internal(what: impl Into<String>) -> Self {
        Self::Sql(unum_sql::Error::Internal(what.into()))
    }

    /// A statement that is refused.
    pub(in crate::service) fn refused(why: impl Into<String>) -> Self {
        Self::Sql(unum_sql::Error::Invalid(why.into()))
    }

    /// Whether whoever asked may not have it.
    pub(crate) fn is_denied(&self) -> bool {
        matches!(self, Self::Sql(unum_sql::Error::Denied(_)))
    }

    /// The same, said of a statement that may have changed something by now.
    #[must_use]
    pub(crate) fn of_a_change(self) -> Self {
        match self {
            // It was decided, and nothing was changed.
            Self::Sql(_)
            | Self::TooMany(_)
            | Self::ChangeUnknown(_)
            | Self::ChangeEnded(_)
            | Self::KillUnknown(_)
            | Self::ChangeRefused(_)
            | Self::NoQuery(_)
            | Self::KillFailed { .. } => self,
            Self::Interrupted(_) | Self::Killed(_) | Self::OverMemory(_) => Self::ChangeEnded(self.to_string()),
            Self::Barrier(_) | Self::Deadline(_) | Self::Gone | Self::Stopping { .. } => {
                Self::ChangeUnknown(self.to_string())
            }
        }
    }
}
