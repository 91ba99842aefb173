//! The hash chain over log entries: each record has a hash of its entry and all preceding ones.
//!
//! A missing, stale or misplaced entry breaks the chain. It starts from a seed, continues from the last purged entry,
//! and restarts where a Raft snapshot replaced the log.

use unum_storage::Error;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::log::codec;
use crate::types::LogId;

/// The chain hash of an empty log.
pub(super) const SEED: u64 = 0;

/// Extends the chain hash `before` with an encoded entry.
pub(super) fn link(before: u64, entry: &[u8]) -> u64 {
    xxh3_64_with_seed(entry, before)
}

/// Restarts the chain at an entry that this replica received only as part of a snapshot.
pub(super) fn anew(log_id: &LogId) -> u64 {
    xxh3_64(&codec::encode_purged(log_id, SEED))
}

/// Encodes a log record: the chain hash, then the entry.
pub(super) fn encode(chain: u64, entry: &[u8]) -> Vec<u8> {
    [&chain.to_be_bytes()[..], entry].concat()
}

/// Splits a log record into its chain hash and entry.
pub(super) fn decode(record: &[u8]) -> Result<(u64, &[u8]), Error> {
    let (chain, entry) =
        record.split_first_chunk::<8>().ok_or_else(|| Error::Corrupt("a log entry is too short".into()))?;
    Ok((u64::from_be_bytes(*chain), entry))
}
