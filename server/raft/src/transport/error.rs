//! Errors for rejected peer messages.

use unum_proto::model::ReplicaId;

use super::codec::CodecError;
use super::validate::InvalidMessage;
use crate::membership::eviction::Stop;

/// Why a message is not handled.
#[derive(Debug, thiserror::Error)]
pub enum InboundError {
    /// The message is addressed to another replica or cluster.
    #[error("{0}")]
    Misdirected(String),
    /// The sender is not a known member.
    #[error(
        "replica {0} is not a known cluster member; if it was added while this replica was offline, it is accepted \
         once other members confirm it"
    )]
    Stranger(ReplicaId),
    /// The sender's identity could not be confirmed at its registered address.
    #[error("cannot verify that replica {0} sent the message: {1}")]
    Unconfirmed(ReplicaId, String),
    /// The message violates the protocol.
    #[error("invalid peer message: {0}")]
    Untrue(#[from] InvalidMessage),
    /// The store id of the sender or of this replica has changed.
    #[error(transparent)]
    Wiped(Stop),
    /// The sender belongs to the cluster that this one was recovered from.
    #[error(transparent)]
    Superseded(Stop),
    /// Rollback protection does not yet allow this replica to handle the message.
    #[error("the replica is still rejoining: {0}")]
    Returning(String),
    /// The message cannot be decoded.
    #[error(transparent)]
    Codec(#[from] CodecError),
    /// A Raft snapshot could not be received or is invalid.
    #[error("raft snapshot: {0}")]
    Snapshot(String),
    /// Raft has stopped.
    #[error("raft: {0}")]
    Raft(String),
}
