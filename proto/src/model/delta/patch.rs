//! Applying a delta. This runs in `State::apply`, so its results are part of the data format.

use super::PatchError::{self, Malformed, Mismatch};
use super::operations::{Operation, Operations, read_change};
use super::{DELTA_ROWS_MAX, DELTA_TABLE_BYTES_MAX, TableDelta};
use crate::model::limits::ROW_BYTES_MAX;
use crate::model::value_codec::{NULL, read_value, write_value};
use crate::model::{ColumnName, PackedRows, PackedRowsBuilder, RowRef, ValueRef};

/// Enough for a typical row.
const ROW_BYTES_RESERVED: usize = 1024;

/// The table that a delta is applied to.
pub trait PatchTarget {
    /// The position of a column in the stored rows, or `None` if a delta may not change it.
    fn position(&self, column: &ColumnName) -> Option<usize>;

    /// Whether a value can be stored in that column as it is.
    fn accepts(&self, position: usize, value: ValueRef<'_>) -> bool;
}

/// The result of a delta.
#[derive(Debug)]
#[non_exhaustive]
pub struct Patched {
    /// The new rows.
    pub rows: PackedRows,
    /// If no row was added, removed or moved: the positions of the columns that changed.
    pub changed_in_place: Option<Vec<usize>>,
}

impl TableDelta {
    /// Applies the delta to `base`. Time and memory are linear in the sizes of the delta, the base and the result.
    ///
    /// # Errors
    /// If the delta is malformed, was computed from other rows, has a column or value that `target` rejects, or yields
    /// a row or table over the limits.
    pub fn apply(&self, base: &PackedRows, target: &impl PatchTarget) -> Result<Patched, PatchError> {
        let mut operations = Operations::new(self, base.len())?;
        let mut patcher = Patcher {
            columns: Vec::with_capacity(self.columns.len()),
            rows: PackedRowsBuilder::sized_like(base),
            changed: Vec::with_capacity(self.columns.len()),
            encoded: Vec::with_capacity(ROW_BYTES_RESERVED),
        };
        for (name, values) in &self.columns {
            patcher.columns.push((target.position(name).ok_or(Mismatch)?, values));
        }
        while let Some(operation) = operations.read()? {
            match operation {
                Operation::Copy(rows) => patcher.rows.push_rows(base, rows),
                Operation::Update { source, columns } => {
                    patcher.update(source.map_or(RowRef::EMPTY, |source| base.row(source)), columns, target)?;
                }
            }
            let (rows, bytes) = patcher.rows.size();
            if rows > DELTA_ROWS_MAX || bytes > DELTA_TABLE_BYTES_MAX {
                return Err(Mismatch);
            }
        }
        if patcher.columns.iter().any(|(_, values)| !values.is_empty()) {
            return Err(Malformed("a column has unused values"));
        }
        let rows = patcher.rows.finish();
        let changed = || patcher.columns.iter().map(|(position, _)| *position).collect();
        Ok(Patched { changed_in_place: (operations.is_in_place && rows.len() == base.len()).then(changed), rows })
    }
}

struct Patcher<'a> {
    /// The stored position and the remaining values of each column of the delta.
    columns: Vec<(usize, &'a [u8])>,
    rows: PackedRowsBuilder,
    /// For each changed column of the current row: its position in the stored row, and its index in `columns`.
    changed: Vec<(usize, usize)>,
    /// The current row's values.
    encoded: Vec<u8>,
}

impl Patcher<'_> {
    /// Appends a copy of the row `before`, in which each of `columns` is replaced by that column's next value in the
    /// delta.
    fn update(&mut self, before: RowRef<'_>, columns: &[usize], target: &impl PatchTarget) -> Result<(), PatchError> {
        self.changed.clear();
        self.changed.extend(columns.iter().map(|index| (self.columns[*index].0, *index)));
        self.changed.sort_unstable();
        self.encoded.clear();
        let mut old = before.values();
        let mut count = 0;
        let mut ends_with_null = false;
        for &(position, index) in &self.changed {
            let gap = position.checked_sub(count).ok_or(Malformed("a row changes a column twice"))?;
            let padding = gap.saturating_sub(old.len());
            self.encoded.extend_from_slice(old.take_encoded(gap));
            self.encoded.extend(std::iter::repeat_n(NULL, padding));
            let value = read_change(&mut self.columns[index].1, old.next().unwrap_or(ValueRef::Null))?;
            if !target.accepts(position, value) {
                return Err(Mismatch);
            }
            write_value(&mut self.encoded, value);
            (count, ends_with_null) = (position + 1, matches!(value, ValueRef::Null) && old.len() == 0);
        }
        count += old.len();
        self.encoded.extend_from_slice(old.take_encoded(usize::MAX));
        if self.encoded.len() > ROW_BYTES_MAX {
            return Err(Mismatch);
        }
        let nulls = if ends_with_null { trailing_nulls(&self.encoded) } else { 0 };
        self.rows.push_encoded(count - nulls, &self.encoded[..self.encoded.len() - nulls]);
        Ok(())
    }
}

fn trailing_nulls(mut encoded: &[u8]) -> usize {
    let values = std::iter::from_fn(|| read_value(&mut encoded));
    values.fold(0, |nulls, value| if matches!(value, ValueRef::Null) { nulls + 1 } else { 0 })
}
