//! Lists and serves history files between members.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use unum_catalog::history::{BLOCK_SAMPLES, block_of};
use unum_history::{Unit, UnitInfo};
use unum_raft::transport::{Destination, HistoryFile, Inventory, PeerError};
use unum_raft::{Member, Role};

use super::upkeep::matches_index;
use super::{Error, HistoryService};

/// The maximum number of blocks in one request for a member's file list.
pub const BLOCKS_PER_LIST_MAX: usize = 64;

/// The maximum number of file bytes in one reply.
const PART_BYTES_MAX: usize = 1024 * 1024;

/// The polling interval for a voter that has not written a sample yet.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl HistoryService {
    /// This replica's intact files of some blocks.
    pub fn inventory(&self, blocks: &[u64]) -> Inventory {
        // Read this before listing the files. A sample up to this ID that is not listed will then never be written by
        // this replica.
        let settled_through = self.settled_through();
        let mut files = self.store.list();
        // Read the state after listing the files, so that the index is not older than they are.
        let state = self.group.state_reader().newest();
        files.retain(|info| {
            blocks.contains(&info.unit.block()) && !info.is_corrupt && matches_index(info, state.history())
        });
        Inventory { settled_through, files: files.iter().map(describe).collect() }
    }

    /// The next part of a file, decrypted. It is empty at the end.
    ///
    /// # Errors
    /// When the file is corrupt, or has been replaced or deleted.
    pub async fn read(&self, file: &HistoryFile, offset: u64) -> Result<Vec<u8>, Error> {
        let (unit, digest) = (if file.is_block { Unit::Block(file.id) } else { Unit::Sample(file.id) }, file.digest);
        self.blocking(move |store| store.read_unit(unit, digest, offset, PART_BYTES_MAX)).await
    }

    /// Fetches the list of history files from every member, including this replica.
    pub(super) async fn survey(&self, blocks: &[u64]) -> Vec<(Member, Result<Inventory, PeerError>)> {
        let list = async |member: Member| {
            let inventory = self.inventory_of(&member, blocks).await;
            (member, inventory)
        };
        join_all(self.group.members().members.into_iter().map(list)).await
    }

    pub(super) async fn inventory_of(&self, member: &Member, blocks: &[u64]) -> Result<Inventory, PeerError> {
        if member.id == self.group.replica() {
            return Ok(self.inventory(blocks));
        }
        self.group
            .peer_client()
            .list_history(Destination { replica: member.id, addr: &member.addr }, blocks.to_vec())
            .await
    }

    pub(super) fn voters(&self) -> Vec<Member> {
        self.group.members().members.into_iter().filter(|member| member.role != Role::Learner).collect()
    }

    /// Returns once a quorum of voters can read a sample from their own disks. The caller limits the wait.
    pub(crate) async fn wait_for_quorum(&self, sample: u64) {
        let voters = self.voters();
        let quorum = voters.len() / 2 + 1;
        let written: FuturesUnordered<_> = voters.into_iter().map(|voter| self.wait_for_voter(voter, sample)).collect();
        written.take(quorum).count().await;
    }

    async fn wait_for_voter(&self, voter: Member, sample: u64) {
        let has_sample = |inventory: Inventory| Files::of(&inventory.files).can_rebuild(sample);
        while !self.inventory_of(&voter, &[block_of(sample)]).await.is_ok_and(has_sample) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

pub(super) fn describe(info: &UnitInfo) -> HistoryFile {
    let (is_block, id) = match info.unit {
        Unit::Sample(id) => (false, id),
        Unit::Block(block) => (true, block),
    };
    let (samples, base) = (info.samples.iter().map(|sample| sample.id).collect(), info.base.map(|base| base.id));
    HistoryFile { is_block, id, samples, base, bytes: info.bytes, digest: info.digest }
}

/// The files of one or more members, by sample.
pub(super) struct Files(BTreeMap<u64, Option<u64>>);

impl Files {
    pub(super) fn of<'a>(files: impl IntoIterator<Item = &'a HistoryFile>) -> Self {
        let mut bases = BTreeMap::new();
        for file in files {
            for sample in &file.samples {
                // A complete file wins over a delta.
                bases.entry(*sample).and_modify(|base| *base = file.base.min(*base)).or_insert(file.base);
            }
        }
        Self(bases)
    }

    /// Whether the files contain a sample, and every sample that it depends on.
    pub(super) fn can_rebuild(&self, sample: u64) -> bool {
        let chain = std::iter::successors(self.0.get(&sample), |base| self.0.get(&(**base)?));
        chain.take(BLOCK_SAMPLES as usize).any(Option::is_none)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sample_can_be_rebuilt_only_if_its_delta_chain_reaches_a_full_sample() {
        let file = |id, base| HistoryFile { is_block: false, id, samples: vec![id], base, bytes: 0, digest: 0 };
        let files = [
            file(1, None),
            file(2, Some(1)),
            file(4, Some(3)),
            file(5, Some(4)),
            file(5, None),
            file(6, Some(5)),
            file(7, Some(7)),
        ];
        let files = Files::of(&files);
        assert_eq!((1..=8).filter(|id| files.can_rebuild(*id)).collect::<Vec<_>>(), [1, 2, 5, 6]);
    }
}
