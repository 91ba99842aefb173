//! Log retention for followers that are catching up.
//!
//! The receiver of a snapshot needs the entries after it, and a follower needs those that are being streamed to it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// How long a pin outlives its transfer, so that the receiver can resume or fetch the following entries.
const PIN_GRACE: Duration = Duration::from_secs(30);

/// The minimum duration of a transfer whose pin gets a grace period. A shorter transfer is unpinned as soon as it ends,
/// because it was either rejected or is covered by normal log retention.
const SHORT: Duration = Duration::from_secs(2);

/// The transfers of one replica. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct LogPins(Arc<Mutex<Transfers>>);

#[derive(Debug, Default)]
struct Transfers {
    next: u64,
    /// No stream may keep the entries up to this index from being purged.
    released: Option<u64>,
    all: BTreeMap<u64, TransferPin>,
}

#[derive(Debug)]
struct TransferPin {
    /// The last index included in the snapshot.
    last: u64,
    began: Instant,
    ended: Option<Instant>,
    given_up: CancellationToken,
}

impl LogPins {
    /// Pins the log after index `last`. Call it only once the receiver is known to be reachable.
    pub fn begin(&self, last: u64) -> Transfer {
        let given_up = CancellationToken::new();
        let mut transfers = self.lock();
        transfers.next += 1;
        let number = transfers.next;
        transfers
            .all
            .insert(number, TransferPin { last, began: Instant::now(), ended: None, given_up: given_up.clone() });
        Transfer { sending: self.clone(), number, given_up }
    }

    /// The lowest pinned index. Later entries must not be purged.
    pub fn oldest(&self) -> Option<u64> {
        self.oldest_at(Instant::now())
    }

    fn oldest_at(&self, now: Instant) -> Option<u64> {
        let mut transfers = self.lock();
        transfers.all.retain(|_, of| of.ended.is_none_or(|ended| now.duration_since(ended) < PIN_GRACE));
        transfers.all.values().map(|of| of.last).min()
    }

    fn end(&self, number: u64, now: Instant) {
        let mut transfers = self.lock();
        match transfers.all.get_mut(&number) {
            Some(of) if now.duration_since(of.began) >= SHORT => of.ended = Some(now),
            _ => drop(transfers.all.remove(&number)),
        }
    }

    /// Stops streaming the entries up to `index`, so that they can be purged.
    pub fn release_through(&self, index: Option<u64>) {
        self.lock().released = index;
    }

    /// Whether the entry at `index` is about to be purged, so that a follower that lacks it needs a snapshot.
    pub fn is_released(&self, index: u64) -> bool {
        Some(index) <= self.lock().released
    }

    /// Aborts all transfers and releases their pins.
    pub fn give_up(&self) {
        for of in std::mem::take(&mut self.lock().all).into_values() {
            of.given_up.cancel();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Transfers> {
        self.0.lock()
    }
}

/// A guard that pins the log for one transfer.
#[derive(Debug)]
pub struct Transfer {
    sending: LogPins,
    number: u64,
    given_up: CancellationToken,
}

impl Transfer {
    /// Waits until the transfer is aborted.
    pub async fn given_up(&self) {
        self.given_up.cancelled().await;
    }
}

impl Drop for Transfer {
    fn drop(&mut self) {
        self.sending.end(self.number, Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_stays_pinned_for_a_grace_period_after_a_snapshot_transfer() {
        let sending = LogPins::default();
        let (first, second) = (sending.begin(7), sending.begin(9));
        assert_eq!(sending.oldest(), Some(7));
        let ended = Instant::now() + SHORT;
        sending.end(first.number, ended);
        assert_eq!(sending.oldest_at(ended), Some(7));
        assert_eq!(sending.oldest_at(ended + PIN_GRACE), Some(9));
        drop(sending.begin(3));
        assert_eq!(sending.oldest(), Some(9), "a rejected transfer pins nothing");
        assert!(!second.given_up.is_cancelled());
        sending.give_up();
        assert!(second.given_up.is_cancelled() && sending.oldest().is_none());
    }
}
