//! The rows of `totals()`, `rates()` and `node_totals()`.
//!
//! Each node has one open bucket, which becomes result rows when a later interval arrives. Memory therefore depends on
//! the series of one group of nodes, and not on the number of buckets.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use arrow::array::ArrayRef;
use datafusion::common::HashMap;
use unum_catalog::NodeStatus;
use unum_proto::model::{NodeKey, Value, ValueRef};

use super::buckets::Buckets;
use super::part::{Part, Reading, Records, Selection};
use super::sums::{Summary, Sums};
use crate::Error;
use crate::exec::batches::{BATCH_BYTES, BATCH_ROWS};
use crate::history::column::{ColumnType, Values, float};
use crate::history::counters::Grain;
use crate::history::origin::Origin;
use crate::history::pruning::Pruning;

/// The estimated size of one series' hash table entries, in this module and in `Source`.
const ENTRY_BYTES: usize = 64;

/// How a history function groups counter increases when it sums them.
#[derive(Debug)]
pub(in crate::history) struct Summing {
    pub(in crate::history) grain: Grain,
    pub(in crate::history) buckets: Buckets,
    /// Whether a series also gets result rows for time buckets in which its counters did not increase.
    pub(in crate::history) is_dense: bool,
    /// Whether the buckets between two pushes of a running node repeat the result of the later push, and those after
    /// its last push the result of that one. The rates of nodes that push rarely then add up in every bucket.
    pub(in crate::history) spreads: bool,
}

/// The data that is common to all result rows of one series.
#[derive(Debug)]
struct Identity {
    node: NodeKey,
    labels: Vec<Value>,
    /// The size of a result row, estimated.
    row_bytes: usize,
}

#[derive(Debug)]
struct Series {
    identity: Arc<Identity>,
    /// The first bucket in which the series exists. The bucket bounds are used only if idle buckets also get rows.
    first_bucket: Option<usize>,
    latest_bucket: Option<usize>,
    /// Whether it is a bucket of a histogram. A quantile needs their bounds even if they have not increased.
    is_of_histogram: bool,
    /// Its last row and that row's counters, if results are spread.
    last: Option<(Row, Vec<ValueRef<'static>>)>,
}

#[derive(Debug, Default)]
struct NodeState {
    /// Maps a series hash to its index in `series`, or to `None` if the query's condition rejects its labels.
    positions: HashMap<u64, Option<usize>>,
    series: Vec<Series>,
    /// The index of the time bucket being accumulated. For this bucket, `covered_s` is the number of seconds covered by
    /// the node's data, and `sums` holds the per-series sums.
    bucket: usize,
    covered_s: Option<f64>,
    /// The length of the bucket's intervals at both ends of which the node existed.
    existed_us: i64,
    /// Whether the node was not up at an end of one of the bucket's intervals.
    was_unavailable: bool,
    sums: Sums,
    /// The earlier buckets whose rows wait for the node's next push.
    waiting: Vec<usize>,
    /// The number of series in the current bucket that were already emitted as result rows.
    returned: usize,
}

/// The records of one node that fall into one time bucket.
#[derive(Debug, Default)]
struct Share {
    bucket: usize,
    covered_s: Option<f64>,
    existed_us: i64,
    was_unavailable: bool,
    /// Pairs of record index and series index.
    pairs: Vec<(usize, usize)>,
    /// A bitmask of the samples that fall into this bucket. `present` lists the series that exist in any of them.
    steps: u64,
    present: Vec<usize>,
}

#[derive(Debug, Clone)]
struct Row {
    identity: Arc<Identity>,
    bucket: usize,
    covered_s: Option<f64>,
    summary: Option<Summary>,
    /// Whether the series was observed in this bucket. If so, a missing increase is reported as zero instead of NULL.
    has_data: bool,
    /// Whether it repeats the result of another bucket.
    is_copy: bool,
}

/// The rows of the next batch.
#[derive(Debug, Default)]
struct Output {
    rows: Vec<Row>,
    /// The selected counters, row by row.
    counters: Vec<ValueRef<'static>>,
    bytes: usize,
}

impl Output {
    fn push(&mut self, row: Row, counters: impl Iterator<Item = ValueRef<'static>>) {
        self.bytes += row.identity.row_bytes;
        self.counters.extend(counters);
        self.rows.push(row);
    }
}

/// Sums counter increases by time bucket, and emits the sums as result rows.
#[derive(Debug)]
pub(super) struct Totals {
    selection: Arc<Selection>,
    summing: Arc<Summing>,
    nodes: BTreeMap<NodeKey, NodeState>,
    /// The increases being summed, and their records for each bucket that is still to be processed.
    current: Option<(Part, VecDeque<Share>)>,
    /// Whether all input for `nodes` has arrived.
    is_group_complete: bool,
    output: Output,
    /// The size of `nodes`, estimated.
    pub(super) bytes: usize,
}

fn plus(a: Option<f64>, b: Option<f64>) -> Option<f64> {
    a.into_iter().chain(b).reduce(|a, b| a + b)
}

impl Totals {
    pub(super) fn new(selection: Arc<Selection>, summing: Arc<Summing>) -> Self {
        let (nodes, current, output) = Default::default();
        Self { selection, summing, nodes, current, is_group_complete: false, output, bytes: 0 }
    }

