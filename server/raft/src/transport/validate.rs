//! Validation of incoming Raft messages, whatever their sender.
//!
//! openraft assumes honest peers: it stores any term permanently, and a contradictory message terminates the process.
//! Impossible messages are therefore rejected before they reach it.

use openraft::EntryPayload;
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest};
use unum_catalog::Command;
use unum_proto::model::ReplicaId;
use unum_proto::model::limits::{ADDRESS_BYTES_MAX, MEMBERS_MAX};

use crate::types::{Entry, LogId, Membership, SnapshotMeta, TypeConfig, Vote};

/// The upper bound on terms. At one election per millisecond, reaching it takes 9,000 years.
pub(crate) const TERM_MAX: u64 = 1 << 48;

/// The largest accepted increase in term. A replica that missed more elections must rejoin as a new member.
pub(crate) const TERM_STEP_MAX: u64 = 1 << 20;

/// The upper bound on log indexes, as far out of reach as `TERM_MAX`.
const INDEX_MAX: u64 = 1 << 48;

/// Why a message violates the protocol.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidMessage(pub String);

type Checked = Result<(), InvalidMessage>;

fn reject(what: String) -> Checked {
    Err(InvalidMessage(what))
}

/// Checks that a vote's term is plausible after the term `known`. Without one, only `TERM_MAX` applies.
pub(crate) fn vote(vote: &Vote, known: Option<u64>) -> Checked {
    let term = vote.leader_id.term;
    let most = known.map_or(TERM_MAX, |known| known.saturating_add(TERM_STEP_MAX)).min(TERM_MAX - 1);
    if term > most {
        return reject(format!("term {term} exceeds the highest possible term {most}"));
    }
    Ok(())
}

/// Checks that the vote names the sender as the elected leader of a plausible term.
fn check_leader_vote(of: &Vote, from: ReplicaId, known: Option<u64>) -> Checked {
    if !of.committed || of.leader_id.voted_for != from {
        return reject(format!("replica {from} sent a leader-only message with the vote {of}"));
    }
    vote(of, known)
}

/// Checks that a log id can exist in `term`.
fn log_id(id: Option<&LogId>, term: u64) -> Checked {
    match id {
        Some(id) if id.index >= INDEX_MAX || id.leader_id.term > term => {
            reject(format!("log entry {} of term {} is impossible in term {term}", id.index, id.leader_id.term))
        }
        _ => Ok(()),
    }
}

/// Checks that AppendEntries comes from a leader and has consecutive, readable entries with non-decreasing terms.
pub(crate) fn append(request: &AppendEntriesRequest<TypeConfig>, from: ReplicaId, known: Option<u64>) -> Checked {
    check_leader_vote(&request.vote, from, known)?;
    let term = request.vote.leader_id.term;
    log_id(request.leader_commit.as_ref(), term)?;
    log_id(request.prev_log_id.as_ref(), term)?;
    let mut before = request.prev_log_id;
    for entry in &request.entries {
        let id = entry.log_id;
        log_id(Some(&id), term)?;
        let follows = id.index == before.map_or(0, |before| before.index + 1);
        if !follows || before.is_some_and(|before| before.leader_id.term > id.leader_id.term) {
            return reject(format!("log entry {id} does not follow {before:?}"));
        }
        payload(entry)?;
        before = Some(id);
    }
    Ok(())
}

fn payload(entry: &Entry) -> Checked {
    match &entry.payload {
        EntryPayload::Blank => Ok(()),
        // Commands are validated deterministically when applied. Reject only those that this version cannot read: once
        // in the log, they would fail every startup.
        EntryPayload::Normal(command) => Command::is_readable(&command.0)
            .map_err(|error| InvalidMessage(format!("log entry {}: {error}", entry.log_id.index))),
        EntryPayload::Membership(members) => membership(members),
    }
}

/// Checks that a membership has voters with addresses and is within the size limits.
fn membership(of: &Membership) -> Checked {
    let configs = of.get_joint_config();
    let has_node = |id: &ReplicaId| of.get_node(id).is_some();
    if !(1..=2).contains(&configs.len())
        || configs.iter().any(|voters| voters.is_empty() || !voters.iter().all(has_node))
    {
        return reject(format!("the membership has no voters, or a voter without an address: {of}"));
    }
    if of.nodes().count() > MEMBERS_MAX {
        return reject(format!("the membership has {} replicas; the limit is {MEMBERS_MAX}", of.nodes().count()));
    }
    match of.nodes().find(|(_, node)| node.addr.len() > ADDRESS_BYTES_MAX) {
        Some((id, node)) => reject(format!(
            "replica {id} has an address of {} bytes; the limit is {ADDRESS_BYTES_MAX}",
            node.addr.len()
        )),
        None => Ok(()),
    }
}

/// Validates a vote or pre-vote request.
pub(crate) fn candidacy(request: &VoteRequest<TypeConfig>, from: ReplicaId, known: Option<u64>) -> Checked {
    let of = &request.vote;
    if of.committed || of.leader_id.voted_for != from {
        return reject(format!("replica {from} requested the vote {of}, which is not for itself"));
    }
    vote(of, known)?;
    log_id(request.last_log_id.as_ref(), of.leader_id.term)
}

/// Validates a leadership transfer request.
pub(crate) fn transfer(request: &TransferLeaderRequest<TypeConfig>, from: ReplicaId, known: Option<u64>) -> Checked {
    check_leader_vote(request.from_leader(), from, known)?;
    log_id(request.last_log_id(), request.from_leader().leader_id.term)
}

