//! openraft's type parameters, and short names for its types.

use std::fmt;

use openraft::impls::leader_id_std;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use unum_catalog::Outcome;
use unum_proto::model::ReplicaId;

openraft::declare_raft_types!(
    /// A log entry carries an encoded catalog command, which is decoded once, when it is applied.
    pub TypeConfig:
        D = CommandBytes,
        R = Reply,
        NodeId = ReplicaId,
        LeaderId = leader_id_std::LeaderId<u64, ReplicaId>,
);

/// An encoded catalog command.
#[derive(Clone, PartialEq, Eq)]
pub struct CommandBytes(pub bytes::Bytes);

impl fmt::Debug for CommandBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

impl fmt::Display for CommandBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl Serialize for CommandBytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for CommandBytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;
        impl de::Visitor<'_> for Visitor {
            type Value = CommandBytes;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("the bytes of a command")
            }

            fn visit_bytes<E: de::Error>(self, bytes: &[u8]) -> Result<CommandBytes, E> {
                Ok(CommandBytes(bytes::Bytes::copy_from_slice(bytes)))
            }
        }
        deserializer.deserialize_bytes(Visitor)
    }
}

/// The outcomes returned to an entry's proposer, one for each of its commands.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reply(pub Vec<Outcome>);

pub(crate) type Entry = openraft::alias::EntryOf<TypeConfig>;
pub(crate) type LogId = openraft::alias::LogIdOf<TypeConfig>;
pub(crate) type Vote = openraft::alias::VoteOf<TypeConfig>;
pub(crate) type Membership = openraft::Membership<ReplicaId, openraft::BasicNode>;
pub(crate) type StoredMembership = openraft::alias::StoredMembershipOf<TypeConfig>;
pub(crate) type SnapshotMeta = openraft::alias::SnapshotMetaOf<TypeConfig>;
pub(crate) type Metrics = openraft::RaftMetrics<TypeConfig>;
pub(crate) type ServerMetrics = openraft::metrics::RaftServerMetrics<TypeConfig>;

/// The entry that a read must have applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReadIndex {
    /// The entry's log index.
    pub index: u64,
    /// The entry's term, which lets a follower detect a forked log.
    pub term: u64,
}

impl From<LogId> for ReadIndex {
    fn from(entry: LogId) -> Self {
        Self { index: entry.index, term: entry.leader_id.term }
    }
}