    /// Starts summing `part`. The previous input must be fully processed.
    pub(super) fn start(&mut self, part: Part, pruning: &Pruning) -> Result<(), Error> {
        let (mut shares, mut share_of_step) = (Vec::<Share>::new(), vec![0]);
        for step in 1..part.readings.len() {
            let bucket = self.summing.buckets.of(part.offset + step);
            if shares.last().is_none_or(|share| share.bucket != bucket) {
                shares.push(Share { bucket, ..Share::default() });
            }
            share_of_step.push(shares.len() - 1);
            let share = &mut shares[share_of_step[step]];
            if part.exists_throughout(step) {
                share.covered_s = plus(share.covered_s, part.interval_s(step));
                share.existed_us += self.selection.length_us(part.offset + step..part.offset + step + 1);
            }
            let is_up = |reading: &Option<Reading>| reading.is_some_and(|own| own.status == NodeStatus::Up);
            share.was_unavailable |= !part.readings[step - 1..=step].iter().all(is_up);
            share.steps |= 1_u64.unbounded_shl(step as u32);
        }
        let positions = self.add_series(&part, pruning)?;
        for share in shares.iter_mut().filter(|_| self.summing.is_dense || self.selection.rules.bound.is_some()) {
            let series = positions.iter().zip(&part.series.presence);
            share.present = series.filter_map(|(position, own)| position.filter(|_| own & share.steps != 0)).collect();
        }
        let places = part.records.numbers(Records::SERIES).iter().zip(part.records.numbers(Records::STEP));
        for (record, (series, step)) in places.enumerate() {
            if let Some(position) = positions[*series as usize] {
                shares[share_of_step[*step as usize]].pairs.push((record, position));
            }
        }
        self.current = Some((part, shares.into()));
        Ok(())
    }

    /// Registers the series of `part`, and returns the index of each among all series of its node.
    fn add_series(&mut self, part: &Part, pruning: &Pruning) -> Result<Vec<Option<usize>>, Error> {
        let state = self.nodes.entry(part.node.clone()).or_default();
        let values: Vec<Values> = part.labels.iter().map(Values::of).collect();
        let (mut positions, mut matches) = (Vec::with_capacity(part.series.hashes.len()), Vec::new());
        for (row, (hash, presence)) in part.series.hashes.iter().zip(&part.series.presence).enumerate() {
            let position = match state.positions.get(hash) {
                Some(known) => *known,
                None => {
                    if matches.is_empty() {
                        matches = super::rows::matching_series(&self.selection, part, pruning)?;
                    }
                    self.bytes += ENTRY_BYTES;
                    let position = matches[row].then(|| {
                        let identity = Identity::new(&self.selection, &part.node, &values, row);
                        self.bytes += identity.memory_bytes(&self.selection);
                        state.series.push(Series::new(&self.selection, identity));
                        state.series.len() - 1
                    });
                    state.positions.insert(*hash, position);
                    position
                }
            };
            if let Some(position) = position.filter(|_| *presence != 0) {
                let first = part.offset + presence.trailing_zeros() as usize;
                state.series[position].first_bucket.get_or_insert_with(|| self.summing.buckets.of(first));
            }
            positions.push(position);
        }
        Ok(positions)
    }

