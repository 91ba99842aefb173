//! The epochs of removed nodes whose tombstones were deleted. Part of the data format.
//!
//! A fence takes about 12 bytes, and appears in no table or sample. One lowest epoch for all names would take less, but
//! would reject a new publisher that has not registered.

use crate::State;
use crate::encoding::record_map::{RecordMap, encode_as};
use crate::encoding::records::{Records, ensure};
use crate::transition::Transition;
use imbl::OrdSet;
use unum_proto::model::NodeKey;
use unum_proto::stored;
use xxhash_rust::xxh3::xxh3_64;

const FENCES_MAX: usize = 200_000;

#[derive(Debug, Clone, Default)]
pub(crate) struct Fences {
    /// By the revision that created them.
    records: RecordMap<b'F', u64, stored::Fences>,
    /// The name's hash, the epoch and the revision of each fence.
    index: OrdSet<(u64, u64, u64)>,
}

fn hash_of(node: &NodeKey) -> u64 {
    xxh3_64(node.to_string().as_bytes())
}

fn entries(revision: u64, record: &stored::Fences) -> impl Iterator<Item = (u64, u64, u64)> {
    record.names.iter().zip(&record.epochs).map(move |(name, epoch)| (*name, *epoch, revision))
}

impl Fences {
    /// The highest epoch that the node may not use again.
    pub(crate) fn epoch_of(&self, node: &NodeKey) -> Option<u64> {
        let name = hash_of(node);
        self.index.range((name, 0, 0)..=(name, u64::MAX, u64::MAX)).next_back().map(|(_, epoch, _)| *epoch)
    }

    fn insert(&mut self, revision: u64, record: stored::Fences) {
        self.index.extend(entries(revision, &record));
        self.records.put(revision, Some(record));
    }

    /// Adds fences, and deletes the oldest beyond the limit.
    fn add(&mut self, revision: u64, nodes: &[(NodeKey, u64)]) {
        let (names, epochs) = nodes.iter().map(|(node, epoch)| (hash_of(node), *epoch)).unzip();
        self.insert(revision, stored::Fences { names, epochs });
        while self.index.len() > FENCES_MAX
            && let Some((oldest, record)) = self.records.get_min().cloned()
        {
            for entry in entries(oldest, &record) {
                self.index.remove(&entry);
            }
            self.records.put(oldest, None);
        }
    }
}

impl Records for Fences {
    encode_as!(records);

    fn restore(&mut self, _: u8, name: &[u8], value: &[u8]) -> Result<(), String> {
        let (key, record) = self.records.decode_new(name, value)?;
        self.insert(key, record);
        Ok(())
    }

    fn check_invariants(&self, _: &State, rebuilt: &State) -> Result<(), String> {
        ensure(self.index == rebuilt.fences.index, "the index of fences matches their records")
    }
}

impl Transition<'_> {
    /// Keeps these nodes from using their epochs, or earlier ones, again.
    pub(crate) fn add_fences(&mut self, nodes: &[(NodeKey, u64)]) {
        self.state.fences.add(self.state.revision, nodes);
    }
}
