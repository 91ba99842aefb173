//! The rows that a write may change, as a table that only its own queries can read.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, UInt64Array};
use arrow::datatypes::{Schema, SchemaRef};
use unum_catalog::tables::columnar;
use unum_catalog::{Hashed, KnownSchema, Snapshot};
use unum_proto::model::{DataType, PackedRows};

/// The name of that table.
pub(crate) const NAME: &str = "#target";

/// The column with each row's position.
pub(crate) const POSITION: &str = "#row";

/// The column with an inserted row's value of `column`.
pub(crate) fn incoming_name(column: &str) -> String {
    format!("values({column})")
}

/// An operator table's columns, then [`POSITION`], and for `ON DUPLICATE KEY UPDATE` those of the inserted rows.
#[derive(Debug)]
pub(crate) struct Target {
    pub(crate) schema: Arc<Hashed<KnownSchema>>,
    pub(crate) rows: TargetRows,
}

#[derive(Debug)]
pub(crate) enum TargetRows {
    /// A range of the table's rows.
    Stored(Arc<Hashed<Snapshot>>, Range<usize>),
    /// Some of its rows, and for each the inserted row with the same key.
    Duplicates { stored: PackedRows, incoming: PackedRows },
}

impl Target {
    pub(super) fn columns(&self) -> SchemaRef {
        let own = self.schema.columns.iter().map(|column| (column.name.to_string(), column.data_type));
        let mut columns: Vec<_> = own.clone().chain([(POSITION.to_owned(), DataType::UInt64)]).collect();
        if matches!(self.rows, TargetRows::Duplicates { .. }) {
            columns.extend(own.map(|(name, data_type)| (incoming_name(&name), data_type)));
        }
        Arc::new(Schema::new(Vec::from_iter(columns.iter().map(|(name, of)| columnar::field(name, *of, "")))))
    }

    /// Equal for targets with the same columns.
    pub(super) fn schema_hash(&self) -> u64 {
        self.schema.part().hash ^ u64::from(matches!(self.rows, TargetRows::Stored(..)))
    }

    pub(super) fn len(&self) -> usize {
        self.positions().len()
    }

    fn positions(&self) -> Range<usize> {
        match &self.rows {
            TargetRows::Stored(_, range) => range.clone(),
            TargetRows::Duplicates { stored, .. } => 0..stored.len(),
        }
    }

    /// Builds one of the columns.
    pub(super) fn column(&self, position: usize) -> ArrayRef {
        let width = self.schema.columns.len();
        let build = |rows: &PackedRows, position: usize| {
            columnar::build(
                self.schema.columns[position].data_type,
                self.positions().map(|row| rows.row(row).value(position)),
            )
        };
        match &self.rows {
            _ if position == width => Arc::new(UInt64Array::from_iter_values(self.positions().map(|row| row as u64))),
            TargetRows::Stored(snapshot, _) => build(&snapshot.rows.packed(), position),
            TargetRows::Duplicates { stored, .. } if position < width => build(stored, position),
            TargetRows::Duplicates { incoming, .. } => build(incoming, position - width - 1),
        }
    }
}
