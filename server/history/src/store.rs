//! The history directory of one replica: opening, listing, deletion and disk usage.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::UNIX_EPOCH;

use parking_lot::{Mutex, MutexGuard};
use unum_catalog::history::BLOCK_SAMPLES;
use unum_storage::StoreKey;

use crate::copy_on_write::CopyOnWrite;
use crate::derived::{self, DerivedFile, DerivedIndex};
use crate::file::{self, FileWriter, StagedFile, TEMPORARY_EXTENSION, UnitFile};
use crate::index::Index;
use crate::index_cache::IndexCache;
use crate::suspects::Suspects;
use crate::units::Units;
use crate::{Error, Result, SampleRef, Unit, UnitInfo};

/// The name of the history directory inside a data directory.
pub const DIRECTORY: &str = "history";

/// The limits on the estimated memory of cached indexes.
const INDEX_CACHE_BYTES: usize = 64 * 1024 * 1024;
const DERIVED_INDEX_CACHE_BYTES: usize = 16 * 1024 * 1024;

/// A handle to the history files of one replica. Clones share the store, and all methods can be called concurrently.
#[derive(Debug, Clone)]
pub struct Store(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    directory: PathBuf,
    key: Option<StoreKey>,
    /// The current file of each sample and sealed block. Never locked during I/O.
    units: CopyOnWrite<Units>,
    derived: CopyOnWrite<Vec<Arc<DerivedFile>>>,
    /// The current files, plus removed files that readers still hold. Locked while a file gets its final name, so that
    /// a rescan does not mistake the file for an external copy. Background jobs hold this lock, so serving threads must
    /// not take it.
    open_files: Mutex<OpenFiles>,
    suspects: Mutex<Suspects>,
    next_generation: AtomicU64,
    /// The cache of section indexes, keyed by file generation and section position.
    indexes: IndexCache<(u64, usize), Index>,
    derived_indexes: IndexCache<u64, DerivedIndex>,
}

type OpenFiles = BTreeMap<PathBuf, Weak<UnitFile>>;

impl Store {
    /// Opens or creates a directory, which the caller must have locked. With a key, all files are encrypted.
    ///
    /// Deletes the leftovers of a crash, and ignores files whose manifest is corrupt. Reads find other corruption.
    ///
    /// # Errors
    /// If the directory cannot be accessed, or a file has an unsupported format.
    pub fn open(directory: &Path, key: Option<&StoreKey>) -> Result<Self> {
        fs::create_dir_all(directory).map_err(Error::io(directory))?;
        file::sync_directory(&directory.join(".."))?;
        // Sync before deleting older files: the previous process may have been killed between a rename and the
        // directory sync.
        file::sync_directory(directory)?;
        for entry in fs::read_dir(directory).map_err(Error::io(directory))? {
            let path = entry.map_err(Error::io(directory))?.path();
            if path.extension().is_some_and(|extension| extension == TEMPORARY_EXTENSION) {
                fs::remove_file(&path).map_err(Error::io(&path))?;
            }
        }
        // Start generation numbers at the current time, so that new files do not reuse the names of missing files,
        // which may be copied back.
        let generation = UNIX_EPOCH.elapsed().map_or(0, |time| time.as_micros() as u64);
        let store = Self(Arc::new(Shared {
            directory: directory.to_owned(),
            key: key.cloned(),
            units: CopyOnWrite::default(),
            derived: CopyOnWrite::default(),
            open_files: Mutex::default(),
            suspects: Mutex::default(),
            next_generation: generation.into(),
            indexes: IndexCache::new(INDEX_CACHE_BYTES, Index::memory_bytes),
            derived_indexes: IndexCache::new(DERIVED_INDEX_CACHE_BYTES, DerivedIndex::memory_bytes),
        }));
        store.load()?;
        let derived = derived::load(directory, key)?;
        store.derived_list().update(|files| *files = derived);
        Ok(store)
    }

    /// The directory of the files.
    pub fn directory(&self) -> &Path {
        &self.0.directory
    }

    /// Whether all files needed to read a sample are present and not known to be corrupt. Does no I/O.
    pub fn has(&self, sample: SampleRef) -> bool {
        self.units().has(sample)
    }

    /// Whether a block is sealed and not known to be corrupt. Does no I/O.
    pub fn is_sealed(&self, block: u64) -> bool {
        self.units().get(Unit::Block(block)).is_some_and(|file| !file.is_corrupt())
    }

    /// Like [`Self::is_sealed`], but only if the file contains every sample of the block.
    pub fn is_complete(&self, block: u64) -> bool {
        let is_complete =
            |file: &Arc<UnitFile>| !file.is_corrupt() && file.manifest.samples.len() as u64 == BLOCK_SAMPLES;
        self.units().get(Unit::Block(block)).is_some_and(is_complete)
    }

