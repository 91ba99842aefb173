//! Finds a server's program. The server names some of the places, so only files that no other user can replace count.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

const WRITABLE_BY_GROUP: u32 = 0o020;
const WRITABLE_BY_ALL: u32 = 0o002;

/// In such a directory, only a file's owner can replace it.
const STICKY: u32 = 0o1000;

/// What is known about a server's program.
pub(in crate::engines) struct Installation {
    pub names: &'static [&'static str],
    /// Searched before the agent's `PATH`.
    pub directories: Vec<PathBuf>,
    /// A text that `--version` prints for the server's series.
    pub series: String,
}

impl Installation {
    /// The programs that are safe to run, in the order of preference. Blocks.
    pub(super) fn candidates(&self) -> Vec<PathBuf> {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let all = self.directories.iter().cloned().chain(std::env::split_paths(&path)).chain(["/usr/sbin".into()]);
        let mut programs = Vec::new();
        for directory in all.filter(|path| path.is_absolute()).filter_map(|path| path.canonicalize().ok()) {
            // A link keeps its name, by which Redis decides what to do.
            for program in self.names.iter().map(|name| directory.join(name)) {
                let is_safe = program.canonicalize().is_ok_and(|file| is_protected(&file)) && is_protected(&directory);
                if is_safe && !programs.contains(&program) {
                    programs.push(program);
                }
            }
        }
        programs
    }
}

/// Whether only root and the agent's user can change what a canonical path refers to.
fn is_protected(path: &Path) -> bool {
    let own = rustix::process::geteuid().as_raw();
    path.ancestors().all(|part| {
        part.metadata().is_ok_and(|found| {
            let writers = WRITABLE_BY_ALL | if found.gid() == 0 { 0 } else { WRITABLE_BY_GROUP };
            let is_sticky = part != path && found.mode() & STICKY != 0;
            [0, own].contains(&found.uid()) && (found.mode() & writers == 0 || is_sticky)
        })
    })
}

#[cfg(test)]
mod tests {
    use std::fs::{Permissions, set_permissions};
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn program_that_others_can_replace_is_no_candidate() {
        let dir = tempfile::tempdir().unwrap();
        let directory = dir.path().canonicalize().unwrap();
        let program = directory.join("unum-test-server");
        std::fs::write(&program, "").unwrap();
        let installation =
            Installation { names: &["unum-test-server"], directories: vec![directory.clone()], series: String::new() };
        for (directory_mode, file_mode, expected) in [(0o755, 0o755, 1), (0o777, 0o755, 0), (0o755, 0o757, 0)] {
            set_permissions(&directory, Permissions::from_mode(directory_mode)).unwrap();
            set_permissions(&program, Permissions::from_mode(file_mode)).unwrap();
            assert_eq!(installation.candidates().len(), expected, "{directory_mode:o} {file_mode:o}");
        }
    }
}
