//! Computes counter increases from the sampled rows, where no derived file provides them.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use arrow::array::ArrayRef;
use unum_catalog::State;
use unum_catalog::history::History;
use unum_history::{Budget, NodeHistory, Reservation, Scan, ScanRequest, Store};
use unum_proto::model::{NodeKey, ValueRef};

use super::part::{KINDS, Part, Reading, Records, Selection, SeriesBuilder, array};
use super::sums;
use crate::Error;
use crate::history::counters::{Counters, Grain};
use crate::history::deltas::Deltas;
use crate::history::files;
use crate::history::functions::is_stored;
use crate::history::history_error;
use crate::history::output::Events;
use crate::history::processes::fill_descriptions;
use crate::history::resets::Resets;
use crate::history::timeline::{Carry, ROW_OVERHEAD_BYTES, Step, Timeline};

/// Computes the counter increases of some nodes over a contiguous range of the selected samples.
pub(super) struct Computed {
    selection: Arc<Selection>,
    positions: RangeInclusive<usize>,
    scan: Scan,
    /// An item that was read ahead from the scan and has not been processed yet.
    next: Option<NodeHistory>,
    carries: BTreeMap<NodeKey, Carry>,
    resets: Resets,
    memory: Reservation,
}

impl Computed {
    pub(super) fn open(
        access: &Access,
        selection: &Arc<Selection>,
        positions: RangeInclusive<usize>,
        nodes: &[NodeKey],
    ) -> Result<Self, Error> {
        let samples = &selection.samples[positions.clone()];
        let stored = samples.iter().filter(|sample| is_stored(&access.history, &selection.table, sample));
        let mut request = ScanRequest::new(selection.table.clone(), files::references(stored));
        request.columns = selection.names(&selection.inputs());
        request.nodes = files::only(nodes.to_vec());
        request.node_bytes_max = access.node_bytes_max;
        request.budget.clone_from(&access.budget);
        request.unwritten.clone_from(&access.unwritten);
        let resets = match selection.rules.is_from_server {
            true => Resets::read(&access.store, &access.history, &request)?,
            false => Resets::default(),
        };
        let (scan, memory) =
            (access.store.scan(request).map_err(history_error)?, Reservation::new(access.budget.clone()));
        let selection = Arc::clone(selection);
        Ok(Self { selection, positions, scan, next: None, carries: BTreeMap::new(), resets, memory })
    }

    pub(super) fn next(&mut self) -> Result<Option<Part>, Error> {
        let Some(timeline) = self.next_timeline()? else { return Ok(None) };
        let carried: usize = self.carries.values().map(|carry| carry.bytes).sum();
        self.memory.resize(carried + timeline.bytes() + timeline.rows() * ROW_OVERHEAD_BYTES).map_err(history_error)?;
        let mut part = part(&self.selection, &timeline, &self.resets, self.memory.new_empty())?;
        part.offset += self.positions.start();
        Ok(Some(part))
    }

    fn next_timeline(&mut self) -> Result<Option<Timeline>, Error> {
        let samples = &self.selection.samples[self.positions.clone()];
        let Some(item) = self.next.take().map(Ok).or_else(|| self.scan.next()).transpose().map_err(history_error)?
        else {
            return Ok(self.carries.pop_first().map(|(node, carry)| Timeline::ending(node, samples, carry)));
        };
        match self.carries.remove(&item.node) {
            // The node was absent from the samples in between. Do not bridge the gap, because a `Part` must not span
            // more than one block.
            Some(carry) if samples[carry.position + 1].id != item.samples[0] => {
                Ok(Some(Timeline::ending(self.next.insert(item).node.clone(), samples, carry)))
            }
            carry => {
                let mut columns = columns(&self.selection, &item.columns);
                fill_descriptions(&self.selection.rules, &mut columns)?;
                let timeline = Timeline::new(samples, &item, columns, carry, true)?;
                if timeline.offset + timeline.steps.len() < samples.len() {
                    self.carries.insert(item.node, timeline.carry()?);
                }
                Ok(Some(timeline))
            }
        }
    }
}

/// Converts the selection's input columns for a timeline.
pub(super) fn columns(selection: &Selection, inputs: &[ArrayRef]) -> Vec<Option<ArrayRef>> {
    let mut columns = vec![None; selection.stored.len()];
    for (column, values) in selection.inputs().into_iter().zip(inputs) {
        columns[column] = Some(selection.stored[column].column_type.widen(values));
    }
    columns
}

