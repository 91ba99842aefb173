//! Lists and opens the derived files on disk.

use std::collections::HashSet;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use unum_storage::StoreKey;

use super::file::DerivedFile;
use crate::{Error, Result};

/// The subdirectory of the history directory.
pub(super) const DIRECTORY: &str = "derived";

pub(super) const EXTENSION: &str = "derived";

pub(super) fn paths(history_directory: &Path) -> Result<HashSet<PathBuf>> {
    let directory = history_directory.join(DIRECTORY);
    match fs::read_dir(&directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(HashSet::new()),
        entries => entries.and_then(|all| all.map(|entry| Ok(entry?.path())).collect()).map_err(Error::io(&directory)),
    }
}

/// Opens the files of a history directory, and deletes those that are unfinished or unreadable.
pub(crate) fn load(history_directory: &Path, key: Option<&StoreKey>) -> Result<Vec<Arc<DerivedFile>>> {
    let mut files = Vec::new();
    for path in paths(history_directory)? {
        match DerivedFile::open(&path, key) {
            Ok(file) => files.push(Arc::new(file)),
            Err(error) => {
                tracing::debug!(%error, "deleting an unreadable derived file");
                crate::file::remove(&path);
            }
        }
    }
    Ok(files)
}
