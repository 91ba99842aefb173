//! Result rows as references into a timeline, and their conversion to Arrow.

use std::ops::Range;

use arrow::array::{ArrayRef, UInt32Array};
use arrow::compute::take;
use unum_catalog::Provenance;
use unum_proto::model::ValueRef;

use super::column::ColumnType;
use super::origin::Origin;
use super::timeline::{RowId, Timeline, arrow_failed};
use crate::Error;

/// One result row.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Event {
    pub(super) step: usize,
    pub(super) old: Option<RowId>,
    pub(super) new: Option<RowId>,
    /// The value of `change_type` or `delta_kind`.
    pub(super) kind: &'static str,
    pub(super) is_lower_bound: bool,
}

/// The result rows for some consecutive samples.
#[derive(Debug, Default)]
pub(super) struct Events {
    pub(super) rows: Vec<Event>,
    /// For `deltas()`: the increases of all counters, row by row.
    pub(super) increases: Vec<ValueRef<'static>>,
}

impl Events {
    /// Builds one result column for the rows in `range`, which must not be empty.
    pub(super) fn column(
        &self,
        range: Range<usize>,
        timeline: &Timeline,
        origin: Origin,
        column_type: ColumnType,
    ) -> Result<ArrayRef, Error> {
        let rows = &self.rows[range.clone()];
        let stored = |column: usize, row: fn(&Event) -> Option<RowId>| {
            let values = timeline.columns[column].as_ref();
            let values = values.ok_or_else(|| Error::Internal("a history column was not read".into()))?;
            take(values, &rows.iter().map(row).collect::<UInt32Array>(), None).map_err(arrow_failed)
        };
        match origin {
            Origin::Stored(column) => stored(column, |event| event.new.or(event.old)),
            Origin::Old(column) => stored(column, |event| event.old),
            Origin::New(column) => stored(column, |event| event.new),
            Origin::Increase(counter) => {
                let counters = self.increases.len() / self.rows.len();
                let increases = &self.increases[range.start * counters..range.end * counters];
                Ok(column_type.build(increases.iter().copied().skip(counter).step_by(counters)))
            }
            _ => Ok(column_type.build(rows.iter().map(|event| value(timeline, event, origin)))),
        }
    }
}

/// Returns the value of a result column that is not part of the stored row, such as the node's ID or status.
fn value<'a>(timeline: &'a Timeline, event: &Event, origin: Origin) -> ValueRef<'a> {
    let step = &timeline.steps[event.step];
    let came = || -> Option<Provenance> {
        let own = event.new.and_then(|row| timeline.came[row as usize]);
        own.or(step.reading.map(|reading| reading.came))
    };
    let value = match origin {
        Origin::NodeType => Some(ValueRef::Text(timeline.node.node_type.as_str())),
        Origin::NodeId => Some(ValueRef::Text(timeline.node.id.as_str())),
        Origin::Status | Origin::NodeStatus => step.reading.map(|reading| ValueRef::Text(reading.status.as_str())),
        Origin::CollectedAt => came().map(|came| ValueRef::Timestamp(came.collected_at_us)),
        Origin::ReceivedAt => came().map(|came| ValueRef::Timestamp(came.received_at_us)),
        Origin::Revision => came().map(|came| ValueRef::UInt64(came.revision)),
        Origin::RowCount => step.reading.map(|reading| ValueRef::UInt64(reading.rows)),
        Origin::SampleId => Some(ValueRef::UInt64(step.sample.id)),
        Origin::SampledAt => Some(ValueRef::Timestamp(step.sample.at_us)),
        Origin::PreviousSampleId => {
            event.step.checked_sub(1).map(|previous| ValueRef::UInt64(timeline.steps[previous].sample.id))
        }
        Origin::Interval => timeline.interval_s(event.step).map(ValueRef::Float64),
        Origin::ChangeType | Origin::DeltaKind => Some(ValueRef::Text(event.kind)),
        Origin::IsLowerBound => Some(ValueRef::Bool(event.is_lower_bound)),
        _ => None,
    };
    value.unwrap_or(ValueRef::Null)
}
