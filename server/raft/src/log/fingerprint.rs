//! Content hashes of log entries, which reveal a forked history.
//!
//! Raft assumes that term and index identify an entry. After a disk rollback, a term can have a second leader, which
//! reuses log ids for other entries. Replicas therefore also compare hashes. A command contains the leader's clock, so
//! two logs that share a command also share the entries before it.

use openraft::EntryPayload;
use xxhash_rust::xxh3::xxh3_64;

use super::codec;
use crate::types::{Entry, LogId};

/// A log entry's id and the hash of its content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fingerprint {
    pub(crate) id: LogId,
    pub(crate) hash: u64,
}

impl Fingerprint {
    /// Computes an entry's fingerprint. The hash function is part of the peer protocol.
    pub(crate) fn of(entry: &Entry) -> Self {
        let hash = match &entry.payload {
            EntryPayload::Normal(command) => xxh3_64(&command.0),
            EntryPayload::Blank | EntryPayload::Membership(_) => xxh3_64(&codec::encode(entry)),
        };
        Self { id: entry.log_id, hash }
    }
}
