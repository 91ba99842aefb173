//! The highest revision that a client has seen, tracked for monotonic reads and read-your-writes consistency.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The highest revision seen by a client and its publishers. Later reads on any replica are at least this recent.
#[derive(Debug, Clone, Default)]
pub(crate) struct Session(Arc<AtomicU64>);

impl Session {
    pub(crate) fn revision(&self) -> u64 {
        self.0.load(Ordering::Acquire)
    }

    pub(crate) fn observe(&self, revision: u64) {
        self.0.fetch_max(revision, Ordering::AcqRel);
    }
}
