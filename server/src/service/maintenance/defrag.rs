//! Defragmentation: reclaims disk space by rewriting a store that is much larger than its live data.
//!
//! sled reuses free space but never returns it to the file system. The rewrite is skipped if the current write load
//! would soon use the reclaimed space again.

use std::time::Duration;

use unum_common::disk::DiskSpace;
use unum_common::ticker;
use unum_common::tunable::Tunable;
use unum_raft::Group;

/// Between two looks.
const LOOK_INTERVAL: Duration = Duration::from_secs(5);

/// … and where a store may take nothing for nothing: so tests have it written anew all the time, whatever the load is.
const EAGER_INTERVAL: Duration = Duration::from_millis(250);

/// A store takes twice what it needs at the best.
const NEEDED_TIMES: u64 = 2;

/// It is worth it if the load of so many intervals does not take it again.
const INTERVALS: u64 = 60;

/// Beside the new store, so much has to stay free.
const FREE_BYTES: u64 = 32 * 1024 * 1024;

/// How long one that was given up is not tried again.
const GIVEN_UP_PAUSE: Duration = Duration::from_secs(600);

/// Runs as long as the replica. `spare_bytes` may be taken for nothing.
pub async fn run(group: Group, disk: DiskSpace, spare_bytes: Tunable<u64>) {
    // What it took when it had just been written: less cannot be had.
    let (mut last, mut least) = (0, 0);
    loop {
        let spare = spare_bytes.get();
        ticker::next(if spare == 0 { EAGER_INTERVAL } else { LOOK_INTERVAL }).await;
        let (logged, end) = group.logged_after(last);
        last = end;
        let Some(needed) = group.needed_bytes() else { continue };
        let may_take = (NEEDED_TIMES * needed + spare).max(least + spare / 2);
        let Some(taken) = group.store_bytes().await else { return };
        let gain = taken.saturating_sub(may_take);
        let is_worth_it = gain > if spare == 0 { 0 } else { INTERVALS * logged };
        // The new one stands beside the old one for a while.
        if !is_worth_it || disk.free_bytes() < NEEDED_TIMES * needed + FREE_BYTES {
            continue;
        }
        tracing::info!(taken, needed, "compacting the store to reclaim disk space");
        match group.write_store_anew().await {
            Ok(true) => {
                metrics::counter!("unum_stores_written_anew_total").increment(1);
                least = group.store_bytes().await.unwrap_or(0);
            }
            Ok(false) => tokio::time::sleep(GIVEN_UP_PAUSE).await,
            // The replica ends over it.
            Err(_) => return,
        }
    }
}
