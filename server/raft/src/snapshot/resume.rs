//! A partially received Raft snapshot, kept so that an interrupted transfer can resume.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;
use unum_common::scratch_file::ScratchFile;
use unum_proto::model::ReplicaId;

/// How long a partial snapshot is kept without progress.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);

/// Identifies a snapshot file. It includes the sender, because content ids are not unique across members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Source {
    pub from: ReplicaId,
    pub content: u64,
}

/// At most one partially received snapshot. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct PartialSnapshot(Arc<Mutex<Option<Part>>>);

#[derive(Debug)]
struct Part {
    source: Source,
    bytes: u64,
    file: ScratchFile,
    at: Instant,
}

impl PartialSnapshot {
    /// The number of bytes received from `source`.
    pub(crate) fn bytes_of(&self, source: Source) -> u64 {
        self.lock().as_ref().filter(|part| part.source == source).map_or(0, |part| part.bytes)
    }

    /// Returns the partial file if it is from `source` and exactly `bytes` were received.
    pub(crate) fn resume(&self, source: Source, bytes: u64) -> io::Result<Option<ScratchFile>> {
        let part = self.lock();
        let Some(part) = part.as_ref().filter(|part| part.source == source && part.bytes == bytes) else {
            return Ok(None);
        };
        // Discard data written after the last recorded chunk.
        part.file.set_len(bytes)?;
        Ok(Some(part.file.try_clone()?))
    }

    /// Starts a new transfer into `file`, discarding any previous one.
    pub(crate) fn begin(&self, source: Source, file: &ScratchFile) -> io::Result<()> {
        *self.lock() = Some(Part { source, bytes: 0, file: file.try_clone()?, at: Instant::now() });
        Ok(())
    }

    /// Records the total bytes received and resets the expiry time.
    pub(crate) fn has(&self, bytes: u64) {
        if let Some(part) = self.lock().as_mut() {
            (part.bytes, part.at) = (bytes, Instant::now());
        }
    }

    /// Discards the partial snapshot.
    pub(crate) fn clear(&self) {
        *self.lock() = None;
    }

    /// Spawns a task that discards the partial snapshot when it expires.
    pub(crate) fn spawn_expiry(&self) {
        let kept = self.clone();
        tokio::spawn(async move {
            loop {
                // Each new chunk extends the deadline.
                let Some(until) = kept.lock().as_ref().map(|part| part.at + IDLE_TIMEOUT) else { return };
                tokio::time::sleep_until(until).await;
                drop(kept.lock().take_if(|part| part.at.elapsed() >= IDLE_TIMEOUT));
            }
        });
    }

    fn lock(&self) -> MutexGuard<'_, Option<Part>> {
        self.0.lock()
    }
}
