//! A partially received Raft snapshot, kept so that an interrupted transfer can resume.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;
use unum_common::scratch_file::ScratchFile;
use unum_proto::model::ReplicaId;

/// How long what came so far stays.
const KEPT_FOR: Duration = Duration::from_secs(600);

/// Whose bytes they are: other ones with the same number are another member's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Source {
    pub from: ReplicaId,
    pub content: u64,
}

/// What came of one raft snapshot. Clones share it.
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
    /// How much is here of it.
    pub(crate) fn bytes_of(&self, source: Source) -> u64 {
        self.lock().as_ref().filter(|part| part.source == source).map_or(0, |part| part.bytes)
    }

    /// The file that goes on after so many bytes; none if there is no such one.
    pub(crate) fn resume(&self, source: Source, bytes: u64) -> io::Result<Option<ScratchFile>> {
        let part = self.lock();
        let Some(part) = part.as_ref().filter(|part| part.source == source && part.bytes == bytes) else {
            return Ok(None);
        };
        // What was written after the last piece that counts.
        part.file.set_len(bytes)?;
        Ok(Some(part.file.try_clone()?))
    }

    /// Another one begins, in that file.
    pub(crate) fn begin(&self, source: Source, file: &ScratchFile) -> io::Result<()> {
        *self.lock() = Some(Part { source, bytes: 0, file: file.try_clone()?, at: Instant::now() });
        Ok(())
    }

    /// So many bytes are in its file.
    pub(crate) fn has(&self, bytes: u64) {
        if let Some(part) = self.lock().as_mut() {
            (part.bytes, part.at) = (bytes, Instant::now());
        }
    }

    /// It has arrived, or is of no use.
    pub(crate) fn clear(&self) {
        *self.lock() = None;
    }

    /// Forgets it when nobody goes on with it.
    pub(crate) fn forget_later(&self) {
        let kept = self.clone();
        tokio::spawn(async move {
            loop {
                // What comes meanwhile moves its time.
                let Some(until) = kept.lock().as_ref().map(|part| part.at + KEPT_FOR) else { return };
                tokio::time::sleep_until(until).await;
                drop(kept.lock().take_if(|part| part.at.elapsed() >= KEPT_FOR));
            }
        });
    }

    fn lock(&self) -> MutexGuard<'_, Option<Part>> {
        self.0.lock()
    }
}
