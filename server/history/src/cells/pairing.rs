//! Finds the old row that each new row continues. Any pairing is read back correctly; a good one makes patches small.

use std::collections::HashMap;

use ahash::RandomState;
use unum_proto::model::{DataType, TableSchema};
use xxhash_rust::xxh3::xxh3_64;

use crate::columns::{RowHash, StateRow};
use crate::diff::{append, hash_row};
use crate::{Result, key_of};

/// The positions of the columns that probably identify a row: the key of a built-in table, or else all text columns.
pub(super) fn key_columns(schema: &TableSchema) -> Vec<usize> {
    let key = key_of(schema.name.as_str());
    let is_key = |position: &usize| match (key, &schema.columns[*position]) {
        (Some(key), column) => key.contains(&column.name.as_str()),
        (None, column) => column.data_type == DataType::Text,
    };
    (0..schema.columns.len()).filter(is_key).collect()
}

/// For each new row, the position of its old row. Rows are paired if their key is unique in both lists, or if they are
/// equal.
pub(super) fn pair(
    schema: &TableSchema,
    key: &[usize],
    old: &[StateRow<'_>],
    new: &[StateRow<'_>],
) -> Result<Vec<Option<usize>>> {
    let (mut sources, mut buffer) = (vec![None; new.len()], Vec::new());
    if old.is_empty() {
        return Ok(sources);
    }
    // For each key and list: the number of rows, and the position of the last.
    let mut by_key = HashMap::<u64, [(usize, usize); 2], _>::with_capacity_and_hasher(new.len(), RandomState::new());
    for (list, rows) in [old, new].into_iter().enumerate() {
        for (position, row) in rows.iter().enumerate() {
            buffer.clear();
            key.iter().for_each(|column| append(&mut buffer, row.values.value(*column)));
            let seen = &mut by_key.entry(xxh3_64(&buffer)).or_default()[list];
            *seen = (seen.0 + 1, position);
        }
    }
    let mut is_paired = vec![false; old.len()];
    for seen in by_key.into_values() {
        if let [(1, source), (1, target)] = seen {
            (sources[target], is_paired[source]) = (Some(source), true);
        }
    }

    let mut by_hash = HashMap::<RowHash, Vec<usize>, _>::with_hasher(RandomState::new());
    for (position, row) in old.iter().enumerate().rev().filter(|(position, _)| !is_paired[*position]) {
        by_hash.entry(hash_row(schema, *row, &mut buffer)?).or_default().push(position);
    }
    for (source, row) in sources.iter_mut().zip(new) {
        if source.is_none() && !by_hash.is_empty() {
            *source = by_hash.get_mut(&hash_row(schema, *row, &mut buffer)?).and_then(Vec::pop);
        }
    }
    Ok(sources)
}
