//! Server-side cursors: the rows of an executed statement, held until the client fetches them.
//!
//! As in MySQL, the whole result is materialized when the cursor opens. An idle cursor therefore holds no running
//! query and cannot time out.

use std::collections::VecDeque;

use tokio::sync::{Semaphore, SemaphorePermit};

use super::error::Failure;

/// Memory limit for the rows buffered by all open cursors in this process.
const BYTES_MAX: usize = 256 * 1024 * 1024;

/// What a row costs in addition to its packet: its slot in the queue, and the allocator's bookkeeping.
const ROW_OVERHEAD_BYTES: usize = 48;

/// The memory budget shared by all open cursors, with one permit per byte.
static MEMORY: Semaphore = Semaphore::const_new(BYTES_MAX);

/// The unfetched rows of a result, as packets.
#[derive(Debug, Default)]
pub(super) struct Cursor {
    rows: VecDeque<Box<[u8]>>,
    memory: Option<SemaphorePermit<'static>>,
}

impl Cursor {
    /// Appends a row.
    ///
    /// # Errors
    /// When the open cursors hold too much memory.
    pub(super) fn push(&mut self, row: &[u8]) -> Result<(), Failure> {
        let bytes = u32::try_from(row.len() + ROW_OVERHEAD_BYTES).unwrap_or(u32::MAX);
        let permit = MEMORY.try_acquire_many(bytes).map_err(|_| Failure::cursors_too_large(BYTES_MAX))?;
        match &mut self.memory {
            Some(memory) => memory.merge(permit),
            None => self.memory = Some(permit),
        }
        self.rows.push_back(row.into());
        Ok(())
    }

    /// Removes the next row. Its memory stays reserved until the cursor closes.
    pub(super) fn pop(&mut self) -> Option<Box<[u8]>> {
        self.rows.pop_front()
    }
}
