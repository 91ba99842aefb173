//! Why a live query ends.

use unum_proto::model::{Invalid, ReplicaId};

use crate::query;

/// Why a live query did not start, or ended.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    /// The request was rejected, a run failed, or the query was killed.
    #[error(transparent)]
    Query(#[from] query::Error),
    /// A column of a watch was added, removed, renamed or given another type.
    #[error("the columns of the watched result changed; start a new watch")]
    SchemaChanged,
    /// A limit on live queries was reached. Another replica may accept the follower.
    #[error(
        "replica {replica} has reached its limit of {limit}; follow fewer or smaller queries, or use another replica"
    )]
    LiveLimit {
        /// The refusing replica.
        replica: ReplicaId,
        /// The limit and its unit.
        limit: String,
    },
    /// A replaced result was dropped before the client had read all of it. The client can resume.
    #[error("the client read the result too slowly, and a newer one has replaced it; resume the live query")]
    Overtaken,
}

impl From<unum_sql::Error> for Error {
    fn from(error: unum_sql::Error) -> Self {
        Self::Query(error.into())
    }
}

impl From<Invalid> for Error {
    fn from(invalid: Invalid) -> Self {
        unum_sql::Error::Invalid(invalid.to_string()).into()
    }
}

impl From<arrow::error::ArrowError> for Error {
    fn from(error: arrow::error::ArrowError) -> Self {
        unum_sql::Error::Internal(format!("cannot compare the watched results: {error}")).into()
    }
}
