//! Garbage collection of finished changes, tombstones and unused leases, run by the leader.

use std::time::{Duration, Instant};

use unum_catalog::Proposal;
use unum_catalog::past::Retention;
use unum_common::tunable::Tunable;
use unum_common::{clock, ticker};
use unum_proto::stored::change::Kind;
use unum_raft::Group;

use crate::service::ingest::quota::Limits;
use crate::service::proposal::try_commit;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// After a search that finds nothing, the task rests this many times as long as the search took.
const REST_FACTOR: u32 = 50;

/// Each kind of record may take this fraction of the catalog's quota, up to `BYTES_MAX`. A target takes about eight times
/// its size in memory.
const QUOTA_DIVISOR: u64 = 4;
const BYTES_MAX: u64 = 8 << 20;

pub(crate) async fn run(group: Group, limits: Tunable<Limits>, reap_after: Tunable<Duration>) {
    loop {
        ticker::next(POLL_INTERVAL).await;
        if !group.leads_with_majority() {
            continue;
        }
        let retention = Retention {
            bytes_max: BYTES_MAX.min(group.cluster_capacity(limits.get().catalog_bytes) / QUOTA_DIVISOR),
            tombstone_age_max_us: i64::try_from(reap_after.get().as_micros())
                .ok()
                .filter(|us| *us > 0)
                .unwrap_or(i64::MAX),
        };
        let started = Instant::now();
        let state = group.state_reader().newest();
        match tokio::task::spawn_blocking(move || state.expired_records(retention, clock::now_us())).await {
            Ok(Some(prune)) => {
                let proposal = Proposal::leader_change(clock::now_us(), Kind::Prune(prune));
                try_commit("the deletion of expired records", group.propose(&proposal)).await;
            }
            Ok(None) => tokio::time::sleep(started.elapsed() * REST_FACTOR).await,
            Err(error) => tracing::error!(%error, "cannot search for expired records"),
        }
    }
}
