//! Finds the patches of a node whose rows are stored by column, without visiting them row by row.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, NullArray, StringArray, UInt32Array, UInt64Array};
use arrow::buffer::{BooleanBuffer, NullBuffer, ScalarBuffer};
use arrow::compute::take;
use arrow::datatypes::DataType as ArrowType;
use unum_catalog::StoredRows;
use unum_proto::model::TableSchema;

use super::difference;
use crate::columns::PROVENANCE;
use crate::{Error, Result};

/// One array per column of the schema, or `None` where all values are NULL.
pub(super) type Arrays = Vec<Option<ArrayRef>>;

pub(super) fn arrays(schema: &TableSchema, rows: Option<&StoredRows>) -> Arrays {
    schema.columns.iter().enumerate().map(|(position, column)| rows?.array(position, column.data_type)).collect()
}

/// Compares each new row with the old row in `sources`, and removes the source of a row that has lost a value. Returns
/// which rows have a patch, and the patches.
pub(super) fn patches(
    old: &Arrays,
    new: &Arrays,
    sources: &mut [Option<usize>],
) -> Result<(BooleanBuffer, Vec<ArrayRef>)> {
    for (old, new) in old.iter().zip(new) {
        let Some(old) = old else { continue };
        let has_value = match new {
            Some(new) if new.null_count() == 0 => continue,
            Some(new) => new.nulls().map(|nulls| nulls.inner().clone()),
            None => None,
        };
        for row in (!&has_value.unwrap_or_else(|| BooleanBuffer::new_unset(sources.len()))).set_indices() {
            sources[row].take_if(|source| old.is_valid(*source));
        }
    }

    let sources = &*sources;
    let compare =
        |(old, new): (&Option<ArrayRef>, &Option<ArrayRef>)| Compared::of(old.as_ref(), new.as_ref()?, sources);
    let columns: Vec<Option<Compared>> = old.iter().zip(new).map(compare).collect();
    let is_added = BooleanBuffer::collect_bool(sources.len(), |row| sources[row].is_none());
    let has_patch = columns.iter().flatten().fold(is_added, |any, column| &any | &column.is_changed);

    let rows: Vec<usize> = has_patch.set_indices().collect();
    let absent: ArrayRef = Arc::new(NullArray::new(rows.len()));
    let mut patches = vec![Arc::clone(&absent); PROVENANCE.len()];
    for column in &columns {
        patches.push(column.as_ref().map_or_else(|| Ok(Arc::clone(&absent)), |column| column.patches(&rows, sources))?);
    }
    Ok((has_patch, patches))
}

/// A column in which a cell has changed.
struct Compared {
    /// Set for each new value that is not NULL and differs from that of its old row.
    is_changed: BooleanBuffer,
    values: Values,
}

enum Values {
    /// The old and the new bits.
    Words(Option<UInt64Array>, UInt64Array),
    Strings(ArrayRef),
}

impl Compared {
    /// Returns `None` if no cell has changed.
    fn of(old: Option<&ArrayRef>, new: &ArrayRef, sources: &[Option<usize>]) -> Option<Self> {
        let (differs, values) = match new.data_type() {
            ArrowType::Utf8 => {
                let (before, after): (Option<&StringArray>, &StringArray) =
                    (old.map(AsArray::as_string), new.as_string());
                (differing(before, sources, |old, source, row| old.value(source) != after.value(row)), None)
            }
            ArrowType::Binary => {
                let (before, after) = (old.map(AsArray::as_binary::<i32>), new.as_binary::<i32>());
                (differing(before, sources, |old, source, row| old.value(source) != after.value(row)), None)
            }
            _ => {
                let (before, after) = (old.map(words), words(new));
                let differs =
                    differing(before.as_ref(), sources, |old, source, row| old.value(source) != after.value(row));
                (differs, Some(Values::Words(before, after)))
            }
        };
        let is_changed = new.nulls().map_or_else(|| differs.clone(), |nulls| &differs & nulls.inner());
        let values = values.unwrap_or_else(|| Values::Strings(Arc::clone(new)));
        (is_changed.count_set_bits() > 0).then_some(Self { is_changed, values })
    }

    /// This column's cells in the patches of `rows`.
    fn patches(&self, rows: &[usize], sources: &[Option<usize>]) -> Result<ArrayRef> {
        let nulls =
            Some(NullBuffer::new(BooleanBuffer::collect_bool(rows.len(), |at| self.is_changed.value(rows[at]))));
        match &self.values {
            Values::Strings(strings) => {
                let rows = UInt32Array::new(rows.iter().map(|row| *row as u32).collect(), nulls);
                take(strings, &rows, None).map_err(Error::encoding)
            }
            Values::Words(old, new) => {
                let word = |row: &usize| {
                    let old = old.as_ref().zip(sources[*row]).filter(|(old, source)| old.is_valid(*source));
                    difference(old.map_or(0, |(old, source)| old.value(source)), new.value(*row))
                };
                Ok(Arc::new(UInt64Array::new(rows.iter().map(word).collect(), nulls)))
            }
        }
    }
}

/// For each new row, whether it has no old value, or one that `differs`.
fn differing<A: Array>(
    old: Option<&A>,
    sources: &[Option<usize>],
    differs: impl Fn(&A, usize, usize) -> bool,
) -> BooleanBuffer {
    let Some(old) = old else { return BooleanBuffer::new_set(sources.len()) };
    BooleanBuffer::collect_bool(sources.len(), |row| {
        sources[row].is_none_or(|source| old.is_null(source) || differs(old, source, row))
    })
}

/// The bits of booleans, integers, floats or timestamps.
fn words(array: &ArrayRef) -> UInt64Array {
    let words = match array.as_boolean_opt() {
        Some(booleans) => booleans.values().iter().map(u64::from).collect(),
        None => {
            let data = array.to_data();
            ScalarBuffer::new(data.buffers()[0].clone(), data.offset(), data.len())
        }
    };
    UInt64Array::new(words, array.nulls().cloned())
}
