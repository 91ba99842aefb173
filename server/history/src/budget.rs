//! Memory accounting for reads. A read reserves memory before it allocates, and stops at the first refusal.

use std::fmt::Debug;
use std::sync::Arc;

/// The granularity of [`Reservation::grow_to`], which is called for every row.
const STEP_BYTES: usize = 64 * 1024;

/// A source of memory. It cancels a read by refusing every further request.
pub trait Budget: Debug + Send + Sync {
    /// Reserves memory.
    fn reserve(&self, bytes: usize) -> Result<(), Refused>;
    /// Returns reserved memory.
    fn release(&self, bytes: usize);
}

/// Why a [`Budget`] refused a request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// The result is no longer needed.
    #[error("the query was cancelled")]
    Cancelled,
    /// The reader's share of the memory is in use.
    #[error("query memory limit reached on this replica: {used} of {max} bytes in use, and this user may use {share}")]
    Exhausted {
        /// The bytes that all readers hold.
        used: usize,
        /// The limit for all readers together.
        max: usize,
        /// The current limit of this reader's user.
        share: usize,
    },
}

/// Memory that returns to its budget on drop. The default has no budget and no limit.
#[derive(Debug, Default)]
pub struct Reservation {
    budget: Option<Arc<dyn Budget>>,
    bytes: usize,
}

impl Reservation {
    /// An empty reservation.
    pub fn new(budget: Option<Arc<dyn Budget>>) -> Self {
        Self { budget, bytes: 0 }
    }

    /// An empty reservation from the same budget.
    pub fn new_empty(&self) -> Self {
        Self::new(self.budget.clone())
    }

    /// Sets the size. A refusal leaves it unchanged.
    pub fn resize(&mut self, bytes: usize) -> Result<(), Refused> {
        match (&self.budget, bytes.checked_sub(self.bytes)) {
            (Some(budget), Some(more)) => budget.reserve(more)?,
            (Some(budget), None) => budget.release(self.bytes - bytes),
            (None, _) => {}
        }
        self.bytes = bytes;
        Ok(())
    }

    /// Ensures a size of at least `bytes`.
    pub fn grow_to(&mut self, bytes: usize) -> Result<(), Refused> {
        if bytes > self.bytes { self.resize(bytes.next_multiple_of(STEP_BYTES)) } else { Ok(()) }
    }

    /// Returns all memory to the budget.
    pub fn free(&mut self) {
        let bytes = std::mem::take(&mut self.bytes);
        if let Some(budget) = self.budget.as_ref().filter(|_| bytes > 0) {
            budget.release(bytes);
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.free();
    }
}
