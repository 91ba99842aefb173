//! The disk formats of Raft entries, log ids, votes and memberships.
//!
//! Each starts with a version byte. They do not use openraft's serde implementations, so upgrading openraft cannot
//! change the data on disk.

use std::collections::{BTreeMap, BTreeSet};

use openraft::entry::RaftEntry;
use openraft::impls::leader_id_std;
use openraft::{BasicNode, EntryPayload};
use serde::{Deserialize, Serialize};
use unum_catalog::State;
use unum_proto::model::{NodeKey, ReplicaId};
use unum_storage::Error;

use crate::types::{CommandBytes, Entry, LogId, Membership, SnapshotMeta, StoredMembership, TypeConfig, Vote};

const VERSION: u8 = 1;

const BLANK: u8 = 0;
const COMMAND: u8 = 1;
const MEMBERSHIP: u8 = 2;

/// The size of an entry's header: version (1 byte), kind (1), term (8, big endian) and index (8). The body follows.
const HEADER_BYTES: usize = 18;

pub(crate) fn encode(entry: &Entry) -> Vec<u8> {
    encode_after(&[], entry)
}

/// Returns `prefix` followed by the encoded entry.
pub(crate) fn encode_after(prefix: &[u8], entry: &Entry) -> Vec<u8> {
    let (kind, body) = match &entry.payload {
        EntryPayload::Blank => (BLANK, bytes::Bytes::new()),
        EntryPayload::Normal(CommandBytes(bytes)) => (COMMAND, bytes.clone()),
        EntryPayload::Membership(membership) => (MEMBERSHIP, to_bytes(&MembershipRecord::from(membership)).into()),
    };
    let mut bytes = Vec::with_capacity(prefix.len() + HEADER_BYTES + body.len());
    bytes.extend_from_slice(prefix);
    bytes.extend([VERSION, kind]);
    bytes.extend(term(&entry.log_id).to_be_bytes());
    bytes.extend(entry.log_id.index.to_be_bytes());
    bytes.extend_from_slice(&body);
    bytes
}

/// Reads what [`encode`] wrote.
pub(crate) fn decode(bytes: &[u8]) -> Result<Entry, Error> {
    let Some((header, body)) = bytes.split_first_chunk::<HEADER_BYTES>() else {
        return Err(corrupt("a log entry is too short"));
    };
    let [version, kind, ids @ ..] = header;
    if *version != VERSION {
        return Err(unknown_version("log entry", *version));
    }
    let (term, index) = ids.split_at(8);
    let number = |bytes: &[u8]| u64::from_be_bytes(bytes.try_into().expect("the halves of 16 bytes"));
    let log_id = log_id(number(term), number(index));
    let payload = match *kind {
        BLANK => EntryPayload::Blank,
        COMMAND => EntryPayload::Normal(CommandBytes(bytes::Bytes::copy_from_slice(body))),
        MEMBERSHIP => EntryPayload::Membership(
            from_bytes::<MembershipRecord>("membership", body)?.validated().map_err(Error::Corrupt)?,
        ),
        other => return Err(corrupt(&format!("log entry {index:?} has the unknown kind {other}"))),
    };
    Ok(Entry::new(log_id, payload))
}

pub(crate) fn log_id(term: u64, index: u64) -> LogId {
    LogId { leader_id: openraft::alias::CommittedLeaderIdOf::<TypeConfig>::new(term), index }
}

pub(crate) fn term(log_id: &LogId) -> u64 {
    log_id.leader_id.term
}

/// Encodes a record as a version byte followed by postcard.
fn to_bytes<T: Serialize>(record: &T) -> Vec<u8> {
    let body = postcard::to_stdvec(record).expect("records always encode");
    [&[VERSION][..], &body].concat()
}

pub(crate) fn from_bytes<T: for<'de> Deserialize<'de>>(what: &str, bytes: &[u8]) -> Result<T, Error> {
    match bytes {
        [VERSION, body @ ..] => {
            postcard::from_bytes(body).map_err(|e| corrupt(&format!("cannot decode a {what}: {e}")))
        }
        [version, ..] => Err(unknown_version(what, *version)),
        [] => Err(corrupt(&format!("a {what} is empty"))),
    }
}

