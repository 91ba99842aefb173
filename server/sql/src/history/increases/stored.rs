//! Reads and writes precomputed counter increases. A derived file has one `Part` per node, which covers all of its
//! samples.

use std::ops::RangeInclusive;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Int64Array, UInt64Array, new_null_array};
use arrow::datatypes::{DataType as ArrowType, Field, Fields, Int64Type};
use datafusion::common::HashSet;
use unum_catalog::NodeStatus;
use unum_history::derived::{Content, DerivedFile, DerivedReader, DerivedWriter, Header, SeriesReader, StagedDerived};
use unum_history::{Reservation, Store};
use unum_proto::model::NodeKey;

use super::part::{KINDS, Part, Reading, Records, Selection, SeriesBuilder, SeriesList, array, numbers};
use super::sums;
use crate::Error;
use crate::history::column::Values;
use crate::history::counters::Grain;
use crate::history::files;
use crate::history::history_error;

/// The format version of derived files. Increment it when the layout, the labels or the computation of increases
/// changes. Replicas then rebuild their files. Summaries cannot be rebuilt, so a new version must still read them.
pub(super) const VERSION: u32 = 3;

// The indexes of the record series in a derived file.
const READINGS: usize = 0;
const LABELS: usize = 1;
pub(super) const INCREASES: usize = 2;
const TOTALS: usize = 3;
const NODE_LABELS: usize = 4;
const NODE_INCREASES: usize = 5;

const READING_COLUMNS: [(&str, ArrowType); 2] = [("$status", ArrowType::UInt64), ("$collected_at", ArrowType::Int64)];
const SERIES_COLUMNS: [(&str, ArrowType); 2] = [("$hash", ArrowType::UInt64), ("$presence", ArrowType::UInt64)];
const RECORD_COLUMNS: [(&str, ArrowType); 6] = [
    ("$series", ArrowType::UInt64),
    ("$step", ArrowType::UInt64),
    ("$flags", ArrowType::UInt64),
    ("$first_step", ArrowType::UInt64),
    ("$peak_rate", ArrowType::Float64),
    ("$peak_average", ArrowType::Float64),
];

/// The Arrow fields of the `internal` columns, followed by those of the table columns at the indexes `stored`.
pub(super) fn fields(selection: &Selection, internal: &[(&str, ArrowType)], stored: &[usize]) -> Fields {
    let internal = internal.iter().map(|(name, data_type)| Field::new(*name, data_type.clone(), true));
    let stored = stored.iter().map(|column| &selection.stored[*column]);
    internal.chain(stored.map(|column| column.column_type.field(&column.name, ""))).collect()
}

pub(super) fn header(selection: &Selection, content: Content) -> Header {
    Header { version: VERSION, table: selection.table.clone(), content, samples: files::references(&selection.samples) }
}

/// Writes each node's increases to a derived file. The selection must come from `Selection::complete`.
pub(super) struct PartWriter {
    file: DerivedWriter,
    content: Content,
}

impl PartWriter {
    pub(super) fn create(store: &Store, selection: &Selection, content: Content) -> Result<Self, Error> {
        let increases = fields(selection, &RECORD_COLUMNS[..=Records::FLAGS], &selection.counters);
        let series = vec![
            fields(selection, &READING_COLUMNS, &[]),
            fields(selection, &SERIES_COLUMNS, &selection.labels),
            increases.clone(),
            fields(selection, &RECORD_COLUMNS, &selection.counters),
            fields(selection, &SERIES_COLUMNS, &selection.rules.node_labels),
            increases,
        ];
        Ok(Self {
            file: DerivedWriter::create(store, header(selection, content), series).map_err(history_error)?,
            content,
        })
    }

    pub(super) fn push(&mut self, selection: &Selection, mut part: Part) -> Result<(), Error> {
        let mut series = vec![Vec::new(); NODE_INCREASES + 1];
        let status = |reading: &Option<Reading>| {
            let status = reading.as_ref()?.status;
            NodeStatus::ALL.iter().position(|known| *known == status).map(|position| position as u64)
        };
        let times = part.readings.iter().map(|reading| reading.map(|reading| reading.collected_at_us));
        series[READINGS] = vec![
            Arc::new(part.readings.iter().map(status).collect::<UInt64Array>()) as ArrayRef,
            Arc::new(times.collect::<Int64Array>()),
        ];
        series[LABELS] = label_columns(&part);
        if self.content != Content::Increases {
            series[TOTALS] = sums::by_series(selection, &part).columns;
        }
        if self.content != Content::Totals {
            series[INCREASES] = part.records.columns.clone();
            keep_node_labels(selection, &mut part)?;
            series[NODE_LABELS] = label_columns(&part);
            series[NODE_INCREASES] = sums::by_step(selection, &part).columns;
        }
        self.file.push(&part.node, series).map_err(history_error)
    }

    pub(super) fn finish(self) -> Result<StagedDerived, Error> {
        self.file.finish().map_err(history_error)
    }
}

fn label_columns(part: &Part) -> Vec<ArrayRef> {
    let internal = [&part.series.hashes, &part.series.presence].map(|numbers| array(numbers.iter().copied()));
    internal.into_iter().chain(part.labels.iter().cloned()).collect()
}

