//! Reads the readings and row versions of a span, one node at a time.
//!
//! `cells` reads its own layout. In the row layout, a sealed block stores row versions. For an open block they are
//! computed in two passes per node. The first replays
//! the hashes of added and removed rows to find each row's last sample; the second reads the requested columns. Queries
//! and sealing share this merge. Its memory is one chunk per sample and series, and about 100 bytes per version of the
//! current node.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray};
use arrow::compute::FilterBuilder;
use unum_catalog::KnownSchema;
use unum_catalog::history::BLOCK_SAMPLES;
use unum_catalog::tables::producers::added_position;
use unum_proto::model::{Column, DataType, NodeKey};

use crate::chunk::{SAMPLE_CHUNK_BYTES_MAX, SEALED_CHUNK_BYTES_MAX};
use crate::columns::{
    Change, INTERNAL_ROW_COLUMNS, READING_FIELDS, Reading, RowHash, Version, has_row_provenance, row_lifetime,
    row_provenance,
};
use crate::cursor::Cursor;
use crate::index::Index;
use crate::manifest::Layout;
use crate::units::{Source, Span};
use crate::{Error, Reservation, Result, Store};

/// Selects nodes; `None` selects all.
pub type NodeFilter = Option<Arc<dyn Fn(&NodeKey) -> bool + Send + Sync>>;

/// The memory for replaying one stored row of an open block, estimated.
const REPLAY_ROW_BYTES: usize = 100;

/// Some row versions of one node.
#[derive(Debug)]
pub(crate) struct Slice {
    pub(crate) versions: Vec<Version>,
    /// One array for each of the [`SpanReader`]'s columns, with one value per row version.
    pub(crate) columns: Vec<ArrayRef>,
}

#[derive(Debug)]
pub(crate) struct SpanReader {
    pub(crate) schema: Arc<KnownSchema>,
    pub(crate) samples: Arc<[u64]>,
    /// The requested columns that the schema has, and its column of marks.
    pub(crate) columns: Vec<Column>,
    /// The selected nodes that have not been read, in descending order.
    nodes: Vec<NodeKey>,
    pub(crate) layout: Layout,
    pub(crate) parts: Vec<Part>,
    pub(crate) replay_memory: Reservation,
}

/// One section of a span.
#[derive(Debug)]
pub(crate) struct Part {
    pub(crate) source: Source,
    index: Arc<Index>,
    readings: Cursor,
    pub(crate) rows: Cursor,
    pub(crate) changes: Cursor,
}

impl Part {
    pub(crate) fn position_of(&self, node: &NodeKey) -> Option<usize> {
        self.index.nodes.binary_search(node).ok()
    }

    /// All readings of the node at a position of the index.
    pub(crate) fn readings_of(&mut self, node: &NodeKey, position: usize) -> Result<Vec<Reading>> {
        let invalid = || self.source.file.corrupt(format!("invalid reading of node {node}"));
        if self.readings.count(position) > BLOCK_SAMPLES {
            return Err(invalid());
        }
        let mut readings = Vec::new();
        self.readings.visit(position, |columns, rows| {
            for row in rows {
                readings.push(Reading::decode(columns, row).ok_or_else(invalid)?);
            }
            Ok(())
        })?;
        Ok(readings)
    }
}

impl SpanReader {
    /// Opens a span to read some columns, or all if `columns` is `None`. Buffers use the budget of `memory`.
    pub(crate) fn open(
        store: &Store,
        span: Span,
        columns: Option<&[String]>,
        filter: &NodeFilter,
        memory: &Reservation,
    ) -> Result<Self> {
        let indexes = span.sources.iter().map(|source| store.index(&source.file, source.position));
        let indexes = indexes.collect::<Result<Vec<_>>>()?;
        let schema = Arc::clone(&indexes[0].schema);
        let marks = added_position(&schema.columns).and(schema.columns.last());
        let is_requested = |column: &&Column| {
            marks == Some(column) || columns.is_none_or(|all| all.iter().any(|c| c == column.name.as_str()))
        };
        let columns: Vec<Column> = schema.columns.iter().filter(is_requested).cloned().collect();
        let layout = span.layout();
        let fields = layout.row_fields(&columns);
        let has_strings = columns.iter().any(|column| matches!(column.data_type, DataType::Text | DataType::Bytes));
        let chunk_bytes = if span.sources[0].is_sealed() { SEALED_CHUNK_BYTES_MAX } else { SAMPLE_CHUNK_BYTES_MAX };
        let string_bytes = if has_strings { chunk_bytes } else { 0 };

        let mut nodes = BTreeSet::new();
        let mut previous: &[NodeKey] = &[];
        for index in &indexes {
            if index.nodes != previous {
                let selected = index.nodes.iter().filter(|node| filter.as_ref().is_none_or(|accepts| accepts(node)));
                nodes.extend(selected.cloned());
            }
            previous = &index.nodes;
        }
        let parts = span.sources.into_iter().zip(&indexes).map(|(source, index)| {
            let last = nodes.last().and_then(|last| index.nodes.partition_point(|node| node <= last).checked_sub(1));
            let section = (&source.file, source.position);
            Part {
                readings: Cursor::new(section, index, |index| &index.readings, &READING_FIELDS, last, memory, 0),
                rows: Cursor::new(section, index, |index| &index.rows, &fields, last, memory, string_bytes),
                changes: Cursor::new(section, index, |index| &index.changes, layout.change_fields(), last, memory, 0),
                index: Arc::clone(index),
                source,
            }
        });
        let parts = parts.collect();
        let nodes = nodes.into_iter().rev().collect();
        Ok(Self {
            schema,
            samples: span.samples.into(),
            columns,
            nodes,
            layout,
            parts,
            replay_memory: memory.new_empty(),
        })
    }

