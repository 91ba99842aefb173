//! The encoding of Raft messages: a version byte, then postcard.
//!
//! The layouts are defined here rather than by openraft's serde implementations, so upgrading openraft cannot change
//! the peer protocol. postcard is positional: never add, remove or reorder a field or variant. Extend the enclosing
//! protobuf message instead.

use openraft::EntryPayload;
use openraft::entry::RaftEntry;
use openraft::impls::leader_id_std::LeaderId;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use unum_proto::model::ReplicaId;

use crate::log::codec::{Ids, MembershipRecord, from_ids, ids, log_id, term};
use crate::types::{CommandBytes, Entry, SnapshotMeta, StoredMembership, TypeConfig, Vote};

const VERSION: u8 = 2;

/// A message that cannot be decoded.
#[derive(Debug, thiserror::Error)]
pub enum CodecError {
    /// The sender runs an incompatible version.
    #[error("the message has format version {0}, but this unumd supports {VERSION}; see docs/UPGRADES.md")]
    Version(u8),
    /// The bytes are not a valid message.
    #[error("malformed message: {0}")]
    Malformed(String),
}

/// A Raft type with a fixed layout in the peer protocol.
pub(super) trait Message: Sized {
    type Layout: Serialize + DeserializeOwned;

    fn pack(&self) -> Self::Layout;

    fn unpack(layout: Self::Layout) -> Result<Self, String>;
}

/// The bytes of a message.
pub(super) fn encode<T: Message>(message: &T) -> Vec<u8> {
    let layout = (VERSION, message.pack());
    // Allocate the exact size up front. Otherwise, appending the fields after a large entry would reallocate the
    // buffer.
    postcard::serialize_with_flavor(&layout, postcard::ser_flavors::Size::default())
        .and_then(|size| postcard::to_extend(&layout, Vec::with_capacity(size)))
        .expect("raft messages always encode")
}

