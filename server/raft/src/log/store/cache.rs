//! The in-memory cache of the log's bounds, size and latest entries.

use std::collections::BTreeMap;
use std::ops::RangeBounds;

use openraft::EntryPayload;

use super::chain;
use crate::log::codec::{HighWater, log_id};
use crate::log::fingerprint::Fingerprint;
use crate::types::{Entry, LogId, Vote};

/// The size of the cache of recent entries, which serves the state machine and up-to-date followers.
const CACHE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The log's state in memory.
#[derive(Debug, Default)]
pub(super) struct Shared {
    pub vote: Option<Vote>,
    /// The last entry that is known to be committed.
    pub committed: Option<LogId>,
    /// The last purged entry and its chain hash.
    pub purged: Option<(LogId, u64)>,
    /// The last entry, which may be purged, and its chain hash.
    pub last: Option<(LogId, u64)>,
    cache: BTreeMap<u64, Cached>,
    cache_bytes: usize,
    /// Entries below this index are in the store and may be evicted.
    written: u64,
    /// The end of the log at the last call of [`Shared::cool`].
    old: u64,
    /// Cumulative entry sizes, by index.
    sizes: BTreeMap<u64, u64>,
    /// Maps the first index of each term to that term.
    terms: BTreeMap<u64, u64>,
    /// The content hash of each entry, by index.
    hashes: BTreeMap<u64, u64>,
}

#[derive(Debug)]
struct Cached {
    entry: Entry,
    chain: u64,
}

/// What an entry costs in memory and, roughly, in the store.
pub(super) fn entry_bytes(entry: &Entry) -> usize {
    const OVERHEAD: usize = 64;
    OVERHEAD
        + match &entry.payload {
            EntryPayload::Normal(command) => command.0.len(),
            EntryPayload::Blank | EntryPayload::Membership(_) => 0,
        }
}

impl Shared {
    /// A log with nothing after its last purged entry.
    pub(super) fn new(vote: Option<Vote>, purged: Option<(LogId, u64)>) -> Self {
        Self { vote, purged, last: purged, ..Self::default() }
    }

    /// Whether the log has never been written to.
    pub(super) fn is_new(&self) -> bool {
        self.vote.is_none() && self.last.is_none()
    }

    /// The index past the last entry.
    pub(super) fn end(&self) -> u64 {
        self.last.map_or(0, |(last, _)| last.index + 1)
    }

    /// The first index that was not purged.
    pub(super) fn start(&self) -> u64 {
        self.purged.map_or(0, |(purged, _)| purged.index + 1)
    }

    /// The chain hash of the last entry.
    pub(super) fn last_chain(&self) -> u64 {
        self.last.map_or(chain::SEED, |(_, chain)| chain)
    }

    /// The high-water mark to record once the current log and vote are synced.
    pub(super) fn high_water(&self) -> HighWater {
        let committed = self.committed.min(self.last.map(|(last, _)| last));
        HighWater { last: self.last, vote: self.vote, committed }
    }

    /// Adds an entry at the end.
    pub(super) fn push(&mut self, entry: Entry, chain: u64) {
        let bytes = entry_bytes(&entry);
        let term = entry.log_id.leader_id.term;
        if self.terms.last_key_value().is_none_or(|(_, last)| *last != term) {
            self.terms.insert(entry.log_id.index, term);
        }
        self.last = Some((entry.log_id, chain));
        self.sizes.insert(entry.log_id.index, self.total_bytes() + bytes as u64);
        self.hashes.insert(entry.log_id.index, Fingerprint::of(&entry).hash);
        self.cache_bytes += bytes;
        self.cache.insert(entry.log_id.index, Cached { entry, chain });
    }

