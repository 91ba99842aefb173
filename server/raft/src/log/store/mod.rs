//! Persistence of the Raft log and the vote on `unum_storage`.
//!
//! An append is acknowledged after it is synced. A bounded cache serves the latest entries; older ones are read from
//! the store. The high-water mark records the commit index, so that startup applies committed entries before serving
//! clients. The recorded index may lag, in which case openraft learns the rest from the leader.
//!
//! sled can silently lose records or the tail of its log, so opening the log verifies it against the hash chain
//! (`chain`) and the high-water mark.

mod cache;
mod chain;

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{EntryPayload, LogState, OptionalSend, RaftLogReader};
use parking_lot::{Mutex, MutexGuard};
use unum_catalog::Command;
use unum_common::fault_injection::{Bug, panic_if_planted, planted};
use unum_storage::{Batch, Durability, Error, Pairs, Store, Tree, format, keys};

use self::cache::{Shared, entry_bytes};
use super::codec;
use super::codec::HighWater;
use super::fingerprint::Fingerprint;
use crate::types::{Entry, LogId, TypeConfig, Vote};

/// The size limit of one replication read. A peer message has room for this plus one entry.
const READ_BYTES_MAX: usize = 1024 * 1024;

/// The entry limit of one replication read, so that a lagging follower does not cause a scan of the whole log.
pub(crate) const READ_ENTRIES_MAX: u64 = 1024;

/// Entries read per batch at startup. Each can be half a megabyte and briefly exists in three copies.
const OPENED_ENTRIES: u64 = 32;

/// The log of one replica. Clones read and write the same log.
#[derive(Debug, Clone)]
pub(crate) struct LogStore {
    store: Store,
    shared: Arc<Mutex<Shared>>,
}

/// A live view of the log's size.
#[derive(Debug, Clone)]
pub(crate) struct LogUsage(Arc<Mutex<Shared>>);

impl LogUsage {
    /// Bytes of all entries, roughly.
    pub(crate) fn bytes(&self) -> u64 {
        self.0.lock().bytes()
    }

    /// Bytes of the entries after `index`, roughly.
    pub(crate) fn bytes_after(&self, index: u64) -> u64 {
        self.0.lock().bytes_after(index)
    }

    /// The index past the last entry.
    pub(crate) fn end(&self) -> u64 {
        self.0.lock().end()
    }

    /// See [`Shared::cool`].
    pub(crate) fn cool(&self) {
        self.0.lock().cool();
    }

    /// The last index to purge so that about `keep_bytes` or `keep_entries` remain, whichever is less.
    pub(crate) fn purgeable(&self, keep_bytes: u64, keep_entries: u64) -> Option<u64> {
        self.0.lock().purgeable(keep_bytes, keep_entries)
    }
}

/// A live view of this replica's persisted vote.
#[derive(Debug, Clone)]
pub(crate) struct StoredVote(Arc<Mutex<Shared>>);

impl StoredVote {
    /// The persisted vote. No reply to a peer has a later term, because openraft saves the vote before replying.
    pub(crate) fn vote(&self) -> Option<Vote> {
        self.0.lock().vote
    }
}

/// A live view of the log's terms and fingerprints, for validating peer messages.
#[derive(Debug, Clone)]
pub struct LoggedTerms(Arc<Mutex<Shared>>);

impl LoggedTerms {
    /// The term and the index of the last entry.
    pub fn last(&self) -> (u64, u64) {
        self.0.lock().last.map_or((0, 0), |(last, _)| (last.leader_id.term, last.index))
    }

    /// The last committed entry, which may not be applied yet.
    pub fn committed(&self) -> Option<LogId> {
        self.0.lock().committed
    }

    /// The fingerprint of the entry at this index, unless it is purged or missing.
    pub fn fingerprint_at(&self, index: u64) -> Option<Fingerprint> {
        self.0.lock().fingerprint_at(index)
    }

    /// The fingerprint of the entry with this id, if the log has it.
    pub fn fingerprint(&self, id: LogId) -> Option<Fingerprint> {
        self.fingerprint_at(id.index).filter(|own| own.id == id)
    }

    /// Whether the log has different content under the same id. Only a forked history can cause that.
    pub fn is_forked_at(&self, other: Fingerprint) -> bool {
        self.fingerprint(other.id).is_some_and(|own| own != other)
    }

