//! Garbage collection of finished changes, tombstones and unused leases, run by the leader.

use std::time::{Duration, Instant};

use unum_catalog::past::Retention;
use unum_catalog::{Proposal, State};
use unum_common::tunable::Tunable;
use unum_common::{clock, ticker};
use unum_proto::stored::change::Kind;
use unum_raft::Group;

use crate::ingest::quota::Limits;
use crate::proposal::try_commit;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// After a search that finds nothing, the task rests this many times as long as the search took.
const REST_FACTOR: u32 = 50;

/// The rest ends when a kind of record has grown by this fraction of its limit.
const GROWTH_DIVISOR: u64 = 8;

/// Each kind of record may take this fraction of the catalog's quota, up to `BYTES_MAX`. A target takes about eight times
/// its size in memory.
const QUOTA_DIVISOR: u64 = 4;
const BYTES_MAX: u64 = 8 << 20;

/// The sizes of the changes, of the tombstones, and of the other records, which include the leases.
type Sizes = [u64; 3];

fn sizes_of(state: &State) -> Sizes {
    [state.change_bytes(), state.tombstone_bytes(), state.charged_bytes()]
}

/// The pause after a search that found nothing.
#[derive(Debug)]
struct Rest {
    until: Instant,
    sizes: Sizes,
}

impl Rest {
    fn lasts(&self, now: Instant, sizes: Sizes, bytes_max: u64) -> bool {
        let mut growths = sizes.into_iter().zip(self.sizes).map(|(now, before)| now.saturating_sub(before));
        now < self.until && growths.all(|growth| growth <= bytes_max / GROWTH_DIVISOR)
    }
}

pub async fn run(group: Group, limits: Tunable<Limits>, reap_after: Tunable<Duration>) {
    let mut rest: Option<Rest> = None;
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
        let (started, state) = (Instant::now(), group.state_reader().newest());
        let sizes = sizes_of(&state);
        rest = rest.filter(|rest| rest.lasts(started, sizes, retention.bytes_max));
        if rest.is_some() {
            continue;
        }
        match tokio::task::spawn_blocking(move || state.expired_records(retention, clock::now_us())).await {
            Ok(Some(prune)) => {
                let proposal = Proposal::leader_change(clock::now_us(), Kind::Prune(prune));
                try_commit("the deletion of expired records", group.propose(&proposal)).await;
            }
            Ok(None) => rest = Some(Rest { until: Instant::now() + started.elapsed() * REST_FACTOR, sizes }),
            Err(error) => tracing::error!(%error, "cannot search for expired records"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rest_ends_in_time_or_when_any_kind_of_record_grows() {
        let now = Instant::now();
        let rest = Rest { until: now + Duration::from_secs(600), sizes: [1_000; 3] };
        assert!(rest.lasts(now, [1_100, 0, 1_000], 800));
        assert!(!rest.lasts(rest.until, rest.sizes, 800));
        for grown in [[1_101, 0, 0], [0, 1_101, 0], [0, 0, 1_101]] {
            assert!(!rest.lasts(now, grown, 800), "{grown:?}");
        }
    }
}
