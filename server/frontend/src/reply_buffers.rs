//! Reuses the buffers of large query replies.
//!
//! The allocator returns freed memory to the system within milliseconds, so filling a new buffer costs a page fault for
//! every 4 KiB. Delaying that for all memory would let concurrent queries exceed their memory limit.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use bytes::Bytes;
use parking_lot::Mutex;

/// The capacities of buffers that are worth keeping.
const REUSED_BYTES: RangeInclusive<usize> = 64 * 1024..=1024 * 1024;

/// The limit on the total capacity of unused buffers.
const SPARE_BYTES_MAX: usize = 8 * 1024 * 1024;

pub(super) static REPLY_BUFFERS: ReplyBuffers = ReplyBuffers::new();

/// Empty buffers, oldest first.
pub(super) struct ReplyBuffers(Mutex<VecDeque<Vec<u8>>>);

impl ReplyBuffers {
    const fn new() -> Self {
        Self(Mutex::new(VecDeque::new()))
    }

    /// Like [`Vec::reserve`], but moves the contents to a spare buffer if one fits.
    pub(super) fn reserve(&self, buffer: &mut Vec<u8>, additional: usize) {
        let needed = buffer.len() + additional;
        if needed > buffer.capacity()
            && let Some(mut spare) = self.take(needed)
        {
            spare.extend_from_slice(buffer);
            *buffer = spare;
        }
        buffer.reserve(additional);
    }

    /// Converts a buffer without copying it. A large one becomes spare when the last reference to it is dropped.
    pub(super) fn freeze(&'static self, buffer: Vec<u8>) -> Bytes {
        if REUSED_BYTES.contains(&buffer.capacity()) { Bytes::from_owner(InUse(buffer, self)) } else { buffer.into() }
    }

    fn take(&self, needed: usize) -> Option<Vec<u8>> {
        let mut spares = REUSED_BYTES.contains(&needed).then(|| self.0.lock())?;
        let newest = spares.iter().rposition(|spare| (needed..=2 * needed).contains(&spare.capacity()))?;
        spares.remove(newest)
    }
}

struct InUse(Vec<u8>, &'static ReplyBuffers);

impl AsRef<[u8]> for InUse {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for InUse {
    fn drop(&mut self) {
        let Self(buffer, ReplyBuffers(spares)) = self;
        buffer.clear();
        let mut spares = spares.lock();
        spares.push_back(std::mem::take(buffer));
        while spares.iter().map(Vec::capacity).sum::<usize>() > SPARE_BYTES_MAX {
            spares.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffer_is_cleared_and_reused_after_its_last_reference_is_dropped() {
        static BUFFERS: ReplyBuffers = ReplyBuffers::new();
        let unsent = BUFFERS.freeze(vec![7; 150_000]).slice(..10);
        assert_eq!(BUFFERS.take(100_000), None);
        drop(unsent);
        let mut next = b"schema".to_vec();
        BUFFERS.reserve(&mut next, 100_000);
        assert_eq!((next.as_slice(), next.capacity()), (&b"schema"[..], 150_000));
    }

    #[test]
    fn spare_buffers_stay_within_their_limit() {
        static BUFFERS: ReplyBuffers = ReplyBuffers::new();
        for bytes in [1_000_000; 20].into_iter().chain([100, 2_000_000]) {
            drop(BUFFERS.freeze(Vec::with_capacity(bytes)));
        }
        assert_eq!(BUFFERS.0.lock().iter().map(Vec::capacity).collect::<Vec<_>>(), [1_000_000; 8]);
    }
}
