//! One node's rows over consecutive samples.
//!
//! A timeline covers one block. To compare across blocks, it starts with a [`Carry`]: the rows at the last sample of
//! the node's previous timeline.

use arrow::array::{Array, ArrayRef, UInt32Array, new_null_array};
use arrow::compute::take;
use arrow::error::ArrowError;
use bytes::Bytes;
use unum_catalog::Provenance;
use unum_catalog::history::Sample;
use unum_history::{NodeHistory, Reading};
use unum_proto::model::{CellsWriter, NodeKey, ValueRef};

use super::column::{self, Values};
use crate::Error;

/// The estimated bookkeeping overhead per row version, in bytes.
pub(super) const ROW_OVERHEAD_BYTES: usize = 96;

/// The position of a row version in a timeline's columns.
pub(super) type RowId = u32;

/// A node's table at one sample.
#[derive(Debug, Clone, Copy)]
pub(super) struct Step {
    pub(super) sample: Sample,
    /// `None` if the node did not have the table.
    pub(super) reading: Option<Reading>,
}

impl Step {
    pub(super) fn collected_at_us(&self) -> Option<i64> {
        self.reading.map(|reading| reading.came.collected_at_us)
    }
}

/// The last step of a timeline, carried over as the first step of the node's next timeline.
#[derive(Debug)]
pub(super) struct Carry {
    /// The index of the carried-over sample among the samples of the scan.
    pub(super) position: usize,
    reading: Option<Reading>,
    /// The provenance of each row, or `None` if the row uses the provenance of `reading`.
    came: Vec<Option<Provenance>>,
    columns: Vec<Option<ArrayRef>>,
    pub(super) bytes: usize,
}

impl Carry {
    /// The rows at the first sample of a scan.
    pub(super) fn first(reading: Reading, columns: Vec<Option<ArrayRef>>) -> Self {
        let bytes = columns.iter().flatten().map(column::bytes).sum();
        Self { position: 0, reading: Some(reading), came: vec![None; reading.rows as usize], columns, bytes }
    }
}

/// One node's row versions and the steps in which they exist.
#[derive(Debug)]
pub(super) struct Timeline {
    pub(super) node: NodeKey,
    /// The position of the first step among the samples of the scan.
    pub(super) offset: usize,
    pub(super) steps: Vec<Step>,
    /// Whether the first step was carried over from the previous timeline.
    pub(super) is_continued: bool,
    /// Indexed by stored column; `None` for a column that the query does not need.
    pub(super) columns: Vec<Option<ArrayRef>>,
    values: Vec<Values>,
    /// The columns that are not entirely NULL. For any one kind of database, most columns of a built-in table are NULL.
    with_values: Vec<usize>,
    /// The provenance of each row of an append-only table. Other rows have `None` and use the provenance of their
    /// step's `Reading`.
    pub(super) came: Vec<Option<Provenance>>,
    /// For each step, the rows that first appear in it.
    starts: Vec<Vec<RowId>>,
    /// For each row, the last step that contains it.
    ends: Vec<usize>,
    /// For each sample, whether any row was added or removed since the previous sample.
    has_changes: Vec<bool>,
    bytes: usize,
}

pub(super) fn arrow_failed(error: ArrowError) -> Error {
    Error::Internal(format!("cannot assemble history rows: {error}"))
}

impl Timeline {
    /// Builds the timeline of `item`, whose converted columns are `columns`.
    ///
    /// If `compares` is set, the timeline starts one sample before `item`, provided that the scan includes that sample.
    pub(super) fn new(
        samples: &[Sample],
        item: &NodeHistory,
        mut columns: Vec<Option<ArrayRef>>,
        carry: Option<Carry>,
        compares: bool,
    ) -> Result<Self, Error> {
        let position = |id: u64| samples.partition_point(|sample| sample.id < id);
        let first = item.samples.first().map_or(0, |id| position(*id));
        let last = item.samples.last().map_or(first, |id| position(*id));
        let offset = carry.as_ref().map_or(first.saturating_sub(compares.into()), |carry| carry.position);
        let mut timeline = Self::empty(item.node.clone(), samples, offset, last);
        if let Some(carry) = carry {
            timeline.start_with(&carry);
            for (column, carried) in columns.iter_mut().zip(&carry.columns) {
                if let (Some(column), Some(carried)) = (column, carried) {
                    *column = column::concatenate(&[carried.as_ref(), column.as_ref()]).map_err(arrow_failed)?;
                }
            }
        }
        let step = |id: u64| samples[offset..=last].partition_point(|sample| sample.id < id);
        for reading in &item.readings {
            timeline.steps[step(reading.sample)].reading = Some(*reading);
        }
        for version in &item.versions {
            timeline.add_row(step(version.first_sample)..step(version.last_sample + 1), version.came);
        }
        Ok(timeline.with_columns(columns))
    }

    /// Builds a timeline for the sample after `carry`, at which the node no longer has the table.
    pub(super) fn ending(node: NodeKey, samples: &[Sample], carry: Carry) -> Self {
        let mut timeline = Self::empty(node, samples, carry.position, carry.position + 1);
        timeline.start_with(&carry);
        timeline.with_columns(carry.columns)
    }

