//! The rules for counters that programs declare. Each of their rows has the [`Mark`] of its process.
//!
//! `deltas` compares the rows of each process separately. This module then adds up the processes of one node, and marks
//! an interval in which one of them may have counted more than it pushed.

use arrow::array::{Array, ArrayRef, UInt32Array};
use arrow::compute::take;
use datafusion::common::HashMap;
use unum_catalog::access::TableVisibility;
use unum_catalog::tables::producers::{LABELS_COLUMN, MARK_COLUMN, Mark, VERSION_COLUMN};
use unum_proto::model::{DataType, FeatureLevel, ValueRef};

use super::column::{Values, float, from_integer, integer};
use super::counters::Counters;
use super::deltas::is_positive;
use super::output::{Event, Events};
use super::timeline::{RowId, Timeline, arrow_failed};
use super::types::Stored;
use crate::Error;
use crate::tables::read_context::ReadContext;
use crate::tables::unum::nodes;

/// The columns that samples add to a declared table. They are read from the position `Counters::marks` on.
pub(super) fn added_columns() -> [Stored; 3] {
    [
        Stored::new(MARK_COLUMN, DataType::UInt64, ""),
        Stored::new(VERSION_COLUMN, DataType::Text, "Version of the process that counted").shown_as("version"),
        Stored::new(LABELS_COLUMN, DataType::Text, "Labels of that process, as JSON").shown_as("labels"),
    ]
}

/// Keeps the counts of processes apart if their versions or labels differ.
pub(super) fn label_with_descriptions(view: &ReadContext, function: &str, rules: &mut Counters) -> Result<(), Error> {
    let required = view.state.level().require(FeatureLevel::V6, &format!("{function}()"));
    required.map_err(|invalid| Error::Invalid(invalid.to_string()))?;
    let nodes = nodes::TABLE.name;
    if view.rights().seen(nodes) != TableVisibility::All {
        return Err(Error::denied(view.rights().unseen(nodes, nodes)));
    }
    let Some(marks) = rules.marks else {
        let why = format!("{function}() reads only counters that a program declares; use totals() or rates()");
        return Err(Error::Invalid(why));
    };

    rules.descriptions = vec![marks + 1, marks + 2];
    rules.labels = [rules.descriptions.as_slice(), &rules.labels].concat();
    Ok(())
}

/// Copies each process's description, which a sample has in only one row, to its other rows.
pub(super) fn fill_descriptions(rules: &Counters, columns: &mut [Option<ArrayRef>]) -> Result<(), Error> {
    let column = |position: Option<usize>| columns[position?].as_ref();
    let (Some(marks), Some(versions)) = (column(rules.marks), column(rules.descriptions.first().copied())) else {
        return Ok(());
    };

    let marks = Values::of(marks);
    let process = |row: usize| Some(Mark::decode(marks.get(row))?.since_revision);
    let described = (0..versions.len()).filter(|row| versions.is_valid(*row));
    let described: HashMap<u64, u32> = described.filter_map(|row| Some((process(row)?, row as u32))).collect();
    let sources = UInt32Array::from_iter((0..versions.len()).map(|row| described.get(&process(row)?).copied()));
    for position in &rules.descriptions {
        if let Some(column) = &mut columns[*position] {
            *column = take(column, &sources, None).map_err(arrow_failed)?;
        }
    }
    Ok(())
}

/// One node's interval that ends at `step`.
pub(super) struct Processes<'a> {
    pub(super) timeline: &'a Timeline,
    pub(super) rules: &'a Counters,
    pub(super) step: usize,
}

pub(super) fn mark(timeline: &Timeline, rules: &Counters, row: RowId) -> Option<Mark> {
    Mark::decode(timeline.value(rules.marks?, row))
}