    /// The first of `ids` that conflicts with this log at or before `committed`.
    pub fn contradicted_by(&self, ids: impl Iterator<Item = LogId>, committed: LogId) -> Option<LogId> {
        let shared = self.0.lock();
        // Raft reports a snapshot as committed before it has removed the uncommitted entries that the snapshot replaces.
        let committed = [Some(committed), shared.committed].into_iter().flatten().find(|id| shared.has_stored(*id))?;
        // The term of a purged entry is unknown, but cannot exceed that of the committed entry.
        let is_wrong = |id: &LogId| match shared.term_at(id.index) {
            Some(term) => term != id.leader_id.term,
            None => *id > committed,
        };
        ids.take_while(|id| id.index <= committed.index).find(is_wrong)
    }
}

impl LogStore {
    /// Opens the log that is in the store, and checks it.
    pub(crate) fn open(store: Store) -> Result<Self, Error> {
        let mark = store.high_water().map(|bytes| codec::decode_high_water(&bytes)).transpose()?;
        let marked = mark.and_then(|mark| mark.last).map(|(last, _)| last.index);
        let (mut shared, chain_at_mark) = read(&store, marked)?;
        shared.committed = mark.and_then(|mark| mark.committed);
        match mark {
            Some(mark) => check(&shared, chain_at_mark, mark)?,
            // Write a mark before anything else, so that a missing mark always means corruption.
            None if shared.is_new() => store.set_high_water(&codec::encode_high_water(&HighWater::default()))?,
            None => {
                return Err(Error::Corrupt(
                    "the high-water mark is missing although the log has been written to".into(),
                ));
            }
        }
        Ok(Self { store, shared: Arc::new(Mutex::new(shared)) })
    }

    pub(crate) fn usage(&self) -> LogUsage {
        LogUsage(Arc::clone(&self.shared))
    }

    pub(crate) fn stored_vote(&self) -> StoredVote {
        StoredVote(Arc::clone(&self.shared))
    }

    pub(crate) fn logged_terms(&self) -> LoggedTerms {
        LoggedTerms(Arc::clone(&self.shared))
    }

    /// Whether the log has never been written to.
    pub(crate) fn is_new(&self) -> bool {
        self.shared().is_new()
    }

    /// The last purged entry.
    pub(crate) fn purged(&self) -> Option<LogId> {
        self.shared().purged.map(|(purged, _)| purged)
    }

    /// The vote and the chain hash of the last entry.
    pub(crate) fn vote_and_chain(&self) -> (Option<Vote>, u64) {
        let shared = self.shared();
        (shared.vote, shared.last_chain())
    }

    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock()
    }

    /// Like [`Self::read`], but reads uncached entries on a blocking thread.
    async fn read_async(&self, start: u64, end: u64, bytes_max: usize) -> io::Result<Vec<Entry>> {
        let is_cached = {
            let shared = self.shared();
            start >= shared.first_cached(shared.end())
        };
        if is_cached {
            return self.read(start, end, bytes_max);
        }
        let log = self.clone();
        tokio::task::spawn_blocking(move || log.read(start, end, bytes_max)).await?
    }

    /// Entries in `[start, end)`, up to `bytes_max` but at least one.
    fn read(&self, start: u64, end: u64, bytes_max: usize) -> io::Result<Vec<Entry>> {
        let (start, end, cached_from) = {
            let shared = self.shared();
            let (start, end) = (start.max(shared.start()), end.min(shared.end()));
            if start >= end {
                return Ok(Vec::new());
            }
            if let Some(entries) = shared.cached(start, end) {
                return Ok(take_bytes(entries, bytes_max));
            }
            let uncached_end = shared.first_cached(end).min(end);
            (start, end, shared.end_within(start, uncached_end, bytes_max))
        };
        // Read the uncached start of the range from the store; entries are evicted only after they are stored. The rest
        // of the range needs a separate read from the cache.
        let records = match self.store.scan(Tree::Log, &keys::log_entry(start), &keys::log_entry(cached_from)) {
            Ok(records) => records,
            // A concurrent purge removed the start of the range.
            Err(Error::Corrupt(_)) if self.shared().start() > start => return self.read(start, end, bytes_max),
            Err(error) => return Err(io::Error::other(error)),
        };
        let entries = records.into_iter().map(|(_, record)| decode(&record).map(|(_, entry)| entry));
        let entries = entries.collect::<Result<Vec<_>, _>>().map_err(io::Error::other)?;
        let entries = take_bytes(entries.into_iter(), bytes_max);
        if bytes_max == usize::MAX && cached_from < end {
            let rest = self.read(cached_from, end, bytes_max)?;
            return Ok(entries.into_iter().chain(rest).collect());
        }
        Ok(entries)
    }

    /// The chain hash at `index`, from the cache or the store.
    fn chain_at(&self, index: u64) -> io::Result<Option<u64>> {
        if let Some(chain) = self.shared().chain_at(index) {
            return Ok(Some(chain));
        }
        let record = self.store.get(Tree::Log, &keys::log_entry(index)).map_err(io::Error::other)?;
        let chain = record.map(|record| chain::decode(&record).map(|(chain, _)| chain)).transpose();
        chain.map_err(io::Error::other)
    }
}

