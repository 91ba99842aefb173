//! Gives the files that root created in a data directory to the directory's owner, so that the replica can use them.

use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::Path;

use anyhow::Context;
use rustix::fs::{Dir, Mode, OFlags, openat};
use rustix::io::Errno;

/// Does nothing unless this process is root, and another user owns the directory.
pub(super) fn give_to_owner(path: &Path) -> anyhow::Result<()> {
    let give = || -> io::Result<()> {
        let owner = path.metadata()?;
        if owner.uid() == 0 || !rustix::process::geteuid().is_root() {
            return Ok(());
        }
        give_entries(&File::open(path)?, &owner)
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
