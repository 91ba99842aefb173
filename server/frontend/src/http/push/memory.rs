//! The memory of HTTP pushes, which each reserves before it is parsed.
//!
//! The size of a body does not predict the size of its table: rows are padded with NULLs, and some formats repeat
//! values. A reservation from the pool therefore comes with a limit on the values, which the parser enforces. A push
//! that exceeds it is large. Large pushes run one at a time, outside the pool and within the table quotas, so they
//! never delay small ones. Addresses take turns.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedMutexGuard, OwnedSemaphorePermit, Semaphore};
use unum_service::auth::login::network_of;
use unum_service::ingest::ShedPushes;
use unum_service::turns::Turns;

/// The largest body of a small push. `bodies` bounds the memory used to receive such bodies.
pub(in crate::http) const SMALL_BODY_BYTES_MAX: usize = 512 * 1024;

/// The maximum size of a small push's values. Any small body of one-digit numbers fits.
const SMALL_VALUE_BYTES_MAX: u64 = 2 * 1024 * 1024;

/// The memory for parsing a small push. The worst case is booleans, which count as one byte and occupy 16.
const PARSING_BYTES: u32 = 32 * 1024 * 1024;

/// The memory for decoding one byte of a publisher's JSON, whose rows are never padded.
const BYTES_PER_JSON_BYTE: usize = 64;

/// The memory for the part that is being sent, with its copies in the write path.
const PART_BYTES: usize = 4 * 1024 * 1024;

const POOL_BYTES: usize = 8 * PARSING_BYTES as usize;

/// The maximum number of waiting large pushes of one address. It leaves some of its requests to small ones.
const LARGE_WAITING_MAX: usize = 64;

const WAIT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(in crate::http) struct Pool {
    /// One permit per byte.
    small: Arc<Semaphore>,
    large: Arc<Semaphore>,
    /// Lets one large push of each address hold `large` or wait for it.
    turns: Turns<String>,
    shed: ShedPushes,
}

/// The memory of one push, which is released on drop.
#[derive(Debug)]
pub(in crate::http) struct Reservation {
    permit: OwnedSemaphorePermit,
    /// The address's turn, if the push is large.
    turn: Option<OwnedMutexGuard<()>>,
}

/// Other pushes hold the memory.
#[derive(Debug)]
pub(in crate::http) struct Busy;

impl Pool {
    pub(in crate::http) fn new(shed: ShedPushes) -> Self {
        let [small, large] = [POOL_BYTES, 1].map(|permits| Arc::new(Semaphore::new(permits)));
        Self { small, large, turns: Turns::default(), shed }
    }

    pub(super) async fn reserve_small(&self) -> Result<Reservation, Busy> {
        self.reserve(PARSING_BYTES).await
    }

    pub(in crate::http) async fn reserve_for_json(&self, body_bytes: usize) -> Result<Reservation, Busy> {
        self.reserve(u32::try_from(body_bytes * BYTES_PER_JSON_BYTE).unwrap_or(u32::MAX).min(PARSING_BYTES)).await
    }

    async fn reserve(&self, bytes: u32) -> Result<Reservation, Busy> {
        let permit = self.in_time(async { Arc::clone(&self.small).acquire_many_owned(bytes).await.ok() }).await?;
        Ok(Reservation { permit, turn: None })
    }

    pub(super) async fn reserve_large(&self, address: &str) -> Result<Reservation, Busy> {
        let queue = self.turns.queue(network_of(address));
        self.in_time(async {
            let turn = (Arc::strong_count(&queue) <= 1 + LARGE_WAITING_MAX).then_some(queue)?.lock_owned().await;
            Some(Reservation { permit: Arc::clone(&self.large).acquire_owned().await.ok()?, turn: Some(turn) })
        })
        .await
    }

    /// Whether another address waits for the large push in progress.
    pub(super) fn is_large_wanted(&self) -> bool {
        // The pool has one reference, and so has each push that holds the permit or waits for it.
        Arc::strong_count(&self.large) > 2
    }

    async fn in_time<T>(&self, acquire: impl Future<Output = Option<T>>) -> Result<T, Busy> {
        tokio::time::timeout(WAIT_TIMEOUT, acquire).await.ok().flatten().ok_or_else(|| {
            self.shed.count();
            Busy
        })
    }
}

impl Reservation {
    /// The size of the values that may be parsed.
    pub(super) fn value_bytes_max(&self) -> u64 {
        if self.turn.is_some() { u64::MAX } else { SMALL_VALUE_BYTES_MAX }
    }

    /// Releases the memory that is not needed to send cells that occupy `bytes`.
    pub(in crate::http) fn shrink_to(&mut self, bytes: usize) {
        if self.turn.is_none() {
            let spare = self.permit.num_permits().saturating_sub(bytes + PART_BYTES);
            drop(self.permit.split(spare));
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn large_push_delays_only_other_large_ones() {
        let pool = Pool::new(ShedPushes::default());
        let mut large = pool.reserve_large("a").await.unwrap();
        large.shrink_to(0);
        assert!(pool.reserve_large("a").now_or_never().is_none());
        assert!(matches!(pool.reserve_small().now_or_never(), Some(Ok(_))));
        drop(large);
        assert!(matches!(pool.reserve_large("a").now_or_never(), Some(Ok(_))));
    }

    #[tokio::test]
    async fn addresses_take_turns_with_large_pushes() {
        let pool = Pool::new(ShedPushes::default());
        let first = pool.reserve_large("a").await.unwrap();
        let (mut same, mut other) = (pool.reserve_large("a").boxed(), pool.reserve_large("b").boxed());
        assert!((&mut same).now_or_never().is_none() && !pool.is_large_wanted());
        assert!((&mut other).now_or_never().is_none() && pool.is_large_wanted());
        drop(first);
        assert!(same.now_or_never().is_none());
        assert!(matches!(other.now_or_never(), Some(Ok(_))));
    }

    #[tokio::test]
    async fn full_pool_admits_a_push_once_others_are_parsed() {
        let (pool, mut held) = (Pool::new(ShedPushes::default()), Vec::new());
        for _ in 0..8 {
            held.push(pool.reserve_small().await.unwrap());
        }
        assert!(pool.reserve_small().now_or_never().is_none());
        held.iter_mut().for_each(|reservation| reservation.shrink_to(1_000));
        assert!(matches!(pool.reserve_small().now_or_never(), Some(Ok(_))));
    }
}