    /// Returns the next node that has readings in the requested samples.
    pub(crate) fn next_node(&mut self) -> Result<Option<(NodeKey, Vec<Reading>)>> {
        while let Some(node) = self.nodes.pop() {
            let readings = self.readings(&node)?;
            if !readings.is_empty() {
                return Ok(Some((node, readings)));
            }
        }
        Ok(None)
    }

    pub(crate) fn readings(&mut self, node: &NodeKey) -> Result<Vec<Reading>> {
        let mut readings: Vec<Reading> = Vec::new();
        for part in &mut self.parts {
            let section = part.source.section();
            let is_requested = clip(&self.samples, section.first_sample, section.last_sample).is_some();
            let Some(position) = part.position_of(node).filter(|_| is_requested) else { continue };
            for reading in part.readings_of(node, position)? {
                if readings.last().is_some_and(|last| last.sample >= reading.sample) {
                    return Err(part.source.file.corrupt(format!("invalid reading of node {node}")));
                }
                if self.samples.binary_search(&reading.sample).is_ok() {
                    readings.push(reading);
                }
            }
        }
        Ok(readings)
    }

    /// Passes the row versions of the node last returned by [`Self::next_node`] to `emit`, at most one chunk at a time.
    /// Afterwards it checks them against the row counts of the readings.
    pub(crate) fn versions(
        &mut self,
        node: &NodeKey,
        readings: &[Reading],
        mut emit: impl FnMut(Slice) -> Result<()>,
    ) -> Result<()> {
        if self.layout == Layout::Cells {
            return self.cell_versions(node, emit);
        }
        let is_sealed = self.parts[0].source.is_sealed();
        let mut last_samples = if is_sealed { Vec::new() } else { self.replay(node)? }.into_iter();
        // For each sample, its number of rows minus that of the previous sample.
        let mut growth = vec![0_i64; self.samples.len() + 1];
        for part in &mut self.parts {
            let Some(position) = part.position_of(node) else { continue };
            let (file, sample) = (&part.source.file, part.source.section().first_sample);
            // In an open block, the rows of an early sample have often all been replaced. They need no decoding.
            let count = part.rows.count(position) as usize;
            let has_ended = |last: &Option<u64>| last.is_none_or(|last| last < self.samples[0]);
            if !is_sealed && last_samples.as_slice()[..count].iter().all(has_ended) {
                last_samples.by_ref().take(count).for_each(drop);
                continue;
            }
            part.rows.visit(position, |columns, rows| {
                let has_provenance = has_row_provenance(columns);
                let mut versions = Vec::with_capacity(rows.len());
                let mut is_selected = Vec::with_capacity(rows.len());
                for row in rows.clone() {
                    let lifetime = match is_sealed {
                        true => row_lifetime(columns, row).map(Some),
                        false => last_samples.next().map(|last| last.map(|last| (sample, last))),
                    };
                    let lifetime = lifetime.ok_or_else(|| file.corrupt(format!("invalid row of node {node}")))?;
                    let clipped = lifetime.and_then(|(first, last)| clip(&self.samples, first, last));
                    is_selected.push(clipped.is_some());
                    if let Some((first, last)) = clipped {
                        growth[first] += 1;
                        growth[last + 1] -= 1;
                        let (first_sample, last_sample) = (self.samples[first], self.samples[last]);
                        versions.push(Version {
                            first_sample,
                            last_sample,
                            came: has_provenance.then(|| row_provenance(columns, row)).flatten(),
                        });
                    }
                }
                if versions.is_empty() {
                    return Ok(());
                }
                let filter = FilterBuilder::new(&BooleanArray::from(is_selected)).build();
                let own = columns[INTERNAL_ROW_COLUMNS..].iter();
                let own = own.map(|column| filter.filter(&column.slice(rows.start, rows.len())));
                emit(Slice { versions, columns: own.collect::<Result<_, _>>().map_err(Error::encoding)? })
            })?;
        }
        self.replay_memory.free();
        self.check_counts(node, readings, &growth)
    }

