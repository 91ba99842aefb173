//! Errors of the Raft group, classified by what the caller does next.

use std::time::Duration;

use unum_catalog::rbac::Denied;
use unum_proto::model::ReplicaId;

use crate::membership::eviction::Stop;

/// Why a replica did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The directory.
    #[error(transparent)]
    Storage(#[from] unum_storage::Error),
    /// The options.
    #[error("invalid Raft options: {0}")]
    Options(String),
    /// Raft itself.
    #[error("cannot start raft: {0}")]
    Raft(String),
}

/// Why a replica that runs must not go on.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// Raft ended, with its reason: mostly the disk.
    #[error("raft has stopped: {0}")]
    Raft(String),
    /// The group says so.
    #[error(transparent)]
    Stopped(Stop),
}

/// Why a command is not known to be applied.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ProposeError {
    /// Nothing was written: ask the leader.
    #[error("replica {replica} is not the leader; the leader is {}", leader.map_or("not known".to_owned(), |id| format!("replica {id}")))]
    NotLeader {
        /// Who was asked.
        replica: ReplicaId,
        /// Who leads, as far as that replica knows.
        leader: Option<ReplicaId>,
    },
    /// It may or may not be applied: retry only what is idempotent.
    #[error("the outcome is unknown: {0}")]
    OutcomeUnknown(String),
    /// The request is wrong: nothing was written, and nothing will be.
    #[error("{0}")]
    Refused(String),
    /// Whoever asks may not have it: nothing was written.
    #[error(transparent)]
    Denied(#[from] Denied),
    /// Nothing was written, and later may be better.
    #[error("the cluster cannot accept writes now: {0}")]
    Unavailable(String),
}

/// Why no linearizable read can be answered.
#[derive(Debug, Clone, thiserror::Error)]
pub enum BarrierError {
    /// Not within the time the caller has.
    #[error(
        "replica {replica} could not confirm the read with a quorum within {} ms ({last}); try another replica, or \
         wait until quorum is restored",
        waited.as_millis()
    )]
    NoQuorum {
        /// Who was asked.
        replica: ReplicaId,
        /// How long it tried.
        waited: Duration,
        /// What the last round said.
        last: String,
    },
    /// Too many readers wait already.
    #[error("more than {limit} reads are waiting at replica {replica}; retry later or try another replica")]
    Overloaded {
        /// Who was asked.
        replica: ReplicaId,
        /// The bound.
        limit: usize,
    },
    /// It has what the group never had.
    #[error(
        "the cluster continued without entries that replica {replica} committed, so it no longer serves reads; try \
         another replica, or export its data with `unum backup save --stale`"
    )]
    LeftBehind {
        /// Who was asked.
        replica: ReplicaId,
    },
    /// The replica is going down.
    #[error("replica {replica} is stopping; try another replica")]
    Stopping {
        /// Who was asked.
        replica: ReplicaId,
    },
}
