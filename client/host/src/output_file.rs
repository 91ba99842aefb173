//! A command's output file, which keeps its earlier contents until the new ones are complete.

use std::fs::{File, OpenOptions, Permissions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use tempfile::TempPath;

use crate::shared_file::copy_metadata;

/// Who may read an output file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Readers {
    /// Only its owner.
    Owner,
    /// Those who may read the file that it replaces, or else those that the umask allows.
    Usual,
}

/// A file that is being written. Dropping it before [`OutputFile::commit`] leaves the destination unchanged.
#[derive(Debug)]
pub struct OutputFile {
    file: File,
    /// The temporary name and the destination, until the commit.
    rename: Option<(TempPath, PathBuf)>,
}

impl OutputFile {
    /// Starts a file that will replace `path`. A pipe or a device is written directly.
    ///
    /// # Errors
    /// If the destination or its directory cannot be written.
    pub fn create(path: &Path, readers: Readers) -> io::Result<Self> {
        let old = match path.metadata() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            found => Some(found?),
        };
        // `/dev/stdout` can lead to a regular file, which the caller has already opened.
        if old.as_ref().is_some_and(|old| !old.is_file())
            || path.starts_with("/dev/stdout")
            || path.starts_with("/dev/fd")
        {
            return Ok(Self { file: OpenOptions::new().append(true).open(path)?, rename: None });
        }

        let path = if old.is_some() { path.canonicalize()? } else { std::path::absolute(path)? };
        let mut builder = tempfile::Builder::new();
        #[cfg(unix)]
        if readers == Readers::Usual && old.is_none() {
            builder.permissions(<Permissions as std::os::unix::fs::PermissionsExt>::from_mode(0o666));
        }
        let new = builder.prefix(".unum-").tempfile_in(path.parent().unwrap_or(&path))?;
        if let Some(old) = old {
            // A rename alone would also replace a file that its owner has made read-only.
            OpenOptions::new().append(true).open(&path)?;
            if readers == Readers::Usual {
                copy_metadata(&new, &path, &old)?;
            }
        }
        let (file, name) = new.into_parts();
        Ok(Self { file, rename: Some((name, path)) })
    }

    /// Moves the file to its destination. It can still be written afterwards.
    ///
    /// # Errors
    /// If it cannot be synced or renamed.
    pub fn commit(&mut self) -> io::Result<()> {
        let Some((name, path)) = self.rename.take() else { return Ok(()) };
        self.file.sync_all()?;
        name.persist(path).map_err(|failed| failed.error)
    }
}

impl Write for OutputFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// Makes every file and directory that this process creates from now on private to its owner.
pub fn keep_new_files_private() {
    #[cfg(unix)]
    rustix::process::umask(rustix::fs::Mode::RWXG | rustix::fs::Mode::RWXO);
}
