//! Fills the history directory of a restored or recovered replica.

use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};

use unum_catalog::history::History;
use unum_history::{DIRECTORY, Store, StoreKey};
use unum_sdk::backup::Reader;
use unum_service::history::archive;

/// The source of the history files for a restored cluster.
#[derive(Debug)]
pub(super) enum HistorySource {
    /// A backup whose catalog has been read. It may have no files.
    Backup(Box<Reader<BufReader<File>>>),
    /// A surviving data directory and its key.
    Directory(PathBuf, Option<StoreKey>),
}

impl HistorySource {
    /// Copies the files into a new data directory. Returns a line for the operator, unless there are no samples.
    pub(super) fn install(self, index: &History, data_dir: &Path, key: Option<&StoreKey>) -> anyhow::Result<String> {
        if index.latest().is_none() {
            return Ok(String::new());
        }
        let store = Store::open(&data_dir.join(DIRECTORY), key)?;
        match self {
            Self::Backup(mut data) => archive::restore(&mut data, &store, index)?,
            Self::Directory(old, old_key) if old.join(DIRECTORY).is_dir() => {
                // Open the old store through symlinks, because opening a store deletes damaged files and the old
                // directory must not change.
                let links = tempfile::tempdir_in(data_dir)?;
                link_files(&old.join(DIRECTORY).canonicalize()?, links.path())?;
                archive::copy(&Store::open(links.path(), old_key.as_ref())?, &store, index)?;
            }
            Self::Directory(..) => {}
        }
        let restored = index.samples().filter(|sample| !sample.is_lost && store.has((*sample).into())).count();
        Ok(match index.samples().count() - restored {
            0 => format!("history: {restored} samples restored\n"),
            lost => {
                format!("history: {restored} samples restored; {lost} have no files and will be reported as lost\n")
            }
        })
    }
}

/// Mirrors a history directory with symbolic links to its files.
fn link_files(from: &Path, to: &Path) -> std::io::Result<()> {
    for entry in from.read_dir()? {
        let entry = entry?;
        let link = to.join(entry.file_name());
        if entry.path().is_file() {
            std::os::unix::fs::symlink(entry.path(), link)?;
        } else if entry.file_name() == unum_history::derived::DIRECTORY {
            std::fs::create_dir(&link)?;
            link_files(&entry.path(), &link)?;
        }
    }
    Ok(())
}
