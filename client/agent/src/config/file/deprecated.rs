//! The parts of [`ConfigFile`] that only programs for earlier releases use.

use std::io;
use std::path::Path;

use unum_host::shared_file;

use super::{Changed, ConfigFile, FILE_BYTES_MAX};

/// The former name of [`Changed`].
#[deprecated(note = "renamed to `Changed`")]
pub type Former = Changed;

impl ConfigFile {
    /// The path of the file.
    #[deprecated(note = "keep the path that was passed to `ConfigFile::new`")]
    pub fn path(&self) -> &Path {
        self.file.path()
    }

    /// Restores the contents from before a change, discarding any later edits. Blocks the calling thread.
    ///
    /// # Errors
    /// If the file cannot be read or replaced.
    #[deprecated(note = "use `take_back`, which neither blocks nor overwrites later edits")]
    pub fn restore(&self, former: &Changed) -> io::Result<()> {
        let path = self.file.path();
        let current = shared_file::look(path, FILE_BYTES_MAX);
        let replaced = current.and_then(|current| shared_file::replace(path, &current, &former.before));
        replaced.map(drop).map_err(|cause| io::Error::other(self.path_error(cause)))
    }
}
