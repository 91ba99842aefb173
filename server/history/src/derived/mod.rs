//! Derived files: data that was computed from one table's samples.
//!
//! Each replica computes its own. Only those that cannot be computed again are synced, transferred and backed up. The
//! caller defines their series and columns, and decides which files are still valid. They use the same frames and
//! chunks as samples, so they have the same checksums and encryption.

mod directory;
mod file;
mod reader;
mod transfer;
mod writer;

use std::sync::Arc;

pub use self::directory::DIRECTORY;
pub(crate) use self::directory::load;
use self::directory::{EXTENSION, adopt, paths};
pub(crate) use self::file::Index as DerivedIndex;
pub use self::file::{Content, DerivedFile, Header};
pub use self::reader::{DerivedReader, SeriesReader};
pub use self::transfer::DerivedDownload;
pub use self::writer::{DerivedWriter, StagedDerived};
use crate::{Error, Result, Store};

impl Store {
    /// The derived files that have not been discarded, in no particular order. Does no I/O.
    pub fn derived(&self) -> Vec<Arc<DerivedFile>> {
        self.derived_list().read().iter().filter(|file| !file.is_discarded()).cloned().collect()
    }

    /// Makes a file visible, and deletes the files that it replaces.
    ///
    /// # Errors
    /// If the file cannot be renamed.
    pub fn add_derived(&self, staged: StagedDerived) -> Result<()> {
        let replaced = self.derived_list().update(|files| {
            let file = Arc::new(staged.commit()?);
            let replaced: Vec<_> = files.iter().filter(|old| file.header().replaces(old.header())).cloned().collect();
            files.push(file);
            Ok::<_, Error>(replaced)
        })?;
        replaced.into_iter().for_each(|old| old.discard());
        self.delete_discarded();
        Ok(())
    }

    /// Forgets the derived files that have disappeared, and adopts those that have appeared. The caller discards any
    /// that a purge has missed.
    ///
    /// # Errors
    /// If the directory cannot be listed.
    pub fn rescan_derived(&self) -> Result<()> {
        self.derived_list().update(|files| {
            let mut unknown = paths(self.directory())?;
            files.retain(|file| unknown.remove(&file.frames.path));
            unknown.retain(|path| path.extension() == Some(EXTENSION.as_ref()));
            unknown.iter().for_each(|path| adopt(files, path, self.key()));
            Ok(())
        })
    }

    /// Deletes the discarded files that no reader holds.
    pub fn delete_discarded(&self) {
        if self.derived_list().read().iter().any(|file| file.is_discarded()) {
            // A file without readers has two references: one from the old list and one from the new list.
            let is_unused = |file: &Arc<DerivedFile>| file.is_discarded() && Arc::strong_count(file) <= 2;
            self.derived_list().update(|files| files.retain(|file| !is_unused(file)));
        }
    }
}
