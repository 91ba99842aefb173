//! Online defragmentation: copies the active store into a replacement, because sled does not reclaim disk space.
//!
//! The writer thread copies between its writes. A write to a key range that is already copied goes to both stores; the
//! copy picks up all other writes later.

use std::path::PathBuf;

use super::db::SledDb;
use crate::engine::{Error, Pairs, Tree, Write};

/// The order in which trees are copied.
const TREES: [Tree; 3] = [Tree::Log, Tree::Catalog, Tree::Meta];

/// The number of copied bytes after which the new store is synced. Frequent syncs shorten the final sync, which blocks
/// all writes.
const UNSYNCED_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The replacement store and the progress of the copy.
#[derive(Debug)]
pub(super) struct Defragmenter {
    pub opened: SledDb,
    /// The cursor: an index into [`TREES`], and the last key copied from that tree.
    at: (usize, Option<Vec<u8>>),
    unsynced_bytes: usize,
}

impl Defragmenter {
    pub(super) fn begin(dir: PathBuf) -> Result<Self, Error> {
        Ok(Self { opened: SledDb::open(dir)?, at: (0, None), unsynced_bytes: 0 })
    }

    fn has(&self, tree: Tree, key: &[u8]) -> bool {
        let (at, last) = &self.at;
        let place = TREES.iter().position(|known| *known == tree).unwrap_or(0);
        place < *at || (place == *at && last.as_deref().is_some_and(|last| key <= last))
    }

    /// Mirrors those writes to the active store whose keys the cursor has already passed.
    pub(super) fn follow(&self, tree: Tree, writes: &[Write]) -> Result<(), Error> {
        let here: Vec<_> = writes.iter().filter(|(key, _)| self.has(tree, key)).cloned().collect();
        if here.is_empty() { Ok(()) } else { self.opened.write(tree, here) }
    }

    /// Reads the next pairs to copy. Returns `None` once all trees are copied.
    pub(super) fn next_pairs(&self, from: &SledDb, bytes: usize) -> Result<Option<Pairs>, Error> {
        let (at, last) = &self.at;
        TREES.get(*at).map(|tree| from.after(*tree, last.as_deref(), bytes)).transpose()
    }

    /// Writes the pairs from `next_pairs` to the new store and advances the cursor. An empty list moves the cursor to
    /// the next tree.
    pub(super) fn take(&mut self, pairs: Pairs) -> Result<(), Error> {
        let (at, _) = self.at;
        let Some((last, _)) = pairs.last() else {
            self.at = (at + 1, None);
            return Ok(());
        };
        self.at = (at, Some(last.clone()));
        self.unsynced_bytes += pairs.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>();
        self.opened.write(TREES[at], pairs.into_iter().map(|(key, value)| (key, Some(value))))?;
        if self.unsynced_bytes >= UNSYNCED_BYTES_MAX {
            self.unsynced_bytes = 0;
            self.opened.sync()?;
        }
        Ok(())
    }
}
