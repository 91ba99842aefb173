//! Compares two ordered results. Rows are equal if their bits are.

use std::collections::{HashMap, VecDeque};

use arrow::array::{RecordBatch, UInt32Array};
use arrow::compute::{concat_batches, take_record_batch};
use arrow::error::ArrowError;
use arrow::row::Rows;
use unum_sdk::multiset::keys;

/// The rows to remove from a result, followed by those to insert.
#[derive(Debug, Clone)]
pub struct Delta {
    pub rows: RecordBatch,
    /// Ascending positions in the old result.
    pub removed: Vec<u32>,
    /// Ascending positions in the new result.
    pub added: Vec<u32>,
}

impl Delta {
    /// The delta from an empty result.
    pub(super) fn adding(rows: RecordBatch) -> Self {
        Self { removed: Vec::new(), added: (0..).take(rows.num_rows()).collect(), rows }
    }

    /// Takes linear time. The delta is not minimal if rows have moved.
    pub(super) fn between(old: &RecordBatch, new: &RecordBatch, new_keys: &Rows) -> Result<Self, ArrowError> {
        let old_keys = keys(old)?;
        let mut positions: HashMap<_, VecDeque<u32>> = HashMap::with_capacity(old.num_rows());
        for (position, key) in (0..).zip(&old_keys) {
            positions.entry(key.data()).or_default().push_back(position);
        }
        let mut removed = Vec::new();
        let mut added = Vec::new();
        let mut next_old = 0;
        for (position, key) in (0..).zip(new_keys) {
            let equal = positions.get_mut(key.data());
            match equal.and_then(|equal| std::iter::from_fn(|| equal.pop_front()).find(|kept| *kept >= next_old)) {
                Some(kept) => {
                    removed.extend(next_old..kept);
                    next_old = kept + 1;
                }
                None => added.push(position),
            }
        }
        removed.extend(next_old..old.num_rows() as u32);
        let rows = concat_batches(new.schema_ref(), &[take(old, &removed)?, take(new, &added)?])?;
        Ok(Self { rows, removed, added })
    }

    /// The signed count and the position of each row.
    pub fn changes(&self) -> impl Iterator<Item = (i64, u32)> {
        self.removed.iter().map(|position| (-1, *position)).chain(self.added.iter().map(|position| (1, *position)))
    }
}

/// Copies some rows.
pub(super) fn take(rows: &RecordBatch, positions: &[u32]) -> Result<RecordBatch, ArrowError> {
    take_record_batch(rows, &UInt32Array::from(positions.to_vec()))
}
