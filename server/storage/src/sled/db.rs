//! One open sled database and its trees.

use std::fs::File;
use std::ops::{Bound, RangeBounds};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::spacers;
use crate::engine::{Error, Pairs, Tree, Write};

/// The size of sled's page cache. It can be small because queries read the in-memory catalog.
const CACHE_BYTES: usize = 16 * 1024 * 1024;

/// The number of accesses between cache evictions: sled evicts from each of its 256 shards once per 64 accesses,
/// regardless of page size. Large values therefore get extra reads in proportion to their size. Otherwise a Raft
/// snapshot that was accessed once would stay in memory in full.
const ACCESSES_PER_EVICTION: usize = 256 * 64;

/// The timeout and poll interval when waiting for sled's file lock.
const LOCK_TIMEOUT: Duration = Duration::from_secs(5);
const LOCK_POLL: Duration = Duration::from_millis(5);

/// sled's name for its one log file.
const DB_FILE: &str = "db";

type Trees = (sled::Db, [sled::Tree; 3]);

#[derive(Debug)]
pub(super) struct SledDb {
    pub dir: PathBuf,
    trees: [sled::Tree; 3],
    db: sled::Db,
    /// sled's log file, opened again to wait for its lock.
    file: File,
}

impl SledDb {
    /// Opens or creates the database and syncs its contents.
    pub(super) fn open(dir: PathBuf) -> Result<Self, Error> {
        std::fs::create_dir_all(&dir).map_err(|e| io(&dir, &e))?;
        remove_half_made_snapshots(&dir)?;
        let (db, trees) = open_or_set_snapshots_aside(&dir)?;
        let path = dir.join(DB_FILE);
        let file = File::open(&path).map_err(|e| io(&path, &e))?;
        // A process that was killed can have left writes that it never synced.
        file.sync_data().map_err(|e| io(&path, &e))?;
        let opened = Self { dir, trees, db, file };
        opened.sync()?;
        // Sync the directory entries too, or a power loss could lose a new file.
        sync_dir(&opened.dir)?;
        Ok(opened)
    }

    pub(super) fn tree(&self, tree: Tree) -> &sled::Tree {
        &self.trees[tree as usize]
    }

    /// The pairs in a key range, without spacers.
    pub(super) fn range<'a>(
        &self,
        tree: Tree,
        keys: impl RangeBounds<&'a [u8]>,
    ) -> impl Iterator<Item = sled::Result<(sled::IVec, sled::IVec)>> {
        self.tree(tree).range(keys).filter(|pair| !pair.as_ref().is_ok_and(|(_, value)| spacers::is_spacer(value)))
    }

    pub(super) fn scan(&self, tree: Tree, from: &[u8], to: &[u8]) -> Result<Pairs, Error> {
        let pairs: Pairs = self.range(tree, from..to).map(pair).collect::<Result<_, _>>().map_err(from_sled)?;
        self.settle(tree, pairs.iter().map(|(key, value)| (key, value.len())))?;
        Ok(pairs)
    }

    pub(super) fn get(&self, tree: Tree, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        let value = self.tree(tree).get(key).map_err(from_sled)?.map(|value| value.to_vec());
        self.settle(tree, value.iter().map(|value| (key, value.len())))?;
        Ok(value)
    }

    /// Rereads large values to trigger cache eviction; see `ACCESSES_PER_EVICTION`.
    fn settle<K: AsRef<[u8]>>(&self, tree: Tree, values: impl Iterator<Item = (K, usize)>) -> Result<(), Error> {
        for (key, bytes) in values {
            for _ in 0..bytes * ACCESSES_PER_EVICTION / CACHE_BYTES {
                self.tree(tree).get(&key).map_err(from_sled)?;
            }
        }
        Ok(())
    }

    /// Reads the pairs after `key`, up to and including the first that brings the total above `bytes`.
    pub(super) fn after(&self, tree: Tree, key: Option<&[u8]>, bytes: usize) -> Result<Pairs, Error> {
        let from = key.map_or(Bound::Unbounded, Bound::Excluded);
        let mut left = Some(bytes);
        let fits = |pair: &Result<(Vec<u8>, Vec<u8>), _>| {
            let had = left;
            let more = pair.as_ref().map_or(0, |(key, value): &(Vec<u8>, Vec<u8>)| key.len() + value.len());
            left = left.and_then(|left| left.checked_sub(more));
            had.is_some()
        };
        let range = self.range(tree, (from, Bound::Unbounded));
        let pairs: Pairs = range.map(pair).take_while(fits).collect::<Result<_, _>>().map_err(from_sled)?;
        self.settle(tree, pairs.iter().map(|(key, value)| (key, value.len())))?;
        Ok(pairs)
    }

    pub(super) fn write(&self, tree: Tree, writes: impl IntoIterator<Item = Write>) -> Result<(), Error> {
        let writes: Vec<Write> = writes.into_iter().collect();
        let inserted = || writes.iter().filter_map(|(key, value)| Some((key, value.as_ref()?.len())));
        let mut removed = writes.iter().filter(|(_, value)| value.is_none());
        inserted().try_for_each(|(key, bytes)| spacers::insert(self.tree(tree), key, bytes)).map_err(from_sled)?;
        write_atomically(self.tree(tree), &writes).map_err(from_sled)?;
        removed.try_for_each(|(key, _)| spacers::remove(self.tree(tree), key)).map_err(from_sled)?;
        self.settle(tree, inserted())
    }

    pub(super) fn sync(&self) -> Result<(), Error> {
        self.db.flush().map(drop).map_err(from_sled)
    }

    /// Closes and deletes the database. Waits for sled's threads, which may write until they release the lock.
    pub(super) fn remove(self) -> Result<(), Error> {
        let Self { dir, trees, db, file } = self;
        drop((trees, db));
        let started = Instant::now();
        while file.try_lock().is_err() && started.elapsed() < LOCK_TIMEOUT {
            std::thread::sleep(LOCK_POLL);
        }
        std::fs::remove_dir_all(&dir).map_err(|e| io(&dir, &e))
    }
}