    fn empty(node: NodeKey, samples: &[Sample], offset: usize, last: usize) -> Self {
        let steps: Vec<Step> = samples[offset..=last].iter().map(|&sample| Step { sample, reading: None }).collect();
        let starts = vec![Vec::new(); steps.len()];
        let has_changes = vec![false; steps.len() + 1];
        let (columns, values, with_values, came, ends) = Default::default();
        Self {
            node,
            offset,
            steps,
            is_continued: false,
            columns,
            values,
            with_values,
            came,
            starts,
            ends,
            has_changes,
            bytes: 0,
        }
    }

    fn start_with(&mut self, carry: &Carry) {
        (self.steps[0].reading, self.is_continued) = (carry.reading, true);
        carry.came.iter().for_each(|came| self.add_row(0..1, *came));
    }

    fn add_row(&mut self, steps: std::ops::Range<usize>, came: Option<Provenance>) {
        if !steps.is_empty() {
            self.starts[steps.start].push(self.ends.len() as RowId);
            (self.has_changes[steps.start], self.has_changes[steps.end]) = (true, true);
        }
        self.ends.push(steps.end.saturating_sub(1));
        self.came.push(came);
    }

    fn with_columns(self, columns: Vec<Option<ArrayRef>>) -> Self {
        let values: Vec<Values> =
            columns.iter().map(|column| column.as_ref().map_or(Values::Null, Values::of)).collect();
        let with_values = (0..values.len()).filter(|column| !matches!(values[*column], Values::Null)).collect();
        let bytes = columns.iter().flatten().map(column::bytes).sum();
        Self { columns, values, with_values, bytes, ..self }
    }

    /// The number of row versions.
    pub(super) fn rows(&self) -> usize {
        self.ends.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn columns_with_values(&self) -> impl Iterator<Item = usize> {
        self.with_values.iter().copied()
    }

    /// Whether the rows at `step` may differ from those at the previous sample.
    pub(super) fn has_changes(&self, step: usize) -> bool {
        self.has_changes[step]
    }

    /// Hides the rows for which `keep` is false.
    pub(super) fn retain(&mut self, keep: &[bool]) {
        self.starts.iter_mut().for_each(|rows| rows.retain(|row| keep[*row as usize]));
    }

    /// Turns the rows of the previous step into those of `step`.
    pub(super) fn advance(&self, rows: &mut Vec<RowId>, step: usize) {
        rows.retain(|row| self.exists_at(*row, step));
        rows.extend(&self.starts[step]);
    }

    /// Whether `row`, which first appeared at an earlier step, still exists at `step`.
    pub(super) fn exists_at(&self, row: RowId, step: usize) -> bool {
        self.ends[row as usize] >= step
    }

    pub(super) fn last_step(&self, row: RowId) -> usize {
        self.ends[row as usize]
    }

    /// The row versions that start at a step.
    pub(super) fn starting_at(&self, step: usize) -> &[RowId] {
        &self.starts[step]
    }

    #[inline]
    pub(super) fn value(&self, column: usize, row: RowId) -> ValueRef<'_> {
        self.values[column].get(row as usize)
    }

    /// Whether two rows have the same encoding in a column.
    pub(super) fn is_equal(&self, column: usize, a: RowId, b: RowId) -> bool {
        match (self.value(column, a), self.value(column, b)) {
            (ValueRef::Float64(a), ValueRef::Float64(b)) => a.to_bits() == b.to_bits(),
            (a, b) => a == b,
        }
    }

    /// The encoded values of some columns, for comparing and hashing.
    pub(super) fn encode(&self, columns: impl IntoIterator<Item = usize>, row: RowId) -> Bytes {
        let mut writer = CellsWriter::default();
        columns.into_iter().for_each(|column| writer.push(self.value(column, row)));
        writer.finish()
    }

    /// The seconds between the collection times at `step` and at the previous sample, if the node's clock advanced.
    pub(super) fn interval_s(&self, step: usize) -> Option<f64> {
        let before = self.steps[step.checked_sub(1)?].collected_at_us()?;
        let elapsed_us = self.steps[step].collected_at_us()?.saturating_sub(before);
        (elapsed_us > 0).then(|| elapsed_us as f64 / 1e6)
    }

    /// Returns the rows at the last sample, with which the node's next timeline starts.
    pub(super) fn carry(&self) -> Result<Carry, Error> {
        let last = self.steps.len() - 1;
        let rows = self.starts.iter().flatten().copied().filter(|row| self.exists_at(*row, last));
        let rows = UInt32Array::from_iter_values(rows);
        let copy = |column: &ArrayRef| match column.null_count() == column.len() {
            true => Ok(new_null_array(column.data_type(), rows.len())),
            false => take(column, &rows, None),
        };
        let columns = self
            .columns
            .iter()
            .map(|column| column.as_ref().map(copy).transpose())
            .collect::<Result<Vec<_>, _>>()
            .map_err(arrow_failed)?;
        let bytes = columns.iter().flatten().map(column::bytes).sum();
        let came = rows.values().iter().map(|row| self.came[*row as usize]).collect();
        Ok(Carry { position: self.offset + last, reading: self.steps[last].reading, came, columns, bytes })
    }
}
