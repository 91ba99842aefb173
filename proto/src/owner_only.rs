//! Creation of files and directories that only their owner can access.
//!
//! Platforms without Unix file modes get an error, because a new file there would inherit its directory's access list.

use std::fs::OpenOptions;
use std::io;
use std::path::Path;

/// Returns options that create a file with mode 0600.
///
/// # Errors
/// If the platform has no file modes.
pub fn open_options() -> io::Result<OpenOptions> {
    #[cfg(unix)]
    {
        let mut options = OpenOptions::new();
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        Ok(options)
    }
    #[cfg(not(unix))]
    Err(unsupported())
}

/// Creates a directory and any missing parents with mode 0700. An existing directory is left unchanged.
///
/// # Errors
/// If the directory cannot be created, or the platform has no file modes.
#[cfg(unix)]
pub fn create_dir_all(path: &Path) -> io::Result<()> {
    use std::os::unix::fs::DirBuilderExt;
    std::fs::DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Creates nothing.
///
/// # Errors
/// Always, because the platform has no file modes.
#[cfg(not(unix))]
pub fn create_dir_all(_path: &Path) -> io::Result<()> {
    Err(unsupported())
}

#[cfg(not(unix))]
fn unsupported() -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, "creating owner-only files is unsupported on this platform")
}
