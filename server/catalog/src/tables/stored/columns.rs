//! One node's rows of a table, by column. The limits here decide a record's layout, so they are part of the data format.

use std::sync::Arc;

use arrow::datatypes::ToByteSlice;
use unum_proto::model::limits::{COLUMNS_MAX, ROW_BYTES_MAX};
use unum_proto::model::{DELTA_ROWS_MAX, DELTA_TABLE_BYTES_MAX, DataType, PackedRows, PackedRowsBuilder};
use xxhash_rust::xxh3::xxh3_64;

use super::column::{Column, ColumnBuilder};
use super::interner::intern;

/// The minimum number of rows for columnar storage. With fewer, the overhead per array and per query batch outweighs
/// the gain.
const ROWS_MIN: usize = 100;

/// The maximum number of cells in a columnar table, excluding all-NULL columns.
const CELLS_MAX: usize = 400_000;

/// The maximum number of cells, including all-NULL columns except trailing ones.
const PADDED_CELLS_MAX: usize = 2_000_000;

const TEXT_BYTES_MAX: usize = 5 * 1024 * 1024;

/// The maximum ratio of all cells to non-NULL cells. Sparser tables are stored by row, because a NULL in a column takes
/// as much memory as a number.
const SPARSITY_MAX: usize = 4;

/// The maximum packed size of a cell, excluding the contents of a string.
const PACKED_CELL_BYTES_MAX: usize = 11;

// Any columnar table must also fit the size limit for applying a delta to packed rows.
const _: () = assert!(
    TEXT_BYTES_MAX + PACKED_CELL_BYTES_MAX * CELLS_MAX + PADDED_CELLS_MAX + 2 * DELTA_ROWS_MAX <= DELTA_TABLE_BYTES_MAX
);

/// A column and its position in the table's schema.
pub(super) type Positioned = (usize, Arc<Column>);

/// A table's rows, stored by column. Clones share the columns.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Columns {
    pub(super) rows: usize,
    /// The columns that have a value, by ascending position.
    pub(super) list: Box<[Positioned]>,
}

impl Columns {
    /// Creates a columnar table. Returns `None` if the table is too small, too large or too sparse, and must be stored
    /// by row.
    pub(super) fn new(rows: usize, list: Vec<Positioned>) -> Option<Self> {
        let width = list.last()?.0 + 1;
        let sum = |of: fn(&Column) -> usize| list.iter().map(|(_, column)| of(column)).sum::<usize>();
        let cells = rows * list.len();
        let is_suitable = has_room(rows, list.len())
            && width <= COLUMNS_MAX
            && rows * width <= PADDED_CELLS_MAX
            && sum(Column::text_bytes) <= TEXT_BYTES_MAX
            && width + sum(|column| column.longest + PACKED_CELL_BYTES_MAX) <= ROW_BYTES_MAX
            && cells <= SPARSITY_MAX * (cells - sum(Column::null_count));
        is_suitable.then(|| Self { rows, list: list.into() })
    }

    /// Converts rows, unless they are unsuitable or a column has binary values or several types.
    pub(super) fn of(rows: &PackedRows) -> Option<Self> {
        let (mut builders, mut started) = (Vec::<Option<ColumnBuilder>>::new(), 0);
        for (index, row) in rows.refs().enumerate() {
            for (position, value) in row.non_null() {
                if builders.get(position).is_none_or(Option::is_none) {
                    started += 1;
                    if !has_room(rows.len(), started) {
                        return None;
                    }
                    builders.resize_with(builders.len().max(position + 1), || None);
                }
                let builder = builders[position].get_or_insert_with(|| ColumnBuilder::new(rows.len(), None));
                builder.pad_to(index);
                builder.push(value)?;
            }
        }
        let finish = |(position, builder): (usize, Option<ColumnBuilder>)| Some((position, intern(builder?.finish()?)));
        Self::new(rows.len(), builders.into_iter().enumerate().filter_map(finish).collect())
    }

    /// The encoding in Raft snapshots: one packed row per column, which is empty for a column of NULLs.
    pub(super) fn transposed(&self) -> PackedRows {
        let mut packed = PackedRowsBuilder::default();
        for (position, column) in &self.list {
            (packed.size().0..*position).for_each(|_| packed.push(std::iter::empty()));
            packed.push((0..self.rows).map(|row| column.value(row)));
        }
        packed.finish()
    }

    /// Decodes the output of [`Self::transposed`], or returns `None`.
    pub(super) fn from_transposed(packed: &PackedRows) -> Option<Self> {
        let rows = packed.refs().next_back()?.values().len();
        let mut list = Vec::new();
        for (position, column) in packed.refs().enumerate().filter(|(_, column)| column.values().len() > 0) {
            if column.values().len() != rows || !has_room(rows, list.len() + 1) {
                return None;
            }
            let mut builder = ColumnBuilder::new(rows, None);
            column.values().try_for_each(|value| builder.push(value))?;
            list.push((position, intern(builder.finish()?)));
        }
        Self::new(rows, list)
    }

    /// A column, or `None` if all its values are NULL.
    #[inline]
    pub(super) fn get(&self, position: usize) -> Option<&Arc<Column>> {
        self.list.binary_search_by_key(&position, |(own, _)| *own).ok().map(|index| &self.list[index].1)
    }

    pub(super) fn hash(&self) -> u64 {
        let parts: Vec<u64> = self.list.iter().flat_map(|(position, column)| [*position as u64, column.hash]).collect();
        xxh3_64(parts.to_byte_slice())
    }

    /// The size charged to quotas. It approximates the packed size, so that a quota means the same in the row and
    /// column layouts.
    pub(super) fn charged_bytes(&self) -> usize {
        let bytes = |(_, column): &Positioned| match column.data_type {
            DataType::Bool | DataType::Text => 2 * self.rows + column.text_bytes(),
            _ => 4 * self.rows,
        };
        self.list.iter().map(bytes).sum()
    }
}

/// Whether the row and cell counts allow columnar storage. These limits bound the memory used to convert a table.
pub(super) fn has_room(rows: usize, columns: usize) -> bool {
    (ROWS_MIN..=DELTA_ROWS_MAX).contains(&rows) && rows * columns <= CELLS_MAX
}