    /// Lists the samples of unsealed blocks and then the sealed blocks, each in ascending order. Does no I/O.
    pub fn list(&self) -> Vec<UnitInfo> {
        self.units().files().map(|file| file.info()).collect()
    }

    /// Removes the sample and block files that `keep` rejects, and returns how many. A file is deleted when its readers
    /// finish.
    pub fn retain(&self, keep: impl Fn(&UnitInfo) -> bool) -> usize {
        self.files().iter().filter(|file| !keep(&file.info()) && self.update_units(|units| units.remove(file))).count()
    }

    /// The size of all current files, including derived ones. Does no I/O.
    pub fn disk_bytes(&self) -> u64 {
        let derived: u64 = self.derived().iter().map(|file| file.disk_bytes()).sum();
        derived + self.units().files().map(|file| file.disk_bytes()).sum::<u64>()
    }

    /// The size of the removed files that are still on disk, because a reader such as a backup holds them.
    pub fn retired_bytes(&self) -> u64 {
        let files: Vec<_> = self.open_files().values().filter_map(Weak::upgrade).collect();
        files.iter().filter(|file| !self.units().is_current(file)).map(|file| file.disk_bytes()).sum()
    }

    /// Reads every byte of a unit, if it is present.
    ///
    /// # Errors
    /// If the file cannot be read or is corrupt.
    pub fn verify(&self, unit: Unit) -> Result<()> {
        self.file(unit).map_or(Ok(()), |file| file.verify())
    }

    pub(crate) fn has_sample_files(&self, sample: SampleRef) -> bool {
        self.units().has_sample_files(sample)
    }

    pub(crate) fn units(&self) -> Arc<Units> {
        self.0.units.read()
    }

    pub(crate) fn update_units<R>(&self, change: impl FnOnce(&mut Units) -> R) -> R {
        self.0.units.update(change)
    }

    pub(crate) fn file(&self, unit: Unit) -> Option<Arc<UnitFile>> {
        self.units().get(unit).cloned()
    }

    pub(crate) fn files(&self) -> Vec<Arc<UnitFile>> {
        self.units().files().cloned().collect()
    }

    pub(crate) fn index(&self, file: &UnitFile, section: usize) -> Result<Arc<Index>> {
        self.0.indexes.get_or_read((file.generation, section), || Index::read(file, &file.manifest.sections[section]))
    }

    pub(crate) fn derived_index(&self, file: &DerivedFile) -> Result<Arc<DerivedIndex>> {
        self.0.derived_indexes.get_or_read(file.id, || file.index())
    }

    pub(crate) fn open_files(&self) -> MutexGuard<'_, OpenFiles> {
        self.0.open_files.lock()
    }

    pub(crate) fn suspects(&self) -> MutexGuard<'_, Suspects> {
        self.0.suspects.lock()
    }

    /// Opens an existing file. It gets a new generation, because that identifies it in the index cache.
    pub(crate) fn open_file(&self, path: &Path, named_generation: u64) -> Result<UnitFile> {
        self.0.next_generation.fetch_max(named_generation.min(u64::MAX / 2), Ordering::Relaxed);
        UnitFile::open(path, self.new_generation(), self.key())
    }

    pub(crate) fn derived_list(&self) -> &CopyOnWrite<Vec<Arc<DerivedFile>>> {
        &self.0.derived
    }

    pub(crate) fn key(&self) -> Option<&StoreKey> {
        self.0.key.as_ref()
    }

    pub(crate) fn new_generation(&self) -> u64 {
        self.0.next_generation.fetch_add(1, Ordering::Relaxed)
    }

    pub(crate) fn create_file(&self) -> Result<FileWriter> {
        FileWriter::create(&self.0.directory, self.new_generation(), self.key())
    }

    /// Makes a file durable and then visible. The files that it supersedes are deleted afterwards.
    pub(crate) fn commit(&self, staged: StagedFile) -> Result<()> {
        self.commit_if(staged, |_| true)
    }

    /// Like [`Self::commit`], but discards the file unless a condition holds when it would become visible.
    pub(crate) fn commit_if(&self, staged: StagedFile, condition: impl FnOnce(&Units) -> bool) -> Result<()> {
        let mut open_files = self.open_files();
        let file = Arc::new(staged.commit(&self.0.directory)?);
        open_files.insert(file.path().to_owned(), Arc::downgrade(&file));
        let obsolete = self.update_units(|units| {
            if condition(units) {
                return units.insert(file);
            }
            file.mark_obsolete();
            vec![file]
        });
        drop(open_files);
        drop(obsolete);
        Ok(())
    }
}
