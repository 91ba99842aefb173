//! The layout of `--data-dir` with `--id auto`.
//!
//! - `replica-ID/` is the data directory of that replica. At most one is current; the others contain a `retired` file,
//!   which records the reason. They are never deleted.
//! - `joining/` is a data directory that has an identity but no data. It is renamed when its ID has become a member.
//! - `volume.lock` is held by the running process.

use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use anyhow::Context;
use unum_proto::model::{ClusterId, ReplicaId};
use unum_storage::{DataDir, Error, SledEngine};

const PREFIX: &str = "replica-";
const RETIRED: &str = "retired";
const STAGED: &str = "joining";
const LOCK: &str = "volume.lock";

/// A locked volume.
#[derive(Debug)]
pub(super) struct Volume {
    path: PathBuf,
    _lock: File,
}

fn io_error(path: &Path) -> impl Fn(io::Error) -> Error {
    move |error| Error::Io(format!("{}: {error}", path.display()))
}

fn sync(directory: &Path) -> Result<(), Error> {
    File::open(directory).and_then(|directory| directory.sync_all()).map_err(io_error(directory))
}

impl Volume {
    pub(super) fn open(path: &Path) -> Result<Self, Error> {
        let message = |why: &str| format!("cannot use {} with --id auto: {why}", path.display());
        let refused = |error: io::Error| Error::Refused(message(&error.to_string()));
        fs::create_dir_all(path).map_err(refused)?;
        // Reject a volume that is itself a data directory. Treating it as an empty volume would replace a replica whose
        // data is intact.
        if !SledEngine::is_new(path)? {
            let why = "it is the data directory of a replica; move its contents into a subdirectory replica-ID";
            return Err(Error::Refused(message(why)));
        }
        let lock = File::create(path.join(LOCK)).map_err(refused)?;
        match lock.try_lock() {
            Ok(()) => Ok(Self { path: path.to_owned(), _lock: lock }),
            Err(TryLockError::WouldBlock) => Err(Error::InUse(message("it is in use by another process"))),
            Err(TryLockError::Error(error)) => Err(refused(error)),
        }
    }

    pub(super) fn directory(&self, id: ReplicaId) -> PathBuf {
        self.path.join(format!("{PREFIX}{id}"))
    }

    fn ids(&self) -> Result<Vec<ReplicaId>, Error> {
        let mut ids = Vec::new();
        for entry in fs::read_dir(&self.path).map_err(io_error(&self.path))? {
            let path = entry.map_err(io_error(&self.path))?.path();
            let id = path.file_name().and_then(|name| name.to_str()?.strip_prefix(PREFIX)?.parse::<ReplicaId>().ok());
            ids.extend(id.filter(|id| self.directory(*id) == path));
        }
        ids.sort();
        Ok(ids)
    }

    /// Whether no replica has ever run on this volume.
    pub(super) fn is_unused(&self) -> Result<bool, Error> {
        Ok(self.ids()?.is_empty())
    }

    /// The replica whose directory is not retired.
    pub(super) fn current(&self) -> Result<Option<ReplicaId>, Error> {
        let mut current = None;
        for id in self.ids()? {
            let marker = self.directory(id).join(RETIRED);
            if !marker.try_exists().map_err(io_error(&marker))?
                && let Some(other) = current.replace(id)
            {
                return Err(Error::Refused(format!(
                    "{} contains both {PREFIX}{other} and {PREFIX}{id}; move the obsolete one elsewhere",
                    self.path.display()
                )));
            }
        }
        Ok(current)
    }

    /// Creates the current directory of an initial member.
    pub(super) fn create_empty(&self, id: ReplicaId) -> Result<(), Error> {
        let directory = self.directory(id);
        fs::create_dir(&directory).map_err(io_error(&directory))?;
        sync(&self.path)
    }

    /// Prepares a directory for a replica that is about to be added.
    pub(super) async fn stage(&self, cluster: ClusterId, id: ReplicaId, key_file: Option<&Path>) -> Result<(), Error> {
        let staged = self.path.join(STAGED);
        if staged.exists() {
            fs::remove_dir_all(&staged).map_err(io_error(&staged))?;
        }
        let mut directory = DataDir::open(&staged, key_file).await?;
        directory.claim(cluster, id, &BTreeMap::new(), None).await?;
        directory.close().await
    }

    /// Makes the staged directory the current one.
    pub(super) fn commit_staged(&self, id: ReplicaId) -> Result<(), Error> {
        let directory = self.directory(id);
        fs::rename(self.path.join(STAGED), &directory).map_err(io_error(&directory))?;
        sync(&self.path)
    }

    /// Marks the current directory as retired, and returns its path.
    pub(super) fn retire(&self, reason: &str) -> anyhow::Result<PathBuf> {
        let directory = self.directory(self.current()?.context("the volume has no current directory")?);
        let marker = directory.join(RETIRED);
        fs::write(&marker, format!("{reason}\n")).map_err(io_error(&marker))?;
        sync(&directory)?;
        Ok(directory)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn data_directory_is_in_use_from_the_end_of_its_setup_until_it_is_retired() -> anyhow::Result<()> {
        let root = tempfile::tempdir()?;
        for other in ["lost+found", "replica-07", "replica-1.old"] {
            fs::create_dir(root.path().join(other))?;
        }
        let (volume, cluster) = (Volume::open(root.path())?, ClusterId::from_u64(9).unwrap());
        assert!(matches!(Volume::open(root.path()), Err(Error::InUse(_))));
        // The first attempt is interrupted.
        for id in [4, 5] {
            volume.stage(cluster, id.into(), None).await?;
            assert!(volume.is_unused()?);
        }
        volume.commit_staged(5.into())?;
        assert_eq!(volume.current()?, Some(5.into()));

        let retired = volume.retire("removed")?;
        assert_eq!((volume.current()?, volume.is_unused()?), (None, false));
        assert_eq!(DataDir::open(&retired, None).await?.identity().unwrap().replica, 5.into());
        assert!(Volume::open(&retired).unwrap_err().to_string().contains("it is the data directory of a replica"));

        volume.create_empty(1.into())?;
        volume.create_empty(2.into())?;
        assert!(volume.current().unwrap_err().to_string().contains("both replica-1 and replica-2"));
        Ok(())
    }
}
