//! Copies missing samples from other members. This covers joins, installed Raft snapshots, skipped samples and corruption.
//!
//! If every member reports that it lacks a sample and is not about to write it, the leader commits the sample as lost.
//! All replicas then report the same gap. An unreachable member may have the only copy, so it delays that decision.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use unum_catalog::history::{History, Sample, block_of};
use unum_common::ticker;
use unum_proto::stored::SampleRange;
use unum_proto::stored::history_step::Kind as Step;
use unum_raft::Member;
use unum_raft::transport::{Destination, HistoryFile, Inventory, PeerError};

use super::space::is_recent;
use super::transfer::{BLOCKS_PER_LIST_MAX, Files};
use super::upkeep::matches_index;
use super::{Error, HistoryService, ranges};

const INTERVAL: Duration = Duration::from_secs(1);

/// The pause after a failed transfer, which may have read a whole file.
const RETRY_AFTER: Duration = Duration::from_secs(3);

/// Limits the transfer rate, so that Raft keeps enough network and disk bandwidth.
const BYTES_PER_S_MAX: f64 = 32.0 * 1024.0 * 1024.0;

type Survey = [(Member, Result<Inventory, PeerError>)];

pub(super) async fn run(service: HistoryService) {
    loop {
        ticker::next(INTERVAL).await;
        let history = service.index();
        let missing = service.missing(&history);
        let mut blocks: Vec<u64> = missing.iter().rev().map(|sample| block_of(sample.id)).collect();
        blocks.dedup();
        let mut has_failed = false;
        for blocks in blocks.chunks(BLOCKS_PER_LIST_MAX) {
            let survey = service.survey(blocks).await;
            let wanted: Vec<Sample> =
                missing.iter().filter(|sample| blocks.contains(&block_of(sample.id))).copied().collect();
            if service.group.leads_with_majority() {
                for range in lost(&wanted, &survey) {
                    if service.propose(Step::Lost(range)).await {
                        tracing::warn!(
                            first = range.first,
                            last = range.last,
                            "history samples are lost: no member has their files"
                        );
                    }
                }
            }
            // Fetch the newest block first. Within a block, fetch in ascending order, so that each delta follows its
            // base.
            let mut wanted = wanted;
            wanted.sort_by_key(|sample| (Reverse(block_of(sample.id)), sample.id));
            has_failed |= !fetch(&service, &history, &wanted, &survey).await;
        }
        if has_failed {
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }
}

/// The ranges of `wanted` that the members' files cannot rebuild, even together.
fn lost(wanted: &[Sample], survey: &Survey) -> Vec<SampleRange> {
    let inventories: Option<Vec<&Inventory>> = survey.iter().map(|(_, inventory)| inventory.as_ref().ok()).collect();
    let Some(inventories) = inventories else { return Vec::new() };
    let settled = inventories.iter().map(|inventory| inventory.settled_through).min().unwrap_or(0);
    let files = Files::of(inventories.iter().flat_map(|inventory| &inventory.files));
    let ids: Vec<u64> =
        wanted.iter().map(|sample| sample.id).filter(|id| *id <= settled && !files.can_rebuild(*id)).collect();
    ranges(&ids)
}

/// Copies the wanted samples, in order. A member whose transfer fails is not asked again. Returns whether none failed.
async fn fetch(service: &HistoryService, history: &History, wanted: &[Sample], survey: &Survey) -> bool {
    let has = |id: u64| history.sample(id).is_some_and(|sample| service.store.has(sample.into()));
    let mut failed = BTreeSet::new();
    let mut space = service.space().await;
    for sample in wanted {
        let is_recent = is_recent(history, block_of(sample.id));
        for (member, file) in offers(survey, sample.id) {
            let is_useful = !has(sample.id) && file.base.is_none_or(has);
            if !is_useful
                || member.id == service.group.replica()
                || failed.contains(&member.id)
                || !space.is_some_and(|space| space.can_copy(file.bytes, is_recent))
            {
                continue;
            }
            if let Err(error) = download(service, member, file).await {
                tracing::warn!(%error, sample = sample.id, from = u64::from(member.id), "cannot copy a history file");
                failed.insert(member.id);
            }
            space = service.space().await;
        }
    }
    failed.is_empty()
}

/// The files that contain a sample: sealed blocks first, then the smallest.
fn offers(survey: &Survey, sample: u64) -> Vec<(&Member, &HistoryFile)> {
    let mut offers = Vec::new();
    for (member, inventory) in survey {
        let files = inventory.iter().flat_map(|inventory| &inventory.files);
        offers.extend(files.filter(|file| file.samples.contains(&sample)).map(|file| (member, file)));
    }
    offers.sort_by_key(|(_, file)| (!file.is_block, file.bytes));
    offers
}

async fn download(service: &HistoryService, member: &Member, file: &HistoryFile) -> Result<(), Error> {
    let (to, bytes) = (Destination { replica: member.id, addr: &member.addr }, file.bytes);
    let mut download = service.blocking(move |store| store.receive(bytes)).await?;
    let mut offset = 0;
    while offset < bytes {
        let part = read_part(member, service.group.peer_client().read_history(to, file, offset)).await?;
        offset += part.len() as u64;
        download = service.blocking(move |_| download.write(&part).map(|()| download)).await?;
    }
    let history = service.index();
    service.blocking(move |_| download.install(|info| matches_index(info, &history)).map(drop)).await
}

/// Awaits a part of an unfinished file, within the limit on the transfer rate.
pub(super) async fn read_part(
    member: &Member,
    read: impl Future<Output = Result<Vec<u8>, PeerError>>,
) -> Result<Vec<u8>, PeerError> {
    let part = read.await?;
    if part.is_empty() {
        return Err(PeerError::NoAnswer(format!("{} sent less than the whole file", member.addr)));
    }
    metrics::counter!("unum_history_fetched_bytes_total").increment(part.len() as u64);
    tokio::time::sleep(Duration::from_secs_f64(part.len() as f64 / BYTES_PER_S_MAX)).await;
    Ok(part)
}