fn decode(record: &[u8]) -> Result<(u64, Entry), Error> {
    let (chain, bytes) = chain::decode(record)?;
    Ok((chain, codec::decode(bytes)?))
}

/// Loads the log, verifying consecutive indexes and the hash chain. Also returns the chain hash at index `marked`.
fn read(store: &Store, marked: Option<u64>) -> Result<(Shared, Option<u64>), Error> {
    let vote = store.get(Tree::Meta, keys::VOTE)?.map(|bytes| codec::decode_vote(&bytes)).transpose()?;
    let purged = store.get(Tree::Log, keys::LAST_PURGED)?.map(|bytes| codec::decode_purged(&bytes)).transpose()?;
    let mut shared = Shared::new(vote, purged);
    let mut chain_at_mark = None;
    // Read in batches, because the log may be long. Check separately for stray entries before and after it.
    if !store.scan(Tree::Log, &keys::log_entry(0), &keys::log_entry(shared.start()))?.is_empty() {
        return Err(Error::Corrupt("the log has entries before its start index".into()));
    }
    let mut piece_start = shared.start();
    loop {
        let piece_end = piece_start + OPENED_ENTRIES;
        let piece = store.scan(Tree::Log, &keys::log_entry(piece_start), &keys::log_entry(piece_end))?;
        let last = (piece.len() as u64) < OPENED_ENTRIES;
        read_piece(&mut shared, piece, marked, &mut chain_at_mark)?;
        if last {
            break;
        }
        piece_start = piece_end;
    }
    if !store.scan(Tree::Log, &keys::log_entry(shared.end()), &keys::log_end())?.is_empty() {
        return Err(Error::Corrupt(format!("log entry {} is missing but later entries exist", shared.end())));
    }
    Ok((shared, chain_at_mark))
}

fn read_piece(
    shared: &mut Shared,
    piece: Pairs,
    marked: Option<u64>,
    chain_at_mark: &mut Option<u64>,
) -> Result<(), Error> {
    for (key, record) in piece {
        let (chain, bytes) = chain::decode(&record)?;
        let entry = codec::decode(bytes)?;
        let (index, expected) = (entry.log_id.index, shared.end());
        if keys::log_index(&key) != Some(index) || index != expected {
            return Err(Error::Corrupt(format!("log entry {expected} is missing: the next one has index {index}")));
        }
        if chain != chain::link(shared.last_chain(), bytes) {
            return Err(Error::Corrupt(format!("log entry {index} does not follow the one before it")));
        }
        shared.push(entry, chain);
        shared.evict(index + 1);
        if marked == Some(index) {
            *chain_at_mark = Some(chain);
        }
    }
    Ok(())
}

/// Verifies that the loaded log and vote reach the high-water mark.
fn check(shared: &Shared, chain_at_mark: Option<u64>, mark: HighWater) -> Result<(), Error> {
    if let Some((last, chain)) = mark.last {
        if last.index >= shared.end() {
            return Err(Error::Corrupt(format!(
                "the log ends before entry {}, but was synced up to entry {}",
                shared.end(),
                last.index,
            )));
        }
        if last.index >= shared.start() && chain_at_mark != Some(chain) {
            return Err(Error::Corrupt(format!("log entry {} is not the one that was synced", last.index)));
        }
    }
    if shared.vote < mark.vote {
        return Err(Error::Corrupt("the vote is older than the one that was synced".into()));
    }
    Ok(())
}