/// Validates a snapshot header against `committed`, this replica's last committed entry.
pub(crate) fn snapshot(
    of: &Vote,
    meta: &SnapshotMeta,
    from: ReplicaId,
    known: Option<u64>,
    committed: Option<LogId>,
) -> Checked {
    check_leader_vote(of, from, known)?;
    let Some(last) = meta.last_log_id else { return reject("the raft snapshot has no last log entry".into()) };
    log_id(Some(&last), of.leader_id.term)?;
    log_id(meta.last_membership.log_id().as_ref(), last.leader_id.term)?;
    membership(meta.last_membership.membership())?;
    if committed.is_some_and(|committed| last > committed && last.index <= committed.index) {
        return reject(format!("a raft snapshot up to {last} contradicts the committed entry {committed:?}"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use openraft::{BasicNode, EntryPayload};

    use super::*;
    use crate::log::codec::log_id as id;
    use crate::types::{CommandBytes, StoredMembership};

    const LEADER: u64 = 2;

    fn request(term: u64, prev: Option<(u64, u64)>, entries: &[(u64, u64)]) -> AppendEntriesRequest<TypeConfig> {
        let entry = |(term, index): &(u64, u64)| Entry { log_id: id(*term, *index), payload: EntryPayload::Blank };
        AppendEntriesRequest {
            vote: Vote::new_committed(term, LEADER.into()),
            prev_log_id: prev.map(|(term, index)| id(term, index)),
            entries: entries.iter().map(entry).collect(),
            leader_commit: None,
        }
    }

    fn why(checked: Checked) -> String {
        checked.expect_err("the message is invalid").to_string()
    }

    #[test]
    fn append_is_accepted_only_from_the_leader_of_a_plausible_term() {
        let check = |request: &AppendEntriesRequest<TypeConfig>, from: u64| append(request, from.into(), Some(7));
        assert_eq!(check(&request(8, None, &[]), LEADER), Ok(()));
        assert!(why(check(&request(8, None, &[]), 3)).contains("replica 3 sent a leader-only message"));
        for term in [u64::MAX, TERM_MAX, 8 + TERM_STEP_MAX] {
            assert!(why(check(&request(term, None, &[]), LEADER)).contains(&format!("term {term} exceeds ")));
        }
        let newcomer = append(&request(8 + TERM_STEP_MAX, None, &[]), LEADER.into(), None);
        assert_eq!(newcomer, Ok(()), "a new replica accepts any plausible term");
        let mut candidate = request(8, None, &[]);
        candidate.vote.committed = false;
        assert!(why(check(&candidate, LEADER)).contains("leader-only message"));
    }

    #[test]
    fn appended_entries_must_be_consecutive() {
        let check = |prev, entries: &[(u64, u64)]| append(&request(5, prev, entries), LEADER.into(), Some(5));
        assert_eq!(check(None, &[(0, 0), (1, 1), (1, 2)]), Ok(()));
        assert_eq!(check(Some((3, 9)), &[(3, 10), (5, 11)]), Ok(()));
        for (prev, entries) in [
            (None, &[(1, 1)][..]),
            (Some((3, 9)), &[(3, 11)]),
            (Some((3, 9)), &[(2, 10)]),
            (Some((3, 9)), &[(3, 10), (3, 10)]),
            (Some((6, 9)), &[]),
            (Some((3, u64::MAX)), &[]),
            (Some((3, 9)), &[(6, 10)]),
        ] {
            assert!(check(prev, entries).is_err(), "{prev:?} {entries:?}");
        }
    }

    #[test]
    fn unreadable_commands_and_invalid_memberships_are_rejected() {
        let with = |payload| {
            let mut request = request(5, None, &[(1, 0)]);
            request.entries[0].payload = payload;
            append(&request, LEADER.into(), Some(5))
        };
        let newer = CommandBytes(vec![200, 0, 1].into());
        assert!(why(with(EntryPayload::Normal(newer))).contains("format version 200"));
        let nodes = |addr: &str| BTreeMap::from([(ReplicaId::from(1), BasicNode { addr: addr.into() })]);
        let of = |addr: &str| Membership::new(vec![BTreeSet::from([ReplicaId::from(1)])], nodes(addr)).expect("legal");
        assert_eq!(with(EntryPayload::Membership(of("a:1"))), Ok(()));
        assert!(why(with(EntryPayload::Membership(of(&"a".repeat(300))))).contains("an address of 300 bytes"));
        assert!(why(with(EntryPayload::Membership(Membership::default()))).contains("has no voters"));
    }

    #[test]
    fn snapshot_conflicting_with_committed_entries_is_rejected() {
        let nodes = BTreeMap::from([(ReplicaId::from(1), BasicNode { addr: "a:1".into() })]);
        let members = Membership::new(vec![BTreeSet::from([ReplicaId::from(1)])], nodes).expect("legal");
        let meta = |last| SnapshotMeta {
            last_log_id: last,
            last_membership: StoredMembership::new(Some(id(0, 0)), members.clone()),
        };
        let check = |last, committed| {
            snapshot(&Vote::new_committed(5, LEADER.into()), &meta(last), LEADER.into(), Some(5), committed)
        };
        assert_eq!(check(Some(id(4, 9)), Some(id(3, 8))), Ok(()));
        assert_eq!(check(Some(id(3, 7)), Some(id(3, 8))), Ok(()), "an outdated snapshot is not an error");
        assert!(why(check(Some(id(4, 8)), Some(id(3, 8)))).contains("contradicts"));
        assert!(why(check(Some(id(6, 9)), None)).contains("of term 6 is impossible in term 5"));
        assert!(why(check(None, None)).contains("no last log entry"));
    }
}
