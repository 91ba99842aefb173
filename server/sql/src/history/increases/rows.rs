//! Converts one node's counter increases to result rows of `deltas()`.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, UInt64Array};
use arrow::compute::take;
use unum_proto::model::ValueRef;

use super::part::{KINDS, Part, Records, Selection};
use crate::Error;
use crate::exec::batches::rows_per_batch;
use crate::history::column::{self, ColumnType};
use crate::history::origin::Origin;
use crate::history::pruning::Pruning;
use crate::history::timeline::arrow_failed;

/// For each series, whether its labels can match the query's condition.
pub(super) fn matching_series(selection: &Selection, part: &Part, pruning: &Pruning) -> Result<Vec<bool>, Error> {
    let label = |column: usize| Some(Arc::clone(&part.labels[selection.label_position(column)?]));
    pruning.match_rows(part.series.hashes.len(), label)
}

/// A cursor over one node's counter increases.
#[derive(Debug)]
pub(super) struct Rows {
    part: Part,
    returned: usize,
    rows_per_batch: usize,
}

impl Rows {
    pub(super) fn new(selection: &Selection, mut part: Part, pruning: &Pruning, columns: usize) -> Result<Self, Error> {
        let matches = matching_series(selection, &part, pruning)?;
        if matches.contains(&false) {
            part.records.retain(Records::SERIES, |series| matches[series as usize])?;
        }
        let label_bytes = part.labels.iter().map(column::bytes).sum::<usize>() / matches.len().max(1);
        Ok(Self { part, returned: 0, rows_per_batch: rows_per_batch(label_bytes + columns * size_of::<u64>(), 1) })
    }

    /// Advances the cursor and returns the range of record indexes for the next batch.
    pub(super) fn advance(&mut self) -> Option<Range<usize>> {
        let range = self.returned..self.part.records.len().min(self.returned + self.rows_per_batch);
        self.returned = range.end;
        (!range.is_empty()).then_some(range)
    }

    pub(super) fn column(
        &self,
        selection: &Selection,
        range: Range<usize>,
        (origin, column_type): (Origin, ColumnType),
    ) -> Result<ArrayRef, Error> {
        let (part, records) = (&self.part, &self.part.records);
        let unselected = || Error::Internal("a history column was not read".into());
        // Build each column like a dictionary array: a few distinct values, and an index into them for each row.
        let (values, positions) = match origin {
            Origin::Increase(counter) => {
                let position = selection.counter_position(selection.rules.counters[counter]).ok_or_else(unselected)?;
                // Copy the rows instead of slicing them. Sorts and joins would charge the query for the whole chunk
                // behind each slice.
                let rows = UInt64Array::from_iter_values(range.map(|row| row as u64));
                return take(&records.counters()[position], &rows, None).map_err(arrow_failed);
            }
            Origin::Stored(column) => {
                (Arc::clone(&part.labels[selection.label_position(column).ok_or_else(unselected)?]), Records::SERIES)
            }
            Origin::DeltaKind => {
                (column_type.build(KINDS.iter().flat_map(|kind| [ValueRef::Text(kind); 2])), Records::FLAGS)
            }
            Origin::IsLowerBound => {
                (column_type.build(KINDS.iter().flat_map(|_| [false, true].map(ValueRef::Bool))), Records::FLAGS)
            }
            _ => {
                let value = |step| step_value(selection, part, step, origin).unwrap_or(ValueRef::Null);
                (column_type.build((0..part.readings.len()).map(value)), Records::STEP)
            }
        };
        take(&values, &records.columns[positions].slice(range.start, range.len()), None).map_err(arrow_failed)
    }
}

fn step_value<'a>(selection: &Selection, part: &'a Part, step: usize, origin: Origin) -> Option<ValueRef<'a>> {
    let samples = &selection.samples[part.offset..];
    Some(match origin {
        Origin::NodeType => ValueRef::Text(part.node.node_type.as_str()),
        Origin::NodeId => ValueRef::Text(part.node.id.as_str()),
        Origin::Status | Origin::NodeStatus => ValueRef::Text(part.readings[step]?.status.as_str()),
        Origin::SampleId => ValueRef::UInt64(samples[step].id),
        Origin::SampledAt => ValueRef::Timestamp(samples[step].at_us),
        Origin::PreviousSampleId => ValueRef::UInt64(samples[step.checked_sub(1)?].id),
        Origin::Interval => ValueRef::Float64(part.interval_s(step)?),
        _ => return None,
    })
}
