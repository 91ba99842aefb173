//! Deletes the oldest blocks when the disk is nearly full, because the recent past matters most in an incident.
//!
//! Deletion cannot be undone, so two rules limit it. Nothing is deleted unless that can free enough space. And a block
//! expires only if no quorum can keep it; otherwise, the replica deletes just its own copy.

use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::Instant;
use unum_catalog::history::{History, block_of, samples_of};
use unum_common::ticker;
use unum_history::{Store, Unit, UnitInfo};
use unum_proto::stored::history_step::Kind as Step;
use unum_raft::Member;
use unum_raft::transport::Destination;

use super::HistoryService;
use super::transfer::Files;
use super::upkeep::is_valid;
use crate::proposal::PROPOSE_TIMEOUT;

const INTERVAL: Duration = Duration::from_secs(1);

/// The pause after a deletion that freed nothing. Some file systems free space with a delay.
const SETTLE_TIME: Duration = Duration::from_secs(30);

/// Lower bound of the headroom: the free space that history leaves above the disk reserve. The headroom is an eighth of
/// the reserve, clamped between this value and `HEADROOM_BYTES_MAX`.
const HEADROOM_BYTES_MIN: u64 = 4 * 1024 * 1024;
const HEADROOM_BYTES_MAX: u64 = 32 * 1024 * 1024;

/// A measurement of the history's file system, in bytes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Space {
    free: u64,
    /// The size of deleted files that are still being read. It becomes free when their readers finish.
    retired: u64,
    /// The free space below which samples are skipped.
    minimum: u64,
    /// The free space below which the Raft store cannot be compacted. Only recent blocks may use the space between
    /// `preferred` and `minimum`.
    preferred: u64,
}

impl Space {
    pub(super) fn fits_sample(self) -> bool {
        self.free >= self.minimum
    }

    /// Whether a file of another member fits, without having to be deleted again soon.
    pub(super) fn can_copy(self, bytes: u64, is_recent: bool) -> bool {
        let floor = if is_recent { self.minimum } else { self.preferred + HEADROOM_BYTES_MIN };
        self.free >= floor.saturating_add(bytes)
    }

    /// Whether space is low and deleting blocks can free enough, given the total sizes of the old and the recent
    /// expirable blocks.
    fn needs_deletion(self, old_bytes: u64, recent_bytes: u64) -> bool {
        let can_reach =
            |target: u64, bytes: u64| (1..=bytes).contains(&target.saturating_sub(self.free + self.retired));
        can_reach(self.preferred, old_bytes) || can_reach(self.minimum, old_bytes + recent_bytes)
    }
}

/// Whether a block is the latest or the one before it.
pub(super) fn is_recent(history: &History, block: u64) -> bool {
    block + 1 >= block_of(history.latest_id())
}

pub(super) async fn run(service: HistoryService) {
    loop {
        service.make_space().await;
        ticker::next(INTERVAL).await;
    }
}

impl HistoryService {
    /// Whether this replica's disk has no space for another block.
    pub fn is_low_on_space(&self) -> bool {
        self.is_low_on_space.load(Ordering::Relaxed)
    }

    /// The free space at the last measurement.
    pub(super) fn free_bytes(&self) -> u64 {
        self.free_bytes.load(Ordering::Relaxed)
    }

    /// Measures the file system. `None` if the directory is inaccessible, which `recovery` reports.
    pub(super) async fn space(&self) -> Option<Space> {
        let measure = |store: &Store| Ok((store.retired_bytes(), rustix::fs::statvfs(store.directory())));
        let (retired, stat) = self.blocking(measure).await.ok()?;
        let free = stat.map(|stat| stat.f_bavail * stat.f_frsize).ok()?;
        let files = self.store.list();
        let samples = files.iter().filter(|info| matches!(info.unit, Unit::Sample(_)));
        let next_sample = samples.map(|info| info.disk_bytes).max().unwrap_or(0);
        let next_block = self.block_bytes().into_values().max().unwrap_or(0);
        let reserve = self.disk_reserve_bytes.get();
        let minimum = reserve + (reserve / 8).clamp(HEADROOM_BYTES_MIN, HEADROOM_BYTES_MAX) + next_sample;
        let compaction = 2 * self.group.needed_bytes().unwrap_or_else(|| self.group.log_bytes());
        let preferred = reserve + HEADROOM_BYTES_MAX + next_sample + compaction;
        self.free_bytes.store(free, Ordering::Relaxed);
        self.is_low_on_space.store(free < preferred + next_block.max(HEADROOM_BYTES_MAX), Ordering::Relaxed);
        Some(Space { free, retired, minimum, preferred })
    }

