//! When to retry or delete a file that could not be read.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::Error;

/// An unreadable file may be an unfinished copy, so it is deleted only after it has been unchanged for this long.
const UNREADABLE_KEPT: Duration = Duration::from_secs(3600);

const IO_RETRY_AFTER: Duration = Duration::from_secs(60);

/// The files that failed a read, so that they are not read in every scan.
pub(crate) type Suspects = BTreeMap<PathBuf, Suspect>;

#[derive(Debug)]
pub(crate) struct Suspect {
    pub(crate) stamp: Option<Stamp>,
    pub(crate) since: Instant,
    pub(crate) error: Option<Error>,
}

impl Suspect {
    pub(crate) fn needs_retry(&self, path: &Path) -> bool {
        let may_be_over = matches!(self.error, Some(Error::Io { .. })) && self.since.elapsed() > IO_RETRY_AFTER;
        may_be_over || self.stamp.is_none() || stamp(path) != self.stamp
    }

    pub(crate) fn is_abandoned(&self) -> bool {
        matches!(self.error, Some(Error::Corrupt { .. })) && self.since.elapsed() > UNREADABLE_KEPT
    }
}

/// The size and the change time of a file.
pub(crate) type Stamp = (u64, i64, i64);

pub(crate) fn stamp(path: &Path) -> Option<Stamp> {
    path.metadata().ok().map(|file| (file.len(), file.ctime(), file.ctime_nsec()))
}
