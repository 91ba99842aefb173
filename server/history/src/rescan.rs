//! Follows outside changes to the directory: files that disappear, and files that are copied in.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use crate::file::{self, UnitFile};
use crate::suspects::{Suspect, stamp};
use crate::{Error, Result, SampleRef, Store, Unit};

/// A file in the directory that the store does not use, or has found corrupt.
pub(crate) struct Candidate {
    path: PathBuf,
    unit: Unit,
    generation: u64,
    /// The corrupt file that the store knows under this name.
    known: Option<Arc<UnitFile>>,
}

impl Store {
    /// Forgets the files that have disappeared, and adopts intact files that have appeared or were overwritten with a
    /// good copy. Returns the number of adopted files. A new file is deleted if it adds no sample that `is_valid`.
    ///
    /// # Errors
    /// If the directory cannot be listed or recreated. Errors of single files are logged.
    pub fn rescan(&self, is_valid: impl Fn(SampleRef) -> bool) -> Result<usize> {
        let mut suspects = self.suspects();
        suspects.retain(|path, suspect| !suspect.needs_retry(path));
        let mut adopted = 0;
        for candidate in self.forget_absent()? {
            let path = &candidate.path;
            if let Some(suspect) = suspects.get(path) {
                if candidate.known.is_none() && suspect.is_abandoned() {
                    tracing::warn!(path = %path.display(), "deleting an unreadable history file");
                    file::remove(path);
                }
                continue;
            }
            let stamp = stamp(path);
            let result = self.adopt(&candidate, &is_valid, true);
            match &result {
                Ok(is_adopted) => adopted += usize::from(*is_adopted),
                Err(error) => tracing::warn!(%error, "ignoring an unreadable history file"),
            }
            // Do not verify this file again until it changes. This also applies to a file that was marked corrupt and
            // now passes, because the checksums miss some corruption.
            if result.is_err() || candidate.known.is_some() {
                suspects.insert(candidate.path, Suspect { stamp, since: Instant::now(), error: result.err() });
            }
        }
        Ok(adopted)
    }

    /// Loads the directory's files into a new store. To keep startup fast, verifies only the files that replace other
    /// files.
    pub(crate) fn load(&self) -> Result<()> {
        let candidates = self.forget_absent()?;
        let samples = candidates.iter().filter(|candidate| matches!(candidate.unit, Unit::Sample(_)));
        let superseding: BTreeSet<Unit> = samples.map(|sample| Unit::Block(sample.unit.block())).collect();
        for candidate in candidates {
            match self.adopt(&candidate, &|_| true, superseding.contains(&candidate.unit)) {
                // A corrupt file is logged by the first rescan.
                Ok(_) | Err(Error::Corrupt { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Forgets the files that have disappeared, and recreates the directory if necessary. Returns the candidates for
    /// adoption: blocks before samples, and newer files first.
    pub(crate) fn forget_absent(&self) -> Result<Vec<Candidate>> {
        let directory = self.directory();
        let mut open_files = self.open_files();
        open_files.retain(|_, file| file.strong_count() > 0);
        let paths = match fs::read_dir(directory) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
            entries => entries.and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect()),
        };
        let mut paths: Vec<PathBuf> = paths.map_err(Error::io(directory))?;
        paths.sort();

        let mut absent = 0_usize;
        open_files.retain(|path, file| {
            let is_present = paths.binary_search(path).is_ok();
            if !is_present && let Some(file) = file.upgrade() {
                absent += usize::from(self.update_units(|units| units.forget(&file)));
            }
            is_present
        });
        if absent > 0 {
            tracing::warn!(files = absent, directory = %directory.display(), "history files have disappeared");
        }
        if paths.is_empty() && !directory.exists() {
            fs::create_dir(directory).map_err(Error::io(directory))?;
            file::sync_directory(&directory.join(".."))?;
        }

        let candidate = |path: PathBuf| {
            let (unit, generation) = file::parse_name(path.file_name()?.to_str()?)?;
            let known = match open_files.get(&path) {
                Some(file) => Some(file.upgrade().filter(|file| file.is_corrupt() && self.units().is_current(file))?),
                None => None,
            };
            Some(Candidate { path, unit, generation, known })
        };
        let mut candidates: Vec<_> = paths.into_iter().filter_map(candidate).collect();
        candidates.sort_by_key(|candidate| Reverse((candidate.unit, candidate.generation)));
        Ok(candidates)
    }

    /// Tries to add `candidate` to the store, and returns whether the store now uses it. If the candidate and the
    /// current file for the same [`Unit`] each have a valid sample that the other lacks, both stay on disk.
    fn adopt(&self, candidate: &Candidate, is_valid: &dyn Fn(SampleRef) -> bool, must_verify: bool) -> Result<bool> {
        let Candidate { path, unit, generation, known } = candidate;
        let file = Arc::new(self.open_file(path, *generation)?);
        if file.manifest.unit != *unit {
            return Err(Error::corrupt(path, format!("it contains {}", file.manifest.unit)));
        }
        if !file.manifest.samples.iter().any(|sample| is_valid(*sample)) {
            tracing::warn!(path = %path.display(), "deleting a history file that does not match the sample index");
            file.mark_obsolete();
            return Ok(false);
        }
        let current = self.file(*unit);
        if let Some(current) = &current {
            if !current.is_corrupt() && covers(current, &file, is_valid) && current.verify().is_ok() {
                file.mark_obsolete();
                return Ok(false);
            }
            if !current.is_corrupt() && !covers(&file, current, is_valid) {
                return Ok(false);
            }
        }
        if must_verify || current.is_some() {
            file.verify()?;
            // A copy may not be durable yet, and the files that it supersedes are about to be deleted.
            fs::File::open(path).and_then(|file| file.sync_all()).map_err(Error::io(path))?;
            file::sync_directory(self.directory())?;
        }

        let mut open_files = self.open_files();
        let (obsolete, is_adopted) = self.update_units(|units| {
            let is_unchanged = units.get(*unit).map(Arc::as_ptr) == current.as_ref().map(Arc::as_ptr);
            // Forget the corrupt file's entry first. Replacing the entry would delete its path, which the new file
            // shares.
            if !is_unchanged || known.as_ref().is_some_and(|known| !units.forget(known)) {
                return (Vec::new(), false);
            }
            open_files.insert(path.clone(), Arc::downgrade(&file));
            (units.insert(Arc::clone(&file)), units.is_current(&file))
        });
        drop(open_files);
        drop(obsolete);
        Ok(is_adopted)
    }
}

/// Whether `file` can replace `other`, a file of the same unit. A delta cannot replace a complete sample.
fn covers(file: &UnitFile, other: &UnitFile, is_valid: &dyn Fn(SampleRef) -> bool) -> bool {
    let needs_new_base = file.manifest.base.is_some() && other.manifest.base.is_none();
    let mut valid = other.manifest.samples.iter().filter(|sample| is_valid(**sample));
    valid.all(|sample| !needs_new_base && file.manifest.contains(*sample))
}
