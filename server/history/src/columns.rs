//! The records of a section's series and their Parquet columns.
//!
//! The names of internal columns start with `$`, which a pushed column cannot.

use std::ops::Range;
use std::sync::{Arc, LazyLock};

use arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, NullArray, TimestampMicrosecondArray, UInt64Array, new_null_array,
};
use arrow::compute::concat;
use arrow::datatypes::{DataType as ArrowType, Fields, Float64Type, Int64Type, TimestampMicrosecondType, UInt64Type};
use unum_catalog::tables::columnar;
use unum_catalog::{NodeStatus, Provenance, StoredRow};
use unum_proto::model::{Column, DataType, TableSchema, ValueRef};

use crate::{Error, Result};

type Definition = (&'static str, DataType);

const LIFETIME: [Definition; 2] = [("$first_sample", DataType::UInt64), ("$last_sample", DataType::UInt64)];

/// The per-row provenance columns. They are NULL unless the table is append-only.
pub(crate) const PROVENANCE: [Definition; 3] =
    [("$collected_at", DataType::Timestamp), ("$received_at", DataType::Timestamp), ("$revision", DataType::UInt64)];

/// The number of internal columns that precede the table's own columns in a stored row.
pub(crate) const INTERNAL_ROW_COLUMNS: usize = LIFETIME.len() + PROVENANCE.len();

pub(crate) static READING_FIELDS: LazyLock<Fields> = LazyLock::new(|| {
    let own = [("$sample", DataType::UInt64), ("$status", DataType::Text), ("$rows", DataType::UInt64)];
    fields(own.into_iter().chain(PROVENANCE))
});

pub(crate) static CHANGE_FIELDS: LazyLock<Fields> = LazyLock::new(|| {
    fields([("$hash_high", DataType::UInt64), ("$hash_low", DataType::UInt64), ("$is_added", DataType::Bool)])
});

/// The fields of a stored row: the internal columns, then `columns`. The first and last sample are NULL in a
/// single-sample file.
pub(crate) fn row_fields<'a>(columns: impl IntoIterator<Item = &'a Column>) -> Fields {
    let mut definitions: Vec<(&str, DataType)> = LIFETIME.into_iter().chain(PROVENANCE).collect();
    definitions.extend(columns.into_iter().map(|column| (column.name.as_str(), column.data_type)));
    fields(definitions)
}

fn fields<'a>(definitions: impl IntoIterator<Item = (&'a str, DataType)>) -> Fields {
    definitions.into_iter().map(|(name, data_type)| columnar::field(name, data_type, "")).collect()
}

/// An item that is buffered until its chunk is written.
pub(crate) trait Encode: Sized {
    /// Builds one array per field of the series. A column without values may have the null type.
    fn columns(items: &[Self], schema: &TableSchema) -> Result<Vec<ArrayRef>>;
}

/// The state of one node's table at one sample. It distinguishes an empty table from an absent node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reading {
    /// The sample's ID.
    pub sample: u64,
    /// The status that `cluster_T` showed for the node's rows.
    pub status: NodeStatus,
    /// When the rows were last collected and received, and the revision at which they became visible.
    pub came: Provenance,
    /// The number of rows.
    pub rows: u64,
}

impl Encode for Reading {
    fn columns(items: &[Self], _: &TableSchema) -> Result<Vec<ArrayRef>> {
        let mut columns = vec![
            unsigned(items.iter().map(|reading| Some(reading.sample))),
            columnar::build(DataType::Text, items.iter().map(|reading| ValueRef::Text(reading.status.as_str()))),
            unsigned(items.iter().map(|reading| Some(reading.rows))),
        ];
        columns.extend(provenance_columns(items.iter().map(|reading| Some(reading.came))));
        Ok(columns)
    }
}

impl Reading {
    pub(crate) fn decode(columns: &[ArrayRef], row: usize) -> Option<Self> {
        let ValueRef::Text(status) = value(&columns[1], row) else { return None };
        Some(Self {
            sample: unsigned_at(&columns[0], row)?,
            status: parse_status(status)?,
            rows: unsigned_at(&columns[2], row)?,
            came: provenance_at(&columns[3..], row)?,
        })
    }
}

pub(crate) fn parse_status(text: &str) -> Option<NodeStatus> {
    NodeStatus::ALL.into_iter().find(|status| status.as_str() == text)
}

