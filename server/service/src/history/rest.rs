//! Spreads the work on a finished block over the time of the next one, if the host is busy.
//!
//! Sealing and merging have the priority of long queries, and run for minutes. On a host without an idle core, they
//! would take half of a query's CPU time, or more if several replicas share that host.

use std::time::Duration;

use unum_catalog::history::{BLOCK_SAMPLES, History, samples_of};
use unum_common::background::Turn;

use super::HistoryService;

/// A job rests this many times as long as it has waited for a core or a disk.
const REST_FACTOR: u32 = 12;
const REST_MAX: Duration = Duration::from_secs(5);

/// Once this many samples follow a block, its work no longer rests.
const LATER_SAMPLES_MAX: u64 = BLOCK_SAMPLES / 2;

/// What a job on `block` calls between its steps. `history` is the index from which it started.
pub(super) fn between_steps(
    service: &HistoryService,
    history: History,
    block: u64,
) -> impl Fn(&mut Turn<'_>) + Send + use<> {
    let service = service.clone();
    move |turn| {
        turn.yield_if_due(|lost| {
            let (service, before) = (service.clone(), history.clone());
            async move {
                let now = service.index();
                let is_urgent = service.is_low_on_space() || now.purges().ne(before.purges());
                let rest = if is_urgent { Duration::ZERO } else { duration(lost, block, now.latest_id()) };
                if !rest.is_zero() {
                    tokio::time::sleep(rest).await;
                }
            }
        });
    }
}

fn duration(lost: Duration, block: u64, latest_sample: u64) -> Duration {
    match latest_sample.checked_sub(*samples_of(block).end()) {
        Some(0..LATER_SAMPLES_MAX) => (lost * REST_FACTOR).min(REST_MAX),
        _ => Duration::ZERO,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_block_that_has_just_finished_rests() {
        let rest_ms = |lost_ms, latest| duration(Duration::from_millis(lost_ms), 1, latest).as_millis();
        assert_eq!([119, 120, 149, 150].map(|latest| rest_ms(100, latest)), [0, 1200, 1200, 0]);
        assert_eq!([0, 60_000].map(|lost_ms| rest_ms(lost_ms, 120)), [0, 5000]);
    }
}
