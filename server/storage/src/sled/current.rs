//! The pointer to the active sled directory.
//!
//! The first directory is `sled`; defragmentation (`defrag`) creates `sled.N`. A new directory becomes active when the
//! file `current` names it. That file is replaced by an atomic rename, so it names either the old or the new directory.

use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

use super::db::{io, sync_dir};
use crate::engine::Error;

const FIRST: &str = "sled";
const FILE: &str = "current";
const WRITTEN: &str = "current.new";

/// Parses `sled` as 0 and `sled.N` as N. Returns `None` for other names.
fn number(name: &str) -> Option<u64> {
    match name.strip_prefix(FIRST)? {
        "" => Some(0),
        rest => rest.strip_prefix('.')?.parse().ok().filter(|number| *number > 0),
    }
}

fn stores(dir: &Path) -> Result<Vec<(u64, PathBuf)>, Error> {
    let mut stores = Vec::new();
    for entry in std::fs::read_dir(dir).map_err(|e| io(dir, &e))? {
        let entry = entry.map_err(|e| io(dir, &e))?;
        stores.extend(entry.file_name().to_str().and_then(number).map(|number| (number, entry.path())));
    }
    Ok(stores)
}

/// Whether there is no store.
pub(super) fn is_none(dir: &Path) -> Result<bool, Error> {
    Ok(stores(dir)?.is_empty())
}

/// Returns the active store's directory, which may not exist yet. Removes other stores left by a crash.
pub(super) fn find(dir: &Path) -> Result<PathBuf, Error> {
    let (path, stores) = (dir.join(FILE), stores(dir)?);
    let is_there = |number: u64| stores.iter().any(|(known, _)| *known == number);
    let current = match std::fs::read_to_string(&path) {
        // Require the newline: a truncated name could match another store.
        Ok(name) => name.strip_suffix('\n').and_then(number).filter(|number| is_there(*number)).ok_or_else(|| {
            Error::Corrupt(format!("{} refers to store {name:?}, which does not exist", path.display()))
        })?,
        Err(error) if error.kind() == ErrorKind::NotFound && (stores.is_empty() || is_there(0)) => 0,
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return Err(Error::Corrupt(format!(
                "{} is missing; this file identifies the current store",
                path.display()
            )));
        }
        Err(error) if error.kind() == ErrorKind::InvalidData => {
            return Err(Error::Corrupt(format!("{}: {error}", path.display())));
        }
        Err(error) => return Err(io(&path, &error)),
    };
    for (_, left) in stores.iter().filter(|(number, _)| *number != current) {
        std::fs::remove_dir_all(left).map_err(|e| io(left, &e))?;
    }
    Ok(stores.into_iter().find(|(number, _)| *number == current).map_or_else(|| dir.join(FIRST), |(_, path)| path))
}

/// A directory for a new store.
pub(super) fn next(dir: &Path) -> Result<PathBuf, Error> {
    let last = stores(dir)?.into_iter().map(|(number, _)| number).max();
    Ok(dir.join(format!("{FIRST}.{}", last.unwrap_or(0) + 1)))
}

/// Writes and syncs the new pointer file without activating it.
pub(super) fn prepare(dir: &Path, store: &Path) -> Result<(), Error> {
    let path = dir.join(WRITTEN);
    let name = store.file_name().unwrap_or_default().to_string_lossy();
    let written = File::create(&path).and_then(|mut file| {
        writeln!(file, "{name}")?;
        file.sync_all()
    });
    written.map_err(|e| io(&path, &e))?;
    sync_dir(dir)
}

/// Atomically and durably activates the store passed to `prepare`.
pub(super) fn take_over(dir: &Path) -> Result<(), Error> {
    let path = dir.join(FILE);
    std::fs::rename(dir.join(WRITTEN), &path).map_err(|e| io(&path, &e))?;
    sync_dir(dir)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn find_returns_the_active_store_and_removes_leftovers() {
        let dir = tempfile::tempdir().unwrap();
        let (dir, make) = (dir.path(), |name: &str| std::fs::create_dir(dir.path().join(name)).unwrap());
        assert_eq!(find(dir).unwrap(), dir.join("sled"));
        make("sled");
        make("sled.1");
        assert_eq!(find(dir).unwrap(), dir.join("sled"), "an unfinished rewrite is ignored");
        assert!(!dir.join("sled.1").exists());
        let new = next(dir).unwrap();
        make("sled.1");
        assert_eq!(new, dir.join("sled.1"));
        prepare(dir, &new).unwrap();
        take_over(dir).unwrap();
        assert_eq!(next(dir).unwrap(), dir.join("sled.2"));
        assert_eq!(find(dir).unwrap(), new);
        assert!(!dir.join("sled").exists());

        let is_corrupt = || matches!(find(dir), Err(Error::Corrupt(_)));
        for damaged in ["sled.2\n", "sled.1", "sled\n", "", "x\n"] {
            std::fs::write(dir.join(FILE), damaged).unwrap();
            assert!(is_corrupt(), "{damaged:?}");
        }
        std::fs::remove_file(dir.join(FILE)).unwrap();
        assert!(is_corrupt() && new.exists(), "a possible store must not be deleted");
    }
}