fn take_bytes(entries: impl Iterator<Item = Entry>, bytes_max: usize) -> Vec<Entry> {
    let mut bytes = 0usize;
    let mut taken = Vec::new();
    for entry in entries {
        bytes += entry_bytes(&entry);
        if bytes > bytes_max && !taken.is_empty() {
            break;
        }
        taken.push(entry);
    }
    taken
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<Entry>> {
        let start = match range.start_bound() {
            Bound::Included(&start) => start,
            Bound::Excluded(&start) => start + 1,
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(&end) => end + 1,
            Bound::Excluded(&end) => end,
            Bound::Unbounded => u64::MAX,
        };
        self.read_async(start, end, usize::MAX).await
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.read_async(start, end.min(start + READ_ENTRIES_MAX), READ_BYTES_MAX).await
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.shared().vote)
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let shared = self.shared();
        let log_id = |end: Option<(LogId, u64)>| end.map(|(log_id, _)| log_id);
        Ok(LogState { last_purged_log_id: log_id(shared.purged), last_log_id: log_id(shared.last) })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let mut batch = Batch::default();
        batch.put(keys::VOTE.to_vec(), codec::encode_vote(vote));
        let mark = HighWater { vote: Some(*vote), ..self.shared().high_water() };
        if planted(Bug::ForgetVote) {
            self.shared().vote = Some(*vote);
            return Ok(());
        }
        let durability = Durability::Raising(codec::encode_high_water(&mark));
        self.store.write_as(Tree::Meta, batch, durability).await.map_err(io::Error::other)?;
        self.shared().vote = Some(*vote);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        panic_if_planted("save_committed");
        // Persisted with the next high-water mark.
        self.shared().committed = committed;
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.shared().committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        let levels = entries.iter().filter_map(|entry| match &entry.payload {
            EntryPayload::Normal(command) => Some(Command::level_of(&command.0)),
            EntryPayload::Blank | EntryPayload::Membership(_) => None,
        });
        if let Some(level) = levels.max() {
            format::raise(&self.store, level).await.map_err(io::Error::other)?;
        }
        let mut batch = Batch::default();
        let (end, mark) = {
            let mut shared = self.shared();
            for entry in entries {
                let (chain, record) = chain::encode(shared.last_chain(), &entry);
                batch.put(keys::log_entry(entry.log_id.index), record);
                shared.push(entry, chain);
            }
            (shared.end(), shared.high_water())
        };
        let shared = Arc::clone(&self.shared);
        let done = Box::new(move |result: Result<(), Error>| {
            // Only entries that are already stored may be evicted from the cache.
            if result.is_ok() {
                shared.lock().evict(end);
            }
            callback.io_completed(result.map_err(io::Error::other));
        });
        let durability = Durability::Raising(codec::encode_high_water(&mark));
        self.store.submit(Tree::Log, batch, durability, done).await.map_err(io::Error::other)
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> io::Result<()> {
        let from = last_log_id.map_or(0, |log_id| log_id.index + 1);
        if from >= self.shared().end() {
            return Ok(());
        }
        let mut batch = Batch::default();
        batch.remove_range(keys::log_entry(from), keys::log_end());
        let last = match last_log_id {
            None => None,
            Some(log_id) => Some((log_id, self.chain_at(log_id.index)?.ok_or_else(|| missing(log_id.index))?)),
        };
        let mark = {
            let mut shared = self.shared();
            shared.truncate(last);
            shared.high_water()
        };
        let durability = Durability::Lowering(codec::encode_high_water(&mark));
        self.store.write_as(Tree::Log, batch, durability).await.map_err(io::Error::other)
    }

    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
        // After a snapshot is installed, `log_id` may be an entry that this replica never had.
        let chain = self.chain_at(log_id.index)?.unwrap_or_else(|| chain::restart(&log_id));
        let mut batch = Batch::default();
        batch.remove_range(keys::log_entry(0), keys::log_entry(log_id.index + 1));
        if !planted(Bug::LoseLastPurged) {
            batch.put(keys::LAST_PURGED.to_vec(), codec::encode_purged(&log_id, chain));
        }
        self.shared().purge((log_id, chain));
        self.store.write(Tree::Log, batch).await.map_err(io::Error::other)
    }
}

fn missing(index: u64) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("log entry {index} is not in the log"))
}

#[cfg(test)]
mod tests {
    use openraft::entry::RaftEntry;

    use super::codec::log_id;
    use super::*;

    /// A deposed leader of term 3 has committed entry 1, and not entry 2. The leader of term 4 has replaced the latter.
    #[test]
    fn uncommitted_entries_contradict_nothing_while_a_snapshot_replaces_them() {
        let mut shared = Shared::default();
        (0..3).for_each(|index| shared.push(RaftEntry::new(log_id(3, index), EntryPayload::Blank), 0));
        shared.committed = Some(log_id(3, 1));
        let log = LoggedTerms(Arc::new(Mutex::new(shared)));
        let contradicts = |id, committed| log.contradicted_by(std::iter::once(id), committed).is_some();

        for snapshot in [log_id(4, 2), log_id(4, 9)] {
            assert!(!contradicts(log_id(4, 2), snapshot), "{snapshot}");
            assert!(contradicts(log_id(4, 1), snapshot), "{snapshot}");
        }
        assert!(contradicts(log_id(4, 2), log_id(3, 2)));

        log.0.lock().purge((log_id(4, 9), 0));
        assert!(!contradicts(log_id(4, 2), log_id(4, 9)));
        assert!(contradicts(log_id(5, 2), log_id(4, 9)));
    }
}
