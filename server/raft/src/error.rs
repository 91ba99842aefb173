//! Errors of the Raft group, classified by what the caller does next.

use std::time::Duration;

use unum_catalog::access::Denied;
use unum_proto::model::ReplicaId;

use crate::membership::eviction::Stop;

/// Why a replica did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory cannot be used.
    #[error(transparent)]
    Storage(#[from] unum_storage::Error),
    /// The Raft options are invalid.
    #[error("invalid Raft options: {0}")]
    Options(String),
    /// openraft failed to start.
    #[error("cannot start raft: {0}")]
    Raft(String),
}

/// Why a running replica must exit.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// Raft stopped with this error, usually a disk failure.
    #[error("raft has stopped: {0}")]
    Raft(String),
    /// The replica was evicted or fenced.
    #[error(transparent)]
    Stopped(Stop),
}

/// Why a command is not known to be applied.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ProposeError {
    /// Nothing was written. Retry on the leader.
    #[error("replica {replica} is not the leader; the leader is {}", leader.map_or("not known".to_owned(), |id| format!("replica {id}")))]
    NotLeader {
        /// The replica that received the request.
        replica: ReplicaId,
        /// The leader, if that replica knows one.
        leader: Option<ReplicaId>,
    },
    /// It may or may not be applied: retry only what is idempotent.
    #[error("the outcome is unknown: {0}")]
    OutcomeUnknown(String),
    /// The request is invalid. Nothing was written; do not retry.
    #[error("{0}")]
    Refused(String),
    /// The caller is not authorized. Nothing was written.
    #[error(transparent)]
    Denied(#[from] Denied),
    /// Nothing was written. A later retry may succeed.
    #[error("the cluster cannot accept writes now: {0}")]
    Unavailable(String),
}

/// Why no linearizable read can be answered.
#[derive(Debug, Clone, thiserror::Error)]
pub enum BarrierError {
    /// No quorum confirmed the read before the deadline.
    #[error(
        "replica {replica} could not confirm the read with a quorum within {} ms ({last}); try another replica, or \
         start or reconnect the voters that are down; to read possibly outdated data meanwhile, use `unum sql \
         --consistency stale`",
        waited.as_millis()
    )]
    NoQuorum {
        /// The replica that received the read.
        replica: ReplicaId,
        /// How long the read waited.
        waited: Duration,
        /// The error of the last ReadIndex round.
        last: String,
    },
    /// Too many reads are already waiting.
    #[error("more than {limit} reads are waiting at replica {replica}; retry later or try another replica")]
    Overloaded {
        /// The replica that received the read.
        replica: ReplicaId,
        /// The maximum number of waiting reads.
        limit: usize,
    },
    /// The replica has committed entries that the cluster's log lacks.
    #[error(
        "the cluster continued without entries that replica {replica} committed, so it no longer serves reads; try \
         another replica, or export its data with `unum backup save --stale`"
    )]
    LeftBehind {
        /// The replica that received the read.
        replica: ReplicaId,
    },
    /// The replica is going down.
    #[error("replica {replica} is stopping; try another replica")]
    Stopping {
        /// The replica that received the read.
        replica: ReplicaId,
    },
}