fn corrupt(why: &str) -> Error {
    Error::Corrupt(why.to_owned())
}

fn unknown_version(what: &str, version: u8) -> Error {
    Error::Refused(format!(
        "a {what} has format version {version}, but this unumd supports {VERSION}; run the version that wrote it"
    ))
}

/// A membership on disk and in the peer protocol.
#[derive(Serialize, Deserialize)]
pub(crate) struct MembershipRecord {
    configs: Vec<BTreeSet<ReplicaId>>,
    addresses: BTreeMap<ReplicaId, String>,
}

impl From<&Membership> for MembershipRecord {
    fn from(membership: &Membership) -> Self {
        Self {
            configs: membership.get_joint_config().clone(),
            addresses: membership.nodes().map(|(id, node)| (*id, node.addr.clone())).collect(),
        }
    }
}

impl MembershipRecord {
    /// The membership, or why it is invalid.
    pub(crate) fn validated(self) -> Result<Membership, String> {
        if self.configs.is_empty() {
            return Ok(Membership::default());
        }
        let nodes: BTreeMap<ReplicaId, BasicNode> =
            self.addresses.into_iter().map(|(id, addr)| (id, BasicNode { addr })).collect();
        Membership::new(self.configs, nodes).map_err(|e| format!("invalid membership: {e}"))
    }
}

/// Encodes the last purged log id and its chain hash.
pub(crate) fn encode_purged(log_id: &LogId, chain: u64) -> Vec<u8> {
    to_bytes(&(term(log_id), log_id.index, chain))
}

/// Reads what [`encode_purged`] wrote.
pub(crate) fn decode_purged(bytes: &[u8]) -> Result<(LogId, u64), Error> {
    let (term, index, chain) = from_bytes("purged log id", bytes)?;
    Ok((log_id(term, index), chain))
}

pub(crate) fn encode_vote(vote: &Vote) -> Vec<u8> {
    to_bytes(&(vote.leader_id.term, vote.leader_id.voted_for, vote.committed))
}

/// Reads what [`encode_vote`] wrote.
pub(crate) fn decode_vote(bytes: &[u8]) -> Result<Vote, Error> {
    let (term, voted_for, committed): VoteParts = from_bytes("vote", bytes)?;
    let leader_id = leader_id_std::LeaderId { term, voted_for };
    Ok(Vote { leader_id, committed })
}

/// The record that points to the stored Raft snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Saved {
    /// The last included entry and the membership at that entry.
    pub meta: SnapshotMeta,
    /// The slot (0 or 1) that holds the chunks.
    pub slot: u8,
    /// The total size of the chunks.
    pub bytes: u64,
}

/// Term and index of an optional log id.
pub(crate) type Ids = Option<(u64, u64)>;

pub(crate) fn from_ids(ids: Ids) -> Option<LogId> {
    ids.map(|(term, index)| log_id(term, index))
}

pub(crate) fn ids(log_id: Option<LogId>) -> Ids {
    log_id.map(|log_id| (term(&log_id), log_id.index))
}

pub(crate) fn encode_saved(saved: &Saved) -> Vec<u8> {
    let SnapshotMeta { last_log_id, last_membership } = &saved.meta;
    let membership = MembershipRecord::from(last_membership.membership());
    to_bytes(&(ids(*last_log_id), ids(*last_membership.log_id()), membership, saved.slot, saved.bytes))
}

/// Reads what [`encode_saved`] wrote.
pub(crate) fn decode_saved(bytes: &[u8]) -> Result<Saved, Error> {
    type Parts = (Ids, Ids, MembershipRecord, u8, u64);
    let (last, membership_at, membership, slot, bytes): Parts = from_bytes("raft snapshot record", bytes)?;
    if slot > 1 {
        return Err(corrupt(&format!("invalid raft snapshot slot {slot}")));
    }
    let last_membership =
        StoredMembership::new(from_ids(membership_at), membership.validated().map_err(Error::Corrupt)?);
    Ok(Saved { meta: SnapshotMeta { last_log_id: from_ids(last), last_membership }, slot, bytes })
}

/// A replica's desired settings at a revision.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DesiredSettings {
    pub revision: u64,
    /// Pairs of name and value.
    pub settings: Vec<(String, String)>,
}

