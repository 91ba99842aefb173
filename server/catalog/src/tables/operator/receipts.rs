//! The results of recent writes, by change key.
//!
//! A retry must not be evaluated again: the winner of a compare-and-set would be told that it lost. Writes can be far more
//! frequent than other changes, so they do not share those changes' keys.

use imbl::OrdMap;
use unum_common::fault_injection::{Bug, planted};
use unum_proto::model::WrittenRows;
use unum_proto::stored::{WriteReceipt, WriteRows};
use xxhash_rust::xxh3::xxh3_128;

use crate::State;
use crate::encoding::codec::BigEndian;
use crate::encoding::record_map::{RecordMap, encode_as};
use crate::encoding::records::{Records, ensure};
use crate::transition::Transition;

/// The number of writes whose results are kept.
pub const RECEIPTS_MAX: usize = 100_000;

/// The receipts by revision and by key.
#[derive(Debug, Clone, Default)]
pub(crate) struct Receipts {
    by_revision: RecordMap<b'W', u64, WriteReceipt, BigEndian>,
    by_key: OrdMap<[u64; 2], u64>,
}

/// What the catalog knows about the earlier attempts of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recall {
    /// One was applied, with this result.
    Applied(WrittenRows),
    /// None was applied.
    NotApplied,
    /// One may have been applied before the oldest write whose result is kept.
    Forgotten,
}

fn hash(change_key: &str) -> [u64; 2] {
    let hash = xxh3_128(change_key.as_bytes());
    [(hash >> 64) as u64, hash as u64]
}

impl Receipts {
    fn insert(&mut self, revision: u64, receipt: WriteReceipt) {
        self.by_key.insert([receipt.key_high, receipt.key_low], revision);
        self.by_revision.put(revision, Some(receipt));
    }

    pub(crate) fn get(&self, change_key: &str) -> Option<&WriteReceipt> {
        if planted(Bug::EvaluateRetry) {
            return None;
        }
        self.by_revision.get(self.by_key.get(&hash(change_key))?).map(|receipt| receipt.value())
    }
}

impl Records for Receipts {
    encode_as!(by_revision);

    fn restore(&mut self, _: u8, name: &[u8], value: &[u8]) -> Result<(), String> {
        let (revision, receipt) = self.by_revision.decode_new(name, value)?;
        self.insert(revision, receipt);
        Ok(())
    }

    fn check_invariants(&self, _: &State, rebuilt: &State) -> Result<(), String> {
        ensure(self.by_key == rebuilt.receipts.by_key, "the index of receipts matches their records")
    }
}

impl State {
    /// Looks up a write. If it is known to be a retry, its first attempt began at `began_at_us`.
    pub fn recall_write(&self, change_key: &str, began_at_us: Option<i64>) -> Recall {
        if let Some(receipt) = self.receipts.get(change_key) {
            return Recall::Applied(WrittenRows { affected: receipt.affected_rows, matched: receipt.matched_rows });
        }
        let all = &self.receipts.by_revision;
        let is_older =
            began_at_us.zip(all.get_min()).is_some_and(|(began_at_us, (_, oldest))| began_at_us <= oldest.at_us);
        if all.len() >= RECEIPTS_MAX && is_older { Recall::Forgotten } else { Recall::NotApplied }
    }
}

impl Transition<'_> {
    pub(super) fn keep_receipt(&mut self, change_key: &str, write: &WriteRows) {
        let [key_high, key_low] = hash(change_key);
        let WriteRows { affected_rows, matched_rows, .. } = *write;
        let receipts = &mut self.state.receipts;
        receipts.insert(
            self.state.revision,
            WriteReceipt { key_high, key_low, at_us: self.at_us, affected_rows, matched_rows },
        );

        if receipts.by_revision.len() > RECEIPTS_MAX
            && let Some((revision, oldest)) = receipts.by_revision.get_min().cloned()
        {
            receipts.by_revision.put(revision, None);
            receipts.by_key.remove(&[oldest.key_high, oldest.key_low]);
        }
    }
}