    /// The cached entries in `[start, end)`; none if the first of them is not cached.
    pub(super) fn cached(&self, start: u64, end: u64) -> Option<impl Iterator<Item = Entry> + '_> {
        (self.first_cached(end) <= start).then(|| self.cache.range(start..end).map(|(_, cached)| cached.entry.clone()))
    }

    /// The first index that is cached; `end` if none is.
    pub(super) fn first_cached(&self, end: u64) -> u64 {
        self.cache.keys().next().copied().unwrap_or(end)
    }

    /// The chain hash at `index`, if it is in memory.
    pub(super) fn chain_at(&self, index: u64) -> Option<u64> {
        let end = [self.purged, self.last].into_iter().flatten().find(|(log_id, _)| log_id.index == index);
        end.map(|(_, chain)| chain).or_else(|| self.cache.get(&index).map(|cached| cached.chain))
    }

    /// The term of the entry at `index`, unless it is purged or missing.
    pub(super) fn term_at(&self, index: u64) -> Option<u64> {
        let is_there = (self.start()..self.end()).contains(&index);
        self.terms.range(..=index).next_back().filter(|_| is_there).map(|(_, term)| *term)
    }

    /// Whether the log has this entry, or has been purged up to it.
    pub(super) fn has_stored(&self, id: LogId) -> bool {
        id.index < self.start() || self.term_at(id.index) == Some(id.leader_id.term)
    }

    /// The fingerprint of the entry at this index, unless it is purged or missing.
    pub(super) fn fingerprint_at(&self, index: u64) -> Option<Fingerprint> {
        Some(Fingerprint { id: log_id(self.term_at(index)?, index), hash: *self.hashes.get(&index)? })
    }

    /// Removes entries after `last`.
    pub(super) fn truncate(&mut self, last: Option<(LogId, u64)>) {
        let from = last.map_or(0, |(last, _)| last.index + 1);
        self.forget(from..);
        self.written = self.written.min(from);
        self.sizes.split_off(&from);
        self.terms.split_off(&from);
        self.hashes.split_off(&from);
        self.last = last;
    }

    /// Removes entries up to `purged`, which may be past the last one.
    pub(super) fn purge(&mut self, purged: (LogId, u64)) {
        self.forget(..=purged.0.index);
        self.sizes = self.sizes.split_off(&(purged.0.index + 1));
        self.hashes = self.hashes.split_off(&(purged.0.index + 1));
        // The term of the first retained entry may have started among the purged entries.
        if let Some(first) = self.terms.range(..=purged.0.index + 1).next_back().map(|(first, _)| *first) {
            self.terms = self.terms.split_off(&first);
        }
        self.purged = Some(purged);
        if self.last.is_none_or(|(last, _)| last < purged.0) {
            self.last = Some(purged);
            self.terms.clear();
        }
    }

    fn forget(&mut self, range: impl RangeBounds<u64>) {
        let indexes: Vec<u64> = self.cache.range(range).map(|(index, _)| *index).collect();
        for index in indexes {
            if let Some(cached) = self.cache.remove(&index) {
                self.cache_bytes -= entry_bytes(&cached.entry);
            }
        }
    }

    /// Drops the oldest cached entries below `written` until the bound holds.
    pub(super) fn evict(&mut self, written: u64) {
        self.written = self.written.max(written.min(self.end()));
        while self.cache_bytes > CACHE_BYTES_MAX {
            match self.cache.first_key_value() {
                Some((&index, _)) if index < written => self.forget(index..=index),
                _ => return,
            }
        }
    }

    /// Evicts stored entries that predate the previous call, so that an idle replica frees its cache. Only a lagging
    /// follower would still need them.
    pub(super) fn cool(&mut self) {
        self.forget(..self.old.min(self.written));
        self.old = self.end();
    }

    fn total_bytes(&self) -> u64 {
        self.sizes.last_key_value().map_or(0, |(_, bytes)| *bytes)
    }

    /// Bytes of all entries that were not purged.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes_after(self.start().saturating_sub(1))
    }

    /// Bytes of the entries after `index`.
    pub(super) fn bytes_after(&self, index: u64) -> u64 {
        let up_to = self.sizes.range(..=index).next_back().map(|(_, bytes)| *bytes);
        // If `index` precedes the log, count from the first entry. Omitting that entry's size is close enough.
        self.total_bytes() - up_to.or_else(|| self.sizes.first_key_value().map(|(_, bytes)| *bytes)).unwrap_or(0)
    }

    /// The exclusive end of the longest range from `start` that fits in `bytes_max`, with at least one entry.
    pub(super) fn end_within(&self, start: u64, end: u64, bytes_max: usize) -> u64 {
        let before = self.sizes.range(..start).next_back().map_or(0, |(_, bytes)| *bytes);
        let limit = before.saturating_add(bytes_max as u64);
        let fits = self.sizes.range(start..end).take_while(|(_, bytes)| **bytes <= limit).last();
        fits.map_or(start + 1, |(index, _)| index + 1).min(end)
    }

    /// The last index to purge so that about `keep_bytes` or `keep_entries` remain, whichever is less.
    pub(super) fn purgeable(&self, keep_bytes: u64, keep_entries: u64) -> Option<u64> {
        let total = self.total_bytes();
        // A binary search, because this runs before every purge step.
        let (mut low, mut high) = (self.start(), self.end());
        while low < high {
            let middle = low.midpoint(high);
            match self.sizes.get(&middle).is_some_and(|bytes| total - bytes >= keep_bytes) {
                true => low = middle + 1,
                false => high = middle,
            }
        }
        let by_bytes = low.checked_sub(1);
        let by_entries = self.end().checked_sub(keep_entries + 1);
        by_bytes.max(by_entries).filter(|index| *index >= self.start())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::codec::log_id;
    use crate::types::CommandBytes;

    #[test]
    fn old_entries_are_evicted_only_once_stored() {
        let mut log = Shared::default();
        let push = |log: &mut Shared, index| {
            log.push(openraft::entry::RaftEntry::new(log_id(1, index), EntryPayload::Blank), 0);
        };
        (0..4).for_each(|index| push(&mut log, index));
        log.evict(3);
        log.cool();
        push(&mut log, 4);
        assert_eq!(log.first_cached(5), 0);
        log.cool();
        assert_eq!(log.first_cached(5), 3, "the entry may not be stored yet");
        log.evict(5);
        log.truncate(Some((log_id(1, 3), 0)));
        push(&mut log, 4);
        log.cool();
        assert_eq!(log.first_cached(5), 4, "the entry was replaced");
        log.evict(5);
        log.cool();
        assert_eq!((log.first_cached(5), log.cache_bytes), (5, 0));
    }

    #[test]
    fn term_lookup_follows_purges_and_truncations() {
        let mut log = Shared::default();
        for (index, term) in [1, 1, 1, 4, 4, 5].into_iter().enumerate() {
            log.push(openraft::entry::RaftEntry::new(log_id(term, index as u64), EntryPayload::Blank), 0);
        }
        let terms = |log: &Shared| (0..8).map(|index| log.term_at(index)).collect::<Vec<_>>();
        assert_eq!(terms(&log), [Some(1), Some(1), Some(1), Some(4), Some(4), Some(5), None, None]);
        log.purge((log_id(1, 1), 0));
        assert_eq!(terms(&log)[..4], [None, None, Some(1), Some(4)]);
        log.truncate(Some((log_id(4, 3), 0)));
        assert_eq!(terms(&log)[2..5], [Some(1), Some(4), None]);
        log.push(openraft::entry::RaftEntry::new(log_id(6, 4), EntryPayload::Blank), 0);
        assert_eq!(terms(&log)[2..6], [Some(1), Some(4), Some(6), None]);
        log.purge((log_id(7, 90), 0));
        log.push(openraft::entry::RaftEntry::new(log_id(7, 91), EntryPayload::Blank), 0);
        assert_eq!((log.term_at(90), log.term_at(91)), (None, Some(7)));
    }

    #[test]
    fn retained_log_is_limited_by_bytes_and_entries() {
        let mut log = Shared::default();
        for index in 0..100 {
            let command = CommandBytes(vec![0; 936].into());
            log.push(openraft::entry::RaftEntry::new(log_id(1, index), EntryPayload::Normal(command)), index);
        }
        assert_eq!(log.bytes_after(49), 50_000);
        assert_eq!(log.purgeable(20_000, 1_000), Some(79));
        assert_eq!(log.purgeable(1_000_000, 10), Some(89));
        assert_eq!(log.purgeable(1_000_000, 1_000), None);
        log.purge((log_id(1, 79), 79));
        assert_eq!(log.purgeable(20_000, 1_000), None);
        assert_eq!((log.start(), log.end(), log.bytes_after(79)), (80, 100, 19_000));
        assert_eq!(log.chain_at(79), Some(79));
        log.truncate(Some((log_id(1, 89), 89)));
        assert_eq!((log.end(), log.last_chain(), log.chain_at(90)), (90, 89, None));
        log.purge((log_id(2, 500), 7));
        assert_eq!((log.start(), log.end(), log.bytes_after(0)), (501, 501, 0));
    }
}
