//! Log compaction: when to build a Raft snapshot, and how much log to retain.
//!
//! Both thresholds count bytes as well as entries, because an entry ranges from a few bytes to half a megabyte.
//! openraft's policies count only entries, so they are disabled and this loop triggers snapshots and purges.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use tokio::time::Instant;
use unum_common::ticker;
use unum_common::tunable::Tunable;

use super::store::LogUsage;
use crate::applied_state::AppliedState;
use crate::snapshot::log_pin::LogPins;
use crate::snapshot::store::SavedSnapshot;
use crate::state_machine::Raft;

/// Between two looks. At 128 KiB an entry and a thousand entries a second this is a small part of the bounds.
const LOOK_INTERVAL: Duration = Duration::from_millis(250);

/// A catalog of size is not written whole for every few megabytes of log: the log may be this many raft snapshots long. A start applies
/// that much again.
const SNAPSHOTS_OF_LOG: u64 = 2;

/// A catalog that has so many bytes less than half of what its raft snapshot has is written again: what was removed gives back its disk.
const SHRUNK_BYTES: u64 = 1024 * 1024;

/// The log grows so far while a raft snapshot is sent over a narrow link; then that one has to begin anew.
const SENDING_LOG_BYTES_MAX: u64 = 1024 * 1024 * 1024;

/// Entries stay in memory for this long at least, and twice as long at the most.
const WARM_FOR: Duration = Duration::from_secs(60);

/// Entries that are purged at a time. Removing one takes the store up to a millisecond, and every push waits for the store.
const PURGE_ENTRIES_MAX: u64 = 16;

/// Between two such steps: more than any load adds.
const PURGE_PAUSE: Duration = Duration::from_millis(10);

/// The bounds.
#[derive(Debug, Clone, Copy)]
pub struct Bounds {
    /// A raft snapshot is built after so many entries …
    pub snapshot_entries: u64,
    /// … or so many bytes of entries.
    pub snapshot_bytes: u64,
    /// Entries that stay in the log behind it, for followers that are a little late …
    pub kept_entries: u64,
    /// … and their bytes.
    pub kept_bytes: u64,
}

/// openraft silently ignores a snapshot trigger during another build, so it is repeated after this time.
const TRIGGER_RETRY: Duration = Duration::from_secs(30);

/// Runs until Raft has stopped.
pub(crate) async fn run(
    raft: Raft,
    (log, newest): (LogUsage, Arc<AppliedState>),
    (saved, sending): (SavedSnapshot, LogPins),
    bounds: Tunable<Bounds>,
) {
    let mut purges_on = false;
    // The applied index at the last trigger, and its time.
    let mut asked: Option<(u64, Instant)> = None;
    let mut cooled = Instant::now();
    loop {
        match std::mem::take(&mut purges_on) {
            true => tokio::time::sleep(PURGE_PAUSE).await,
            false => ticker::next(LOOK_INTERVAL).await,
        }
        if cooled.elapsed() >= WARM_FOR {
            log.cool();
            cooled = Instant::now();
        }
        let bounds = bounds.get();
        let (applied, snapshot, purged) = {
            let metrics = raft.metrics();
            let metrics = metrics.borrow_watched();
            let index = |log_id: Option<crate::types::LogId>| log_id.map(|log_id| log_id.index);
            (index(metrics.last_applied), index(metrics.snapshot), index(metrics.purged))
        };
        let Some(applied) = applied else { continue };
        let bytes = log.bytes_after(snapshot.unwrap_or(0));
        let entries = applied.saturating_sub(snapshot.unwrap_or(0));
        let (encoded, had) =
            saved.newest().map_or((0, 0), |newest| (newest.content.bytes(), newest.content.state_bytes()));
        let has_shrunk = had > 2 * newest.state().bytes() + SHRUNK_BYTES;
        let bytes_due = bounds.snapshot_bytes.max(SNAPSHOTS_OF_LOG * encoded);
        let due = entries >= bounds.snapshot_entries || bytes >= bytes_due || has_shrunk;
        // One that is sent would be for nothing if the log after it went, or a newer one took its place.
        if sending.oldest().is_some_and(|last| log.bytes_after(last) > SENDING_LOG_BYTES_MAX) {
            sending.give_up();
        }
        let sent = sending.oldest();
        // While one is built another is not begun.
        let is_building = asked.is_some_and(|(index, at)| Some(index) > snapshot && at.elapsed() < TRIGGER_RETRY);
        if due && !is_building && sent.is_none() {
            asked = Some((applied, Instant::now()));
            metrics::counter!("unum_raft_snapshots_asked_total").increment(1);
            if raft.trigger().snapshot().await.is_err() {
                return;
            }
        }
        let purgeable = log.purgeable(bounds.kept_bytes, bounds.kept_entries);
        if let Some(upto) =
            purgeable.min(snapshot).min(sent.or(snapshot)).filter(|upto| purged.is_none_or(|purged| *upto > purged))
        {
            let step = upto.min(purged.map_or(0, |purged| purged + 1) + PURGE_ENTRIES_MAX - 1);
            purges_on = step < upto;
            if raft.trigger().purge_log(step).await.is_err() {
                return;
            }
        }
    }
}
