//! Durable Raft state (vote term and last committed entry) as reported to peers.
//!
//! Raft requires that a replica votes once per term and keeps acknowledged entries. A data directory that was rolled
//! back to a machine snapshot or a copy violates this, and is detected because it holds less than its replica reported.

use unum_storage::{Error, Store};

use crate::log::codec::{decode_high_water, term};
use crate::types::LogId;

/// A replica's persisted term and log position.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DurableState {
    /// The term of its vote.
    pub term: u64,
    /// The term and index up to which its log is complete.
    pub last: (u64, u64),
}

impl DurableState {
    /// The state to report to peers. It covers only committed, synced entries, because others may still be truncated or
    /// lost. A running replica passes `committed`, since the stored commit index lags until the next append.
    pub fn committed_in(store: &Store, committed: Option<LogId>) -> Result<Self, Error> {
        let mark = store.high_water().map(|bytes| decode_high_water(&bytes)).transpose()?.unwrap_or_default();
        let synced = mark.last.map(|(last, _)| last);
        Ok(Self {
            term: mark.vote.map_or(0, |vote| vote.leader_id.term),
            last: mark.committed.max(committed.min(synced)).map_or((0, 0), |last| (term(&last), last.index)),
        })
    }

    /// Encodes the state for storage.
    pub fn to_bytes(self) -> Vec<u8> {
        [self.term, self.last.0, self.last.1].map(u64::to_le_bytes).concat()
    }

    /// The inverse of [`DurableState::to_bytes`].
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (&[term, last_term, index], []) = bytes.as_chunks::<8>() else { return None };
        let number = u64::from_le_bytes;
        Some(Self { term: number(term), last: (number(last_term), number(index)) })
    }

    /// Merges two reports, keeping the higher term and the later entry.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self { term: self.term.max(other.term), last: self.last.max(other.last) }
    }

    /// Whether `other` is at least as recent in both term and log position.
    pub fn is_in(self, other: Self) -> bool {
        self.and(other) == other
    }
}

impl std::fmt::Display for DurableState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "entry {} of term {}, a vote in term {}", self.last.1, self.last.0, self.term)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durable_state_includes_another_only_if_neither_its_term_nor_its_log_is_behind() {
        let had = |term, last| DurableState { term, last };
        let full = had(5, (4, 100));
        assert!(full.is_in(full) && had(4, (3, 900)).is_in(full));
        assert!(!full.is_in(had(4, (4, 100))), "the replica may have voted in term 5");
        assert!(!full.is_in(had(5, (4, 99))) && !full.is_in(had(5, (3, 900))));
        assert_eq!(had(5, (3, 1)).and(had(4, (4, 100))), full);
        assert_eq!(DurableState::from_bytes(&full.to_bytes()), Some(full));
    }
}