/// A row that a sample adds or removes. Additions correspond, in order, to the records of the rows series.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Change {
    pub(crate) hash: RowHash,
    pub(crate) is_added: bool,
}

impl Encode for Change {
    fn columns(items: &[Self], _: &TableSchema) -> Result<Vec<ArrayRef>> {
        Ok(vec![
            unsigned(items.iter().map(|change| Some((change.hash >> 64) as u64))),
            unsigned(items.iter().map(|change| Some(change.hash as u64))),
            Arc::new(items.iter().map(|change| Some(change.is_added)).collect::<BooleanArray>()),
        ])
    }
}

impl Change {
    /// Returns `None` if a column has a NULL.
    pub(crate) fn decode(columns: &[ArrayRef], rows: Range<usize>) -> Option<impl Iterator<Item = Self>> {
        let [high, low] = [0, 1].map(|column| columns[column].as_primitive::<UInt64Type>().values());
        let is_added = columns[2].as_boolean().values();
        let change = move |row: usize| Self {
            hash: (RowHash::from(high[row]) << 64) | RowHash::from(low[row]),
            is_added: is_added.value(row),
        };
        columns.iter().all(|column| column.null_count() == 0).then(|| rows.map(change))
    }
}

/// A row of the sampled state.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StateRow<'a> {
    /// May be shorter than the schema, and may have narrower types.
    pub(crate) values: StoredRow<'a>,
    /// Set in an append-only table, whose rows keep the provenance of their own push.
    pub(crate) came: Option<Provenance>,
}

impl Encode for StateRow<'_> {
    fn columns(items: &[Self], schema: &TableSchema) -> Result<Vec<ArrayRef>> {
        let no_lifetime = unsigned(items.iter().map(|_| None));
        let mut columns = vec![no_lifetime; LIFETIME.len()];
        columns.extend(provenance_columns(items.iter().map(|row| row.came)));
        let mut cells = vec![Vec::new(); schema.columns.len()];
        for (index, row) in items.iter().enumerate() {
            for (position, value) in row.values.non_null() {
                if cells[position].is_empty() {
                    cells[position] = vec![ValueRef::Null; items.len()];
                }
                cells[position][index] = value;
            }
        }
        columns.extend(schema.columns.iter().zip(cells).map(|(column, cells)| {
            if cells.is_empty() {
                return Arc::new(NullArray::new(items.len())) as ArrayRef;
            }
            columnar::build(column.data_type, cells.into_iter())
        }));
        Ok(columns)
    }
}

/// The samples in which one row was present. A duplicate row is a separate version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Version {
    /// The first of the requested samples that has the row.
    pub first_sample: u64,
    /// The last of the requested samples that has the row.
    pub last_sample: u64,
    /// The provenance of a row in an append-only table. Other rows have that of each sample's [`Reading`].
    pub came: Option<Provenance>,
}

/// Builds the internal columns for the rows of a sealed block.
pub(crate) fn version_columns(versions: &[Version]) -> Vec<ArrayRef> {
    let mut columns = vec![
        unsigned(versions.iter().map(|version| Some(version.first_sample))),
        unsigned(versions.iter().map(|version| Some(version.last_sample))),
    ];
    columns.extend(provenance_columns(versions.iter().map(|version| version.came)));
    columns
}

/// The first and last sample that contain a row of a sealed block.
pub(crate) fn row_lifetime(columns: &[ArrayRef], row: usize) -> Option<(u64, u64)> {
    Some((unsigned_at(&columns[0], row)?, unsigned_at(&columns[1], row)?))
}

/// Whether any row of a chunk has its own provenance.
pub(crate) fn has_row_provenance(columns: &[ArrayRef]) -> bool {
    columns[LIFETIME.len()].null_count() < columns[LIFETIME.len()].len()
}

/// The provenance that is stored with a row, if any.
pub(crate) fn row_provenance(columns: &[ArrayRef], row: usize) -> Option<Provenance> {
    provenance_at(&columns[LIFETIME.len()..], row)
}

/// Consecutive records that are already in columns.
impl Encode for Vec<ArrayRef> {
    fn columns(items: &[Self], _: &TableSchema) -> Result<Vec<ArrayRef>> {
        concatenate(items)
    }
}

