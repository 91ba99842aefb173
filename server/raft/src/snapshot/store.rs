//! Persistence of the latest Raft snapshot in the `Catalog` tree.
//!
//! Startup rebuilds the catalog solely from this snapshot and the log after it. A snapshot is written in chunks,
//! interleaved with log writes, to the inactive one of two slots; one record then activates that slot. Once that record
//! is durable, the old chunks are deleted and Raft may purge the log. A power loss therefore leaves one complete
//! snapshot and the log after it.

use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;
use unum_catalog::State;
use unum_common::background::Background;
use unum_common::fault_injection::{Bug, planted};
use unum_storage::{Batch, Durability, Error, Store, Tree, format, keys};

use super::format::{Content, RaftSnapshot, Shipped};
use crate::log::codec;
use crate::log::codec::Saved;
use crate::pending_samples::PendingSamples;
use crate::types::{SnapshotMeta, TypeConfig};

/// The chunk size. A log write waits for at most one chunk.
const PIECE_BYTES: usize = 64 * 1024;

/// How long encoding waits for the history samples that the snapshot covers, and for other background jobs. A hung
/// history directory must not stop log compaction.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// The latest persisted Raft snapshot. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct SavedSnapshot {
    store: Store,
    newest: Arc<Mutex<Option<Newest>>>,
    /// Serializes writes, because a locally built snapshot can race with a received one.
    writing: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Debug, Clone)]
struct Newest {
    slot: u8,
    snapshot: RaftSnapshot,
}

impl SavedSnapshot {
    /// Loads the stored snapshot, if any, into a file in `scratch`.
    pub(crate) fn open(store: Store, scratch: &Path) -> Result<Self, Error> {
        let saved = store.get(Tree::Catalog, keys::SAVED)?.map(|bytes| codec::decode_saved(&bytes)).transpose()?;
        let newest = |saved: Saved| read(&store, &saved, scratch).map(|snapshot| Newest { slot: saved.slot, snapshot });
        let newest = Arc::new(Mutex::new(saved.map(newest).transpose()?));
        Ok(Self { store, newest, writing: Arc::default() })
    }

    fn lock(&self) -> MutexGuard<'_, Option<Newest>> {
        self.newest.lock()
    }

    pub(crate) fn newest(&self) -> Option<RaftSnapshot> {
        self.lock().as_ref().map(|newest| newest.snapshot.clone())
    }

    /// Whether a snapshot is being written.
    pub(crate) fn is_written(&self) -> bool {
        self.writing.try_lock().is_err()
    }

    /// Persists `snapshot` if it is newer than the stored one. Returns once it is durable.
    pub(crate) async fn keep(&self, snapshot: RaftSnapshot) -> Result<(), Error> {
        let _writing = self.writing.lock().await;
        let slot = match &*self.lock() {
            Some(newest) if newest.snapshot.meta.last_log_id >= snapshot.meta.last_log_id => return Ok(()),
            Some(newest) => 1 - newest.slot,
            None => 0,
        };
        if !planted(Bug::PurgeAhead) {
            self.write(slot, &snapshot).await?;
        }
        *self.lock() = Some(Newest { slot, snapshot });
        Ok(())
    }

    async fn write(&self, slot: u8, snapshot: &RaftSnapshot) -> Result<(), Error> {
        format::raise(&self.store, snapshot.content.level()).await?;
        let bytes = snapshot.content.bytes();
        let pieces = u32::try_from(bytes.div_ceil(PIECE_BYTES as u64))
            .map_err(|_| Error::Refused(format!("a raft snapshot of {bytes} bytes is too large")))?;
        for number in 0..pieces {
            let piece = snapshot.content.read_at(u64::from(number) * PIECE_BYTES as u64, PIECE_BYTES);
            let piece = piece.map_err(|e| Error::Io(format!("cannot read back a raft snapshot: {e}")))?;
            let mut batch = Batch::default();
            batch.put(keys::saved_piece(slot, number), piece);
            // Wait for each chunk, so that log writes can interleave.
            self.store.write_as(Tree::Catalog, batch, Durability::Later).await?;
        }
        let mut batch = Batch::default();
        batch.put(keys::SAVED.to_vec(), codec::encode_saved(&Saved { meta: snapshot.meta.clone(), slot, bytes }));
        // Sync the switch before deleting the old chunks, because sled reuses freed space immediately.
        self.store.write_as(Tree::Catalog, batch, Durability::Synced).await?;
        // Remove leftovers of a longer snapshot in this slot, then the previous snapshot.
        self.remove(slot, pieces).await?;
        self.remove(1 - slot, 0).await
    }

    /// Removes a slot's chunks starting at `from`. Deletes in reverse order so that a crash leaves no gap.
    async fn remove(&self, slot: u8, from: u32) -> Result<(), Error> {
        let store = self.store.clone();
        // This reads a page of every piece from the disk.
        let end = tokio::task::spawn_blocking(move || {
            let mut end = from;
            while store.contains(Tree::Catalog, &keys::saved_piece(slot, end))? {
                end += 1;
            }
            Ok::<_, Error>(end)
        });
        let end = end.await.map_err(|e| Error::Io(format!("cannot list the chunks of a raft snapshot: {e}")))??;
        for number in (from..end).rev() {
            let mut batch = Batch::default();
            batch.remove(keys::saved_piece(slot, number));
            self.store.write_as(Tree::Catalog, batch, Durability::Later).await?;
        }
        Ok(())
    }
}

