//! Keeps the stored counter increases up to date. Without them, queries are slower but return the same rows.

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use unum_catalog::State;
use unum_catalog::history::{History, block_of};
use unum_common::background::Turn;
use unum_common::ticker;
use unum_history::Store;
use unum_history::derived::Header;
use unum_proto::model::TableName;
use unum_sql::increases::{Merge, SampleWriter, discard_invalid, missing_files};

use super::space::{Space, is_recent};
use super::{Error, HistoryService, rest};

const INTERVAL: Duration = Duration::from_secs(1);

/// How often to look for missing files while the history does not change.
const RECHECK_INTERVAL: Duration = Duration::from_secs(60);

/// The pause after the first failure to build a file. It doubles with each further one.
const RETRY_AFTER: Duration = Duration::from_secs(30);

/// For each file that could not be built: the time of the last attempt, and the pause after it.
type Failures = HashMap<(TableName, RangeInclusive<u64>), (Instant, Duration)>;

/// Stores the increases of a sample that has just been written.
pub(super) async fn write_sample(
    service: &HistoryService,
    mut writer: SampleWriter,
    state: Arc<State>,
) -> SampleWriter {
    let store = service.store.clone();
    let write = move |_: &mut Turn<'_>| {
        writer.write(&store, &state)?.into_iter().try_for_each(|file| store.add_derived(file))?;
        Ok(writer)
    };
    service.group.background().run(write).await.map_err(Error::from).flatten().unwrap_or_else(|error| {
        tracing::warn!(%error, "cannot store the increases of a history sample");
        SampleWriter::default()
    })
}

/// Merges the files of single samples, and builds those that are missing.
pub(super) async fn run(service: HistoryService) {
    let (mut checked, mut checked_at) = (None, Instant::now());
    let mut failures = Failures::new();
    loop {
        ticker::next(INTERVAL).await;
        let state = Some((service.settled_through(), service.store.disk_bytes()));
        if state != checked || checked_at.elapsed() >= RECHECK_INTERVAL {
            (checked, checked_at) = (state, Instant::now());
            if let Err(error) = build_missing(&service, &mut failures).await {
                tracing::warn!(%error, "cannot check the stored increases");
            }
        }
    }
}

async fn build_missing(service: &HistoryService, failures: &mut Failures) -> Result<(), Error> {
    let (through, history, started) = (service.settled_through(), service.index(), Instant::now());
    let index = history.clone();
    let find = move |store: &Store| {
        store.rescan_derived()?;
        // A file that has returned may have missed a purge, and a merge would copy its labels.
        discard_invalid(store, &index);
        Ok(missing_files(store, &index, through))
    };
    let missing = service.blocking(find).await?;
    let pending = metrics::gauge!("unum_history_underived_files");
    pending.set(missing.len() as f64);
    let blocks = service.block_bytes();
    let mut spare_bytes = history.policy().bytes_max.saturating_sub(service.store.disk_bytes());
    failures.retain(|(_, ids), _| history.sample(*ids.end()).is_some());
    for header in missing {
        // Start over if there are newer samples, which have priority, or if a purge has invalidated the list of files.
        let is_outdated = service.settled_through() != through && started.elapsed() >= INTERVAL;
        if is_outdated || service.index().purges().ne(history.purges()) {
            break;
        }
        let name = (header.table.clone(), header.ids());
        let has_space = match is_recent(&history, block_of(*name.1.end())) {
            true => service.space().await.is_some_and(Space::fits_sample),
            // Backfill the increases of old samples, for example after an upgrade, only if no sample must expire to
            // make space.
            false => blocks.get(&header.block()) <= Some(&spare_bytes) && !service.is_low_on_space(),
        };
        let failure = failures.get(&name).copied();
        if failure.is_some_and(|(at, pause)| at.elapsed() < pause) || !has_space {
            continue;
        }
        match build(service, history.clone(), header).await {
            Ok(()) => {
                pending.decrement(1);
                spare_bytes = history.policy().bytes_max.saturating_sub(service.store.disk_bytes());
            }
            Err(error) => {
                tracing::warn!(%error, table = %name.0, samples = ?name.1, "cannot store history increases");
                failures.insert(name, (Instant::now(), failure.map_or(RETRY_AFTER, |(_, pause)| 2 * pause)));
            }
        }
    }
    Ok(())
}

async fn build(service: &HistoryService, history: History, header: Header) -> Result<(), Error> {
    let (store, pause) = (service.store.clone(), rest::between_steps(service, history.clone(), header.block()));
    let build = move |turn: &mut Turn<'_>| {
        let file = Merge::start(&store, &history, &header)?.finish(&mut || pause(turn))?;
        Ok(store.add_derived(file)?)
    };
    service.group.background().run(build).await?
}
