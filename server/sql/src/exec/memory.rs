//! Per-query memory pool: limit, peak usage and cancellation. Also tracks the budget shared by a replica's queries.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use datafusion::common::resources_err;
use datafusion::error::Result;
use datafusion::execution::memory_pool::{
    GreedyMemoryPool, MemoryConsumer, MemoryLimit, MemoryPool, MemoryReservation, TrackConsumersPool,
};
use tokio_util::sync::CancellationToken;

/// Consumers named in an error of a query that needs too much.
const CONSUMERS_NAMED: NonZeroUsize = NonZeroUsize::new(3).unwrap();

/// What the queries of a replica hold together.
#[derive(Debug, Default)]
pub struct SharedMemory {
    held: AtomicUsize,
    max: AtomicUsize,
}

impl SharedMemory {
    /// At most so many bytes, which may change.
    pub fn new(bytes_max: usize) -> Self {
        Self { held: AtomicUsize::new(0), max: AtomicUsize::new(bytes_max) }
    }

    /// At most so many from now on. What is held stays so.
    pub fn set_max(&self, bytes_max: usize) {
        self.max.store(bytes_max, Ordering::Relaxed);
    }

    /// What is held now.
    pub fn bytes(&self) -> usize {
        self.held.load(Ordering::Relaxed)
    }

    /// What may be held.
    pub fn max(&self) -> usize {
        self.max.load(Ordering::Relaxed)
    }

    fn take(&self, bytes: usize) {
        self.held.fetch_add(bytes, Ordering::Relaxed);
    }

    fn try_take(&self, bytes: usize) -> Result<()> {
        let (held, max) = (self.held.fetch_add(bytes, Ordering::Relaxed), self.max.load(Ordering::Relaxed));
        if held.saturating_add(bytes) > max {
            self.give(bytes);
            return resources_err!("{SHARED_EXHAUSTED} {held} of {max} bytes in use");
        }
        Ok(())
    }

    fn give(&self, bytes: usize) {
        self.held.fetch_sub(bytes, Ordering::Relaxed);
    }
}

/// How the error begins that names all queries of a replica, and not the one that meets it.
pub(crate) const SHARED_EXHAUSTED: &str = "query memory limit reached on this replica:";

/// What a query's operators hold. It gives no more once the query is ended: an operator that does not yield stops
/// there.
#[derive(Debug)]
pub struct QueryMemory {
    pool: TrackConsumersPool<GreedyMemoryPool>,
    shared: Arc<SharedMemory>,
    peak: AtomicUsize,
    ended: CancellationToken,
}

impl QueryMemory {
    /// At most so many bytes, and none once `ended` has fired.
    pub fn new(bytes_max: usize, ended: CancellationToken) -> Arc<Self> {
        Self::sharing(bytes_max, ended, Arc::new(SharedMemory::new(usize::MAX)))
    }

    /// The same beside other queries, which have one memory together.
    pub fn sharing(bytes_max: usize, ended: CancellationToken, shared: Arc<SharedMemory>) -> Arc<Self> {
        let pool = TrackConsumersPool::new(GreedyMemoryPool::new(bytes_max), CONSUMERS_NAMED);
        Arc::new(Self { pool, shared, peak: AtomicUsize::new(0), ended })
    }

    /// The most that was held at one time.
    pub fn peak_bytes(&self) -> usize {
        self.peak.load(Ordering::Relaxed)
    }

    /// What is held now.
    pub fn bytes(&self) -> usize {
        self.pool.reserved()
    }

    fn note_peak(&self) {
        self.peak.fetch_max(self.pool.reserved(), Ordering::Relaxed);
    }
}

impl std::fmt::Display for QueryMemory {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "memory of one query, {} bytes held", self.bytes())
    }
}

impl MemoryPool for QueryMemory {
    fn name(&self) -> &str {
        "query"
    }

    fn register(&self, consumer: &MemoryConsumer) {
        self.pool.register(consumer);
    }

    fn unregister(&self, consumer: &MemoryConsumer) {
        self.pool.unregister(consumer);
    }

    fn grow(&self, reservation: &MemoryReservation, additional: usize) {
        self.shared.take(additional);
        self.pool.grow(reservation, additional);
        self.note_peak();
    }

    fn shrink(&self, reservation: &MemoryReservation, shrink: usize) {
        self.pool.shrink(reservation, shrink);
        self.shared.give(shrink);
    }

    fn try_grow(&self, reservation: &MemoryReservation, additional: usize) -> Result<()> {
        if self.ended.is_cancelled() {
            return resources_err!("the query was cancelled");
        }
        self.shared.try_take(additional)?;
        if let Err(error) = self.pool.try_grow(reservation, additional) {
            self.shared.give(additional);
            return Err(error);
        }
        self.note_peak();
        Ok(())
    }

    fn reserved(&self) -> usize {
        self.pool.reserved()
    }

    fn memory_limit(&self) -> MemoryLimit {
        self.pool.memory_limit()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queries_share_one_memory_and_give_back_what_they_had() {
        let shared = Arc::new(SharedMemory::new(100));
        let query =
            || -> Arc<dyn MemoryPool> { QueryMemory::sharing(80, CancellationToken::new(), Arc::clone(&shared)) };
        let (first, second) = (query(), query());
        let of = |pool: &Arc<dyn MemoryPool>| MemoryConsumer::new("rows").register(pool);
        let (held, more) = (of(&first), of(&second));
        held.try_grow(70).unwrap();
        let own = held.try_grow(20).unwrap_err().to_string();
        assert!(!own.contains(SHARED_EXHAUSTED), "{own}");
        let of_all = more.try_grow(40).unwrap_err().to_string();
        assert!(of_all.contains("query memory limit reached on this replica: 70 of 100 bytes"), "{of_all}");
        more.try_grow(30).unwrap();
        assert_eq!(shared.bytes(), 100);
        drop((held, more));
        assert_eq!(shared.bytes(), 0);
    }
}