impl DesiredSettings {
    /// Extracts the desired settings of `own_node` from `state`.
    pub(crate) fn of(state: &State, own_node: &NodeKey) -> Self {
        let wanted = state.config.plain_desired(own_node);
        let settings = wanted.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        Self { revision: state.revision, settings }
    }
}

pub(crate) fn encode_desired(wanted: &DesiredSettings) -> Vec<u8> {
    to_bytes(wanted)
}

/// Reads what [`encode_desired`] wrote.
pub(crate) fn decode_desired(bytes: &[u8]) -> Result<DesiredSettings, Error> {
    from_bytes("list of setting overrides", bytes)
}

/// The synced log position and vote. Kept outside sled, which can silently lose its latest writes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct HighWater {
    /// The last log id and its chain hash.
    pub last: Option<(LogId, u64)>,
    pub vote: Option<Vote>,
    /// A lower bound on the last committed entry.
    pub committed: Option<LogId>,
}

type VoteParts = (u64, ReplicaId, bool);

pub(crate) fn encode_high_water(mark: &HighWater) -> Vec<u8> {
    let last = mark.last.map(|(log_id, chain)| (term(&log_id), log_id.index, chain));
    let vote: Option<VoteParts> = mark.vote.map(|vote| (vote.leader_id.term, vote.leader_id.voted_for, vote.committed));
    to_bytes(&(last, vote, ids(mark.committed)))
}

/// Reads what [`encode_high_water`] wrote.
pub(crate) fn decode_high_water(bytes: &[u8]) -> Result<HighWater, Error> {
    let (last, vote, committed): (Option<(u64, u64, u64)>, Option<VoteParts>, Ids) =
        from_bytes("high-water mark", bytes)?;
    let vote = vote
        .map(|(term, voted_for, committed)| Vote { leader_id: leader_id_std::LeaderId { term, voted_for }, committed });
    let last = last.map(|(term, index, chain)| (log_id(term, index), chain));
    Ok(HighWater { last, vote, committed: from_ids(committed) })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn membership() -> Membership {
        let node = |addr: &str| BasicNode { addr: addr.into() };
        let nodes = BTreeMap::from([(1.into(), node("a:1")), (2.into(), node("b:2"))]);
        Membership::new(vec![BTreeSet::from([1.into()])], nodes).unwrap()
    }

    #[test]
    fn the_bytes_of_entries_are_frozen() {
        let command = CommandBytes(bytes::Bytes::from_static(&[7, 8]));
        let payloads = [EntryPayload::Blank, EntryPayload::Normal(command), EntryPayload::Membership(membership())];
        let hex = |payload| {
            let entry = Entry::new(log_id(3, 258), payload);
            let bytes = encode(&entry);
            assert_eq!(decode(&bytes).unwrap(), entry);
            bytes.iter().map(|b| format!("{b:02x}")).collect::<String>()
        };
        insta::assert_snapshot!(payloads.map(hex).join("\n"));
    }

    #[test]
    fn votes_snapshot_records_and_marks_round_trip() {
        let vote = Vote { leader_id: leader_id_std::LeaderId { term: 9, voted_for: 2.into() }, committed: true };
        assert_eq!(decode_vote(&encode_vote(&vote)).unwrap(), vote);
        let stored = StoredMembership::new(Some(log_id(1, 2)), membership());
        let meta = SnapshotMeta { last_log_id: Some(log_id(3, 4)), last_membership: stored };
        let saved = Saved { meta, slot: 1, bytes: 7 };
        assert_eq!(decode_saved(&encode_saved(&saved)).unwrap(), saved);
        let mark = HighWater { last: Some((log_id(5, 6), 8)), vote: Some(vote), committed: Some(log_id(4, 5)) };
        assert_eq!(decode_high_water(&encode_high_water(&mark)).unwrap(), mark);
    }

    #[test]
    fn truncated_records_and_unknown_versions_are_rejected() {
        assert!(matches!(decode(&[]), Err(Error::Corrupt(_))));
        assert!(matches!(decode(&[2; 20]), Err(Error::Refused(_))));
        assert!(matches!(decode_vote(&[VERSION]), Err(Error::Corrupt(_))));
    }
}
