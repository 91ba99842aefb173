//! Owner-only files and directories for keys, certificates and related data.
//!
//! Both functions fail on Windows, which has no file modes.

use std::fs;
use std::io::{self, Write};
use std::path::Path;

use unum_proto::{io_error, owner_only};

fn path_error(path: &Path) -> impl Fn(io::Error) -> String {
    move |error| format!("{}: {}", path.display(), io_error::explain_at(path, &error))
}

/// Writes `(name, contents)` pairs to `dir` with mode 0600, replacing each file atomically.
///
/// All files are written and synced before the first is renamed into place. This minimizes the time in which a key does
/// not match its certificate, but the set as a whole is not replaced atomically.
///
/// # Errors
/// If a file cannot be written or renamed. The message includes its path.
pub fn write(dir: &Path, files: &[(&str, String)]) -> Result<(), String> {
    let new = |name: &str| dir.join(format!("{name}.new"));
    for (name, text) in files {
        let path = new(name);
        let file = owner_only::open_options()
            .and_then(|mut options| options.write(true).create(true).truncate(true).open(&path));
        let written = file.and_then(|mut file| file.write_all(text.as_bytes()).and_then(|()| file.sync_all()));
        written.map_err(path_error(&path))?;
    }
    files.iter().try_for_each(|(name, _)| fs::rename(new(name), dir.join(name)).map_err(path_error(&dir.join(name))))
}

/// Creates a directory and any missing parents with mode 0700. An existing directory is left unchanged.
///
/// # Errors
/// If the directory cannot be created. The message includes its path.
pub fn make_dir(path: &Path) -> Result<(), String> {
    owner_only::create_dir_all(path).map_err(path_error(path))
}
