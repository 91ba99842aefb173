//! Errors for rejected peer messages.

use unum_proto::model::ReplicaId;

use super::codec::CodecError;
use super::validate::InvalidMessage;
use crate::membership::eviction::Stop;

/// Why a message is not handled.
#[derive(Debug, thiserror::Error)]
pub enum InboundError {
    /// It is meant for somebody else.
    #[error("{0}")]
    Misdirected(String),
    /// It comes from nobody whom this replica knows as a member.
    #[error(
        "replica {0} is not a known cluster member; if it was added while this replica was offline, it is accepted \
         once other members confirm it"
    )]
    Stranger(ReplicaId),
    /// Its sender does not say that it is who it says.
    #[error("cannot verify that replica {0} sent the message: {1}")]
    Unconfirmed(ReplicaId, String),
    /// It says what cannot be.
    #[error("invalid peer message: {0}")]
    Untrue(#[from] InvalidMessage),
    /// The sender or this replica has another data directory than it once had.
    #[error(transparent)]
    Wiped(Stop),
    /// The sender belongs to the cluster that this one was recovered from.
    #[error(transparent)]
    Superseded(Stop),
    /// This replica came back, and does not take part in that yet.
    #[error("the replica is still rejoining: {0}")]
    Returning(String),
    /// It cannot be read.
    #[error(transparent)]
    Codec(#[from] CodecError),
    /// A raft snapshot that is not whole.
    #[error("raft snapshot: {0}")]
    Snapshot(String),
    /// Raft has stopped.
    #[error("raft: {0}")]
    Raft(String),
}