/// Most counters of a table are NULL for any one kind of database. The first stays, because its position has a meaning.
fn without_null_counters(rules: &Counters, timeline: &Timeline) -> Counters {
    let (mut rules, present) = (rules.clone(), Vec::from_iter(timeline.columns_with_values()));
    let first = rules.counters.first().copied();
    rules.counters.retain(|column| Some(*column) == first || present.contains(column));
    rules
}

/// Computes the counter increases between the samples of one node's timeline.
pub(super) fn part(
    selection: &Selection,
    timeline: &Timeline,
    resets: &Resets,
    mut memory: Reservation,
) -> Result<Part, Error> {
    let rules = &without_null_counters(&selection.rules, timeline);
    let deltas = Deltas::new(timeline, rules, resets.of(&timeline.node));
    let (mut series, mut series_of_row) = (SeriesBuilder::default(), vec![0; timeline.rows()]);
    let selected = rules.counters.iter().map(|column| selection.counter_position(*column));
    let selected: Vec<Option<usize>> = selected.collect();
    let (mut rows, mut events) = (Vec::new(), Events::default());
    let (mut places, mut counters) = (Vec::<[u64; 3]>::new(), vec![Vec::new(); selection.counters.len()]);
    for step in 0..timeline.steps.len() {
        for &row in timeline.starting_at(step).iter().filter(|row| deltas.is_counter(**row)) {
            let labels = rules.labels_of(selection.grain).iter().map(|column| (*column, timeline.value(*column, row)));
            let presence = (2 << timeline.last_step(row)) - (1 << step);
            series_of_row[row as usize] = series.add(selection.hash(labels), presence, row as usize);
        }
        let before = rows.clone();
        timeline.advance(&mut rows, step);
        if step == 0 {
            continue;
        }
        memory
            .resize((places.len() + before.len() + rows.len()) * (counters.len() + 1) * size_of::<ValueRef<'_>>())
            .map_err(history_error)?;
        deltas.compare(timeline, rules, step, (&before, &rows), &mut events);
        let records = places.len() + events.rows.len();
        for (event, increases) in events.rows.drain(..).zip(events.increases.chunks(selected.len())) {
            for (position, increase) in selected.iter().zip(increases) {
                if let Some(position) = position.filter(|_| !matches!(increase, ValueRef::Null)) {
                    counters[position].resize(records, ValueRef::Null);
                    counters[position][places.len()] = *increase;
                }
            }
            let row = event.new.or(event.old).expect("an increase has a row");
            let kind = KINDS.iter().position(|kind| *kind == event.kind).expect("KINDS lists every delta_kind");
            places.push([
                series_of_row[row as usize],
                step as u64,
                (kind as u64) << 1 | u64::from(event.is_lower_bound),
            ]);
        }
        events.increases.clear();
    }

    let mut columns: Vec<ArrayRef> = (0..3).map(|column| array(places.iter().map(|place| place[column]))).collect();
    for (values, column_type) in counters.into_iter().zip(selection.counter_types()) {
        columns.push(match values.is_empty() {
            true => column_type.nulls(places.len()),
            false => column_type.build(values.into_iter().chain(std::iter::repeat(ValueRef::Null)).take(places.len())),
        });
    }
    let labels: Vec<ArrayRef> = selection.labels.iter().flat_map(|column| timeline.columns[*column].clone()).collect();
    let (series, labels) = series.finish(&labels)?;
    let reading =
        |step: &Step| Some(Reading { status: step.reading?.status, collected_at_us: step.collected_at_us()? });
    let mut part = Part {
        node: timeline.node.clone(),
        offset: timeline.offset,
        readings: timeline.steps.iter().map(reading).collect(),
        series,
        labels,
        records: Records { is_totals: false, columns },
    };
    if selection.grain == Grain::Node {
        part.records = sums::by_step(selection, &part);
    }
    Ok(part)
}

/// The history store and sample index to read from, and the memory limits for reading them.
#[derive(Debug, Clone)]
pub(super) struct Access {
    pub(super) store: Store,
    pub(super) history: History,
    pub(super) node_bytes_max: usize,
    pub(super) budget: Option<Arc<dyn Budget>>,
    /// The state of the latest sample, if that has no file.
    pub(super) unwritten: Option<Arc<State>>,
}