/// Reads what [`encode`] wrote.
pub(super) fn decode<T: Message>(bytes: &[u8]) -> Result<T, CodecError> {
    match bytes {
        [VERSION, body @ ..] => {
            postcard::from_bytes(body).map_err(|e| e.to_string()).and_then(T::unpack).map_err(CodecError::Malformed)
        }
        [version, ..] => Err(CodecError::Version(*version)),
        [] => Err(CodecError::Malformed("it is empty".into())),
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct PackedVote {
    term: u64,
    /// Always set.
    voted_for: Option<ReplicaId>,
    committed: bool,
}

impl Message for Vote {
    type Layout = PackedVote;

    fn pack(&self) -> PackedVote {
        PackedVote { term: self.leader_id.term, voted_for: Some(self.leader_id.voted_for), committed: self.committed }
    }

    fn unpack(PackedVote { term, voted_for, committed }: PackedVote) -> Result<Self, String> {
        Ok(Self { leader_id: LeaderId { term, voted_for: voted_for.ok_or("a vote has no candidate")? }, committed })
    }
}

#[derive(Serialize, Deserialize)]
pub(super) enum Payload {
    Blank,
    Command(CommandBytes),
    Membership(MembershipRecord),
}

impl Message for Entry {
    type Layout = (u64, u64, Payload);

    fn pack(&self) -> Self::Layout {
        let payload = match &self.payload {
            EntryPayload::Blank => Payload::Blank,
            EntryPayload::Normal(command) => Payload::Command(command.clone()),
            EntryPayload::Membership(membership) => Payload::Membership(membership.into()),
        };
        (term(&self.log_id), self.log_id.index, payload)
    }

    fn unpack((term, index, payload): Self::Layout) -> Result<Self, String> {
        let payload = match payload {
            Payload::Blank => EntryPayload::Blank,
            Payload::Command(command) => EntryPayload::Normal(command),
            Payload::Membership(membership) => EntryPayload::Membership(membership.validated()?),
        };
        Ok(Self::new(log_id(term, index), payload))
    }
}

impl Message for AppendEntriesRequest<TypeConfig> {
    type Layout = (PackedVote, Ids, Vec<(u64, u64, Payload)>, Ids);

    fn pack(&self) -> Self::Layout {
        let entries = self.entries.iter().map(Entry::pack).collect();
        (self.vote.pack(), ids(self.prev_log_id), entries, ids(self.leader_commit))
    }

    fn unpack((vote, previous, entries, committed): Self::Layout) -> Result<Self, String> {
        let entries = entries.into_iter().map(Entry::unpack).collect::<Result<_, _>>()?;
        Ok(Self {
            vote: Vote::unpack(vote)?,
            prev_log_id: from_ids(previous),
            entries,
            leader_commit: from_ids(committed),
        })
    }
}

#[derive(Serialize, Deserialize)]
pub(super) enum AppendResult {
    Success,
    PartialSuccess(Ids),
    Conflict,
    HigherVote(PackedVote),
}

impl Message for AppendEntriesResponse<TypeConfig> {
    type Layout = AppendResult;

    fn pack(&self) -> AppendResult {
        match self {
            Self::Success => AppendResult::Success,
            Self::PartialSuccess(matched) => AppendResult::PartialSuccess(ids(*matched)),
            Self::Conflict => AppendResult::Conflict,
            Self::HigherVote(vote) => AppendResult::HigherVote(vote.pack()),
        }
    }

    fn unpack(result: AppendResult) -> Result<Self, String> {
        Ok(match result {
            AppendResult::Success => Self::Success,
            AppendResult::PartialSuccess(matched) => Self::PartialSuccess(from_ids(matched)),
            AppendResult::Conflict => Self::Conflict,
            AppendResult::HigherVote(vote) => Self::HigherVote(Vote::unpack(vote)?),
        })
    }
}

impl Message for VoteRequest<TypeConfig> {
    type Layout = (PackedVote, Ids, bool);

    fn pack(&self) -> Self::Layout {
        (self.vote.pack(), ids(self.last_log_id), self.leadership_transfer)
    }

    fn unpack((vote, last, leadership_transfer): Self::Layout) -> Result<Self, String> {
        Ok(Self { vote: Vote::unpack(vote)?, last_log_id: from_ids(last), leadership_transfer })
    }
}

impl Message for VoteResponse<TypeConfig> {
    type Layout = (PackedVote, bool, Ids);

    fn pack(&self) -> Self::Layout {
        (self.vote.pack(), self.vote_granted, ids(self.last_log_id))
    }

    fn unpack((vote, granted, last): Self::Layout) -> Result<Self, String> {
        Ok(Self::new(Vote::unpack(vote)?, from_ids(last), granted))
    }
}

/// The header of a Raft snapshot. The final string is unused and always empty.
impl Message for (Vote, SnapshotMeta) {
    type Layout = (PackedVote, Ids, Ids, MembershipRecord, String);

    fn pack(&self) -> Self::Layout {
        let (vote, SnapshotMeta { last_log_id, last_membership: members }) = self;
        (vote.pack(), ids(*last_log_id), ids(*members.log_id()), members.membership().into(), String::new())
    }

    fn unpack((vote, last, members_at, members, _): Self::Layout) -> Result<Self, String> {
        let last_membership = StoredMembership::new(from_ids(members_at), members.validated()?);
        Ok((Vote::unpack(vote)?, SnapshotMeta { last_log_id: from_ids(last), last_membership }))
    }
}

impl Message for SnapshotResponse<TypeConfig> {
    type Layout = PackedVote;

    fn pack(&self) -> PackedVote {
        self.vote.pack()
    }

    fn unpack(vote: PackedVote) -> Result<Self, String> {
        Vote::unpack(vote).map(Self::new)
    }
}

impl Message for TransferLeaderRequest<TypeConfig> {
    type Layout = (PackedVote, ReplicaId, Ids);

    fn pack(&self) -> Self::Layout {
        (self.from_leader().pack(), *self.to_node_id(), ids(self.last_log_id().copied()))
    }

    fn unpack((vote, to, last): Self::Layout) -> Result<Self, String> {
        Ok(Self::new(Vote::unpack(vote)?, to, from_ids(last)))
    }
}

/// Each variant has the expected value, then the actual one.
#[derive(Serialize, Deserialize)]
pub(super) enum TransferError {
    VoteChanged(PackedVote, PackedVote),
    LogNotFlushed(Ids, Ids),
}

impl Message for TransferLeaderResponse<TypeConfig> {
    type Layout = Option<TransferError>;

    fn pack(&self) -> Self::Layout {
        self.as_ref().err().map(|error| match error {
            TransferLeaderError::VoteChanged { expected, actual } => {
                TransferError::VoteChanged(expected.pack(), actual.pack())
            }
            TransferLeaderError::LogNotFlushed { expected, actual } => {
                TransferError::LogNotFlushed(ids(*expected), ids(*actual))
            }
        })
    }

    fn unpack(error: Self::Layout) -> Result<Self, String> {
        Ok(match error {
            None => Ok(()),
            Some(TransferError::VoteChanged(expected, actual)) => Err(TransferLeaderError::VoteChanged {
                expected: Vote::unpack(expected)?,
                actual: Vote::unpack(actual)?,
            }),
            Some(TransferError::LogNotFlushed(expected, actual)) => {
                Err(TransferLeaderError::LogNotFlushed { expected: from_ids(expected), actual: from_ids(actual) })
            }
        })
    }
}
