//! Applying a delta. This runs in `State::apply`, so its results are part of the data format.

use super::{
    ADD_INT64, ADD_TIMESTAMP, ADD_UINT64, COPY, DELTA_ROWS_MAX, DELTA_TABLE_BYTES_MAX, INSERT, TableDelta, UPDATE,
};
use crate::model::limits::ROW_BYTES_MAX;
use crate::model::packed::{NULL, read_value, read_varint, unzigzag, write_value};
use crate::model::{ColumnName, PackedRows, PackedRowsBuilder, RowRef, ValueRef};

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

/// Why a delta was not applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PatchError {
    /// The delta is valid, but the table needs a full snapshot.
    #[error("the delta does not match the stored rows")]
    Mismatch,
    /// The delta violates the encoding.
    #[error("{0}")]
    Malformed(&'static str),
}

use PatchError::{Malformed, Mismatch};

const TRUNCATED: PatchError = Malformed("an operation is truncated");
const BAD_VALUE: PatchError = Malformed("a value is missing or invalid");

impl TableDelta {
    /// Applies the delta to `base`. Time and memory are linear in the sizes of the delta, the base and the result.
    ///
    /// # Errors
    /// If the delta is malformed, was computed from other rows, has a column or value that `target` rejects, or yields
    /// a row or table over the limits.
    pub fn apply(&self, base: &PackedRows, target: &impl PatchTarget) -> Result<Patched, PatchError> {
        if base.len() != self.base_rows as usize {
            return Err(Mismatch);
        }
        let columns = self.columns.iter().map(|(name, values)| Some((target.position(name)?, &values[..])));
        let mut patcher = Patcher {
            operations: &self.operations,
            columns: columns.collect::<Option<_>>().ok_or(Mismatch)?,
            rows: PackedRowsBuilder::sized_like(base),
            changed: Vec::new(),
            encoded: Vec::new(),
        };
        // Using each base row once keeps a small delta from yielding a large table.
        let mut is_used = vec![false; base.len()];
        let mut take = |first: usize, count: u64| {
            let end = first.saturating_add(usize::try_from(count).unwrap_or(usize::MAX));
            let used = is_used.get_mut(first..end).ok_or(Malformed("a base row does not exist"))?;
            if used.contains(&true) {
                return Err(Malformed("a base row is used twice"));
            }
            used.fill(true);
            Ok(first..end)
        };
        let (mut cursor, mut is_in_place) = (0usize, true);
        while !patcher.operations.is_empty() {
            let head = patcher.number()?;
            let offset = isize::try_from(unzigzag(head >> 2)).ok();
            cursor = offset.and_then(|offset| cursor.checked_add_signed(offset)).unwrap_or(usize::MAX);
            is_in_place &= offset == Some(0) && head != INSERT;
            match head & 3 {
                COPY => {
                    let count = patcher.number()?;
                    if count > 0 {
                        let copied = take(cursor, count)?;
                        cursor = copied.end;
                        patcher.rows.push_rows(base, copied);
                    }
                }
                UPDATE => {
                    patcher.update(base.row(take(cursor, 1)?.start), target)?;
                    cursor += 1;
                }
                _ if head == INSERT => patcher.update(RowRef::EMPTY, target)?,
                _ => return Err(Malformed("unknown operation")),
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
        Ok(Patched { changed_in_place: (is_in_place && rows.len() == base.len()).then(changed), rows })
    }
}

struct Patcher<'a> {
    operations: &'a [u8],
    /// The stored position and the remaining values of each column of the delta.
    columns: Vec<(usize, &'a [u8])>,
    rows: PackedRowsBuilder,
    /// The stored position and the index of the current row's changed columns.
    changed: Vec<(usize, usize)>,
    /// The current row's values.
    encoded: Vec<u8>,
}

impl Patcher<'_> {
    fn number(&mut self) -> Result<u64, PatchError> {
        read_varint(&mut self.operations).ok_or(TRUNCATED)
    }

    fn read_changed_columns(&mut self) -> Result<(), PatchError> {
        self.changed.clear();
        let count = self.number()?;
        if count > self.columns.len() as u64 {
            return Err(Malformed("a row changes more columns than the delta has"));
        }
        for _ in 0..count {
            let index = usize::try_from(self.number()?).unwrap_or(usize::MAX);
            let (position, _) = self.columns.get(index).ok_or(Malformed("a column does not exist"))?;
            self.changed.push((*position, index));
        }
        self.changed.sort_unstable();
        Ok(())
    }

    /// Appends `before` with the changes of the current operation.
    fn update(&mut self, before: RowRef<'_>, target: &impl PatchTarget) -> Result<(), PatchError> {
        self.read_changed_columns()?;
        self.encoded.clear();
        let mut old = before.values();
        let mut count = 0;
        let mut ends_with_null = false;
        for &(position, index) in &self.changed {
            let gap = position.checked_sub(count).ok_or(Malformed("a row changes a column twice"))?;
            let padding = gap.saturating_sub(old.len());
            self.encoded.extend_from_slice(old.take_encoded(gap));
            self.encoded.extend(std::iter::repeat_n(NULL, padding));
            let value = read_change(&mut self.columns[index].1, old.next())?;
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

fn read_change<'a>(from: &mut &'a [u8], old: Option<ValueRef<'_>>) -> Result<ValueRef<'a>, PatchError> {
    let Some((tag @ (ADD_INT64..=ADD_TIMESTAMP), rest)) = from.split_first().map(|(tag, rest)| (*tag, rest)) else {
        return match read_value(from).ok_or(BAD_VALUE)? {
            // As in a full snapshot, negative zero becomes zero. A NaN is left alone: arithmetic on it is not portable.
            ValueRef::Float64(0.0) => Ok(ValueRef::Float64(0.0)),
            value => Ok(value),
        };
    };
    *from = rest;
    let difference = unzigzag(read_varint(from).ok_or(BAD_VALUE)?);
    match (tag, old) {
        (ADD_INT64, Some(ValueRef::Int64(old))) => Ok(ValueRef::Int64(old.wrapping_add(difference))),
        (ADD_UINT64, Some(ValueRef::UInt64(old))) => Ok(ValueRef::UInt64(old.wrapping_add_signed(difference))),
        (ADD_TIMESTAMP, Some(ValueRef::Timestamp(old))) => Ok(ValueRef::Timestamp(old.wrapping_add(difference))),
        _ => Err(Mismatch),
    }
}
