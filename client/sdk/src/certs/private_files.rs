//! Files that only their owner reads: keys, certificates, and what is beside them.

use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;

fn told(path: &Path) -> impl Fn(io::Error) -> String {
    move |error| format!("{}: {error}", path.display())
}

/// Writes files, each whole or not at all. They take their names in one moment: a key without its certificate is good for nothing.
///
/// # Errors
/// Names the file that cannot be written.
pub fn write(dir: &Path, files: &[(&str, String)]) -> Result<(), String> {
    let new = |name: &str| dir.join(format!("{name}.new"));
    for (name, text) in files {
        let path = new(name);
        let file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&path);
        let written = file.and_then(|mut file| file.write_all(text.as_bytes()).and_then(|()| file.sync_all()));
        written.map_err(told(&path))?;
    }
    files.iter().try_for_each(|(name, _)| fs::rename(new(name), dir.join(name)).map_err(told(&dir.join(name))))
}

/// Makes a directory for them, unless it is there.
///
/// # Errors
/// Names it, when it cannot be made.
pub fn make_dir(path: &Path) -> Result<(), String> {
    DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(told(path))
}
