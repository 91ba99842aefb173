//! Finds the files that belong to a log.

use std::fs::Metadata;
use std::io::{Error, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

/// A log file, or the log files in a directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Files {
    /// The file or directory.
    pub path: PathBuf,
    /// The pattern of the names in a directory. `#` also matches a digit, `@` a letter, and `*` any text.
    pub names: String,
}

/// A regular file in a directory.
pub(super) struct Listed {
    pub(super) modified: SystemTime,
    pub(super) path: PathBuf,
    pub(super) metadata: Metadata,
}

impl Files {
    /// The directory's log files, oldest first.
    pub(super) fn listing(&self) -> Result<Vec<Listed>, Error> {
        list(&self.path, &|name| matches(self.names.as_bytes(), name))
    }
}

/// The file at `path` and any others that could be its rotated copies, oldest first. Some may belong to other logs.
pub(super) fn namesakes(path: &Path) -> Vec<Listed> {
    let stem = path.file_stem().unwrap_or_default().as_encoded_bytes();
    siblings(path, &|name| name.starts_with(stem))
}

/// The uncompressed copies of `path` under logrotate's names, such as `a.log.1` and `a.log-20260101`, oldest first.
pub(super) fn rotated(path: &Path) -> Vec<Listed> {
    let own = path.file_name().unwrap_or_default().as_encoded_bytes();
    siblings(path, &|name| match name.strip_prefix(own) {
        Some([b'.' | b'-', number @ ..]) => number.iter().all(|byte| byte.is_ascii_digit() || *byte == b'-'),
        _ => false,
    })
}

fn siblings(path: &Path, is_wanted: &dyn Fn(&[u8]) -> bool) -> Vec<Listed> {
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    // A file can be followed without permission to list its directory.
    list(directory, is_wanted).unwrap_or_default()
}

fn list(directory: &Path, is_wanted: &dyn Fn(&[u8]) -> bool) -> Result<Vec<Listed>, Error> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        if !is_wanted(entry.file_name().as_encoded_bytes()) {
            continue;
        }
        let path = entry.path();
        match std::fs::metadata(&path) {
            Ok(metadata) if metadata.is_file() => files.push(Listed { modified: metadata.modified()?, path, metadata }),
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    files.sort_by(|a, b| (a.modified, &a.path).cmp(&(b.modified, &b.path)));
    Ok(files)
}

fn matches(pattern: &[u8], name: &[u8]) -> bool {
    // Element `n` tells whether the pattern so far matches the first `n` bytes.
    let mut matched = vec![false; name.len() + 1];
    matched[0] = true;
    for &symbol in pattern {
        if symbol == b'*' {
            let shortest = matched.iter().position(|is_matched| *is_matched).unwrap_or(matched.len());
            matched[shortest..].fill(true);
            continue;
        }
        for (at, &byte) in name.iter().enumerate().rev() {
            let is_in_class =
                (symbol == b'#' && byte.is_ascii_digit()) || (symbol == b'@' && byte.is_ascii_alphabetic());
            matched[at + 1] = matched[at] && (symbol == byte || is_in_class);
        }
        matched[0] = false;
    }
    matched[name.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_whole_names() {
        for (pattern, name, expected) in [
            ("*.log", "a.log.log", true),
            ("*.log", "a.log.gz", false),
            ("pg-####-@@@.log", "pg-2026-Thu.log", true),
            ("pg-@@@.log", "pg-b-Thu.log", false),
            ("pg-####.log", "pg-5433-2026.log", false),
            ("a@b#*", "a@b#", true),
        ] {
            assert_eq!(matches(pattern.as_bytes(), name.as_bytes()), expected, "{pattern} {name}");
        }
    }
}
