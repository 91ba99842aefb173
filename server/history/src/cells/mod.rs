//! The cell layout of a section, which stores only the cells that changed. It is part of file version 2.
//!
//! A node's rows at a sample are a list in the catalog's order. The series of changes has the [`Edit`]s that build it
//! from the list of the previous sample, and the series of rows has a *patch* for each changed or added row. In a patch,
//! NULL keeps the old value, and a number is the difference from the old one. A row that loses a value is added anew.
//!
//! A sealed block has the same records as its samples, ordered by node and then by sample. A node's readings tell
//! which edits belong to which sample.
//!
//! - `write`, with `pairing`: compares two states, by row in `patch` and by column in `columnar`.
//! - `replay`: follows the edits, to find each patch's predecessor and lifetime.
//! - `read`, with `values`: applies the patches, or copies them to a sealed block.

mod columnar;
mod pairing;
mod patch;
mod read;
mod replay;
mod values;
pub(crate) mod write;

use std::ops::Range;
use std::sync::{Arc, LazyLock};

use arrow::array::{Array, ArrayRef, AsArray, UInt64Array};
use arrow::datatypes::{Fields, UInt64Type};
use unum_proto::model::{Column, DataType, TableSchema};

use crate::Result;
use crate::chunk::CELL_PREFIX;
use crate::columns::{Encode, PROVENANCE};

pub(crate) static EDIT_FIELDS: LazyLock<Fields> =
    LazyLock::new(|| fields(["skip", "kept", "changed", "added"].map(|name| (name, DataType::UInt64))));

/// The fields of a patch: the row's provenance, then `columns`.
pub(crate) fn patch_fields<'a>(columns: impl IntoIterator<Item = &'a Column>) -> Fields {
    let mut definitions: Vec<(&str, DataType)> = PROVENANCE.to_vec();
    definitions.extend(columns.into_iter().map(|column| (column.name.as_str(), column.data_type)));
    fields(definitions)
}

fn fields<'a>(definitions: impl IntoIterator<Item = (&'a str, DataType)>) -> Fields {
    let field = |(name, data_type)| {
        unum_catalog::tables::columnar::field(&format!("{CELL_PREFIX}{name}"), stored_type(data_type), "")
    };
    definitions.into_iter().map(field).collect()
}

/// Every value but a string is stored as a *word*: its 64 bits.
fn stored_type(data_type: DataType) -> DataType {
    if matches!(data_type, DataType::Text | DataType::Bytes) { data_type } else { DataType::UInt64 }
}

fn slices(columns: &[ArrayRef], rows: &Range<usize>) -> Vec<ArrayRef> {
    columns.iter().map(|column| column.slice(rows.start, rows.len())).collect()
}

/// Encodes a difference, so that a small one of either sign has leading zeros.
fn difference(old: u64, new: u64) -> u64 {
    let signed = new.wrapping_sub(old) as i64;
    ((signed << 1) ^ (signed >> 63)) as u64
}

fn add_difference(old: u64, difference: u64) -> u64 {
    old.wrapping_add((difference >> 1) ^ (difference & 1).wrapping_neg())
}

/// Appends rows to a node's new list: some consecutive old rows as they are, the following ones with a patch each, and
/// then rows that are only a patch. An old row that no edit takes is removed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Edit {
    /// The [`difference`] from the end of the previous edit's old rows, or from 0, to the position of the first old row.
    skip: u64,
    kept: u64,
    changed: u64,
    added: u64,
}

impl Encode for Edit {
    fn columns(items: &[Self], _: &TableSchema) -> Result<Vec<ArrayRef>> {
        let parts: [fn(&Self) -> u64; 4] = [|edit| edit.skip, |edit| edit.kept, |edit| edit.changed, |edit| edit.added];
        Ok(parts.map(|part| Arc::new(UInt64Array::from_iter_values(items.iter().map(part))) as ArrayRef).into())
    }
}

impl Edit {
    /// Returns `None` if a column has a NULL.
    fn decode(columns: &[ArrayRef], rows: Range<usize>) -> Option<impl Iterator<Item = Self>> {
        let column = |at: usize| columns[at].as_primitive_opt::<UInt64Type>().filter(|all| all.null_count() == 0);
        let (skip, kept, changed, added) = (column(0)?, column(1)?, column(2)?, column(3)?);
        Some(rows.map(move |row| Self {
            skip: skip.value(row),
            kept: kept.value(row),
            changed: changed.value(row),
            added: added.value(row),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected values are those of protobuf's `sint64`.
    #[test]
    fn differences_are_zigzag_encoded_and_wrap() {
        for (old, new, encoded) in [(5, 5, 0), (5, 4, 1), (5, 6, 2), (u64::MAX, 0, 2), (0, 1 << 63, u64::MAX)] {
            assert_eq!((difference(old, new), add_difference(old, encoded)), (encoded, new));
        }
    }
}
