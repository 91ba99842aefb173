//! Converts Arrow batches to the rows of the MySQL and HTTP protocols.
//!
//! Rows are encoded in blocks, one column at a time, so that each type has its own tight loop over Arrow's buffer. A
//! column that has one value throughout a block is encoded once and copied. That is common: all rows of a node repeat
//! its name and collection time, and many columns are NULL or zero.

mod column;
#[cfg(test)]
mod samples;

use std::ops::Range;

use arrow::array::{ArrayRef, RecordBatch};
use chrono::{NaiveDate, NaiveDateTime};
use unum_sql::values::{Value, canonical};

use self::column::Column;
#[cfg(test)]
pub(super) use self::samples::{random_batches, test_batches};

/// The estimated size of an encoded field, apart from a long string.
pub(super) const FIELD_BYTES: usize = 32;

/// The row limit of a block. A column's NULL bits for one block must fit in a `u64`.
const BLOCK_ROWS_MAX: usize = 64;

/// The limit on the estimated size of a block of several rows.
const BLOCK_BYTES_MAX: usize = 128 * 1024;

/// A value to encode. Unlike a [`Value`], it owns nothing, and so costs nothing to build and drop.
#[derive(Debug, Clone, Copy)]
pub(super) enum Cell<'a> {
    Null,
    Bool(bool),
    Int(i64),
    UInt(u64),
    Double(f64),
    /// The digits without the point, and the scale.
    Decimal(i64, u8),
    /// A string, and whether it has passed [`RowFormat::is_plain`].
    Text(&'a str, bool),
    Bytes(&'a [u8]),
    Date(NaiveDate),
    /// A time and its fractional digits.
    DateTime(NaiveDateTime, u8),
    /// A TIME, or a DECIMAL of more than 64 bits.
    Other(&'a Value<'a>),
}

/// How a protocol encodes the fields of a row.
pub(super) trait RowFormat {
    /// The number of bytes before the first field. They start as zero.
    fn head_bytes(&self, _columns: usize) -> usize {
        0
    }

    /// The size of the column names, if every row repeats them.
    fn name_bytes(&self) -> usize {
        0
    }

    /// Whether no string within `texts` needs escaping.
    fn is_plain(&self, _texts: &[u8]) -> bool {
        true
    }

    /// Appends a field, or sets bits in the row's head. The result must not depend on the row's other fields.
    ///
    /// Mark it `#[inline(always)]`, so that the loop for each type keeps only its own arm of the `match` on `cell`.
    fn put(&self, row: &mut Vec<u8>, column: usize, cell: Cell<'_>);
}

/// The rows of a batch, which are encoded as they are read.
#[derive(Debug)]
pub(super) struct EncodedRows {
    /// The columns, in canonical types.
    arrays: Vec<ArrayRef>,
    unread: Range<usize>,
    /// The rows from `block_start` on.
    block: Vec<Vec<u8>>,
    block_start: usize,
}

impl EncodedRows {
    /// Fails if a column has an unsupported type.
    pub(super) fn new(batch: &RecordBatch) -> Result<Self, unum_sql::Error> {
        let arrays = batch.columns().iter().map(canonical).collect::<Result<Vec<_>, _>>()?;
        Ok(Self { arrays, unread: 0..batch.num_rows(), block: Vec::new(), block_start: 0 })
    }

    /// The number of unread rows.
    pub(super) fn remaining(&self) -> usize {
        self.unread.len()
    }

    /// Returns the next row. Pass the same format in every call.
    pub(super) fn next_row(&mut self, format: &impl RowFormat) -> Result<Option<&[u8]>, unum_sql::Error> {
        let Some(row) = self.unread.next() else { return Ok(None) };
        if row == self.block_start + self.block.len() {
            self.encode_block(format, row)?;
        }
        Ok(Some(self.block[row - self.block_start].as_slice()))
    }

    fn encode_block(&mut self, format: &impl RowFormat, start: usize) -> Result<(), unum_sql::Error> {
        let mut columns = Vec::with_capacity(self.arrays.len());
        for (position, array) in self.arrays.iter().enumerate() {
            columns.push(Column::new(position, array)?);
        }
        let estimate = |count: usize| {
            let strings: usize = columns.iter().map(|column| column.strings(start..start + count).len()).sum();
            strings + count * (format.name_bytes() + columns.len() * FIELD_BYTES)
        };
        let mut count = BLOCK_ROWS_MAX.min(self.unread.end - start);
        let mut bytes = estimate(count);
        while count > 1 && bytes > BLOCK_BYTES_MAX {
            count /= 2;
            bytes = estimate(count);
        }
        let (head_bytes, row_bytes) = (format.head_bytes(columns.len()), bytes / count);
        self.block_start = start;
        self.block.resize_with(count, Vec::new);
        for row in &mut self.block {
            row.clear();
            // Otherwise each buffer would keep the size of the longest row that it ever held.
            row.shrink_to(2 * row_bytes);
            row.reserve(row_bytes);
            row.resize(head_bytes, 0);
        }
        put_columns(format, &columns, start, &mut self.block);
        Ok(())
    }
}

/// Appends all fields to the rows of a block, which starts at row `start` of the columns.
fn put_columns(format: &impl RowFormat, columns: &[Column<'_>], start: usize, block: &mut [Vec<u8>]) {
    let head_bytes = format.head_bytes(columns.len());
    // A row of the constant fields that have not been copied yet. Adjacent ones are copied together.
    let mut shared = vec![0_u8; head_bytes];
    let spread = |shared: &mut Vec<u8>, block: &mut [Vec<u8>]| {
        if shared.len() > head_bytes {
            block.iter_mut().for_each(|row| row.extend_from_slice(&shared[head_bytes..]));
            shared.truncate(head_bytes);
        }
    };
    for column in columns {
        if block.len() > 1 && column.is_constant(start..start + block.len()) {
            column.put(format, start, std::slice::from_mut(&mut shared));
        } else {
            spread(&mut shared, block);
            column.put(format, start, block);
        }
    }
    spread(&mut shared, block);
    for row in block {
        row.iter_mut().zip(&shared).for_each(|(head, bits)| *head |= *bits);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use arrow::array::StringArray;

    use super::*;

    /// Concatenates the strings of a row, and counts the cells that it is given.
    #[derive(Default)]
    struct Joined(AtomicUsize);

    impl RowFormat for Joined {
        fn put(&self, row: &mut Vec<u8>, _column: usize, cell: Cell<'_>) {
            self.0.fetch_add(1, Ordering::Relaxed);
            if let Cell::Text(text, _) = cell {
                row.extend_from_slice(text.as_bytes());
            }
        }
    }

    fn rows_of(columns: Vec<Vec<Option<&str>>>) -> EncodedRows {
        let columns = columns.into_iter().map(|texts| ("text", Arc::new(StringArray::from(texts)) as ArrayRef));
        EncodedRows::new(&RecordBatch::try_from_iter(columns).unwrap()).unwrap()
    }

    #[test]
    fn only_constant_columns_are_encoded_once() {
        let varying = vec![Some("a"), Some(""), Some("aa")];
        let (mut rows, format) = (rows_of(vec![vec![Some("<"); 3], varying, vec![None; 3]]), Joined::default());
        for expected in ["<a", "<", "<aa"] {
            assert_eq!(rows.next_row(&format).unwrap(), Some(expected.as_bytes()));
        }
        assert_eq!(rows.next_row(&format).unwrap(), None);
        assert_eq!(format.0.into_inner(), 1 + 3 + 1);
    }

    #[test]
    fn long_rows_do_not_accumulate_in_the_block() {
        // Each block has its long row at another position.
        let long = "x".repeat(BLOCK_BYTES_MAX / 2);
        let moving =
            (0_usize..16 * BLOCK_ROWS_MAX).map(|row| row.is_multiple_of(BLOCK_ROWS_MAX + 1).then_some(long.as_str()));
        let texts = moving.chain([Some(long.as_str()); BLOCK_ROWS_MAX]).collect();
        let (mut rows, format) = (rows_of(vec![texts]), Joined::default());
        while rows.next_row(&format).unwrap().is_some() {
            assert!(rows.block.iter().map(Vec::capacity).sum::<usize>() <= 4 * BLOCK_BYTES_MAX);
        }
    }
}