    /// Deletes expired files, and as many old blocks as necessary to free space. Returns whether a sample may be
    /// written.
    pub(super) async fn make_space(&self) -> bool {
        let mut resume_at = self.deletion.lock().await;
        let mut free_before = None;
        loop {
            self.delete_expired().await;
            // The write recreates a missing directory, or reports why it cannot.
            let Some(space) = self.space().await else { return self.disk.exhausted().is_none() };
            if free_before.replace(space.free).is_some_and(|before| space.free <= before) {
                *resume_at = Instant::now() + SETTLE_TIME;
            }
            if Instant::now() < *resume_at || !self.give_up_block(space).await {
                return space.fits_sample();
            }
        }
    }

    /// Deletes each file whose samples are all absent from the sample index. A file is kept if its samples are only
    /// marked as lost.
    async fn delete_expired(&self) {
        let (history, index) = (self.index(), self.index());
        let is_needed = move |info: &UnitInfo| {
            let is_needed = info.samples.iter().any(|sample| is_valid(&history, *sample));
            if !is_needed && history.sample(info.samples[0].id).is_some() {
                tracing::warn!(unit = %info.unit, "deleting a history file that does not match the sample index");
            }
            is_needed
        };
        let delete = move |store: &Store| {
            store.retain(is_needed);
            unum_sql::increases::discard_invalid(store, &index);
            store.delete_discarded();
            Ok(())
        };
        if let Err(error) = self.blocking(delete).await {
            tracing::warn!(%error, "cannot delete expired history");
        }
    }

    /// Tries to free disk space by dropping this replica's oldest expirable block, or its oldest totals if the
    /// samples alone would not suffice. Returns whether anything was deleted or expired.
    async fn give_up_block(&self, space: Space) -> bool {
        let (history, mut sizes) = (self.index(), self.block_bytes());
        let expirable = history.expirable_blocks();
        sizes.retain(|block, _| expirable.binary_search(block).is_ok());
        let total = |recent: bool| -> u64 {
            sizes.iter().filter(|(block, _)| is_recent(&history, **block) == recent).map(|(_, bytes)| bytes).sum()
        };
        let oldest = sizes.keys().next().copied().filter(|_| space.needs_deletion(total(false), total(true)));
        let Some(block) = oldest else {
            let totals = self.totals_bytes(&history);
            let is_enough = space.needs_deletion(total(false) + totals.values().sum::<u64>(), total(true));
            let oldest = totals.keys().next().filter(|_| is_enough);
            return oldest.inspect(|block| self.discard_totals(&history, **block)).is_some();
        };

        let voters = self.voters();
        let is_voter = voters.iter().any(|voter| voter.id == self.group.replica());
        let answers = join_all(voters.iter().map(|voter| self.can_keep(voter, &history, block))).await;
        if is_voter && answers.iter().filter(|answer| **answer != Some(false)).count() <= voters.len() / 2 {
            // Expire the cluster's oldest block first. Other members may still store it, and deleting it may give them
            // enough space.
            return self.expire(expirable[0]).await && expirable[0] == block;
        }
        if !answers.contains(&Some(true)) {
            return false;
        }
        tracing::warn!(block, "the disk is nearly full; deleting this replica's copy of a history block");
        self.blocking(move |store| Ok(store.retain(|info| info.unit.block() != block))).await.is_ok()
    }

    /// Whether a voter has a block and the space to keep it. `None` if it is unreachable or has yet to copy the block.
    async fn can_keep(&self, voter: &Member, history: &History, block: u64) -> Option<bool> {
        let to = Destination { replica: voter.id, addr: &voter.addr };
        if voter.id == self.group.replica() || self.group.peer_client().is_low_on_history_space(to).await.ok()? {
            return Some(false);
        }
        let files = Files::of(&self.inventory_of(voter, &[block]).await.ok()?.files);
        history
            .samples_in(samples_of(block))
            .all(|sample| sample.is_lost || files.can_rebuild(sample.id))
            .then_some(true)
    }

    /// Returns whether the block has left this replica's index.
    async fn expire(&self, block: u64) -> bool {
        if self.propose(Step::ExpireThrough(block)).await {
            tracing::warn!(block, "the disk is nearly full; expired the oldest history block");
        }
        let state = self.group.read_barrier(Instant::now() + PROPOSE_TIMEOUT).await;
        state.is_ok_and(|state| !state.history().blocks().contains(&block))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_are_deleted_only_if_that_frees_enough_space() {
        for (free, retired, old, recent, expected, case) in [
            (200, 0, 500, 50, false, "enough space"),
            (190, 0, 10, 50, true, "old blocks yield to compaction"),
            (190, 0, 9, 50, false, "recent blocks do not"),
            (90, 0, 0, 50, true, "recent blocks yield to the newest sample"),
            (10, 0, 30, 50, false, "other files have filled the disk"),
            (190, 10, 500, 50, false, "a backup holds deleted files"),
        ] {
            let space = Space { free, retired, minimum: 100, preferred: 200 };
            assert_eq!(space.needs_deletion(old, recent), expected, "{case}");
        }
    }
}
