//! Fuzz target for Raft messages. A replica must keep running whatever its two peers send.

use std::time::Duration;

use unum_proto::wire::{RaftMessage, SnapshotPart, SnapshotPiece};

use crate::everything;
use crate::pieces::{joined, pieces};
use crate::replica::{OTHERS, Replica, block_on, encoded, message};

/// Response timeout, since some handlers contact peers that do not exist.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Message kinds. A piece's first byte encodes the kind and the sender.
const APPEND: u8 = 0;
const VOTE: u8 = 1;
const PRE_VOTE: u8 = 2;
const TRANSFER: u8 = 3;

pub fn run(input: &[u8]) {
    block_on(async {
        let replica = Replica::start().await;
        for piece in pieces(input) {
            let [kind, body @ ..] = piece else { continue };
            let from = OTHERS[usize::from(kind >> 7)];
            // Any reply is acceptable.
            let _ =
                tokio::time::timeout(TIMEOUT, deliver(&replica, (kind & 0x7f) % 5, message(from, body.to_vec()))).await;
        }
        replica.end().await;
    });
}

async fn deliver(replica: &Replica, kind: u8, message: RaftMessage) {
    let inbound = replica.group.inbound();
    let _ = match kind {
        APPEND => inbound.append_entries(message).await,
        VOTE => inbound.vote(message).await,
        PRE_VOTE => inbound.pre_vote(message).await,
        TRANSFER => inbound.transfer_leader(message).await,
        _ => {
            let head =
                SnapshotPiece { message: Some(message), part: Some(SnapshotPart::default()), ..Default::default() };
            inbound.install_snapshot(tokio_stream::iter([Ok::<_, &str>(head)])).await
        }
    };
}

/// Term, candidate, and whether the candidate was elected.
type Vote = (u64, Option<u64>, bool);
/// Term and index.
type LogId = (u64, u64);

#[derive(serde::Serialize)]
enum Payload {
    Blank,
    Command(Vec<u8>),
    Members(Vec<Vec<u64>>, Vec<(u64, String)>),
}

pub fn seeds() -> Vec<Vec<u8>> {
    let said = |kind: u8, body: Vec<u8>| [vec![kind], body].concat();
    // The replica's first entry is the bootstrap membership.
    let first: LogId = (0, 0);
    let candidacy: (Vote, Option<LogId>, bool) = ((2, Some(2), false), Some((1, 1)), false);
    let leads: Vote = (2, Some(2), true);
    let vote = said(VOTE, encoded(&candidacy));
    let append = |entries: Vec<(LogId, Payload)>, committed: Option<LogId>| {
        said(APPEND, encoded(&(leads, Some(first), entries, committed)))
    };
    let commands = everything::commands()
        .into_iter()
        .zip(2..)
        .map(|(command, index)| ((2, index), Payload::Command(command.encode().expect("a small command"))));
    let members = Payload::Members(vec![vec![1, 2, 3]], [1, 2, 3].map(|id| (id, format!("127.0.0.1:{id}"))).into());
    let entries: Vec<_> = [((2, 1), Payload::Blank)].into_iter().chain(commands).collect();
    let last = entries.last().map(|(id, _)| *id);
    vec![
        joined([&vote, &append(entries, last)]),
        joined([&vote, &append(vec![((2, 1), Payload::Blank), ((2, 2), members)], Some((2, 2)))]),
        joined([&vote, &append(Vec::new(), None), &said(TRANSFER, encoded(&(leads, 3u64, Some(first))))]),
        joined([
            said(PRE_VOTE, encoded(&candidacy)),
            said(VOTE | 0x80, encoded(&((2u64, Some(3u64), false), Some(first), true))),
        ]),
    ]
}
