//! Keeps this replica's history files consistent with the sample index, and expires blocks that exceed the size limit.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::Instant;
use unum_catalog::history::{BLOCK_SAMPLES, History, block_of, samples_of};
use unum_common::ticker;
use unum_history::{SampleRef, Store, Unit, UnitInfo};
use unum_raft::AlarmKind;

use super::{Error, HistoryService, budget, rest};

const INTERVAL: Duration = Duration::from_secs(1);

/// The pause after sealing, purging or summarizing has failed.
const RETRY_AFTER: Duration = Duration::from_secs(10);

/// One file is verified this often, so that corruption is found while other members still have a copy.
const VERIFY_INTERVAL: Duration = Duration::from_secs(60);

/// How long samples may be missing before an alarm is raised.
const MISSING_GRACE: Duration = Duration::from_secs(10);

pub(super) async fn run(service: HistoryService) {
    // Held while samples are purged or sealed, because a seal could copy rows that a purge deletes.
    let rewriting = Mutex::new(());
    tokio::join!(maintain(&service, &rewriting), seal_blocks(&service, &rewriting));
}

async fn maintain(service: &HistoryService, rewriting: &Mutex<()>) {
    let (mut purge_at, mut purged) = (Instant::now(), None::<History>);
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
            // Only a new purge waits for a seal, which then hurries.
            let guard = match purged.as_ref().is_some_and(|purged| purged.purges().eq(history.purges())) {
                true => rewriting.try_lock().ok(),
                false => Some(rewriting.lock().await),
            };
            let (index, may_purge) = (history.clone(), guard.is_some());
            let delete = move |store: &Store| {
                if may_purge {
                    index.purges().try_for_each(|(table, last)| store.purge(table, last))?;
                }
                unum_sql::increases::summarize(store, &index)
            };
            match service.blocking(delete).await {
                Ok(()) => purged = Some(history.clone()),
                Err(error) => {
                    tracing::warn!(%error, "cannot purge, expire or summarize history");
                    (purge_at, purged) = (Instant::now() + RETRY_AFTER, None);
                }
            }
        }
        if Instant::now() >= verify_at {
            verified = verify_next(service, verified).await;
            verify_at = Instant::now() + VERIFY_INTERVAL;
        }
        budget::enforce(service, &history).await;
    }
}

async fn seal_blocks(service: &HistoryService, rewriting: &Mutex<()>) {
    loop {
        ticker::next(INTERVAL).await;
        let history = service.index();
        if service.disk.exhausted().is_none()
            && let Some(samples) = next_to_seal(&service.store, &history)
            && let Err(error) = seal(service, history, samples, rewriting).await
        {
            tracing::warn!(%error, "cannot seal a history block");
            tokio::time::sleep(RETRY_AFTER).await;
        }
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
async fn seal(
    service: &HistoryService,
    history: History,
    samples: Vec<SampleRef>,
    rewriting: &Mutex<()>,
) -> Result<(), Error> {
    let _guard = rewriting.lock().await;
    let (store, pause) = (service.store.clone(), rest::between_steps(service, history, block_of(samples[0].id)));
    let background = service.group.background();
    Ok(background.run(move |turn| store.seal_with_pauses(&samples, &mut || pause(turn))).await??)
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
