//! The memory of HTTP pushes, which each reserves before it is parsed.
//!
//! The size of a body does not predict the size of its table: rows are padded with NULLs, and some formats repeat
//! values. A reservation from the pool therefore comes with a limit on the values, which the parser enforces. A push
//! that exceeds it is large. Large pushes run one at a time, outside the pool and within the table quotas, so they
//! never delay small ones.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

/// Maximum number of requests in progress or waiting. The limit leaves connections free for health checks and queries.
const REQUESTS_MAX: usize = 96;

/// The largest body of a small push. The limit on requests bounds the memory used to receive such bodies.
pub(super) const SMALL_BODY_BYTES_MAX: usize = 512 * 1024;

/// The maximum size of a small push's values. Any small body of one-digit numbers fits.
const SMALL_VALUE_BYTES_MAX: u64 = 2 * 1024 * 1024;

/// The memory for parsing a small push. The worst case is booleans, which count as one byte and occupy 16.
const PARSING_BYTES: u32 = 32 * 1024 * 1024;

/// The memory for the part that is being sent, with its copies in the write path.
const PART_BYTES: usize = 4 * 1024 * 1024;

const POOL_BYTES: usize = 8 * PARSING_BYTES as usize;

/// The maximum number of waiting large pushes. It leaves some of the replica's requests to small ones.
const LARGE_WAITING_MAX: usize = 64;

const WAIT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(in crate::frontend::http) struct Pool {
    requests: Semaphore,
    /// One permit per byte.
    small: Arc<Semaphore>,
    large: Arc<Semaphore>,
    large_waiting: Semaphore,
}

/// The memory of one push, which is released on drop.
#[derive(Debug)]
pub(in crate::frontend::http) struct Reservation {
    permit: OwnedSemaphorePermit,
    is_large: bool,
}

/// Other pushes hold the memory.
#[derive(Debug)]
pub(in crate::frontend::http) struct Busy;

impl Pool {
    pub(in crate::frontend::http) fn new() -> Self {
        let [small, large] = [POOL_BYTES, 1].map(|permits| Arc::new(Semaphore::new(permits)));
        Self { requests: Semaphore::new(REQUESTS_MAX), small, large, large_waiting: Semaphore::new(LARGE_WAITING_MAX) }
    }

    /// Admits a request, which may then receive a small body.
    pub(in crate::frontend::http) fn admit(&self) -> Result<SemaphorePermit<'_>, Busy> {
        self.requests.try_acquire().map_err(|_| Busy)
    }

    pub(in crate::frontend::http) async fn reserve_small(&self) -> Result<Reservation, Busy> {
        Ok(Reservation { permit: acquire(&self.small, PARSING_BYTES).await?, is_large: false })
    }

    pub(super) async fn reserve_large(&self) -> Result<Reservation, Busy> {
        let _waiting = self.large_waiting.try_acquire().map_err(|_| Busy)?;
        Ok(Reservation { permit: acquire(&self.large, 1).await?, is_large: true })
    }
}

impl Reservation {
    /// The size of the values that may be parsed.
    pub(super) fn value_bytes_max(&self) -> u64 {
        if self.is_large { u64::MAX } else { SMALL_VALUE_BYTES_MAX }
    }

    /// Releases the memory that is not needed to send cells that occupy `bytes`.
    pub(in crate::frontend::http) fn shrink_to(&mut self, bytes: usize) {
        if !self.is_large {
            let spare = self.permit.num_permits().saturating_sub(bytes + PART_BYTES);
            drop(self.permit.split(spare));
        }
    }
}

async fn acquire(semaphore: &Arc<Semaphore>, permits: u32) -> Result<OwnedSemaphorePermit, Busy> {
    let acquired = tokio::time::timeout(WAIT_TIMEOUT, Arc::clone(semaphore).acquire_many_owned(permits)).await;
    acquired.map_err(|_| Busy)?.map_err(|_| Busy)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn large_push_delays_only_other_large_ones() {
        let pool = Pool::new();
        let mut large = pool.reserve_large().await.unwrap();
        large.shrink_to(0);
        assert!(pool.reserve_large().now_or_never().is_none());
        assert!(matches!(pool.reserve_small().now_or_never(), Some(Ok(_))));
        drop(large);
        assert!(matches!(pool.reserve_large().now_or_never(), Some(Ok(_))));
    }

    #[tokio::test]
    async fn full_pool_admits_a_push_once_others_are_parsed() {
        let (pool, mut held) = (Pool::new(), Vec::new());
        for _ in 0..8 {
            held.push(pool.reserve_small().await.unwrap());
        }
        assert!(pool.reserve_small().now_or_never().is_none());
        held.iter_mut().for_each(|reservation| reservation.shrink_to(1_000));
        assert!(matches!(pool.reserve_small().now_or_never(), Some(Ok(_))));
    }
}
