//! Computing a delta.
//!
//! Schemas have no keys, so rows are paired by content. Any pairing gives a correct delta; a good one gives a small
//! one.

use std::collections::HashMap;
use std::hash::Hash;

use super::{ADD_INT64, ADD_TIMESTAMP, ADD_UINT64, COPY, INSERT, TableDelta, UPDATE};
use crate::model::value_codec::{write_value, write_varint, zigzag};
use crate::model::{PackedRows, RowRef, TableSchema, ValueRef};

/// The number of leading string values that serve as a row's key, such as schema, table and index name.
const KEY_STRINGS: usize = 3;

impl TableDelta {
    /// Computes the changes from `base`, stored at `base_revision`, to `rows`. Both are in the order of `schema`.
    ///
    /// # Panics
    /// If a row has more values than the schema has columns.
    pub fn between(
        schema: &TableSchema,
        (base, base_revision): (&PackedRows, u64),
        rows: &PackedRows,
        collected_at_us: i64,
    ) -> Self {
        let mut encoder = Encoder { indexes: vec![None; schema.columns.len()], ..Encoder::default() };
        for (row, source) in rows.refs().zip(pair(base, rows)) {
            match source {
                Some(source) if base.row(source) == row => encoder.copy(source),
                Some(source) => encoder.update(Some(source), base.row(source), row),
                None => encoder.update(None, RowRef::EMPTY, row),
            }
        }
        encoder.end_copy();
        let named = |(position, values): (usize, Vec<u8>)| (schema.columns[position].name.clone(), values);
        Self {
            table: schema.name.clone(),
            base_revision,
            base_rows: u32::try_from(base.len()).unwrap_or(u32::MAX),
            collected_at_us,
            operations: encoder.operations,
            columns: encoder.columns.into_iter().map(named).collect(),
        }
    }
}

/// For each row, the base row that it is derived from. No base row is used twice.
fn pair(base: &PackedRows, rows: &PackedRows) -> Vec<Option<usize>> {
    if (base.len(), rows.len()) == (1, 1) {
        return vec![Some(0)];
    }
    let mut pairs = Pairs { base, rows, sources: vec![None; rows.len()], is_used: vec![false; base.len()] };
    for (index, _) in base.refs().zip(rows.refs()).enumerate().filter(|(_, (before, after))| before == after) {
        pairs.set(index, index);
    }
    pairs.by(|row| row);
    pairs.by(key);
    // Pair each unmatched row, whose key may have changed, with the base row that follows the previous match.
    let mut next = 0;
    for index in 0..rows.len() {
        if pairs.sources[index].is_none() && pairs.is_used.get(next) == Some(&false) {
            pairs.set(index, next);
        }
        next = pairs.sources[index].map_or(next, |source| source + 1);
    }
    pairs.sources
}

fn key(row: RowRef<'_>) -> [&str; KEY_STRINGS] {
    let mut strings = row.values().filter_map(|value| if let ValueRef::Text(text) = value { Some(text) } else { None });
    std::array::from_fn(|_| strings.next().unwrap_or_default())
}

struct Pairs<'a> {
    base: &'a PackedRows,
    rows: &'a PackedRows,
    sources: Vec<Option<usize>>,
    is_used: Vec<bool>,
}

impl<'a> Pairs<'a> {
    fn set(&mut self, index: usize, source: usize) {
        (self.sources[index], self.is_used[source]) = (Some(source), true);
    }

    /// Pairs the remaining rows that have equal keys, in order.
    fn by<K: Hash + Eq>(&mut self, key: impl Fn(RowRef<'a>) -> K) {
        let unused = (0..self.base.len()).rev().filter(|source| !self.is_used[*source]);
        // A linked list per key: the map has the first base row, and `following` the others.
        let mut first = HashMap::with_capacity_and_hasher(unused.clone().count(), ahash::RandomState::new());
        let mut following = vec![None; self.base.len()];
        for source in unused {
            following[source] = first.insert(key(self.base.row(source)), Some(source)).flatten();
        }
        for index in 0..self.rows.len() {
            if self.sources[index].is_none()
                && let Some(head) = first.get_mut(&key(self.rows.row(index)))
                && let Some(source) = *head
            {
                *head = following[source];
                self.set(index, source);
            }
        }
    }
}

#[derive(Default)]
struct Encoder {
    operations: Vec<u8>,
    /// The schema position and the values of each changed column.
    columns: Vec<(usize, Vec<u8>)>,
    /// Maps each column's position in the schema to its index in `columns`.
    indexes: Vec<Option<usize>>,
    /// The base row after the last one used.
    cursor: usize,
    /// The number of rows in the current `COPY` operation, whose count is not yet written.
    copied: usize,
    /// The indexes of the current row's changed columns.
    changed: Vec<usize>,
}

impl Encoder {
    fn begin(&mut self, kind: u64, source: Option<usize>) {
        self.end_copy();
        let offset = source.map_or(0, |source| source as i64 - self.cursor as i64);
        write_varint(&mut self.operations, zigzag(offset) << 2 | kind);
        self.cursor = source.map_or(self.cursor, |source| source + 1);
    }

    fn copy(&mut self, source: usize) {
        if self.copied == 0 || source != self.cursor {
            self.begin(COPY, Some(source));
        }
        (self.copied, self.cursor) = (self.copied + 1, source + 1);
    }

    fn end_copy(&mut self) {
        if self.copied > 0 {
            write_varint(&mut self.operations, std::mem::take(&mut self.copied) as u64);
        }
    }

    fn update(&mut self, source: Option<usize>, before: RowRef<'_>, after: RowRef<'_>) {
        self.begin(if source.is_some() { UPDATE } else { INSERT }, source);
        let (mut before, mut after) = (before.values(), after.values());
        let mut next = 0;
        while !before.has_same_rest(&after) {
            let position = next + before.skip_equal(&mut after);
            next = position + 1;
            let (old, new) = (before.next(), after.next().unwrap_or(ValueRef::Null));
            // An omitted trailing value equals an explicit NULL, so this column is unchanged.
            if matches!((old, new), (None | Some(ValueRef::Null), ValueRef::Null)) {
                continue;
            }
            let index = *self.indexes[position].get_or_insert_with(|| {
                self.columns.push((position, Vec::new()));
                self.columns.len() - 1
            });
            self.changed.push(index);
            write_change(&mut self.columns[index].1, old, new);
        }
        write_varint(&mut self.operations, self.changed.len() as u64);
        self.changed.drain(..).for_each(|index| write_varint(&mut self.operations, index as u64));
    }
}

/// Counters and timestamps grow in small steps, so their difference is shorter than their value.
fn write_change(to: &mut Vec<u8>, old: Option<ValueRef<'_>>, new: ValueRef<'_>) {
    let (tag, difference) = match (old, new) {
        (Some(ValueRef::Int64(old)), ValueRef::Int64(new)) => (ADD_INT64, new.wrapping_sub(old)),
        (Some(ValueRef::UInt64(old)), ValueRef::UInt64(new)) => (ADD_UINT64, new.wrapping_sub(old) as i64),
        (Some(ValueRef::Timestamp(old)), ValueRef::Timestamp(new)) => (ADD_TIMESTAMP, new.wrapping_sub(old)),
        _ => return write_value(to, new),
    };
    to.push(tag);
    write_varint(to, zigzag(difference));
}
