//! Defragmentation: reclaims disk space by rewriting a store that is much larger than its live data.
//!
//! sled reuses free space but never returns it to the file system. The rewrite is skipped if the current write load
//! would soon use the reclaimed space again, unless disk space is short.

use std::time::Duration;

use unum_common::disk::DiskSpace;
use unum_common::ticker;
use unum_common::tunable::Tunable;
use unum_raft::Group;

const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The poll interval when no wasted space is allowed. Tests use it to compact continuously under any load.
const EAGER_INTERVAL: Duration = Duration::from_millis(250);

/// The ratio of a store's size to its live data, even right after compaction.
const SPACE_AMPLIFICATION: u64 = 2;

/// Compact only if the current load would not refill the reclaimed space within this many intervals.
const INTERVALS: u64 = 60;

/// Disk space that must remain free in addition to the new store, unless that is over a quarter of the free space.
const FREE_BYTES: u64 = 32 * 1024 * 1024;

/// Delay before retrying an abandoned compaction.
const RETRY_PAUSE: Duration = Duration::from_secs(600);

/// The sizes after the last compaction. Compacting the same amount of live data again would not yield a smaller store.
#[derive(Debug, Default, Clone, Copy)]
struct Rewrite {
    live_bytes: u64,
    store_bytes: u64,
}

/// The store size above which a rewrite reclaims space.
fn size_limit(live_bytes: u64, spare_bytes: u64, last: Rewrite) -> u64 {
    let limit = SPACE_AMPLIFICATION * live_bytes + spare_bytes;
    // Ignore the last compaction's size if the live data has since halved. The log is purged in steps, so a compaction
    // can copy data that is deleted right afterwards.
    let has_shrunk = live_bytes < last.live_bytes / 2;
    if has_shrunk { limit } else { limit.max(last.store_bytes + spare_bytes / 2) }
}

/// Compacts the store as needed until the replica stops. Up to `spare_bytes` of wasted space is tolerated.
pub async fn run(group: Group, disk: DiskSpace, spare_bytes: Tunable<u64>) {
    let (mut last, mut last_rewrite) = (0, Rewrite::default());
    loop {
        let spare = spare_bytes.get();
        ticker::next(if spare == 0 { EAGER_INTERVAL } else { POLL_INTERVAL }).await;
        let is_short = disk.exhausted().is_some();
        group.set_short_of_disk(is_short);

        let (logged, end) = group.logged_after(last);
        last = end;
        let Some(needed) = group.needed_bytes() else { continue };
        let Some(taken) = group.store_bytes().await else { return };
        let gain = taken.saturating_sub(size_limit(needed, spare, last_rewrite));
        let is_worth_it = gain > if spare == 0 || is_short { 0 } else { INTERVALS * logged };
        // The old and new stores coexist during compaction.
        let free = disk.free_bytes();
        if !is_worth_it || free < SPACE_AMPLIFICATION * needed + FREE_BYTES.min(free / 4) {
            continue;
        }
        tracing::info!(taken, needed, "compacting the store to reclaim disk space");
        match group.defragment_store().await {
            Ok(true) => {
                metrics::counter!("unum_stores_written_anew_total").increment(1);
                last_rewrite = Rewrite {
                    live_bytes: needed.max(group.needed_bytes().unwrap_or(0)),
                    store_bytes: group.store_bytes().await.unwrap_or(0),
                };
            }
            Ok(false) => tokio::time::sleep(RETRY_PAUSE).await,
            // This error stops the replica.
            Err(_) => return,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_is_rewritten_again_only_after_its_live_data_shrinks() {
        let last = Rewrite { live_bytes: 1_900_000, store_bytes: 4_200_000 };
        assert_eq!(size_limit(1_900_000, 0, last), 4_200_000);
        assert_eq!(size_limit(1_000_000, 0, last), 4_200_000);
        assert_eq!(size_limit(200_000, 0, last), 400_000);
        assert_eq!(size_limit(3_000_000, 0, last), 6_000_000);
    }
}
