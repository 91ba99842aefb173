//! Applies a delta to columns, sharing those that it leaves unchanged.
//!
//! This is only a shortcut: its result equals that of packing the rows, applying the delta and converting them back.
//! It leaves every unusual or invalid delta to that path, which alone decides about errors.

use std::ops::Range;
use std::sync::Arc;

use unum_proto::model::delta_operations::{Operation, Operations, read_change};
use unum_proto::model::{DataType, PatchTarget, TableDelta, ValueRef};

use super::column::{Column, ColumnBuilder};
use super::columns::{Columns, has_room};
use super::interner::intern;

/// The operations of a delta, rearranged for a pass over each column.
struct Edits {
    rows: usize,
    /// The origins of the new rows, in order: consecutive base rows, or `None` for one inserted row.
    runs: Vec<Option<Range<usize>>>,
    /// For each column of the delta, the new rows that get a value, ascending.
    changed: Vec<Vec<usize>>,
}

impl Edits {
    fn of(delta: &TableDelta, base_rows: usize) -> Option<Self> {
        let mut operations = Operations::new(delta, base_rows).ok()?;
        let changed = delta.columns.iter().map(|(_, values)| Vec::with_capacity(values.len() / 2)).collect();
        let mut edits = Self { rows: 0, runs: Vec::new(), changed };
        while let Some(operation) = operations.read().ok()? {
            let run = match operation {
                Operation::Copy(rows) => Some(rows),
                Operation::Update { source, columns } => {
                    for column in columns {
                        let changed = &mut edits.changed[*column];
                        if changed.last() == Some(&edits.rows) {
                            return None;
                        }
                        changed.push(edits.rows);
                    }
                    source.map(|source| source..source + 1)
                }
            };
            edits.rows += run.as_ref().map_or(1, ExactSizeIterator::len);
            match (edits.runs.last_mut(), run) {
                (_, Some(run)) if run.is_empty() => {}
                (Some(Some(last)), Some(run)) if last.end == run.start => last.end = run.end,
                (_, run) => edits.runs.push(run),
            }
        }
        Some(edits)
    }

    /// Rearranges a column, and gives the `changed` rows their encoded `values`.
    fn apply(
        &self,
        base: Option<&Column>,
        (changed, mut values): (&[usize], &[u8]),
        accepts: impl Fn(ValueRef<'_>) -> bool,
    ) -> Option<ColumnBuilder> {
        let (mut builder, mut changed, mut row) = (ColumnBuilder::new(self.rows, base), changed.iter().peekable(), 0);
        let runs = self.runs.iter().map(|run| run.clone().map_or((None, 0..1), |run| (base, run)));
        // Values of a fixed size are copied in bulk, and then overwritten.
        if base.is_some_and(|base| base.data_type != DataType::Text) {
            runs.for_each(|(base, run)| builder.extend(base, run));
            for row in changed {
                builder.replace(*row, |old| read_change(&mut values, old).ok().filter(|value| accepts(*value)))?;
            }
            return values.is_empty().then_some(builder);
        }
        for (base, run) in runs {
            let mut next = run.start;
            while let Some(at) = changed.next_if(|at| **at < row + run.len()) {
                let source = run.start + (at - row);
                builder.extend(base, next..source);
                let old = base.map_or(ValueRef::Null, |base| base.value(source));
                builder.push(read_change(&mut values, old).ok().filter(|value| accepts(*value))?)?;
                next = source + 1;
            }
            builder.extend(base, next..run.end);
            row += run.len();
        }
        values.is_empty().then_some(builder)
    }
}

impl Columns {
    /// The result of a delta, or `None` if it must be applied to packed rows.
    pub(super) fn patched(&self, delta: &TableDelta, target: &impl PatchTarget) -> Option<Self> {
        let edits = Edits::of(delta, self.rows)?;
        let changed: Vec<usize> = delta.columns.iter().map(|(name, _)| target.position(name)).collect::<Option<_>>()?;
        let others = self.list.iter().filter(|(position, _)| !changed.contains(position));
        let count = changed.len() + others.clone().count();
        let has_duplicates = (1..changed.len()).any(|index| changed[..index].contains(&changed[index]));
        if has_duplicates || !has_room(edits.rows, count) {
            return None;
        }
        let mut list = Vec::with_capacity(count);
        for ((&position, rows), (_, values)) in changed.iter().zip(&edits.changed).zip(&delta.columns) {
            let base = self.get(position).map(Arc::as_ref);
            let column = edits.apply(base, (rows, values), |value| target.accepts(position, value))?.finish();
            // Intern only text columns: a numeric column that changes rarely equals another node's column.
            let shared =
                |column: Column| if column.data_type == DataType::Text { intern(column) } else { column.into() };
            list.extend(column.map(|column| (position, shared(column))));
        }
        let is_in_place = edits.runs == [Some(0..self.rows)];
        for (position, base) in others {
            let column = match is_in_place {
                true => Some(Arc::clone(base)),
                false => edits.apply(Some(base), (&[], &[]), |_| false)?.finish().map(intern),
            };
            list.extend(column.map(|column| (*position, column)));
        }
        list.sort_unstable_by_key(|(position, _)| *position);
        Self::new(edits.rows, list)
    }
}
