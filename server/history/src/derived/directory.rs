//! Lists and opens the derived files on disk.

use std::collections::HashSet;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use unum_storage::StoreKey;

use super::file::{DerivedFile, Header};
use crate::file::TEMPORARY_EXTENSION;
use crate::{Error, Result};

/// The subdirectory of the history directory.
pub const DIRECTORY: &str = "derived";

pub(super) const EXTENSION: &str = "derived";

/// How long after its last change an invalid file may be an unfinished copy.
const COPY_PAUSE_MAX: Duration = Duration::from_secs(60);

/// Returns the directory for new files.
pub(super) fn create(history_directory: &Path) -> Result<PathBuf> {
    let directory = history_directory.join(DIRECTORY);
    match fs::create_dir(&directory) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(Error::io(&directory)(error)),
        _ => Ok(directory),
    }
}

/// A file's name until it is complete. Only its extension then changes.
pub(super) fn temporary_name(header: &Header, generation: u64) -> String {
    let (first, last) = header.ids().into_inner();
    format!("{first:010}-{last:010}-{generation}.{TEMPORARY_EXTENSION}")
}

pub(super) fn paths(history_directory: &Path) -> Result<HashSet<PathBuf>> {
    let directory = history_directory.join(DIRECTORY);
    match fs::read_dir(&directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(HashSet::new()),
        entries => entries.and_then(|all| all.map(|entry| Ok(entry?.path())).collect()).map_err(Error::io(&directory)),
    }
}

/// Opens the files of a history directory, and deletes those that are invalid.
pub(crate) fn load(history_directory: &Path, key: Option<&StoreKey>) -> Result<Vec<Arc<DerivedFile>>> {
    let open = |path: PathBuf| {
        open(&path, key, false).unwrap_or_else(|error| {
            tracing::warn!(%error, "ignoring stored increases until they can be accessed");
            None
        })
    };
    Ok(paths(history_directory)?.into_iter().filter_map(open).collect())
}

/// Adds a file that has appeared to `files`, or deletes it if they have its contents.
pub(super) fn adopt(files: &mut Vec<Arc<DerivedFile>>, path: &Path, key: Option<&StoreKey>) {
    let modified = fs::metadata(path).and_then(|metadata| metadata.modified());
    let is_recent = modified.is_ok_and(|at| at.elapsed().is_ok_and(|age| age < COPY_PAUSE_MAX));
    let opened = open(path, key, is_recent).inspect_err(|error| tracing::debug!(%error, "cannot adopt a derived file"));
    let Ok(Some(file)) = opened else { return };
    let (new, known) = (file.header(), files.iter().filter(|known| !known.is_discarded()));
    // A file that was rebuilt in this one's absence lacks the first interval if that sample has expired.
    let covers = |known: &Header| known == new || (known.replaces(new) && known.ids().start() <= new.ids().start());
    if known.clone().any(|known| covers(known.header())) {
        return file.discard();
    }
    known.filter(|known| new.replaces(known.header())).for_each(|known| known.discard());
    files.push(file);
}

/// Deletes an invalid file, unless it may still grow. A file that cannot be accessed stays, because its samples may
/// have expired.
fn open(path: &Path, key: Option<&StoreKey>, may_grow: bool) -> Result<Option<Arc<DerivedFile>>> {
    match DerivedFile::open(path, key) {
        Ok(file) => return Ok(Some(Arc::new(file))),
        Err(error @ Error::Io { .. }) => return Err(error),
        Err(_) if may_grow => {}
        Err(error) => {
            tracing::debug!(%error, "deleting an invalid derived file");
            crate::file::remove(path);
        }
    }
    Ok(None)
}