impl Processes<'_> {
    /// Whether a row that the previous sample lacks has no older counts. If that sample `has_unmarked` rows, they may
    /// be those of the same process.
    pub(super) fn started_from_zero(&self, mark: Mark, has_unmarked: impl FnOnce() -> bool) -> bool {
        let previous = &self.timeline.steps[self.step - 1];
        match mark.since_revision > previous.sample.revision {
            true => mark.starts_at_zero,
            false => !mark.is_partial && previous.reading.is_some() && !has_unmarked(),
        }
    }

    /// Whether a row's process has ended without its last push, or has just fallen silent.
    fn is_cut_off(&self, mark: Mark) -> bool {
        let is_silent =
            |step: usize| self.timeline.steps[step].reading.is_some_and(|reading| reading.status.is_silent());
        let is_new = mark.since_revision > self.timeline.steps[self.step - 1].sample.revision;
        !mark.is_final && (mark.has_ended || (is_silent(self.step) && (is_new || !is_silent(self.step - 1))))
    }

    /// Leaves one event per key among those from `start` on. `after` has the rows at the interval's end.
    pub(super) fn combine(&self, after: &[RowId], events: &mut Events, start: usize) {
        let mark = |row: RowId| mark(self.timeline, self.rules, row);
        let counters = self.rules.counters.len();
        let mut separate = events.rows.split_off(start);
        let mut increases = events.increases.split_off(start * counters);
        let mut is_incomplete = false;
        for &row in after.iter().filter(|row| mark(**row).is_some_and(|mark| self.is_cut_off(mark))) {
            separate.push(Event { step: self.step, old: None, new: Some(row), kind: "unknown", is_lower_bound: true });
            increases.extend(std::iter::repeat_n(ValueRef::Null, counters));
            is_incomplete = true;
        }
        // A sample that is missing had the processes that ended before it.
        let [previous, current] = [self.step - 1, self.step].map(|step| self.timeline.steps[step].sample.id);
        is_incomplete |= previous + 1 != current && after.iter().any(|row| mark(*row).is_some());

        let mut positions = HashMap::<_, usize>::default();
        for (mut event, increases) in separate.into_iter().zip(increases.chunks(counters)) {
            let row = event.new.or(event.old).expect("an increase has a row");
            if mark(row).is_some() && !event.is_lower_bound && !increases.iter().any(is_positive) {
                continue;
            }
            event.is_lower_bound |= is_incomplete;
            let key = self.timeline.encode(self.rules.key.iter().chain(&self.rules.descriptions).copied(), row);
            let position = *positions.entry(key).or_insert(events.rows.len());
            if position == events.rows.len() {
                events.rows.push(event);
                events.increases.extend(increases);
            } else {
                add(events, position, event, increases);
            }
        }
    }
}

/// Adds another process's increases to the event at `position`.
fn add(events: &mut Events, position: usize, event: Event, increases: &[ValueRef<'static>]) {
    let sums = &mut events.increases[position * increases.len()..][..increases.len()];
    let has_values = |values: &[ValueRef<'_>]| values.iter().any(|value| *value != ValueRef::Null);
    let known = &mut events.rows[position];
    let mut is_lower_bound = known.is_lower_bound || event.is_lower_bound;
    match (has_values(sums), has_values(increases)) {
        (true, true) => known.kind = "restart",
        (false, true) => *known = event,
        (_, false) => {}
    }
    for (sum, increase) in sums.iter_mut().zip(increases) {
        *sum = match (*sum, *increase) {
            (ValueRef::Null, only) | (only, ValueRef::Null) => only,
            (a, b) => match integer(a).zip(integer(b)) {
                Some((a, b)) => {
                    // The result must fit a signed column too.
                    let limited = (a + b).min(a.max(b).max(i64::MAX.into()));
                    is_lower_bound |= limited < a + b;
                    from_integer(limited)
                }
                None => ValueRef::Float64(float(a).unwrap_or(0.0) + float(b).unwrap_or(0.0)),
            },
        };
    }
    known.is_lower_bound = is_lower_bound;
}
