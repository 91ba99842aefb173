//! The hash chain over log entries: each record has a hash of its entry and all preceding ones.
//!
//! A missing, stale or misplaced entry breaks the chain. It starts from a seed, continues from the last purged entry,
//! and restarts where a Raft snapshot replaced the log.

use unum_storage::Error;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::log::codec;
use crate::types::{Entry, LogId};

/// The chain hash of an empty log.
pub(super) const SEED: u64 = 0;

/// Extends the chain hash `before` with an encoded entry.
pub(super) fn link(before: u64, entry: &[u8]) -> u64 {
    xxh3_64_with_seed(entry, before)
}

/// Restarts the chain at an entry that this replica received only as part of a snapshot.
pub(super) fn restart(log_id: &LogId) -> u64 {
    xxh3_64(&codec::encode_purged(log_id, SEED))
}

/// Extends the chain hash `before`. Returns the new hash and the log record, which is that hash and then the entry.
pub(super) fn encode(before: u64, entry: &Entry) -> (u64, Vec<u8>) {
    let mut record = codec::encode_after(&[0; 8], entry);
    let (hash, entry) = record.split_at_mut(8);
    let chain = link(before, entry);
    hash.copy_from_slice(&chain.to_be_bytes());
    (chain, record)
}

/// Splits a log record into its chain hash and entry.
pub(super) fn decode(record: &[u8]) -> Result<(u64, &[u8]), Error> {
    let (chain, entry) =
        record.split_first_chunk::<8>().ok_or_else(|| Error::Corrupt("a log entry is too short".into()))?;
    Ok((u64::from_be_bytes(*chain), entry))
}
