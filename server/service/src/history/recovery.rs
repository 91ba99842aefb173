//! Notices files that disappear or return, and makes lost samples readable again.
//!
//! The replica that can read a lost sample commits it as found. The others then copy it like any missing sample.

use std::time::Duration;

use unum_catalog::history::{History, block_of};
use unum_common::ticker;
use unum_history::Store;
use unum_proto::stored::history_step::Kind as Step;

use super::transfer::Files;
use super::upkeep::is_valid;
use super::{Error, HistoryService, ranges};

const INTERVAL: Duration = Duration::from_secs(1);

/// The delay before retrying. A failed attempt can be expensive, because it may have read a whole block.
const RETRY_AFTER: Duration = Duration::from_secs(5);

pub(super) async fn run(service: HistoryService) {
    loop {
        if let Err(error) = recover(&service).await {
            tracing::warn!(%error, "cannot check the history files");
            tokio::time::sleep(RETRY_AFTER).await;
        }
        ticker::next(INTERVAL).await;
    }
}

async fn recover(service: &HistoryService) -> Result<(), Error> {
    let history = service.index();
    let files = service.blocking(move |store| store.rescan(|sample| is_valid(&history, sample))).await?;
    if files > 0 {
        tracing::info!(files, "adopted history files");
    }
    if service.group.leader().is_none() {
        return Ok(());
    }
    let found = readable_lost(service, &service.index());
    for ids in found.chunk_by(|a, b| block_of(*a) == block_of(*b)).collect::<Vec<_>>() {
        let block = block_of(ids[0]);
        // Verify the files first, because corruption that was detected before a restart is not remembered.
        service.background(move |store| verify(store, block)).await?;
        for range in ranges(ids) {
            if service.propose(Step::Found(range)).await {
                tracing::info!(first = range.first, last = range.last, "lost history samples are readable again");
            }
        }
    }
    Ok(())
}

/// The IDs of samples that are marked as lost but can be rebuilt from this replica's files. Uses the file list from
/// which the leader decides that a sample is lost, so that the two decisions agree.
fn readable_lost(service: &HistoryService, history: &History) -> Vec<u64> {
    let present = history.samples().filter(|sample| sample.is_lost && service.store.has((*sample).into()));
    let mut ids: Vec<u64> = present.map(|sample| sample.id).collect();
    if !ids.is_empty() {
        let files = Files::of(&service.inventory(&history.blocks()).files);
        ids.retain(|id| files.can_rebuild(*id));
    }
    ids
}

fn verify(store: &Store, block: u64) -> Result<(), unum_history::Error> {
    let mut files = store.list().into_iter().filter(|info| info.unit.block() == block && !info.is_corrupt);
    files.try_for_each(|info| store.verify(info.unit))
}
