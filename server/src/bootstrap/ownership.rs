//! Lets root work in a data directory that the replica's user owns.

use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::Path;

use anyhow::Context;
use rustix::fs::{Dir, Mode, OFlags, openat};
use rustix::io::Errno;

/// Whether this process is root, and another user owns the directory.
fn is_foreign(directory: &Metadata) -> bool {
    directory.uid() != 0 && rustix::process::geteuid().is_root()
}

/// Fails if root would follow one of the owner's symbolic links to another user's file. Opening a store overwrites files.
pub(super) fn check_links(path: &Path) -> anyhow::Result<()> {
    let directory = path.metadata()?;
    if is_foreign(&directory) { check_entries(path, directory.uid()) } else { Ok(()) }
}

fn check_entries(directory: &Path, owner: u32) -> anyhow::Result<()> {
    for entry in directory.read_dir().with_context(|| format!("cannot read {}", directory.display()))? {
        let path = entry?.path();
        anyhow::ensure!(
            !path.is_symlink() || path.metadata().is_ok_and(|target| target.uid() == owner),
            "the link {} does not lead to a file of the directory's owner; run the command as that user",
            path.display()
        );
        if path.is_dir() {
            check_entries(&path, owner)?;
        }
    }
    Ok(())
}

/// Gives root's files in the directory to its owner, so that the replica can use them.
pub(super) fn give_to_owner(path: &Path) -> anyhow::Result<()> {
    let give = || -> io::Result<()> {
        // The path could lead to another directory at a second lookup.
        let directory = File::open(path)?;
        let owner = directory.metadata()?;
        if is_foreign(&owner) { give_entries(&directory, &owner) } else { Ok(()) }
    };
    give().with_context(|| format!("cannot give the files in {} to its owner", path.display()))
}

/// The owner can change the directory meanwhile, so this follows no link, and changes only what it has opened.
fn give_entries(directory: &File, owner: &Metadata) -> io::Result<()> {
    for entry in Dir::read_from(directory)? {
        let entry = entry?;
        if matches!(entry.file_name().to_bytes(), b"." | b".." | b"lost+found") {
            continue;
        }
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = match openat(directory, entry.file_name(), flags, Mode::empty()) {
            // A symbolic link, a socket, or a file that was just deleted.
            Err(Errno::LOOP | Errno::NXIO | Errno::NOENT) => continue,
            opened => File::from(opened?),
        };
        let metadata = file.metadata()?;
        if metadata.is_dir() {
            give_entries(&file, owner)?;
        }
        if metadata.uid() == 0 && (metadata.is_dir() || (metadata.is_file() && metadata.nlink() == 1)) {
            fchown(&file, Some(owner.uid()), Some(owner.gid()))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn link_must_lead_to_a_file_of_the_owner() {
        let dir = tempfile::tempdir().unwrap();
        let (path, owner) = (dir.path(), dir.path().metadata().unwrap().uid());
        std::fs::create_dir(path.join("sled")).unwrap();
        symlink(path.join("target"), path.join("sled/db")).unwrap();
        let is_rejected = |owner| check_entries(path, owner).is_err_and(|error| error.to_string().contains("sled/db"));
        assert!(is_rejected(owner), "root would create the target");
        std::fs::write(path.join("target"), "").unwrap();
        assert!(is_rejected(owner + 1));
        check_entries(path, owner).unwrap();
    }
}
