//! Free space monitoring for the data directory's file system.
//!
//! A full disk fails a write, which stops the replica. Pushes are therefore rejected while a reserve remains for
//! in-flight log entries, Raft snapshots and sled's own compaction.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::ticker;
use crate::tunable::Tunable;

/// How often free space is measured. The reserve exceeds what can be written in this time.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The maximum directory depth when summing disk usage. sled keeps its files in two levels of directories.
const DEPTH_MAX: usize = 3;

/// Monitors the free space of a directory's file system. Clones share the measurement.
#[derive(Debug, Clone)]
pub struct DiskSpace {
    dir: PathBuf,
    reserve_bytes: Tunable<u64>,
    free_bytes: Arc<AtomicU64>,
}

impl DiskSpace {
    /// Creates a monitor and takes its first measurement.
    pub fn new(dir: &Path, reserve_bytes: Tunable<u64>) -> Self {
        let space = Self { dir: dir.to_owned(), reserve_bytes, free_bytes: Arc::new(AtomicU64::new(u64::MAX)) };
        space.measure();
        space
    }

    /// Measures periodically, and logs when free space crosses the reserve. Never returns.
    pub async fn watch(self) {
        loop {
            ticker::next(POLL_INTERVAL).await;
            let low_before = self.exhausted().is_some();
            self.measure();
            match (low_before, self.exhausted()) {
                (false, Some(why)) => tracing::warn!(why, "low disk space; rejecting pushes"),
                (true, None) => {
                    tracing::info!(free_bytes = self.free_bytes(), "disk space recovered; accepting pushes")
                }
                _ => {}
            }
        }
    }

    /// Bytes that an unprivileged process may still write.
    pub fn free_bytes(&self) -> u64 {
        self.free_bytes.load(Ordering::Relaxed)
    }

    /// The disk space allocated to the directory's files.
    pub fn used_bytes(&self) -> u64 {
        used_bytes(&self.dir)
    }

    /// The message with which to reject pushes, if free space is below the reserve.
    pub fn exhausted(&self) -> Option<String> {
        let free = self.free_bytes();
        let reserve = self.reserve_bytes.get();
        (free < reserve).then(|| {
            format!(
                "the file system of {} has {free} bytes free, less than the reserve of {reserve} bytes; free disk \
                 space or lower storage.disk_reserve_bytes",
                self.dir.display(),
            )
        })
    }

    fn measure(&self) {
        match free_bytes(&self.dir) {
            Ok(free) => self.free_bytes.store(free, Ordering::Relaxed),
            Err(error) => {
                // Do not keep the previous value: the directory may be gone.
                self.free_bytes.store(0, Ordering::Relaxed);
                tracing::warn!(%error, dir = %self.dir.display(), "cannot determine free disk space; treating the disk as full");
            }
        }
    }
}

/// The disk space allocated to the files under `dir`.
pub fn used_bytes(dir: &Path) -> u64 {
    files_bytes(dir, DEPTH_MAX)
}

fn files_bytes(dir: &Path, depth: usize) -> u64 {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let bytes = entries.map(|entry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() && depth > 0 => files_bytes(&entry.path(), depth - 1),
        Ok(metadata) => on_disk(&metadata),
        // The file was deleted after it was listed.
        Err(_) => 0,
    });
    bytes.sum()
}

#[cfg(unix)]
fn on_disk(metadata: &std::fs::Metadata) -> u64 {
    std::os::unix::fs::MetadataExt::blocks(metadata) * 512
}

#[cfg(not(unix))]
fn on_disk(metadata: &std::fs::Metadata) -> u64 {
    metadata.len()
}

#[cfg(unix)]
fn free_bytes(dir: &Path) -> std::io::Result<u64> {
    let stat = rustix::fs::statvfs(dir)?;
    Ok(stat.f_bavail * stat.f_frsize)
}

/// Other platforms have no reserve; a full disk fails the write instead.
#[cfg(not(unix))]
fn free_bytes(_dir: &Path) -> std::io::Result<u64> {
    Ok(u64::MAX)
}
