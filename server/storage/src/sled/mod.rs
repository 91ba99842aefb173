//! The storage engine on sled 0.34.
//!
//! On Linux, sled's writes are durable only with `unum_durable_sync`. The background flusher is disabled, and
//! `flush_async` is never called. See `docs/design/storage.md` for the reasons.
//!
//! Without the flusher, sled only truncates free segments at the end of its file. The store is therefore periodically
//! copied to a new directory (`defrag`), which then becomes the active one (`current`).

mod current;
mod db;
mod defrag;
mod spacers;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::{Mutex, MutexGuard};
use unum_common::disk;
use unum_common::fault_injection::{Bug, planted};
// Nothing names its function, so the crate would not be linked otherwise.
use unum_durable_sync as _;

use self::db::{SledDb, from_sled, sync_dir};
use self::defrag::Defragmenter;
use crate::engine::{DefragStep, Engine, Error, Pairs, Tree, Write};
use crate::high_water::HighWaterFile;

/// How often to check whether a replaced store still has readers.
const READ_POLL: Duration = Duration::from_millis(5);

/// Trees in a directory.
#[derive(Debug)]
pub struct SledEngine {
    dir: PathBuf,
    /// The active store.
    current: ArcSwap<SledDb>,
    /// The replacement that defragmentation is building.
    successor: Mutex<Next>,
    high_water: HighWaterFile,
}

/// The state of defragmentation.
#[derive(Debug, Default)]
enum Next {
    /// Not running.
    #[default]
    None,
    /// Copying is in progress.
    Copied(Box<Defragmenter>),
    /// A mirrored write failed. The next step reports the failure.
    Abandoned,
}

impl SledEngine {
    /// Whether `dir` has no store yet. Ignores other entries, such as `lost+found`.
    pub fn is_new(dir: &Path) -> Result<bool, Error> {
        current::is_none(dir)
    }

    /// Opens or creates the trees under `dir`, which nobody else may use.
    pub fn open(dir: &Path) -> Result<Self, Error> {
        let store = current::find(dir)?;
        let high_water = HighWaterFile::open(&dir.join(crate::high_water::FILE))?;
        let opened = SledDb::open(store)?;
        sync_dir(dir)?;
        let current = ArcSwap::from_pointee(opened);
        Ok(Self { dir: dir.to_owned(), current, successor: Mutex::default(), high_water })
    }

    fn successor(&self) -> MutexGuard<'_, Next> {
        // If a panic interrupts a copy, the next startup deletes it.
        self.successor.lock()
    }

    /// Copies about `bytes` and returns whether more remains. A failure leaves the active store intact.
    fn copy(&self, new: &mut Defragmenter, bytes: usize) -> Result<bool, Error> {
        if let Some(pairs) = new.next_pairs(&self.current.load(), bytes)? {
            return new.take(pairs).map(|()| true);
        }
        if !planted(Bug::SwapUnsynced) {
            new.opened.sync()?;
        }
        current::prepare(&self.dir, &new.opened.dir).map(|()| false)
    }
}

/// Deletes a store in the background once its last reader has finished.
fn remove(mut store: Arc<SledDb>) {
    let remove = move || loop {
        match Arc::try_unwrap(store) {
            Ok(unread) => break unread.remove(),
            Err(read) => store = read,
        }
        std::thread::sleep(READ_POLL);
    };
    // If this fails, the next startup deletes the store.
    let removing = std::thread::Builder::new().name("unum-old-store".into()).spawn(move || {
        if let Err(error) = remove() {
            tracing::warn!(%error, "cannot remove an obsolete store after compaction");
        }
    });
    if let Err(error) = removing {
        tracing::warn!(%error, "cannot remove an obsolete store after compaction");
    }
}

impl Engine for SledEngine {
    fn get(&self, tree: Tree, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        self.current.load_full().get(tree, key)
    }

    fn scan(&self, tree: Tree, from: &[u8], to: &[u8]) -> Result<Pairs, Error> {
        self.current.load_full().scan(tree, from, to)
    }

    fn keys(&self, tree: Tree, from: &[u8], to: &[u8]) -> Result<Vec<Vec<u8>>, Error> {
        let current = self.current.load_full();
        let keys = current.range(tree, from..to).map(|pair| pair.map(|(key, _)| key.to_vec()));
        keys.collect::<Result<_, _>>().map_err(from_sled)
    }

    fn write(&self, tree: Tree, writes: Vec<Write>) -> Result<(), Error> {
        let mut next = self.successor();
        if let Next::Copied(new) = &*next
            && let Err(error) = new.follow(tree, &writes)
        {
            give_up(std::mem::replace(&mut next, Next::Abandoned), &error);
        }
        drop(next);
        self.current.load().write(tree, writes)
    }

    fn sync(&self) -> Result<(), Error> {
        self.current.load().sync()
    }

    fn write_anew(&self, bytes: usize) -> Result<DefragStep, Error> {
        let mut next = self.successor();
        let mut new = match std::mem::take(&mut *next) {
            Next::Abandoned => return Ok(DefragStep::Abandoned),
            Next::Copied(new) => new,
            Next::None => match current::next(&self.dir).and_then(Defragmenter::begin) {
                Ok(new) => Box::new(new),
                Err(error) => {
                    give_up(Next::None, &error);
                    return Ok(DefragStep::Abandoned);
                }
            },
        };
        match self.copy(&mut new, bytes) {
            Ok(true) => {
                *next = Next::Copied(new);
                Ok(DefragStep::InProgress)
            }
            Ok(false) => {
                // A failure here is fatal: a restart could pick either store, and the next write would make them
                // differ.
                current::take_over(&self.dir)?;
                remove(self.current.swap(Arc::new(new.opened)));
                Ok(DefragStep::Done)
            }
            Err(error) => {
                give_up(Next::Copied(new), &error);
                Ok(DefragStep::Abandoned)
            }
        }
    }