/// Concatenates slices that have the same columns. A column without values may have the null type.
pub(crate) fn concatenate(slices: &[Vec<ArrayRef>]) -> Result<Vec<ArrayRef>> {
    let column = |at: usize| {
        let pieces = || slices.iter().map(|slice| &slice[at]);
        let Some(data_type) = pieces().map(|piece| piece.data_type()).find(|own| **own != ArrowType::Null) else {
            return Ok(Arc::new(NullArray::new(pieces().map(|piece| piece.len()).sum())) as ArrayRef);
        };
        let typed = |piece: &ArrayRef| match piece.data_type() {
            ArrowType::Null => new_null_array(data_type, piece.len()),
            _ => Arc::clone(piece),
        };
        let pieces: Vec<ArrayRef> = pieces().map(typed).collect();
        concat(&pieces.iter().map(AsRef::as_ref).collect::<Vec<&dyn Array>>())
    };
    (0..slices.first().map_or(0, Vec::len)).map(|at| column(at).map_err(Error::encoding)).collect()
}

/// The Arrow memory of a cell, without the contents of a string.
pub(crate) const CELL_BYTES: usize = 8;

/// The approximate Arrow memory of the cells in some slices.
pub(crate) fn memory_bytes(columns: &[ArrayRef]) -> usize {
    let contents = |offsets: &[i32]| (offsets[offsets.len() - 1] - offsets[0]) as usize;
    let strings = |column: &ArrayRef| match column.data_type() {
        ArrowType::Utf8 => contents(column.as_string::<i32>().value_offsets()),
        ArrowType::Binary => contents(column.as_binary::<i32>().value_offsets()),
        _ => 0,
    };
    columns.iter().map(|column| CELL_BYTES * column.len() + strings(column)).sum()
}

/// One cell of a column that has the type of a table column, or the null type.
pub(crate) fn value(column: &ArrayRef, row: usize) -> ValueRef<'_> {
    if column.is_null(row) {
        return ValueRef::Null;
    }
    match column.data_type() {
        ArrowType::Boolean => ValueRef::Bool(column.as_boolean().value(row)),
        ArrowType::Int64 => ValueRef::Int64(column.as_primitive::<Int64Type>().value(row)),
        ArrowType::UInt64 => ValueRef::UInt64(column.as_primitive::<UInt64Type>().value(row)),
        ArrowType::Float64 => ValueRef::Float64(column.as_primitive::<Float64Type>().value(row)),
        ArrowType::Utf8 => ValueRef::Text(column.as_string::<i32>().value(row)),
        ArrowType::Binary => ValueRef::Bytes(column.as_binary::<i32>().value(row)),
        ArrowType::Timestamp(..) => ValueRef::Timestamp(column.as_primitive::<TimestampMicrosecondType>().value(row)),
        _ => ValueRef::Null,
    }
}

fn unsigned(values: impl Iterator<Item = Option<u64>>) -> ArrayRef {
    Arc::new(values.collect::<UInt64Array>())
}

fn unsigned_at(column: &ArrayRef, row: usize) -> Option<u64> {
    column.is_valid(row).then(|| column.as_primitive::<UInt64Type>().value(row))
}

fn provenance_columns(rows: impl Iterator<Item = Option<Provenance>> + Clone) -> [ArrayRef; 3] {
    let times = |time: fn(Provenance) -> i64| -> ArrayRef {
        Arc::new(rows.clone().map(|came| came.map(time)).collect::<TimestampMicrosecondArray>())
    };
    let revisions = unsigned(rows.clone().map(|came| came.map(|came| came.revision)));
    [times(|came| came.collected_at_us), times(|came| came.received_at_us), revisions]
}

pub(crate) fn provenance_at(columns: &[ArrayRef], row: usize) -> Option<Provenance> {
    let time =
        |column: &ArrayRef| column.is_valid(row).then(|| column.as_primitive::<TimestampMicrosecondType>().value(row));
    Some(Provenance {
        collected_at_us: time(&columns[0])?,
        received_at_us: time(&columns[1])?,
        revision: unsigned_at(&columns[2], row)?,
    })
}

/// Identifies a row within one node and table version. Deltas remove rows by it, so it is part of the file format.
pub(crate) type RowHash = u128;