/// Drops all labels except those that `node_totals()` uses, and merges series whose remaining labels are equal.
fn keep_node_labels(selection: &Selection, part: &mut Part) -> Result<(), Error> {
    let columns = &selection.rules.node_labels;
    let positions = columns.iter().filter_map(|column| selection.label_position(*column));
    let labels: Vec<ArrayRef> = positions.map(|position| Arc::clone(&part.labels[position])).collect();
    let values: Vec<Values> = labels.iter().map(Values::of).collect();
    let mut series = SeriesBuilder::default();
    let add = |(row, presence): (usize, &u64)| {
        let labels = columns.iter().copied().zip(values.iter().map(|values| values.get(row)));
        series.add(selection.hash(labels), *presence, row)
    };
    let numbers: Vec<u64> = part.series.presence.iter().enumerate().map(add).collect();
    part.records.map(Records::SERIES, |old| numbers[old as usize]);
    (part.series, part.labels) = series.finish(&labels)?;
    Ok(())
}

/// A contiguous range of the selected samples whose increases are read from one file.
#[derive(Debug, Clone)]
pub(super) struct Stretch {
    pub(super) file: Arc<DerivedFile>,
    /// The range of positions in the selection's samples.
    pub(super) positions: RangeInclusive<usize>,
    /// The index, among the file's samples, of the first sample of `positions`.
    pub(super) first_step: usize,
    /// Whether to read per-series totals instead of per-interval increases. Totals are usable only if `positions`
    /// covers all of the file's samples.
    pub(super) is_totals: bool,
}

/// Reads each node's increases for a range of samples from one derived file.
pub(super) struct PartReader {
    stretch: Stretch,
    readings: SeriesReader,
    series: SeriesReader,
    labels: SeriesReader,
    records: SeriesReader,
    omits_peaks: bool,
}

impl PartReader {
    pub(super) fn open(
        store: &Store,
        selection: &Selection,
        stretch: &Stretch,
        memory: &Reservation,
    ) -> Result<Self, Error> {
        let file = DerivedReader::open(store, &stretch.file).map_err(history_error)?;
        let (labels, records, last_column) = match (selection.grain, stretch.is_totals, selection.has_peaks) {
            (Grain::Node, ..) => (NODE_LABELS, NODE_INCREASES, Records::FLAGS),
            (Grain::Key, false, _) => (LABELS, INCREASES, Records::FLAGS),
            (Grain::Key, true, false) => (LABELS, TOTALS, Records::FIRST_STEP),
            (Grain::Key, true, true) => (LABELS, TOTALS, Records::PEAK_AVERAGE),
        };
        let record_fields = fields(selection, &RECORD_COLUMNS[..=last_column], &selection.counters);
        Ok(Self {
            stretch: stretch.clone(),
            readings: file.series(READINGS, fields(selection, &READING_COLUMNS, &[]), memory),
            series: file.series(labels, fields(selection, &SERIES_COLUMNS, &[]), memory),
            labels: file.series(labels, fields(selection, &[], &selection.labels), memory),
            records: file.series(records, record_fields, memory),
            omits_peaks: last_column == Records::FIRST_STEP,
        })
    }

    /// Returns a node's increases, or `None` if the file lacks the node. Skips decoding the labels if all of the node's
    /// series are `known`.
    pub(super) fn read(&mut self, node: &NodeKey, known: Option<&HashSet<u64>>) -> Result<Option<Part>, Error> {
        let columns = self.readings.read(node).map_err(history_error)?;
        let reading = |(status, at_us): (&u64, Option<i64>)| {
            Some(Reading { collected_at_us: at_us?, status: *NodeStatus::ALL.get(*status as usize)? })
        };
        let readings = numbers(&columns[0]).iter().zip(columns[1].as_primitive::<Int64Type>());
        let readings: Vec<Option<Reading>> = readings.map(reading).collect();
        if readings.is_empty() {
            return Ok(None);
        }
        let columns = self.series.read(node).map_err(history_error)?;
        let series = SeriesList { hashes: numbers(&columns[0]).to_vec(), presence: numbers(&columns[1]).to_vec() };
        let is_known = known.is_some_and(|known| series.hashes.iter().all(|hash| known.contains(hash)));
        let labels = if is_known { Vec::new() } else { self.labels.read(node).map_err(history_error)? };
        let mut records =
            Records { is_totals: self.stretch.is_totals, columns: self.records.read(node).map_err(history_error)? };
        if self.omits_peaks {
            let nulls = new_null_array(&ArrowType::Float64, records.len());
            records.columns.splice(Records::PEAK_RATE..Records::PEAK_RATE, [Arc::clone(&nulls), nulls]);
        }
        let offset = *self.stretch.positions.start();
        let mut part = Part { node: node.clone(), offset, readings, series, labels, records };
        if part.readings.len() != self.stretch.file.header().samples.len() || !has_valid_positions(&part) {
            return Err(history_error(self.stretch.file.corrupt(format!("invalid increases of node {node}"))));
        }
        clip(&mut part, self.stretch.first_step, self.stretch.positions.end() - offset)?;
        Ok(Some(part))
    }
}

fn has_valid_positions(part: &Part) -> bool {
    let is_below = |column: usize, end: usize| part.records.numbers(column).iter().all(|number| *number < end as u64);
    is_below(Records::SERIES, part.series.hashes.len())
        && is_below(Records::STEP, part.readings.len())
        && is_below(Records::FLAGS, 2 * KINDS.len())
        && (!part.records.is_totals || is_below(Records::FIRST_STEP, part.readings.len()))
}

/// Trims `part` to `intervals` intervals starting at sample index `first`, and renumbers its samples from 0.
fn clip(part: &mut Part, first: usize, intervals: usize) -> Result<(), Error> {
    if intervals + 1 < part.readings.len() {
        part.readings = part.readings[first..=first + intervals].to_vec();
        part.series.presence.iter_mut().for_each(|steps| *steps = (*steps >> first) & ((2 << intervals) - 1));
        part.records.retain(Records::STEP, |step| (first + 1..=first + intervals).contains(&(step as usize)))?;
        part.records.map(Records::STEP, |step| step - first as u64);
    }
    Ok(())
}
