//! Decoding a delta's operations and values. This runs in `State::apply`, so its results are part of the data format.

use std::ops::Range;

use super::PatchError::{self, Malformed, Mismatch};
use super::{ADD_INT64, ADD_TIMESTAMP, ADD_UINT64, COPY, INSERT, TableDelta, UPDATE};
use crate::model::ValueRef;
use crate::model::value_codec::{read_value, read_varint, unzigzag};

const TRUNCATED: PatchError = Malformed("an operation is truncated");
const BAD_VALUE: PatchError = Malformed("a value is missing or invalid");

/// One operation of a delta. It produces the next rows of the patched table.
#[derive(Debug)]
pub enum Operation<'a> {
    /// Copies this range of base rows unchanged.
    Copy(Range<usize>),
    /// One row with new values.
    Update {
        /// The base row, or `None` for a row of NULLs.
        source: Option<usize>,
        /// Indexes into [`TableDelta::columns`], possibly with duplicates.
        columns: &'a [usize],
    },
}

/// Reads and validates the operations of a delta.
#[derive(Debug)]
pub struct Operations<'a> {
    rest: &'a [u8],
    column_count: usize,
    /// Which base rows have been used. Each may be used only once, so that a small delta cannot yield a large table.
    is_used: Vec<bool>,
    cursor: usize,
    changed: Vec<usize>,
    /// Whether no row has been inserted or moved so far.
    pub(super) is_in_place: bool,
}

impl<'a> Operations<'a> {
    /// Starts at the first operation.
    ///
    /// # Errors
    /// If the delta was computed from another number of rows.
    pub fn new(delta: &'a TableDelta, base_rows: usize) -> Result<Self, PatchError> {
        if base_rows != delta.base_rows as usize {
            return Err(Mismatch);
        }
        Ok(Self {
            rest: &delta.operations,
            column_count: delta.columns.len(),
            is_used: vec![false; base_rows],
            cursor: 0,
            changed: Vec::with_capacity(delta.columns.len()),
            is_in_place: true,
        })
    }

    /// Returns the next operation, or `None` at the end.
    ///
    /// # Errors
    /// If the operation is malformed.
    pub fn read(&mut self) -> Result<Option<Operation<'_>>, PatchError> {
        if self.rest.is_empty() {
            return Ok(None);
        }
        let head = self.number()?;
        let offset = isize::try_from(unzigzag(head >> 2)).ok();
        self.cursor = offset.and_then(|offset| self.cursor.checked_add_signed(offset)).unwrap_or(usize::MAX);
        self.is_in_place &= offset == Some(0) && head != INSERT;
        let source = match head & 3 {
            COPY => {
                let count = self.number()?;
                return Ok(Some(Operation::Copy(if count == 0 { 0..0 } else { self.take(count)? })));
            }
            UPDATE => Some(self.take(1)?.start),
            _ if head == INSERT => None,
            _ => return Err(Malformed("unknown operation")),
        };
        self.read_changed_columns()?;
        Ok(Some(Operation::Update { source, columns: &self.changed }))
    }

    #[inline]
    fn number(&mut self) -> Result<u64, PatchError> {
        read_varint(&mut self.rest).ok_or(TRUNCATED)
    }

    fn take(&mut self, count: u64) -> Result<Range<usize>, PatchError> {
        let rows = self.cursor..self.cursor.saturating_add(usize::try_from(count).unwrap_or(usize::MAX));
        let used = self.is_used.get_mut(rows.clone()).ok_or(Malformed("a base row does not exist"))?;
        if used.contains(&true) {
            return Err(Malformed("a base row is used twice"));
        }
        used.fill(true);
        self.cursor = rows.end;
        Ok(rows)
    }

    fn read_changed_columns(&mut self) -> Result<(), PatchError> {
        self.changed.clear();
        let count = self.number()?;
        if count > self.column_count as u64 {
            return Err(Malformed("a row changes more columns than the delta has"));
        }
        for _ in 0..count {
            let index = self.number()?;
            if index >= self.column_count as u64 {
                return Err(Malformed("a column does not exist"));
            }
            self.changed.push(index as usize);
        }
        Ok(())
    }
}

/// Consumes the next value of one of a delta's columns. It replaces `old`.
///
/// # Errors
/// If the value is malformed, or is a difference to a value of another type.
#[inline]
pub fn read_change<'a>(from: &mut &'a [u8], old: ValueRef<'_>) -> Result<ValueRef<'a>, PatchError> {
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
        (ADD_INT64, ValueRef::Int64(old)) => Ok(ValueRef::Int64(old.wrapping_add(difference))),
        (ADD_UINT64, ValueRef::UInt64(old)) => Ok(ValueRef::UInt64(old.wrapping_add_signed(difference))),
        (ADD_TIMESTAMP, ValueRef::Timestamp(old)) => Ok(ValueRef::Timestamp(old.wrapping_add(difference))),
        _ => Err(Mismatch),
    }
}
