//! Fuzz target for Raft snapshots with arbitrary records. The replica must install or reject each and keep running.

use std::time::Duration;

use unum_catalog::State;
use unum_proto::wire::{SnapshotPart, SnapshotPiece};

use crate::pieces::pieces;
use crate::replica::{Replica, block_on, encoded, message};
use crate::store_record;

/// The version of the format of raft snapshots.
const VERSION: u8 = 3;

const REVISION: u64 = 9;

const TIMEOUT: Duration = Duration::from_secs(5);

pub fn run(input: &[u8]) {
    block_on(async {
        let replica = Replica::start().await;
        let inbound = replica.group.inbound();
        // Make the replica vote for replica 2 and follow it.
        let candidacy = ((2u64, Some(2u64), false), Some((1u64, 1u64)), false);
        inbound.vote(message(2, encoded(&candidacy))).await.expect("a vote");
        let nodes: Vec<_> = (1..=3u64).map(|id| (id, "127.0.0.1:1")).collect();
        let membership = (Some((0u64, 0u64)), vec![vec![1u64, 2, 3]], nodes);
        let head = encoded(&((2u64, Some(2u64), true), Some((2u64, REVISION)), membership, ""));
        let data = content(input);
        let part = SnapshotPart { content: 1, from: 0, bytes: data.len() as u64 };
        let pieces = [
            SnapshotPiece { message: Some(message(2, head)), part: Some(part), ..SnapshotPiece::default() },
            SnapshotPiece { crc32: crc32fast::hash(&data), data, ..SnapshotPiece::default() },
        ];
        let install = inbound.install_snapshot(tokio_stream::iter(pieces.map(Ok::<_, &str>)));
        let installed = tokio::time::timeout(TIMEOUT, install).await.expect("it is answered");
        if installed.is_ok() {
            assert_eq!(replica.group.state_reader().newest().revision, REVISION);
        }
        replica.end().await;
    });
}

/// Encodes the input's records as a Raft snapshot, with the correct hash if they form a valid state.
fn content(input: &[u8]) -> Vec<u8> {
    let records: Vec<&[u8]> = pieces(input).collect();
    let state = State::decode(REVISION, records.chunks_exact(2).map(|pair| (pair[0], pair[1]))).ok();
    let mut plain = postcard::to_stdvec(&(REVISION, state.map_or(0, |state| state.hash()))).expect("numbers");
    for part in records {
        plain.extend(postcard::to_stdvec(part).expect("bytes"));
    }
    let packed = zstd::stream::encode_all(&plain[..], 1).expect("compression in memory does not fail");
    [vec![VERSION], packed].concat()
}

pub fn seeds() -> Vec<Vec<u8>> {
    store_record::seeds()
}
