//! Finds the cells in which a row differs from its old row.

use std::sync::Arc;

use arrow::array::{ArrayRef, NullArray};
use unum_catalog::tables::columnar;
use unum_proto::model::{DataType, TableSchema, ValueRef};

use super::{difference, stored_type};
use crate::Result;
use crate::columns::{Encode, PROVENANCE, StateRow, concatenate};
use crate::diff::column_type;

/// A value that is not NULL.
#[derive(Clone, Copy)]
enum Cell<'a> {
    Word(u64),
    /// A value of a string column. It can have a narrower type.
    String(ValueRef<'a>),
}

impl<'a> Cell<'a> {
    fn of(schema: &TableSchema, position: usize, value: ValueRef<'a>) -> Result<Self> {
        Ok(match column_type(schema, position, value)? {
            DataType::Text | DataType::Bytes => Self::String(value),
            data_type if value.data_type() == Some(data_type) => Self::Word(word(value)),
            data_type => Self::Word(word((&columnar::converted(value.into(), data_type)).into())),
        })
    }
}

fn word(value: ValueRef<'_>) -> u64 {
    match value {
        ValueRef::Bool(value) => value.into(),
        ValueRef::Int64(value) | ValueRef::Timestamp(value) => value as u64,
        ValueRef::UInt64(value) => value,
        ValueRef::Float64(value) => value.to_bits(),
        ValueRef::Null | ValueRef::Text(_) | ValueRef::Bytes(_) => unreachable!("the value fits a column of words"),
    }
}

/// The cells of a row, each with the position of its field.
fn cells<'a>(schema: &TableSchema, row: StateRow<'a>) -> impl Iterator<Item = Result<(usize, Cell<'a>)>> {
    let words = row.came.map(|came| [came.collected_at_us as u64, came.received_at_us as u64, came.revision]);
    let own = |(position, value)| Ok((PROVENANCE.len() + position, Cell::of(schema, position, value)?));
    words.into_iter().flatten().map(Cell::Word).enumerate().map(Ok).chain(row.values.non_null().map(own))
}

/// The stored values of a changed or added row, each with the position of its field.
#[derive(Default)]
pub(super) struct Patch<'a>(pub(super) Vec<(usize, ValueRef<'a>)>);

impl<'a> Patch<'a> {
    pub(super) fn of_added(schema: &TableSchema, row: StateRow<'a>) -> Result<Self> {
        let mut patch = Self::default();
        for cell in cells(schema, row) {
            let (position, cell) = cell?;
            patch.add(position, None, cell);
        }
        Ok(patch)
    }

    /// Returns `None` if an old value has become NULL.
    pub(super) fn between(schema: &TableSchema, old: StateRow<'_>, new: StateRow<'a>) -> Result<Option<Self>> {
        let (mut old, mut patch) = (cells(schema, old), Self::default());
        let mut next = old.next().transpose()?;
        for cell in cells(schema, new) {
            let (position, cell) = cell?;
            let before = next.take_if(|(own, _)| *own == position).map(|(_, before)| before);
            if before.is_some() {
                next = old.next().transpose()?;
            }
            patch.add(position, before, cell);
        }
        Ok(next.is_none().then_some(patch))
    }

    /// Adds a cell, unless it is unchanged. Positions must be ascending.
    fn add(&mut self, position: usize, old: Option<Cell<'_>>, new: Cell<'a>) {
        let value = match (old, new) {
            (Some(Cell::Word(old)), Cell::Word(new)) if old == new => return,
            (Some(Cell::Word(old)), Cell::Word(new)) => ValueRef::UInt64(difference(old, new)),
            (_, Cell::Word(new)) => ValueRef::UInt64(difference(0, new)),
            (Some(Cell::String(old)), Cell::String(new)) if is_same(old, new) => return,
            (_, Cell::String(new)) => new,
        };
        self.0.push((position, value));
    }
}

/// Zero and negative zero are equal numbers, but different texts.
fn is_same(old: ValueRef<'_>, new: ValueRef<'_>) -> bool {
    match (old, new) {
        (ValueRef::Float64(old), ValueRef::Float64(new)) => old.to_bits() == new.to_bits(),
        _ => old == new,
    }
}

/// Consecutive patches of one node.
pub(super) enum Patches<'a> {
    Row(Patch<'a>),
    Columns(Vec<ArrayRef>),
}

impl Encode for Patches<'_> {
    fn columns(items: &[Self], schema: &TableSchema) -> Result<Vec<ArrayRef>> {
        let slice = |run: &[Self]| match run {
            [Self::Columns(columns)] => columns.clone(),
            rows => transposed(rows, schema),
        };
        concatenate(&Vec::from_iter(items.chunk_by(|a, b| matches!((a, b), (Self::Row(_), Self::Row(_)))).map(slice)))
    }
}

/// The columns of items that are single rows.
fn transposed(rows: &[Patches<'_>], schema: &TableSchema) -> Vec<ArrayRef> {
    let mut columns = vec![Vec::new(); PROVENANCE.len() + schema.columns.len()];
    for (row, item) in rows.iter().enumerate() {
        let Patches::Row(patch) = item else { unreachable!("the items are single rows") };
        for &(position, value) in &patch.0 {
            columns[position].resize(rows.len(), ValueRef::Null);
            columns[position][row] = value;
        }
    }
    let array = |(position, values): (usize, Vec<ValueRef<'_>>)| match values.is_empty() {
        true => Arc::new(NullArray::new(rows.len())) as ArrayRef,
        false => columnar::build(field_type(schema, position), values.into_iter()),
    };
    columns.into_iter().enumerate().map(array).collect()
}

fn field_type(schema: &TableSchema, position: usize) -> DataType {
    position.checked_sub(PROVENANCE.len()).map_or(DataType::UInt64, |own| stored_type(schema.columns[own].data_type))
}
