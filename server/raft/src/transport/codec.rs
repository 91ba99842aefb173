//! The encoding of Raft messages: a version byte, then postcard.
//!
//! The layouts are defined here rather than by openraft's serde implementations, so upgrading openraft cannot change
//! the peer protocol. postcard is positional: never add, remove or reorder a field or variant. Extend the enclosing
//! protobuf message instead.

use openraft::EntryPayload;
use openraft::entry::RaftEntry;
use openraft::impls::leader_id_std::LeaderId;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use unum_proto::model::ReplicaId;

use crate::log::codec::{Ids, MembershipRecord, from_ids, ids, log_id, term};
use crate::types::{CommandBytes, Entry, LogId, SnapshotMeta, StoredMembership, TypeConfig, Vote};

const VERSION: u8 = 2;

/// A message that cannot be decoded.
#[derive(Debug, thiserror::Error)]
pub enum CodecError {
    /// The sender runs an incompatible version.
    #[error("the message has format version {0}, but this unumd supports {VERSION}; see docs/operate/UPGRADES.md")]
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

/// The reply to AppendEntries. Unlike openraft's result, it does not repeat log IDs from the request.
pub(super) enum AppendReply {
    Success,
    PartialSuccess(Option<LogId>),
    Conflict,
    HigherVote(Vote),
}

impl AppendReply {
    /// `last` is the request's [`last_log_id`].
    pub(super) fn new(result: AppendResult<TypeConfig>, last: Option<LogId>) -> Self {
        match result {
            Ok(matched) if matched == last => Self::Success,
            Ok(matched) => Self::PartialSuccess(matched),
            Err(AppendError::Conflict { log_id: _, hint: _ }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }

    /// Fails if no correct follower could give this reply to `request`.
    pub(super) fn result_of(
        self,
        request: &AppendEntriesRequest<TypeConfig>,
    ) -> Result<AppendResult<TypeConfig>, String> {
        let last = last_log_id(request);
        Ok(match self {
            Self::Success => Ok(last),
            Self::PartialSuccess(matched) if matched < request.prev_log_id || matched > last => {
                return Err(format!("acknowledged {matched:?}, but was only sent entries up to {last:?}"));
            }
            Self::PartialSuccess(matched) => Ok(matched),
            Self::Conflict => {
                let log_id = request.prev_log_id.ok_or("reported a conflict before the first entry")?;
                Err(AppendError::Conflict { log_id, hint: None })
            }
            Self::HigherVote(vote) => Err(AppendError::HigherVote(vote)),
        })
    }
}

/// The entry up to which a follower's log matches after it accepts all of `request`.
pub(super) fn last_log_id(request: &AppendEntriesRequest<TypeConfig>) -> Option<LogId> {
    request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id)
}

#[derive(Serialize, Deserialize)]
pub(super) enum PackedAppendReply {
    Success,
    PartialSuccess(Ids),
    Conflict,
    HigherVote(PackedVote),
}

impl Message for AppendReply {
    type Layout = PackedAppendReply;

    fn pack(&self) -> PackedAppendReply {
        match self {
            Self::Success => PackedAppendReply::Success,
            Self::PartialSuccess(matched) => PackedAppendReply::PartialSuccess(ids(*matched)),
            Self::Conflict => PackedAppendReply::Conflict,
            Self::HigherVote(vote) => PackedAppendReply::HigherVote(vote.pack()),
        }
    }

    fn unpack(reply: PackedAppendReply) -> Result<Self, String> {
        Ok(match reply {
            PackedAppendReply::Success => Self::Success,
            PackedAppendReply::PartialSuccess(matched) => Self::PartialSuccess(from_ids(matched)),
            PackedAppendReply::Conflict => Self::Conflict,
            PackedAppendReply::HigherVote(vote) => Self::HigherVote(Vote::unpack(vote)?),
        })
    }
}

/// A vote or pre-vote request. It does not name the leader that authorized a transfer; the receiver learns that from the
/// leader's own announcement.
pub(super) struct Candidacy {
    pub request: VoteRequest<TypeConfig>,
    pub follows_transfer: bool,
}

impl From<&VoteRequest<TypeConfig>> for Candidacy {
    fn from(request: &VoteRequest<TypeConfig>) -> Self {
        Self {
            request: VoteRequest::new(request.vote, request.last_log_id),
            follows_transfer: request.leadership_transfer_from.is_some(),
        }
    }
}

impl Message for Candidacy {
    type Layout = (PackedVote, Ids, bool);

    fn pack(&self) -> Self::Layout {
        (self.request.vote.pack(), ids(self.request.last_log_id), self.follows_transfer)
    }

    fn unpack((vote, last, follows_transfer): Self::Layout) -> Result<Self, String> {
        Ok(Self { request: VoteRequest::new(Vote::unpack(vote)?, from_ids(last)), follows_transfer })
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn append_results_survive_the_reply_unless_they_are_impossible() {
        let at = |index| Some(log_id(1, index));
        let vote = Vote::new_committed(1, 1.into());
        let entries = [5, 6].map(|index| Entry::new(log_id(1, index), EntryPayload::Blank)).into();
        let request = AppendEntriesRequest { vote, prev_log_id: at(4), entries, leader_commit: None };
        let conflict = AppendError::Conflict { log_id: log_id(1, 4), hint: None };
        for result in [Ok(at(4)), Ok(at(5)), Ok(at(6)), Err(conflict), Err(AppendError::HigherVote(vote))] {
            assert_eq!(AppendReply::new(result.clone(), at(6)).result_of(&request), Ok(result));
        }
        for matched in [None, at(3), at(7)] {
            assert!(AppendReply::PartialSuccess(matched).result_of(&request).is_err(), "{matched:?}");
        }
        assert!(AppendReply::Conflict.result_of(&AppendEntriesRequest { prev_log_id: None, ..request }).is_err());
    }
}
