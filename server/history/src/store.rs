//! The history directory of one replica: opening, listing, deletion and disk usage.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, MutexGuard};
use unum_proto::model::TableName;
use unum_storage::StoreKey;

use crate::file::{self, FileWriter, StagedFile, TEMPORARY_EXTENSION, UnitFile};
use crate::index::IndexCache;
use crate::units::Units;
use crate::{Error, Result, SampleRef, Unit, UnitInfo};

/// The name of the history directory inside a data directory.
pub const DIRECTORY: &str = "history";

/// A handle to the history files of one replica. Clones share the store, and all methods can be called concurrently.
#[derive(Debug, Clone)]
pub struct Store(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    directory: PathBuf,
    key: Option<StoreKey>,
    /// Never held during I/O.
    units: Mutex<Units>,
    next_generation: AtomicU64,
    indexes: IndexCache,
}

/// The space that one table takes in one block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Usage {
    /// The block's number.
    pub block: u64,
    /// The table.
    pub table: TableName,
    /// The compressed size, including the readings but not the files' manifests and checksums.
    pub bytes: u64,
    /// The number of stored row versions.
    pub rows: u64,
}

impl Store {
    /// Opens or creates a directory, which the caller must have locked. With a key, all files are encrypted.
    ///
    /// Deletes the leftovers of a crash, and files whose manifest is corrupt. Other corruption is found when it is read.
    ///
    /// # Errors
    /// If the directory cannot be accessed, or a file has an unsupported format.
    pub fn open(directory: &Path, key: Option<&StoreKey>) -> Result<Self> {
        fs::create_dir_all(directory).map_err(Error::io(directory))?;
        file::sync_directory(&directory.join(".."))?;
        // A process that was killed after a rename may not have synced it, and older files are about to be deleted.
        file::sync_directory(directory)?;
        let mut found = Vec::new();
        for entry in fs::read_dir(directory).map_err(Error::io(directory))? {
            let path = entry.map_err(Error::io(directory))?.path();
            if path.extension().is_some_and(|extension| extension == TEMPORARY_EXTENSION) {
                fs::remove_file(&path).map_err(Error::io(&path))?;
            } else if let Some((unit, generation)) = path.file_name().and_then(|name| file::parse_name(name.to_str()?))
            {
                found.push((generation, unit, path));
            }
        }
        found.sort();
        let mut units = Units::default();
        // Generations identify files in the index cache, so they must be unique even if files were copied by hand.
        let mut next_generation = 0_u64;
        for (generation, unit, path) in found {
            let generation = generation.max(next_generation);
            next_generation = generation.saturating_add(1);
            let cause = match UnitFile::open(&path, generation, key) {
                Ok(file) if file.manifest.unit == unit => {
                    drop(units.insert(Arc::new(file)));
                    continue;
                }
                Ok(file) => format!("it contains {}", file.manifest.unit),
                Err(Error::Corrupt { cause, .. }) => cause,
                Err(error) => return Err(error),
            };
            tracing::warn!(path = %path.display(), cause, "deleting unreadable history file");
            file::remove(&path);
        }
        Ok(Self(Arc::new(Shared {
            directory: directory.to_owned(),
            key: key.cloned(),
            units: Mutex::new(units),
            next_generation: next_generation.into(),
            indexes: IndexCache::new(),
        })))
    }

    /// Whether all files needed to read a sample are present and not known to be corrupt. Does no I/O.
    pub fn has(&self, sample: SampleRef) -> bool {
        self.units().has(sample)
    }

    /// Whether a block is sealed and not known to be corrupt. Does no I/O.
    pub fn is_sealed(&self, block: u64) -> bool {
        self.units().get(Unit::Block(block)).is_some_and(|file| !file.is_corrupt())
    }

    /// Lists the samples of unsealed blocks and then the sealed blocks, each in ascending order. Does no I/O.
    pub fn list(&self) -> Vec<UnitInfo> {
        self.units().files().map(|file| file.info()).collect()
    }

    /// Removes the units that `keep` rejects, and returns their number. A file is deleted when its readers finish.
    pub fn retain(&self, keep: impl Fn(&UnitInfo) -> bool) -> usize {
        self.files().iter().filter(|file| !keep(&file.info()) && self.units().remove(file)).count()
    }

    /// The size of all current files. Does no I/O.
    pub fn disk_bytes(&self) -> u64 {
        self.units().files().map(|file| file.disk_bytes()).sum()
    }

    /// The space used, ordered by block and table. Does no I/O.
    pub fn usage(&self) -> Vec<Usage> {
        let mut totals = BTreeMap::<(u64, TableName), (u64, u64)>::new();
        for file in self.files() {
            for section in &file.manifest.sections {
                let (bytes, rows) = totals.entry((file.manifest.unit.block(), section.table.name.clone())).or_default();
                *bytes += section.bytes;
                *rows = rows.saturating_add(section.rows);
            }
        }
        totals.into_iter().map(|((block, table), (bytes, rows))| Usage { block, table, bytes, rows }).collect()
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

    pub(crate) fn units(&self) -> MutexGuard<'_, Units> {
        self.0.units.lock()
    }

    pub(crate) fn file(&self, unit: Unit) -> Option<Arc<UnitFile>> {
        self.units().get(unit).cloned()
    }

    pub(crate) fn files(&self) -> Vec<Arc<UnitFile>> {
        self.units().files().cloned().collect()
    }

    pub(crate) fn indexes(&self) -> &IndexCache {
        &self.0.indexes
    }

    pub(crate) fn create_file(&self) -> Result<FileWriter> {
        let generation = self.0.next_generation.fetch_add(1, Ordering::Relaxed);
        FileWriter::create(&self.0.directory, generation, self.0.key.as_ref())
    }

    /// Makes a file durable and then visible. The files that it supersedes are deleted afterwards.
    pub(crate) fn commit(&self, staged: StagedFile) -> Result<()> {
        self.commit_if(staged, |_| true)
    }

    /// Like [`Self::commit`], but discards the file unless a condition holds when it would become visible.
    pub(crate) fn commit_if(&self, staged: StagedFile, condition: impl FnOnce(&Units) -> bool) -> Result<()> {
        let file = Arc::new(staged.commit(&self.0.directory)?);
        let mut units = self.units();
        let obsolete = if condition(&units) {
            units.insert(file)
        } else {
            file.mark_obsolete();
            vec![file]
        };
        drop(units);
        drop(obsolete);
        Ok(())
    }
}