    /// Signals that there is no more input for the nodes seen so far.
    pub(super) fn end_group(&mut self) {
        self.is_group_complete = true;
    }

    /// Processes input until a batch is ready, and returns its row count. Zero means that more input is needed.
    pub(super) fn advance(&mut self) -> usize {
        let Self { selection, summing, nodes, output, .. } = self;
        if let Some((part, shares)) = &mut self.current
            && let Some(state) = nodes.get_mut(&part.node)
        {
            while let Some(share) = shares.front() {
                if !state.close_before(share.bucket, selection, summing, output) {
                    return output.rows.len();
                }
                state.covered_s = plus(state.covered_s, share.covered_s);
                state.existed_us += share.existed_us;
                state.was_unavailable |= share.was_unavailable;
                state.sums.add(selection, part, &share.pairs);
                share.present.iter().for_each(|series| state.series[*series].latest_bucket = Some(share.bucket));
                shares.pop_front();
            }
        }
        self.current = None;
        if !self.is_group_complete {
            return 0;
        }
        while let Some(mut entry) = nodes.first_entry() {
            if !entry.get_mut().close_before(summing.buckets.0.len(), selection, summing, output) {
                return output.rows.len();
            }
            entry.remove();
        }
        (self.is_group_complete, self.bytes) = (false, 0);
        output.rows.len()
    }

    /// Takes the batch that is ready.
    pub(super) fn take(&mut self, columns: &[(Origin, ColumnType)]) -> Vec<ArrayRef> {
        let output = std::mem::take(&mut self.output);
        columns.iter().map(|(origin, column_type)| self.column(&output, *origin, *column_type)).collect()
    }

    fn column(&self, output: &Output, origin: Origin, column_type: ColumnType) -> ArrayRef {
        let selection = &self.selection;
        let position = match origin {
            Origin::Stored(column) => selection.label_position(column),
            Origin::Increase(counter) | Origin::Rate(counter) => {
                selection.counter_position(selection.rules.counters[counter])
            }
            _ => None,
        };
        let id = |position: usize| ValueRef::UInt64(selection.samples[position].id);
        let value = |number: usize| {
            let Row { identity, bucket, covered_s, summary, has_data, is_copy } = &output.rows[number];
            let bucket = &self.summing.buckets.0[*bucket];
            let ends = Some(&bucket.ends).filter(|ends| !ends.is_empty());
            let counter = || match summary {
                Some(_) => Some(output.counters[number * selection.counters.len() + position?]),
                None => has_data.then_some(ValueRef::Int64(0)),
            };
            Some(match origin {
                Origin::Stored(_) => ValueRef::from(&identity.labels[position?]),
                Origin::Increase(_) => counter()?,
                Origin::Rate(_) => ValueRef::Float64(float(counter()?)? / (*covered_s)?),
                Origin::NodeType => ValueRef::Text(identity.node.node_type.as_str()),
                Origin::NodeId => ValueRef::Text(identity.node.id.as_str()),
                Origin::Bucket => ValueRef::Timestamp(bucket.start_us),
                Origin::PreviousSampleId => id(ends?.start - 1),
                Origin::SampleId => id(ends?.end - 1),
                Origin::SampledAt => ValueRef::Timestamp(selection.samples[ends?.end - 1].at_us),
                Origin::Covered if *is_copy => return None,
                Origin::Covered => ValueRef::Float64((*covered_s)?),
                Origin::FirstSampleId => id(summary.as_ref()?.first),
                Origin::LastSampleId => id(summary.as_ref()?.last),
                Origin::IsLowerBound => ValueRef::Bool(summary.map_or(!has_data, |own| own.is_lower_bound)),
                Origin::PeakRate => ValueRef::Float64(summary.map_or(has_data.then_some(0.0), |own| own.peak_rate)?),
                Origin::PeakAverage => ValueRef::Float64(summary.as_ref()?.peak_average?),
                _ => return None,
            })
        };
        column_type.build((0..output.rows.len()).map(|number| value(number).unwrap_or(ValueRef::Null)))
    }
}

impl Identity {
    fn new(selection: &Selection, node: &NodeKey, labels: &[Values], row: usize) -> Self {
        let labels: Vec<Value> = labels.iter().map(|values| values.get(row).into()).collect();
        let size = |label: &Value| match label {
            Value::Text(text) => text.len(),
            Value::Bytes(bytes) => bytes.len(),
            _ => size_of::<u64>(),
        };
        let text_bytes = labels.iter().map(size).sum::<usize>() + node.id.as_str().len();
        Self { node: node.clone(), labels, row_bytes: text_bytes + size_of::<u64>() * selection.counters.len() }
    }

