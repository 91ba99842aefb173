//! Fills the history directory of a restored or recovered replica.

use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};

use unum_catalog::history::History;
use unum_history::{DIRECTORY, Store, StoreKey};
use unum_sdk::backup::Reader;

use crate::service::history::archive;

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
                for entry in old.join(DIRECTORY).canonicalize()?.read_dir()? {
                    let entry = entry?;
                    if entry.path().is_file() {
                        std::os::unix::fs::symlink(entry.path(), links.path().join(entry.file_name()))?;
                    }
                }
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
