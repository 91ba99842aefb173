//! The rows of one record: packed in one buffer or, from feature level 3, stored by column.
//!
//! The layout is replicated state, because it determines the record's hash and encoding. `docs/design/ingest.md` gives
//! the reasons.

mod column;
mod columns;
mod interner;
mod patch;
mod row;
#[cfg(test)]
mod tests;

use std::borrow::Cow;

use arrow::array::ArrayRef;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use unum_proto::model::{DataType, FeatureLevel, PackedRows, PatchError, PatchTarget, Row, TableDelta};
use xxhash_rust::xxh3::Xxh3Default;

use self::columns::{Columns, Positioned};
use self::row::Location;
pub use self::row::StoredRow;
pub(crate) use self::row::first_string;
use super::columnar;
use crate::encoding::state_hash::{Part, buffer};
use crate::replay::ApplyRules;

/// The memory overhead charged per row.
pub const ROW_BYTES: u64 = 24;

/// A sequence of rows.
#[derive(Debug, Clone)]
pub struct StoredRows(Layout);

#[derive(Debug, Clone)]
enum Layout {
    Packed(PackedRows),
    Columns(Columns),
}

impl StoredRows {
    /// The hash and size of a named record that consists of these rows followed by `rest`. For packed rows, the hash
    /// equals that of the record's postcard encoding, but the rows are not encoded again.
    pub(super) fn part(&self, kind: u8, name: impl Serialize, rest: impl Serialize) -> Part {
        let head = postcard::to_extend(&(name, self.len()), buffer(kind)).expect("model types always encode");
        let head_bytes = head.len();
        let both = postcard::to_extend(&rest, head).expect("model types always encode");

        let mut hasher = Xxh3Default::new();
        hasher.update(&both[..head_bytes]);
        self.hash_into(&mut hasher);
        hasher.update(&both[head_bytes..]);
        Part { hash: hasher.digest(), bytes: both.len() as u64 + self.charged_bytes() }
    }

    /// Chooses the layout of a table snapshot.
    pub(crate) fn arranged(rows: PackedRows, level: FeatureLevel) -> Self {
        let columns = if ApplyRules::at(level).stores_by_column() { Columns::of(&rows) } else { None };
        columns.map_or_else(|| rows.into(), Self::of_columns)
    }

    fn of_columns(columns: Columns) -> Self {
        Self(Layout::Columns(columns))
    }

    fn columns(&self) -> Option<&Columns> {
        if let Layout::Columns(columns) = &self.0 { Some(columns) } else { None }
    }

    /// Whether the rows are stored by column.
    pub fn is_columnar(&self) -> bool {
        self.columns().is_some()
    }

    /// The number of rows.
    #[inline]
    pub fn len(&self) -> usize {
        match &self.0 {
            Layout::Packed(rows) => rows.len(),
            Layout::Columns(columns) => columns.rows,
        }
    }