    /// The memory usage, including the sums of the series.
    fn memory_bytes(&self, selection: &Selection) -> usize {
        let values = self.labels.len() + selection.counters.len();
        size_of::<Self>() + size_of::<Row>() + self.row_bytes + values * size_of::<Value>()
    }
}

impl Series {
    fn new(selection: &Selection, identity: Identity) -> Self {
        let bound = selection.rules.bound.and_then(|column| selection.label_position(column));
        let is_of_histogram = bound.is_some_and(|position| selection.rules.is_bucket(&identity.labels[position]));
        Self { identity: Arc::new(identity), first_bucket: None, latest_bucket: None, is_of_histogram, last: None }
    }
}

impl NodeState {
    /// Turns the buckets before `end` into rows. Returns false if the output is full before that is done.
    fn close_before(&mut self, end: usize, selection: &Selection, summing: &Summing, output: &mut Output) -> bool {
        // A declared series ends with its process, and counts as idle for the rest of that bucket.
        let is_declared = selection.rules.marks.is_some();
        while self.bucket < end {
            let absent_us = selection.length_us(summing.buckets.0[self.bucket].ends.clone()) - self.existed_us;
            let covered_s = plus(self.covered_s, (is_declared && absent_us > 0).then_some(absent_us as f64 / 1e6));
            let first = || self.series.iter().filter_map(|series| series.first_bucket).min().unwrap_or(end);
            let next = if summing.is_dense && !is_declared { first().clamp(self.bucket + 1, end) } else { end };

            let awaits_push = summing.spreads && covered_s.is_none() && self.existed_us > 0 && !self.was_unavailable;
            let awaits_push = awaits_push && self.sums.summaries.is_empty();
            if awaits_push && next == self.bucket + 1 && next < summing.buckets.0.len() {
                self.waiting.push(self.bucket);
            } else {
                while self.returned < self.series.len() {
                    if output.rows.len() >= BATCH_ROWS || output.bytes >= BATCH_BYTES {
                        return false;
                    }
                    self.return_series(selection, summing, (covered_s, awaits_push), output);
                    self.returned += 1;
                }
                self.waiting.clear();
            }

            self.sums.clear();
            (self.bucket, self.covered_s, self.returned) = (next, None, 0);
            (self.existed_us, self.was_unavailable) = (0, false);
        }
        true
    }

    /// Adds the rows of the next series for the open bucket, and for the buckets that wait.
    fn return_series(
        &mut self,
        selection: &Selection,
        summing: &Summing,
        (covered_s, awaits_push): (Option<f64>, bool),
        output: &mut Output,
    ) {
        let (series, bucket) = (&mut self.series[self.returned], self.bucket);
        let summary = self.sums.summaries.get(self.returned).copied().flatten();
        let is_listed = series.latest_bucket == Some(bucket);
        let exists = match selection.rules.marks {
            Some(_) => is_listed,
            None => series.first_bucket.is_some_and(|first| first <= bucket),
        };
        let has_data = (selection.rules.drops_idle_rows || is_listed) && covered_s.is_some();
        let is_returned = if summing.is_dense { exists } else { series.is_of_histogram && has_data };
        if summary.is_none() && !is_returned {
            return;
        }

        let row = Row { identity: Arc::clone(&series.identity), bucket, covered_s, summary, has_data, is_copy: false };
        let counters = (0..selection.counters.len()).map(|at| self.sums.value(at, self.returned));
        if !summing.spreads {
            return output.push(row, counters);
        }
        if !(awaits_push && is_listed) {
            series.last = None;
        }
        let (source, counters) = &*series.last.get_or_insert_with(|| (row, counters.collect()));
        for bucket in self.waiting.iter().copied().chain([bucket]) {
            output.push(Row { bucket, is_copy: bucket != source.bucket, ..source.clone() }, counters.iter().copied());
        }
    }
}
