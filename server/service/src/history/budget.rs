//! Keeps the history within its size limit. The oldest samples go first, and their totals later.

use std::collections::BTreeMap;

use unum_catalog::history::History;
use unum_proto::stored::history_step::Kind as Step;

use super::HistoryService;

/// The share of the limit that totals may keep while samples expire.
const TOTALS_PERCENT_MAX: u64 = 75;

/// On the leader, proposes a step if its files exceed the limit. The summaries of `history` must be written.
pub(super) async fn enforce(service: &HistoryService, history: &History) {
    if service.group.leads_with_majority()
        && let Some(step) = Sizes::of(service, history).step()
        && service.propose(step).await
    {
        tracing::info!(?step, "expired history early to stay within its size limit");
    }
}

impl HistoryService {
    /// The size of the totals of each summarized block for which this replica has any.
    pub(super) fn totals_bytes(&self, history: &History) -> BTreeMap<u64, u64> {
        let (mut bytes, summarized) = (BTreeMap::new(), history.summarized_blocks());
        for file in self.store.derived().iter().filter(|file| summarized.contains(&file.header().block())) {
            *bytes.entry(file.header().block()).or_default() += file.disk_bytes();
        }
        bytes
    }

    /// Discards this replica's totals of the summarized blocks up to `last`.
    pub(super) fn discard_totals(&self, history: &History, last: u64) {
        tracing::warn!(through_block = last, "deleting this replica's oldest history totals to free space");
        let mut blocks = history.summarized_blocks();
        blocks.retain(|block| *block <= last);
        self.store
            .derived()
            .iter()
            .filter(|file| blocks.contains(&file.header().block()))
            .for_each(|file| file.discard());
    }
}

/// Sizes in bytes, in total or by block.
struct Sizes {
    limit: u64,
    /// All blocks with samples.
    retained: u64,
    expirable: BTreeMap<u64, u64>,
    summarized: BTreeMap<u64, u64>,
}

impl Sizes {
    fn of(service: &HistoryService, history: &History) -> Self {
        let block_bytes = service.block_bytes();
        let bytes_of = |block: &u64| block_bytes.get(block).copied().unwrap_or(0);
        Self {
            limit: history.policy().bytes_max,
            retained: history.blocks().iter().map(bytes_of).sum(),
            expirable: history.expirable_blocks().iter().map(|block| (*block, bytes_of(block))).collect(),
            summarized: service.totals_bytes(history),
        }
    }

    fn step(&self) -> Option<Step> {
        let totals: u64 = self.summarized.values().sum();
        let excess = (self.retained + totals).saturating_sub(self.limit);
        let excess_totals = match self.expirable.is_empty() {
            true => excess,
            false => excess.min(totals.saturating_sub(self.limit / 100 * TOTALS_PERCENT_MAX)),
        };
        let for_totals = last_to_free(&self.summarized, excess_totals).map(Step::ExpireThrough);
        for_totals.or_else(|| last_to_free(&self.expirable, excess).map(Step::SummarizeThrough))
    }
}

/// The last of the oldest blocks that together have `bytes`, or else the last block.
fn last_to_free(blocks: &BTreeMap<u64, u64>, mut bytes: u64) -> Option<u64> {
    let mut last = None;
    for (block, size) in blocks {
        if bytes == 0 {
            break;
        }
        (bytes, last) = (bytes.saturating_sub(*size), Some(*block));
    }
    last
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_give_way_to_totals_until_those_fill_their_share() {
        for (summarized, expirable, expected, case) in [
            (10, 8, None, "exactly at the limit"),
            (11, 8, Some(Step::SummarizeThrough(100)), "few totals"),
            (77, 2, Some(Step::ExpireThrough(1)), "too many totals"),
            (80, 1, None, "many totals that fit"),
            (92, 0, Some(Step::ExpireThrough(1)), "only the latest block has samples"),
        ] {
            let sizes = Sizes {
                limit: 1000,
                retained: 100 * (expirable + 1),
                expirable: (100..100 + expirable).map(|block| (block, 100)).collect(),
                summarized: (0..summarized).map(|block| (block, 10)).collect(),
            };
            assert_eq!(sizes.step(), expected, "{case}");
        }
    }
}
