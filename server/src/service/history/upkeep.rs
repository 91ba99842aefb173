//! Keeps this replica's files in line with the index, and the index within the byte budget.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use unum_catalog::history::{History, block_of, samples_of};
use unum_common::ticker;
use unum_history::{SampleRef, Store, Unit, UnitInfo};
use unum_proto::stored::history_step::Kind as Step;
use unum_raft::AlarmKind;

use super::HistoryService;

const INTERVAL: Duration = Duration::from_secs(1);

/// The pause after sealing or purging has failed.
const RETRY_AFTER: Duration = Duration::from_secs(10);

/// One file is verified this often, so that corruption is found while other members still have a copy.
const VERIFY_INTERVAL: Duration = Duration::from_secs(60);

/// How long samples may be missing before an alarm is raised.
const MISSING_GRACE: Duration = Duration::from_secs(10);

pub(super) async fn run(service: HistoryService) {
    let (mut purge_at, mut seal_at) = (Instant::now(), Instant::now());
    let (mut verify_at, mut verified) = (Instant::now() + VERIFY_INTERVAL, None);
    let mut complete_at = Instant::now();
    loop {
        ticker::next(INTERVAL).await;
        let history = service.group.state_reader().newest().history().clone();
        if history.latest().is_none() {
            continue;
        }
        let missing = service.missing(&history).len() as u64;
        if missing == 0 {
            complete_at = Instant::now();
        }
        service.group.raise(AlarmKind::HistoryIncomplete, (complete_at.elapsed() > MISSING_GRACE).then_some(missing));

        if Instant::now() >= purge_at {
            let history = history.clone();
            if let Err(error) = service.blocking(move |store| delete_obsolete(store, &history)).await {
                tracing::warn!(%error, "cannot delete purged history");
                purge_at = Instant::now() + RETRY_AFTER;
            }
        }
        if Instant::now() >= seal_at
            && service.disk.exhausted().is_none()
            && let Some(samples) = next_to_seal(&service.store, &history)
            && let Err(error) = service.blocking(move |store| store.seal(&samples)).await
        {
            tracing::warn!(%error, "cannot seal a history block");
            seal_at = Instant::now() + RETRY_AFTER;
        }
        if Instant::now() >= verify_at {
            verified = verify_next(&service, verified).await;
            verify_at = Instant::now() + VERIFY_INTERVAL;
        }
        if service.group.leads_with_majority()
            && let Some(block) = last_block_over_budget(&history, &service.block_bytes())
            && service.propose(Step::ExpireThrough(block)).await
        {
            tracing::info!(block, "expired history early to stay within its size limit");
        }
    }
}

impl HistoryService {
    /// The size of each block on this replica's disk.
    pub(crate) fn block_bytes(&self) -> BTreeMap<u64, u64> {
        let mut bytes = BTreeMap::new();
        for info in self.store.list() {
            *bytes.entry(info.unit.block()).or_default() += info.disk_bytes;
        }
        bytes
    }
}

/// Whether every sample of a file is retained in the index, with the same revision and state hash.
pub(super) fn matches_index(info: &UnitInfo, history: &History) -> bool {
    info.samples.iter().all(|own| history.sample(own.id).is_some_and(|sample| SampleRef::from(sample) == *own))
}

fn delete_obsolete(store: &Store, history: &History) -> Result<(), unum_history::Error> {
    let unneeded: Vec<Unit> =
        store.list().iter().filter(|info| !is_needed(store, history, info)).map(|info| info.unit).collect();
    if !unneeded.is_empty() {
        store.retain(|info| !unneeded.contains(&info.unit));
    }
    history.purges().try_for_each(|(table, through)| store.purge(table, through))
}

fn is_needed(store: &Store, history: &History, info: &UnitInfo) -> bool {
    let ids = match info.unit {
        Unit::Sample(id) => id..=id,
        Unit::Block(block) => samples_of(block),
    };
    // The files are ahead of the index while a restart replays the log.
    if *ids.end() > history.latest_id() {
        return true;
    }
    let is_superseded = matches!(info.unit, Unit::Sample(id) if store.is_sealed(block_of(id)));
    let is_readable = history.samples_in(ids).any(|sample| !sample.is_lost);
    is_readable && !is_superseded && matches_index(info, history)
}

/// The samples of the oldest finished block that is not sealed, if this replica has all of them.
fn next_to_seal(store: &Store, history: &History) -> Option<Vec<SampleRef>> {
    let is_finished = |block: &u64| *samples_of(*block).end() <= history.latest_id();
    history.blocks().into_iter().filter(|block| is_finished(block) && !store.is_sealed(*block)).find_map(|block| {
        let samples = history.samples_in(samples_of(block)).filter(|sample| !sample.is_lost);
        let samples: Vec<SampleRef> = samples.map(SampleRef::from).collect();
        (!samples.is_empty() && samples.iter().all(|sample| store.has(*sample))).then_some(samples)
    })
}

/// Verifies the file that follows `previous`, and returns it. `None` starts the next pass.
async fn verify_next(service: &HistoryService, previous: Option<Unit>) -> Option<Unit> {
    let intact = service.store.list().into_iter().filter(|info| !info.is_corrupt);
    let unit = intact.map(|info| info.unit).filter(|unit| Some(*unit) > previous).min()?;
    if let Err(error) = service.blocking(move |store| store.verify(unit)).await {
        tracing::warn!(%error, "a history file failed verification");
    }
    Some(unit)
}

/// The last block that must expire for the others to fit the budget.
fn last_block_over_budget(history: &History, block_bytes: &BTreeMap<u64, u64>) -> Option<u64> {
    let bytes_of = |block: &u64| block_bytes.get(block).copied().unwrap_or(0);
    let mut excess = history.blocks().iter().map(bytes_of).sum::<u64>().saturating_sub(history.policy().bytes_max);
    let mut last = None;
    for block in history.expirable_blocks() {
        if excess == 0 {
            break;
        }
        excess = excess.saturating_sub(bytes_of(&block));
        last = Some(block);
    }
    last
}
