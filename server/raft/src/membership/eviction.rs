//! Eviction notices, with which peers tell a replica that it must stop, and why.

use unum_proto::model::ReplicaId;

/// An eviction notice.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub struct Stop {
    /// The replica that must stop.
    pub replica: ReplicaId,
    /// Why it must stop.
    pub reason: StopReason,
}

/// Why a replica must stop.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StopReason {
    /// Its id is registered with a different data directory.
    Wiped,
    /// It was removed from the cluster.
    Removed,
    /// Its state hash differs from a peer's at the same revision. The message includes both hashes.
    Diverged(String),
    /// The cluster continued without entries that it committed. It keeps running but no longer participates.
    LeftBehind,
    /// Another process runs as this replica, at this address.
    Duplicate(String),
    /// `unumd recover` replaced its cluster with the cluster of this id.
    Superseded(String),
    /// A reason from a newer version of Unum, with that version's message.
    Unknown(String),
}

impl StopReason {
    /// Whether both are the same variant, ignoring details.
    pub fn is_like(&self, other: &Self) -> bool {
        std::mem::discriminant(self) == std::mem::discriminant(other)
    }
}

impl std::fmt::Display for Stop {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let replica = self.replica;
        match &self.reason {
            StopReason::Wiped => write!(
                f,
                "replica {replica} is registered with another data directory: this one was wiped or belongs to a \
                 duplicate replica; start it with --join and an unused id, and run `unum member replace {replica} \
                 NEW_ID=HOST:PORT`. If most replicas were wiped, another still has the old cluster's data: recover \
                 from it (docs/operate/BACKUP.md), or to start over, stop all replicas and give each a new --data-dir"
            ),
            StopReason::Removed => write!(
                f,
                "replica {replica} was removed from the cluster; to rejoin, start with an empty data directory, \
                 --join and an unused id"
            ),
            StopReason::Diverged(how) => write!(
                f,
                "{how}: one of the two is corrupt, so the follower is stopping; keep its data directory for analysis, \
                 and rejoin with an empty directory and an unused id"
            ),
            StopReason::LeftBehind => {
                write!(f, "the cluster continued without entries that replica {replica} committed")
            }
            StopReason::Duplicate(addr) => write!(
                f,
                "replica {replica} is already running at {addr}, and this data directory is a copy of it; to move the \
                 replica, stop the original first; to add a replica, use --join with a new --id and an empty \
                 --data-dir; to clone the cluster, use `unumd restore`"
            ),
            StopReason::Superseded(successor) => write!(
                f,
                "this cluster was replaced by cluster {successor} with `unumd recover`; move this data directory aside \
                 and start the replica with --join"
            ),
            StopReason::Unknown(why) => f.write_str(why),
        }
    }
}