    fn disk_bytes(&self) -> u64 {
        disk::used_bytes(&self.current.load().dir)
    }

    fn high_water(&self) -> Option<Vec<u8>> {
        self.high_water.read()
    }

    fn set_high_water(&self, mark: &[u8], durable: bool) -> Result<(), Error> {
        self.high_water.write(mark, durable)
    }

    fn sync_high_water(&self) -> Result<(), Error> {
        self.high_water.sync()
    }
}

fn give_up(successor: Next, error: &Error) {
    tracing::warn!(%error, "store compaction failed; no disk space was reclaimed");
    if let Next::Copied(new) = successor {
        remove(Arc::new(new.opened));
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{Rng, SeedableRng};
    use unum_proto::model::FeatureLevel;

    use super::*;
    use crate::record::{PartSize, part_key};
    use crate::{Batch, Durability, Store, format, keys};

    #[test]
    fn open_removes_incomplete_page_table_snapshots() {
        let dir = tempfile::tempdir().unwrap();
        let write = |engine: &SledEngine, value: &[u8]| {
            engine.write(Tree::Meta, vec![(b"k".to_vec(), Some(value.to_vec()))]).unwrap();
            engine.sync().unwrap();
        };
        write(&SledEngine::open(dir.path()).unwrap(), b"kept");
        let half_made = dir.path().join("sled/snap.0000000000FFFFFF.generating");
        std::fs::write(&half_made, [0xff; 100]).unwrap();
        let engine = SledEngine::open(dir.path()).unwrap();
        assert_eq!(engine.get(Tree::Meta, b"k").unwrap().unwrap(), b"kept");
        assert!(!half_made.exists());
    }

    #[test]
    fn record_fragments_never_become_unsynced_blob_files() {
        let dir = tempfile::tempdir().unwrap();
        let engine = SledEngine::open(dir.path()).unwrap();
        let blobs = || std::fs::read_dir(dir.path().join("sled/blobs")).unwrap().count();
        let (small, large) = (PartSize::Small.stored_bytes(), PartSize::Large.stored_bytes());
        let key = |number: u16| part_key(&keys::log_entry((number / 3).into()), number % 3);
        let mut random = StdRng::seed_from_u64(1);
        for step in 0..2_000 {
            // Phases of growth and of removal cause splits and merges.
            let bytes = match random.random_range(0..10) {
                0 => Some(large),
                1 => Some(random.random_range(small..large)),
                _ => (step % 500 < 300).then_some(small),
            };
            let write = (key(random.random_range(0..100)), bytes.map(|bytes| vec![step as u8; bytes]));
            engine.write(Tree::Log, vec![write]).unwrap();
            assert_eq!(blobs(), 0, "step {step}");
        }
        engine.write(Tree::Log, (0..100).map(|number| (key(number), None)).collect()).unwrap();
        assert_eq!(engine.current.load().tree(Tree::Log).len(), 0, "spacers are removed with their values");
        engine.write(Tree::Log, vec![(key(0), Some(vec![7; 2 * large]))]).unwrap();
        assert!(blobs() > 0, "the test can detect a blob");
    }

    /// Appends 200 log entries.
    async fn log_at(level: FeatureLevel, entry_bytes: usize, dir: &Path) -> Arc<SledEngine> {
        let engine = Arc::new(SledEngine::open(dir).unwrap());
        let store = Store::start(engine.clone()).unwrap();
        format::raise(&store, level).await.unwrap();
        for index in 0..200 {
            let mut batch = Batch::default();
            batch.put(keys::log_entry(index), vec![7; entry_bytes]);
            store.write_as(Tree::Log, batch, Durability::Later).await.unwrap();
        }
        store.close().await.unwrap();
        engine
    }

    #[tokio::test]
    async fn older_feature_levels_split_log_entries_into_small_fragments() {
        let dir = tempfile::tempdir().unwrap();
        let engine = log_at(FeatureLevel::V2, 30_000, dir.path()).await;
        let sizes: Vec<_> = engine.current.load().tree(Tree::Log).iter().map(|pair| pair.unwrap().1.len()).collect();
        assert_eq!(sizes, [6_100, 6_100, 6_100, 6_100, 5_630].repeat(200));
    }

    #[tokio::test]
    async fn large_log_entries_cause_little_write_amplification() {
        let dir = tempfile::tempdir().unwrap();
        drop(log_at(FeatureLevel::V3, 65_000, dir.path()).await);
        // On opening, sled names its page-table snapshot after the number of bytes that it has ever logged.
        drop(SledEngine::open(dir.path()).unwrap());
        let names = std::fs::read_dir(dir.path().join("sled")).unwrap().map(|file| file.unwrap().file_name());
        let logged = names.filter_map(|name| u64::from_str_radix(name.to_str()?.strip_prefix("snap.")?, 16).ok());
        let logged = logged.max().unwrap();
        assert!((13_000_000..19_000_000).contains(&logged), "{logged} bytes for 13 MB");
    }
}