fn read(store: &Store, saved: &Saved, scratch: &Path) -> Result<RaftSnapshot, Error> {
    let corrupt = |why: String| Error::Corrupt(format!("the raft snapshot at {:?}: {why}", saved.meta.last_log_id));
    let mut file = Content::create(scratch).map_err(|e| Error::Io(e.to_string()))?;
    let mut bytes = 0;
    for number in 0.. {
        if bytes >= saved.bytes {
            break;
        }
        let piece = store.get(Tree::Catalog, &keys::saved_piece(saved.slot, number))?;
        let piece = piece.ok_or_else(|| corrupt(format!("chunk {number} is missing")))?;
        file.write_all(&piece).map_err(|e| Error::Io(format!("cannot write a file in {}: {e}", scratch.display())))?;
        bytes += piece.len() as u64;
    }
    let revision = saved.meta.last_log_id.map_or(0, |log_id| log_id.index);
    // No size limit: this state has already been in this replica's memory.
    let content = Content::read(file, revision, u64::MAX).map_err(|error| match error.kind() {
        ErrorKind::Unsupported => Error::Refused(error.to_string()),
        _ => corrupt(error.to_string()),
    })?;
    Ok(RaftSnapshot { meta: saved.meta.clone(), content: Arc::new(content) })
}

/// Encodes a state in the background, and saves it as the latest Raft snapshot.
#[derive(Debug)]
pub(crate) struct Builder {
    pub(crate) state: State,
    pub(crate) meta: SnapshotMeta,
    pub(crate) saved: SavedSnapshot,
    pub(crate) samples: PendingSamples,
    pub(crate) background: Background,
    pub(crate) scratch: PathBuf,
}

impl openraft::RaftSnapshotBuilder<TypeConfig> for Builder {
    type SnapshotData = RaftSnapshot;

    async fn build_snapshot(&mut self) -> io::Result<Shipped> {
        // Move the state out, so that its memory is freed as soon as it is serialized.
        let (state, scratch) = (std::mem::take(&mut self.state), self.scratch.clone());
        let (revision, started) = (state.revision, Instant::now());
        if tokio::time::timeout(WAIT_MAX, self.samples.wait_through(revision)).await.is_err() {
            tracing::warn!(revision, "saving a Raft snapshot before the history samples that it covers are written");
        }
        let wait_max = WAIT_MAX.saturating_sub(started.elapsed());
        let content = self.background.run_within(wait_max, move |_| Content::of(&state, &scratch));
        let content = content.await.map_err(io::Error::other)??;
        let snapshot = RaftSnapshot { meta: self.meta.clone(), content: Arc::new(content) };
        // Raft may purge the log up to here as soon as this returns.
        self.saved.keep(snapshot.clone()).await.map_err(io::Error::other)?;
        Ok(snapshot.ship())
    }
}

#[cfg(test)]
mod tests {
    use unum_catalog::State;
    use unum_storage::MemoryEngine;

    use super::*;
    use crate::log::codec::log_id;
    use crate::types::SnapshotMeta;

    fn snapshot(revision: u64, dir: &Path) -> RaftSnapshot {
        let mut state = State::default();
        state.skip(revision);
        let meta = SnapshotMeta { last_log_id: Some(log_id(1, revision)), ..SnapshotMeta::default() };
        RaftSnapshot { meta, content: Arc::new(Content::of(&state, dir).unwrap()) }
    }

    #[tokio::test]
    async fn reopening_loads_the_latest_complete_snapshot() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::start(Arc::new(MemoryEngine::default())).unwrap();
        let open = || SavedSnapshot::open(store.clone(), dir.path());
        let found =
            || open().unwrap().newest().map(|found| (found.meta.last_log_id, found.content.state().unwrap().revision));
        assert_eq!(found(), None);
        let kept = open().unwrap();
        for (revision, newest) in [(3, 3), (5, 5), (4, 5), (9, 9)] {
            kept.keep(snapshot(revision, dir.path())).await.unwrap();
            assert_eq!(found(), Some((Some(log_id(1, newest)), newest)));
        }
        // Simulate a crash while a longer snapshot was being written to the inactive slot.
        for number in 0..3 {
            let mut batch = Batch::default();
            batch.put(keys::saved_piece(1, number), b"some of it".to_vec());
            store.write_as(Tree::Catalog, batch, Durability::Later).await.unwrap();
        }
        assert_eq!(found(), Some((Some(log_id(1, 9)), 9)));
        kept.keep(snapshot(12, dir.path())).await.unwrap();
        assert_eq!(found(), Some((Some(log_id(1, 12)), 12)));
        let pieces = store.scan(Tree::Catalog, &keys::saved_piece(0, 0), &keys::saved_piece(2, 0)).unwrap();
        assert_eq!(pieces.len(), 1, "earlier snapshots are deleted");

        let mut batch = Batch::default();
        batch.remove(keys::saved_piece(1, 0));
        store.write_as(Tree::Catalog, batch, Durability::Later).await.unwrap();
        assert!(matches!(open(), Err(Error::Corrupt(why)) if why.contains("chunk 0 is missing")));
    }
}