fn write_atomically(tree: &sled::Tree, writes: &[Write]) -> sled::Result<()> {
    // Insert a single key directly, because sled writes a batch's header to the device separately.
    if let [(key, Some(value))] = writes {
        return tree.insert(key, &value[..]).map(drop);
    }
    let mut batch = sled::Batch::default();
    for (key, value) in writes {
        match value {
            Some(value) => batch.insert(&key[..], &value[..]),
            None => batch.remove(&key[..]),
        }
    }
    tree.apply_batch(batch)
}

fn pair(pair: Result<(sled::IVec, sled::IVec), sled::Error>) -> Result<(Vec<u8>, Vec<u8>), sled::Error> {
    pair.map(|(key, value)| (key.to_vec(), value.to_vec()))
}

/// Makes a directory's entries durable.
pub(super) fn sync_dir(dir: &Path) -> Result<(), Error> {
    File::open(dir).and_then(|open| open.sync_all()).map_err(|e| io(dir, &e))
}

/// Opens sled, retrying once without its page-table snapshots, because a damaged one can make it panic. sled rebuilds
/// the page table from its log. Readers of the trees detect any loss in the log itself.
fn open_or_set_snapshots_aside(dir: &Path) -> Result<Trees, Error> {
    let open = || {
        std::panic::catch_unwind(|| open_db(dir))
            .unwrap_or_else(|_| Err(Error::Corrupt(format!("sled panicked while it opened {}", dir.display()))))
    };
    match open() {
        Err(Error::Corrupt(why)) if set_snapshots_aside(dir)? => {
            tracing::warn!(why, "cannot open sled; retrying with its page-table snapshots set aside");
            open()
        }
        opened => opened,
    }
}

/// Renames sled's page-table snapshots so that it ignores them. Returns whether there were any.
fn set_snapshots_aside(dir: &Path) -> Result<bool, Error> {
    let snapshots = files(dir, |name| name.starts_with("snap."))?;
    for path in &snapshots {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        std::fs::rename(path, path.with_file_name(format!("aside.{name}"))).map_err(|e| io(path, &e))?;
    }
    Ok(!snapshots.is_empty())
}

/// Opens sled, waiting for its lock. Its threads release the lock shortly after the last handle is dropped, which races
/// with reopening in the same process. The data directory's lock already excludes other processes.
fn open_db(dir: &Path) -> Result<Trees, Error> {
    let config = sled::Config::new().path(dir).cache_capacity(CACHE_BYTES as u64).flush_every_ms(None);
    let started = Instant::now();
    let db = loop {
        match config.open() {
            Err(error) if is_locked(&error) && started.elapsed() < LOCK_TIMEOUT => std::thread::sleep(LOCK_POLL),
            opened => break opened.map_err(from_sled)?,
        }
    };
    let tree = |name: &str| db.open_tree(name).map_err(from_sled);
    let trees = [tree("log")?, tree("catalog")?, tree("meta")?];
    Ok((db, trees))
}

/// Matches the message, because sled has no error variant for a held lock.
fn is_locked(error: &sled::Error) -> bool {
    matches!(error, sled::Error::Io(io) if io.to_string().starts_with("could not acquire lock"))
}

/// Removes partial page-table snapshots left by a crash, which sled would load as the latest. Their contents are also
/// in sled's log.
fn remove_half_made_snapshots(dir: &Path) -> Result<(), Error> {
    for path in files(dir, |name| name.ends_with(".generating"))? {
        tracing::warn!(path = %path.display(), "removing an incomplete sled snapshot");
        std::fs::remove_file(&path).map_err(|e| io(&path, &e))?;
    }
    Ok(())
}

fn files(dir: &Path, wanted: impl Fn(&str) -> bool) -> Result<Vec<PathBuf>, Error> {
    let entries = std::fs::read_dir(dir).map_err(|e| io(dir, &e))?;
    let paths = entries.map(|entry| Ok(entry.map_err(|e| io(dir, &e))?.path())).collect::<Result<Vec<_>, Error>>()?;
    let named = |path: &PathBuf| path.file_name().is_some_and(|name| wanted(&name.to_string_lossy()));
    Ok(paths.into_iter().filter(named).collect())
}

pub(super) fn io(path: &Path, error: &std::io::Error) -> Error {
    Error::Io(format!("{}: {error}", path.display()))
}

pub(super) fn from_sled(error: sled::Error) -> Error {
    match error {
        sled::Error::Corruption { .. } | sled::Error::ReportableBug(_) => Error::Corrupt(error.to_string()),
        // All releases write the same sled configuration, so a mismatch means corruption.
        sled::Error::Unsupported(why) => Error::Corrupt(format!("sled's configuration file: {why}")),
        other => Error::Io(other.to_string()),
    }
}