    /// Whether there are no rows.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// All rows, in order.
    #[inline]
    pub fn refs(&self) -> impl ExactSizeIterator<Item = StoredRow<'_>> + DoubleEndedIterator + Clone {
        (0..self.len()).map(|index| match &self.0 {
            Layout::Packed(rows) => rows.row(index).into(),
            Layout::Columns(columns) => StoredRow(Location::Columns(columns, index)),
        })
    }

    /// Decodes all rows.
    pub fn to_rows(&self) -> Vec<Row> {
        self.refs().map(StoredRow::to_row).collect()
    }

    /// The rows in one buffer.
    pub fn packed(&self) -> Cow<'_, PackedRows> {
        match &self.0 {
            Layout::Packed(rows) => Cow::Borrowed(rows),
            Layout::Columns(..) => Cow::Owned(self.refs().collect()),
        }
    }

    /// One column as an array of a type that its values fit. Returns `None` if it is known to have only NULLs.
    ///
    /// Nothing is copied if the rows are stored by column, with that type.
    pub fn array(&self, position: usize, data_type: DataType) -> Option<ArrayRef> {
        Some(match self.columns().map(|columns| columns.get(position)) {
            Some(None) => return None,
            Some(Some(column)) if column.data_type == data_type => column.array(),
            _ => columnar::build(data_type, self.refs().map(|row| row.value(position))),
        })
    }

    /// The total size of the values.
    pub fn value_bytes(&self) -> u64 {
        match &self.0 {
            Layout::Packed(rows) => rows.value_bytes(),
            Layout::Columns(columns) => {
                // A NULL counts as one byte.
                let values: usize = self.refs().map(|row| row.values().len()).sum();
                let bytes = |(_, column): &Positioned| {
                    let count = columns.rows - column.null_count();
                    match column.data_type {
                        DataType::Bool => (count, count),
                        DataType::Text => (count, 4 * count + column.text_bytes()),
                        _ => (count, 8 * count),
                    }
                };
                columns.list.iter().map(bytes).fold(values, |total, (count, bytes)| total - count + bytes) as u64
            }
        }
    }

    /// The size that counts toward quotas and the catalog's limit.
    pub(crate) fn charged_bytes(&self) -> u64 {
        let bytes = match &self.0 {
            Layout::Packed(rows) => rows.as_bytes().len(),
            Layout::Columns(columns) => columns.charged_bytes(),
        };
        bytes as u64 + ROW_BYTES * self.len() as u64
    }

    /// Adds the rows to their record's hash.
    pub(crate) fn hash_into(&self, hasher: &mut Xxh3Default) {
        match &self.0 {
            Layout::Packed(rows) => hasher.update(rows.as_bytes()),
            Layout::Columns(columns) => hasher.update(&columns.hash().to_le_bytes()),
        }
    }

    /// The encoding of rows that are stored by column.
    pub(crate) fn transposed(&self) -> Option<PackedRows> {
        self.columns().map(Columns::transposed)
    }

    /// Decodes the output of [`Self::transposed`], or returns `None`.
    pub(crate) fn from_transposed(packed: &PackedRows) -> Option<Self> {
        Columns::from_transposed(packed).map(Self::of_columns)
    }

    /// Applies a delta. If the rows stay packed and in place, also returns the positions of the changed columns.
    pub(crate) fn patched(
        &self,
        delta: &TableDelta,
        target: &impl PatchTarget,
        level: FeatureLevel,
    ) -> Result<(Self, Option<Vec<usize>>), PatchError> {
        if let Some(columns) = self.columns().and_then(|columns| columns.patched(delta, target)) {
            return Ok((Self::of_columns(columns), None));
        }
        let patched = delta.apply(&self.packed(), target)?;
        let rows = Self::arranged(patched.rows, level);
        let changed = patched.changed_in_place.filter(|_| !self.is_columnar() && !rows.is_columnar());
        Ok((rows, changed))
    }
}

impl From<PackedRows> for StoredRows {
    fn from(rows: PackedRows) -> Self {
        Self(Layout::Packed(rows))
    }
}

impl From<StoredRows> for PackedRows {
    fn from(rows: StoredRows) -> Self {
        rows.packed().into_owned()
    }
}

impl From<Vec<Row>> for StoredRows {
    fn from(rows: Vec<Row>) -> Self {
        PackedRows::from(rows).into()
    }
}

/// Packs the rows.
impl<'a> FromIterator<StoredRow<'a>> for StoredRows {
    fn from_iter<I: IntoIterator<Item = StoredRow<'a>>>(rows: I) -> Self {
        PackedRows::from_iter(rows).into()
    }
}

impl Default for StoredRows {
    fn default() -> Self {
        PackedRows::default().into()
    }
}

/// Compares layouts and encodings, so a NaN equals itself.
impl PartialEq for StoredRows {
    fn eq(&self, other: &Self) -> bool {
        self.columns() == other.columns() && (self.is_columnar() || self.packed() == other.packed())
    }
}

impl Eq for StoredRows {}

impl Serialize for StoredRows {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.packed().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for StoredRows {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        PackedRows::deserialize(deserializer).map(Self::from)
    }
}
