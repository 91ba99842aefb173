//! Per-query memory pool: limit, peak usage and cancellation.

use std::any::Any;
use std::num::NonZeroUsize;
use std::sync::Arc;

use datafusion::common::internal_datafusion_err;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::TaskContext;
use datafusion::execution::memory_pool::{
    GreedyMemoryPool, MemoryConsumer, MemoryLimit, MemoryPool, MemoryReservation, TrackConsumersPool,
};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use unum_history::{Budget, Refused};

use super::shared_memory::{Account, SharedMemory};
use crate::Error;
use crate::history::history_error;

/// Number of top memory consumers listed in an out-of-memory error.
const CONSUMERS_NAMED: NonZeroUsize = NonZeroUsize::new(3).unwrap();

/// The account of the query that a task belongs to.
pub(crate) fn account_of(context: &TaskContext) -> Result<Arc<Account>> {
    let memory = context.memory_pool().downcast_ref::<QueryMemory>();
    memory.map(|memory| Arc::clone(&memory.account)).ok_or_else(|| internal_datafusion_err!("the scan has no query"))
}

/// The memory pool of the query that a task belongs to.
pub(crate) fn memory_of(context: &TaskContext) -> Result<Arc<QueryMemory>> {
    let pool: Arc<dyn Any + Send + Sync> = Arc::<dyn MemoryPool>::clone(context.memory_pool());
    pool.downcast().map_err(|_| internal_datafusion_err!("the scan has no query"))
}

/// A query's memory pool. Reservations fail after cancellation, which stops even operators that never yield.
#[derive(Debug)]
pub struct QueryMemory {
    pool: TrackConsumersPool<GreedyMemoryPool>,
    pub(crate) account: Arc<Account>,
    /// The cause of the latest failed reservation, unless that was the query's own limit. The error cannot carry it,
    /// because operators recover only from `ResourcesExhausted`, which holds a string.
    refused: Mutex<Option<Refused>>,
}

impl QueryMemory {
    /// Creates a pool of `bytes_max` bytes that rejects reservations once `ended` is cancelled.
    pub fn new(bytes_max: usize, ended: CancellationToken) -> Arc<Self> {
        Self::sharing(bytes_max, ended, Arc::new(SharedMemory::new(usize::MAX)))
    }

    /// Like `new`, but reservations also count against a budget shared with other queries.
    pub fn sharing(bytes_max: usize, ended: CancellationToken, shared: Arc<SharedMemory>) -> Arc<Self> {
        Self::with_account(bytes_max, Account::new(shared, None, ended))
    }

    /// Like [`Self::sharing`], within one user's share.
    pub fn of_user(bytes_max: usize, ended: CancellationToken, shared: Arc<SharedMemory>, user: String) -> Arc<Self> {
        Self::with_account(bytes_max, Account::new(shared, Some(user), ended))
    }

    fn with_account(bytes_max: usize, account: Arc<Account>) -> Arc<Self> {
        Arc::new(Self {
            pool: TrackConsumersPool::new(GreedyMemoryPool::new(bytes_max), CONSUMERS_NAMED),
            account,
            refused: Mutex::default(),
        })
    }

    /// Converts an error of this query's execution.
    pub(crate) fn explain(&self, error: DataFusionError) -> Error {
        let is_exhausted = matches!(error.find_root(), DataFusionError::ResourcesExhausted(_));
        let refused = self.refused.lock().clone().filter(|_| is_exhausted);
        refused.map_or_else(|| Error::from(error), history_error)
    }

    /// The highest number of bytes reserved at once.
    pub fn peak_bytes(&self) -> usize {
        self.account.peak_bytes()
    }

    /// The number of bytes currently reserved.
    pub fn bytes(&self) -> usize {
        self.account.bytes()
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
        self.account.force(additional);
        self.pool.grow(reservation, additional);
    }

    fn shrink(&self, reservation: &MemoryReservation, shrink: usize) {
        self.pool.shrink(reservation, shrink);
        self.account.release(shrink);
    }

    fn try_grow(&self, reservation: &MemoryReservation, additional: usize) -> Result<()> {
        self.pool.try_grow(reservation, additional).inspect_err(|_| *self.refused.lock() = None)?;
        self.account.reserve(additional).map_err(|refused| {
            self.pool.shrink(reservation, additional);
            let error = DataFusionError::ResourcesExhausted(refused.to_string());
            *self.refused.lock() = Some(refused);
            error
        })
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
    fn queries_share_a_memory_budget_and_release_their_reservations() {
        let shared = Arc::new(SharedMemory::new(100));
        let query = || QueryMemory::sharing(80, CancellationToken::new(), Arc::clone(&shared));
        let (first, second) = (query(), query());
        let of = |memory: &Arc<QueryMemory>| {
            let pool: Arc<dyn MemoryPool> = Arc::<QueryMemory>::clone(memory);
            MemoryConsumer::new("rows").register(&pool)
        };
        let (held, more) = (of(&first), of(&second));
        held.try_grow(70).unwrap();
        let of_all = second.explain(more.try_grow(40).unwrap_err()).to_string();
        assert!(of_all.contains("70 of 100 bytes") && of_all.ends_with("sql.queries_memory_bytes_max"), "{of_all}");
        let own = second.explain(more.try_grow(90).unwrap_err()).to_string();
        assert!(own.contains("sql.query_memory_bytes_max"), "{own}");
        more.try_grow(30).unwrap();
        assert_eq!(shared.bytes(), 100);
        drop((held, more));
        assert_eq!(shared.bytes(), 0);
    }
}
