//! The data directory that `restore` and `recover` create. It is built elsewhere and moved into place, so that an
//! interrupted restore cannot be started as a replica with partial data.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use unum_proto::io_error;

const UNFINISHED: &str = ".unfinished";

/// A directory that is missing or empty.
#[derive(Debug)]
pub(super) struct Target {
    path: PathBuf,
    /// The staging directory. It is inside `path` if `path` exists, because `path` may be a mount point or have a
    /// read-only parent. Otherwise it is next to `path`.
    staging: PathBuf,
}

impl Target {
    /// Checks that `path` is new, and removes what an interrupted restore left in the staging directory.
    pub(super) fn new(path: &Path) -> anyhow::Result<Self> {
        let staging = if path.exists() {
            let is_ignored = |name: std::ffi::OsString| name == "lost+found" || name == UNFINISHED;
            let is_empty =
                |mut entries: fs::ReadDir| entries.all(|entry| entry.is_ok_and(|e| is_ignored(e.file_name())));
            let refused = |why: &str| unum_storage::Error::Refused(format!("{} {why}", path.display()));
            let entries =
                path.read_dir().map_err(|e| refused(&format!("cannot be read: {}", io_error::explain(&e))))?;
            if !is_empty(entries) {
                return Err(refused("is not empty; specify a new data directory").into());
            }
            path.join(UNFINISHED)
        } else {
            let mut name = path.as_os_str().to_owned();
            name.push(UNFINISHED);
            name.into()
        };
        if staging.exists() {
            fs::remove_dir_all(&staging)?;
        }
        Ok(Self { path: path.to_owned(), staging })
    }

    /// Where to build the data directory.
    pub(super) fn staging(&self) -> &Path {
        &self.staging
    }

    /// Moves the finished directory into place.
    pub(super) fn commit(self) -> io::Result<()> {
        let Self { path, staging } = self;
        if !staging.starts_with(&path) {
            fs::rename(&staging, &path)?;
            let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
            return File::open(parent)?.sync_all();
        }
        let mut names = staging.read_dir()?.map(|entry| Ok(entry?.file_name())).collect::<io::Result<Vec<_>>>()?;
        // Move `high-water` first and `sled` last. An interrupted move then leaves a high-water mark without a store,
        // which is rejected as corrupt.
        names.sort_by_key(|name| (name != "high-water", name == "sled"));
        for name in names {
            fs::rename(staging.join(&name), path.join(&name))?;
            File::open(&path)?.sync_all()?;
        }
        fs::remove_dir(&staging)
    }
}
