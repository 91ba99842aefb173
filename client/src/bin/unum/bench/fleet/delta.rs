//! Deltas with precomputed operations, so that a reading costs only its changed values.
//!
//! `TableDelta` in `ingest.proto` specifies the encoding.

use prost::encoding::encode_varint;
use unum_proto::model::TableDelta;
use unum_proto::wire;
use unum_sdk::{ColumnName, Error, Value};

use super::cell::{Cell, Variant};
use super::replay::ReplayedTable;

const COPY: u64 = 0;
const UPDATE: u64 = 1;
const INSERT: u64 = 2;

const ADD_INT64: u8 = 8;
const ADD_UINT64: u8 = 9;
const ADD_TIMESTAMP: u8 = 10;

/// The size of an encoded double.
const VALUE_BYTES_TYPICAL: usize = 9;

static NULL: Cell = Cell::Fixed(Value::Null);

/// A template for a table's delta between two consecutive readings. Its values are filled in for each node and each
/// pass through the recording.
pub(super) struct DeltaTemplate {
    without_values: TableDelta,
    /// The cells before and after each change.
    columns: Vec<(ColumnName, Vec<(Cell, Cell)>)>,
    pub(super) is_unchanged: bool,
}

impl DeltaTemplate {
    pub(super) fn new(table: &ReplayedTable, step: usize) -> Result<Self, Error> {
        let mut columns: Vec<(ColumnName, Vec<_>)> = Vec::new();
        let (mut operations, mut cursor, mut is_copying) = (Vec::<u64>::new(), 0_usize, false);
        for (source, row) in table.pairs(step) {
            let mut changed = Vec::new();
            for (position, (after, column)) in row.cells.iter().zip(&table.schema.columns).enumerate() {
                let before = source.map_or(&NULL, |(_, cells)| &cells[position]);
                if before != after {
                    let index = columns.iter().position(|(name, _)| *name == column.name).unwrap_or_else(|| {
                        columns.push((column.name.clone(), Vec::new()));
                        columns.len() - 1
                    });
                    columns[index].1.push((before.clone(), after.clone()));
                    changed.push(index as u64);
                }
            }
            let offset = source.map_or(0, |(position, _)| zigzag(position as i64 - cursor as i64) << 2);
            let is_copy = source.is_some() && changed.is_empty();
            match operations.last_mut() {
                Some(count) if is_copy && is_copying && offset == 0 => *count += 1,
                _ if is_copy => operations.extend([offset | COPY, 1]),
                _ => {
                    let kind = if source.is_some() { UPDATE } else { INSERT };
                    operations.extend([offset | kind, changed.len() as u64].into_iter().chain(changed));
                }
            }
            (cursor, is_copying) = (source.map_or(cursor, |(position, _)| position + 1), is_copy);
        }
        let base_rows = table.readings[step].len() as u32;
        let is_unchanged = operations == [COPY, u64::from(base_rows)] || (base_rows == 0 && operations.is_empty());
        let mut delta = wire::TableDelta { table: table.schema.name.to_string(), base_rows, ..Default::default() };
        operations.into_iter().for_each(|number| encode_varint(number, &mut delta.operations));
        Ok(Self { without_values: delta.try_into()?, columns, is_unchanged })
    }

    pub(super) fn fill(&self, variant: Variant, base_revision: u64, collected_at_us: i64) -> TableDelta {
        let mut delta = self.without_values.clone();
        (delta.base_revision, delta.collected_at_us) = (base_revision, collected_at_us);
        delta.columns.extend(self.columns.iter().map(|(name, changes)| {
            let mut values = Vec::with_capacity(VALUE_BYTES_TYPICAL * changes.len());
            for (before, after) in changes {
                write_change(&mut values, &before.value(variant), &after.value(variant));
            }
            (name.clone(), values)
        }));
        delta
    }
}

fn write_change(to: &mut Vec<u8>, before: &Value, after: &Value) {
    let (tag, difference) = match (before, after) {
        (Value::Int64(before), Value::Int64(after)) => (ADD_INT64, after.wrapping_sub(*before)),
        (Value::UInt64(before), Value::UInt64(after)) => (ADD_UINT64, after.wrapping_sub(*before) as i64),
        (Value::Timestamp(before), Value::Timestamp(after)) => (ADD_TIMESTAMP, after.wrapping_sub(*before)),
        _ => {
            // A value that is not sent as a difference uses postcard's encoding.
            postcard::to_io(after, to).expect("model types always encode");
            return;
        }
    };
    to.push(tag);
    encode_varint(zigzag(difference), to);
}

fn zigzag(number: i64) -> u64 {
    ((number << 1) ^ (number >> 63)) as u64
}
