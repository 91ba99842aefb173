//! Verifies that Raft messages have the bytes that the last release sends, in both directions.

use std::collections::{BTreeMap, BTreeSet};

use openraft::entry::RaftEntry;
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderError, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use openraft::{BasicNode, EntryPayload};
use unum_common::fixtures::{hex, released};
use unum_proto::model::ReplicaId;

use super::codec::{self, AppendReply, Candidacy, Message};
use crate::log::codec::log_id;
use crate::types::{CommandBytes, Entry, Membership, SnapshotMeta, StoredMembership, TypeConfig, Vote};

fn line<T: Message>(name: &str, message: T) -> String {
    let bytes = codec::encode(&message);
    assert_eq!(codec::encode(&codec::decode::<T>(&bytes).unwrap()), bytes, "{name}");
    format!("{name}\t{}\n", hex(&bytes))
}

#[test]
fn raft_messages_are_encoded_as_in_the_last_release() {
    type Transferred = TransferLeaderResponse<TypeConfig>;
    let (vote, candidate) = (Vote::new_committed(300, 2.into()), Vote::new(301, 3.into()));
    let (early, late) = (Some(log_id(7, 70_000)), Some(log_id(8, 70_001)));
    let voters = [[1, 2, 3], [2, 3, 4]].map(|ids| BTreeSet::from(ids.map(ReplicaId::from)));
    let nodes: BTreeMap<_, _> =
        (1..=5).map(|id| (ReplicaId::from(id), BasicNode::new(format!("r{id}:7402")))).collect();
    let membership = Membership::new(voters.into(), nodes).unwrap();
    let entries = vec![
        Entry::new(log_id(9, 70_002), EntryPayload::Blank),
        Entry::new(log_id(9, 70_003), EntryPayload::Normal(CommandBytes(vec![1, 0, 200].into()))),
        Entry::new(log_id(300, 70_004), EntryPayload::Membership(membership.clone())),
    ];
    let append = |prev_log_id, entries, leader_commit| AppendEntriesRequest::<TypeConfig> {
        vote,
        prev_log_id,
        entries,
        leader_commit,
    };
    let candidacy = |last_log_id, leadership_transfer_from| {
        Candidacy::from(&VoteRequest { vote: candidate, last_log_id, leadership_transfer_from })
    };
    let snapshot = SnapshotMeta { last_log_id: late, last_membership: StoredMembership::new(early, membership) };
    let current = [
        line("append", append(late, entries, early)),
        line("heartbeat", append(None, Vec::new(), None)),
        line("appended", AppendReply::Success),
        line("appended partly", AppendReply::PartialSuccess(late)),
        line("conflict", AppendReply::Conflict),
        line("higher vote", AppendReply::HigherVote(candidate)),
        line("vote", candidacy(None, None)),
        line("vote after transfer", candidacy(late, Some(vote))),
        line("vote granted", VoteResponse::<TypeConfig>::new(candidate, None, true)),
        line("vote denied", VoteResponse::<TypeConfig>::new(vote, late, false)),
        line("snapshot", (vote, snapshot)),
        line("snapshot installed", SnapshotResponse::<TypeConfig>::new(vote)),
        line("transfer", TransferLeaderRequest::<TypeConfig>::new(vote, 3.into(), late)),
        line("transferred", Transferred::Ok(())),
        line("vote changed", Transferred::Err(TransferLeaderError::VoteChanged { expected: vote, actual: candidate })),
        line("log not flushed", Transferred::Err(TransferLeaderError::LogNotFlushed { expected: late, actual: early })),
    ]
    .concat();
    for (path, recorded) in released("peer-messages", || current.clone()) {
        assert_eq!(current, recorded, "{}", path.display());
    }
}
