//! The revisions that snapshot transactions have pinned, by connection.
//!
//! A pinned state shares its rows with the current one until pushes replace them, and then keeps the old rows in
//! memory. Each pinned revision is therefore charged its full size.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use unum_catalog::State;
use unum_proto::model::QueryId;

/// The lifetime of a snapshot.
const AGE_MAX: Duration = Duration::from_secs(600);

/// The total size of the pinned revisions on one replica. A single revision may be larger.
const BYTES_MAX: u64 = 512 << 20;

/// Why a snapshot is unavailable.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SnapshotError {
    /// There is no room for another revision.
    #[error(
        "snapshot transactions on this replica would exceed {} MiB; retry after another one ends, or use another \
         replica",
        BYTES_MAX >> 20
    )]
    Full,
    /// The snapshot has reached its age limit.
    #[error(
        "the transaction's snapshot expired after {} s; run COMMIT or start a new transaction",
        AGE_MAX.as_secs()
    )]
    Expired,
}

#[derive(Debug)]
struct Pinned {
    state: Arc<State>,
    bytes: u64,
    since: Instant,
}

/// The snapshots of one replica. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Snapshots(Arc<Mutex<BTreeMap<QueryId, Pinned>>>);

impl Snapshots {
    /// Pins a state for a connection, in place of its previous one. A failure keeps the previous one.
    pub(super) fn pin(&self, connection: QueryId, state: Arc<State>, bytes: u64) -> Result<(), SnapshotError> {
        let mut pinned = self.0.lock();
        let others = pinned.iter().filter(|(id, _)| **id != connection);
        let mut revisions: BTreeMap<u64, u64> = others.map(|(_, other)| (other.state.revision, other.bytes)).collect();
        revisions.insert(state.revision, bytes);
        if revisions.len() > 1 && revisions.values().sum::<u64>() > BYTES_MAX {
            return Err(SnapshotError::Full);
        }
        let _previous = pinned.insert(connection, Pinned { state, bytes, since: Instant::now() });
        // Release the lock before `_previous` is dropped, because freeing a state can be slow.
        drop(pinned);
        Ok(())
    }

    /// The state that a connection has pinned.
    pub(crate) fn get(&self, connection: QueryId) -> Result<Arc<State>, SnapshotError> {
        self.0.lock().get(&connection).map(|pinned| Arc::clone(&pinned.state)).ok_or(SnapshotError::Expired)
    }

    /// Releases a connection's snapshot, if it has one.
    pub(super) fn release(&self, connection: QueryId) {
        let _released = self.0.lock().remove(&connection);
    }

    /// Releases the snapshots that are too old at `now`.
    pub(crate) fn expire(&self, now: Instant) {
        let is_expired = |_: &QueryId, pinned: &mut Pinned| now.saturating_duration_since(pinned.since) >= AGE_MAX;
        let _expired: Vec<_> = self.0.lock().extract_if(.., is_expired).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(revision: u64) -> Arc<State> {
        let mut state = State::default();
        state.skip(revision);
        Arc::new(state)
    }

    #[test]
    fn snapshots_are_limited_by_size_and_age() {
        let (snapshots, first) = (Snapshots::default(), at(1));
        let freed = Arc::downgrade(&first);
        snapshots.pin(1.into(), at(9), BYTES_MAX + 1).expect("one revision always fits");
        snapshots.pin(1.into(), first, BYTES_MAX / 2).unwrap();
        snapshots.pin(2.into(), at(2), BYTES_MAX / 2).unwrap();
        snapshots.pin(3.into(), at(2), BYTES_MAX / 2).expect("a revision is charged once");
        assert_eq!(snapshots.pin(4.into(), at(3), 1), Err(SnapshotError::Full));
        snapshots.release(2.into());
        snapshots.release(3.into());
        snapshots.pin(4.into(), at(3), 1).unwrap();

        snapshots.expire(Instant::now());
        assert_eq!(snapshots.get(1.into()).unwrap().revision, 1);
        snapshots.expire(Instant::now() + AGE_MAX);
        assert_eq!(snapshots.get(1.into()).unwrap_err(), SnapshotError::Expired);
        assert!(freed.upgrade().is_none());
    }
}