    fn check_counts(&self, node: &NodeKey, readings: &[Reading], growth: &[i64]) -> Result<()> {
        let mut readings = readings.iter().peekable();
        let mut rows = 0;
        for (sample, growth) in self.samples.iter().zip(growth) {
            rows += growth;
            let expected = readings.next_if(|reading| reading.sample == *sample).map_or(0, |reading| reading.rows);
            if u64::try_from(rows) != Ok(expected) {
                let part = self.parts.iter().find(|part| part.source.section().covers(*sample));
                let file = &part.unwrap_or(&self.parts[0]).source.file;
                return Err(
                    file.corrupt(format!("node {node} has {rows} rows in sample {sample}, expected {expected}"))
                );
            }
        }
        Ok(())
    }

    /// Returns the last sample of each stored row of a node in an open block, in storage order.
    fn replay(&mut self, node: &NodeKey) -> Result<Vec<Option<u64>>> {
        let rows: u64 = self.parts.iter().filter_map(|part| Some(part.rows.count(part.position_of(node)?))).sum();
        self.replay_memory.resize(rows as usize * REPLAY_ROW_BYTES)?;
        let mut replay = Replay::default();
        for part in &mut self.parts {
            let (file, section) = (&part.source.file, part.source.section());
            let (sample, position) = (section.first_sample, part.position_of(node));
            // A full (non-delta) section lists all rows again, and an absent node has no rows. In both cases, any
            // existing row that the section does not list counts as removed.
            let mut unconfirmed = LiveRows::default();
            if section.is_complete || position.is_none() {
                unconfirmed = std::mem::take(&mut replay.live);
            }
            if let Some(position) = position {
                let invalid = || file.corrupt(format!("invalid changes of node {node}"));
                let before = replay.rows.len();
                part.changes.visit(position, |columns, rows| {
                    replay.live.reserve(rows.len());
                    Change::decode(columns, rows)
                        .and_then(|mut all| all.try_for_each(|change| replay.apply(sample, change, &mut unconfirmed)))
                        .ok_or_else(invalid)
                })?;
                if (replay.rows.len() - before) as u64 != part.rows.count(position) {
                    return Err(invalid());
                }
            }
            replay.end_all(unconfirmed, sample);
        }
        Ok(replay.rows.into_iter().map(|row| row.last_sample).collect())
    }
}

/// The positions of the first and last of the ascending `samples` that lie within `first..=last`.
pub(crate) fn clip(samples: &[u64], first: u64, last: u64) -> Option<(usize, usize)> {
    if last < *samples.first()? {
        return None;
    }
    let start = samples.partition_point(|sample| *sample < first);
    let end = samples.partition_point(|sample| *sample <= last);
    (start < end).then(|| (start, end - 1))
}

/// For each hash, the head of a linked list of the present rows in [`Replay::rows`].
type LiveRows = HashMap<RowHash, usize, ahash::RandomState>;

/// The lifetimes of one node's stored rows.
#[derive(Default)]
struct Replay {
    rows: Vec<ReplayedRow>,
    live: LiveRows,
}

struct ReplayedRow {
    /// `u64::MAX` while the row is present. `None` if it only repeats an earlier row.
    last_sample: Option<u64>,
    /// Another present row with the same hash.
    duplicate: Option<usize>,
}

impl Replay {
    /// Returns `None` if the change removes a row that is not present.
    fn apply(&mut self, sample: u64, change: Change, unconfirmed: &mut LiveRows) -> Option<()> {
        if !change.is_added {
            let row = pop(&mut self.live, &self.rows, change.hash)?;
            self.rows[row].last_sample = Some(sample.saturating_sub(1));
            return Some(());
        }
        let continued = if unconfirmed.is_empty() { None } else { pop(unconfirmed, &self.rows, change.hash) };
        let row = continued.unwrap_or(self.rows.len());
        self.rows.push(ReplayedRow { last_sample: continued.is_none().then_some(u64::MAX), duplicate: None });
        self.rows[row].duplicate = self.live.insert(change.hash, row);
        Some(())
    }

    /// Marks `rows` as last present in the sample before `sample`.
    fn end_all(&mut self, rows: LiveRows, sample: u64) {
        for head in rows.into_values() {
            let mut next = Some(head);
            while let Some(row) = next {
                self.rows[row].last_sample = Some(sample.saturating_sub(1));
                next = self.rows[row].duplicate;
            }
        }
    }
}

fn pop(live: &mut LiveRows, rows: &[ReplayedRow], hash: RowHash) -> Option<usize> {
    let row = live.remove(&hash)?;
    if let Some(duplicate) = rows[row].duplicate {
        live.insert(hash, duplicate);
    }
    Some(row)
}
