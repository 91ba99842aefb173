//! Keeps this replica's history files consistent with the sample index, and expires blocks that exceed the size limit.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use unum_catalog::history::{BLOCK_SAMPLES, History, samples_of};
use unum_common::ticker;
use unum_history::{SampleRef, Store, Unit, UnitInfo};
use unum_raft::AlarmKind;

use super::{Error, HistoryService, budget};

const INTERVAL: Duration = Duration::from_secs(1);

/// The pause after sealing, purging or summarizing has failed.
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
        let history = service.index();
        if history.latest().is_none() {
            continue;
        }
        let missing = service.missing(&history).len() as u64 + service.totals.borrow().missing;
        if missing == 0 {
            complete_at = Instant::now();
        }
        service.group.raise(AlarmKind::HistoryIncomplete, (complete_at.elapsed() > MISSING_GRACE).then_some(missing));

        if Instant::now() >= purge_at {
            let history = history.clone();
            let delete = move |store: &Store| {
                history.purges().try_for_each(|(table, last)| store.purge(table, last))?;
                unum_sql::increases::summarize(store, &history)
            };
            if let Err(error) = service.blocking(delete).await {
                tracing::warn!(%error, "cannot purge, expire or summarize history");
                purge_at = Instant::now() + RETRY_AFTER;
            }
        }
        if Instant::now() >= seal_at
            && service.disk.exhausted().is_none()
            && let Some(samples) = next_to_seal(&service.store, &history)
            && let Err(error) = seal(&service, samples).await
        {
            tracing::warn!(%error, "cannot seal a history block");
            seal_at = Instant::now() + RETRY_AFTER;
        }
        if Instant::now() >= verify_at {
            verified = verify_next(&service, verified).await;
            verify_at = Instant::now() + VERIFY_INTERVAL;
        }
        budget::enforce(&service, &history).await;
    }
}

impl HistoryService {
    /// The size of each block on this replica's disk, with its derived files.
    pub(crate) fn block_bytes(&self) -> BTreeMap<u64, u64> {
        let mut bytes = BTreeMap::new();
        for info in self.store.list() {
            *bytes.entry(info.unit.block()).or_default() += info.disk_bytes;
        }
        for file in self.store.derived() {
            bytes.entry(file.header().block()).and_modify(|bytes| *bytes += file.disk_bytes());
        }
        bytes
    }
}

/// Whether every sample of a file is retained in the index, with the same revision and state hash.
pub(super) fn matches_index(info: &UnitInfo, history: &History) -> bool {
    info.samples.iter().all(|own| is_indexed(history, *own))
}

fn is_indexed(history: &History, own: SampleRef) -> bool {
    history.sample(own.id).is_some_and(|sample| SampleRef::from(sample) == own)
}

/// Whether a file's sample is in the sample index or may still be added. Files can be newer than the index while a
/// restart replays the Raft log.
pub(super) fn is_valid(history: &History, own: SampleRef) -> bool {
    own.id > history.latest_id() || is_indexed(history, own)
}

/// Returns the samples of the next block to seal. A block with a lost sample stays unsealed: if that sample's delta
/// file is recovered, reading it requires the preceding files.
fn next_to_seal(store: &Store, history: &History) -> Option<Vec<SampleRef>> {
    let finished = history.blocks().into_iter().filter(|block| !store.is_complete(*block)).find_map(|block| {
        let samples = history.samples_in(samples_of(block)).map(SampleRef::from);
        let samples: Vec<SampleRef> = samples.take_while(|sample| store.has(*sample)).collect();
        (samples.len() as u64 == BLOCK_SAMPLES).then_some(samples)
    });
    finished.or_else(|| store.list().into_iter().find_map(|info| shared_samples(info, history)))
}

/// For a block that partly contradicts the sample index, returns the samples that still match. This happens after a
/// restore, when a block from the old cluster has samples from both before and after the backup.
fn shared_samples(info: UnitInfo, history: &History) -> Option<Vec<SampleRef>> {
    // Two histories that have diverged never agree again.
    let mut samples = info.samples;
    samples.retain(|sample| sample.id <= history.latest_id());
    if info.is_corrupt || is_indexed(history, *samples.last()?) {
        return None;
    }
    samples.retain(|sample| is_indexed(history, *sample));
    (!samples.is_empty()).then_some(samples)
}

/// Sealing a large block takes minutes, so it lets other background jobs run in between.
async fn seal(service: &HistoryService, samples: Vec<SampleRef>) -> Result<(), Error> {
    let (store, background) = (service.store.clone(), service.group.background());
    Ok(background.run(move |turn| store.seal_with_pauses(&samples, &mut || turn.yield_if_due())).await??)
}

/// Verifies the file that follows `previous`, and returns it. `None` starts the next pass.
async fn verify_next(service: &HistoryService, previous: Option<Unit>) -> Option<Unit> {
    let intact = service.store.list().into_iter().filter(|info| !info.is_corrupt);
    let unit = intact.map(|info| info.unit).filter(|unit| Some(*unit) > previous).min()?;
    if let Err(error) = service.background(move |store| store.verify(unit)).await {
        tracing::warn!(%error, "a history file failed verification");
    }
    Some(unit)
}
