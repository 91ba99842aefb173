//! Builds the file of precomputed increases for a range of samples, from smaller files or from the samples themselves.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, UInt64Array};
use arrow::compute::take;
use unum_catalog::history::History;
use unum_history::Store;
use unum_history::derived::{Content, Header, StagedDerived};
use unum_proto::model::NodeKey;

use super::computed::Access;
use super::part::{Part, Records, Selection, SeriesBuilder};
use super::source::{self, Piece, Source};
use super::stored::PartWriter;
use super::sums;
use crate::Error;
use crate::history::functions::is_stored;
use crate::history::history_error;
use crate::history::timeline::arrow_failed;
use crate::history::{column, files};

/// The number of nodes merged per step, unless they need too much memory.
const GROUP_NODES: usize = 8;

/// The memory limit for the increases that are merged at once, and for one node's row versions in a block.
const BYTES_MAX: usize = 128 * 1024 * 1024;

/// A derived file that is being built. All methods perform blocking I/O.
pub struct Merge {
    access: Access,
    selection: Arc<Selection>,
    pieces: Arc<[Piece]>,
    is_totals: bool,
    /// The nodes that have not been written.
    nodes: Vec<NodeKey>,
    group_nodes: usize,
    writer: PartWriter,
}

impl Merge {
    /// Starts building a file that [`missing_files`](super::missing_files) returned for the same `history`.
    ///
    /// # Errors
    /// If a sample cannot be read, or the file cannot be created.
    pub fn start(store: &Store, history: &History, header: &Header) -> Result<Self, Error> {
        let indexed = |id: u64| history.sample(id).or(history.summarized(id)).copied();
        let samples = header.samples.iter().map(|sample| indexed(sample.id)).collect::<Option<_>>();
        let selection = samples.and_then(|samples| Selection::complete(history, &header.table, samples));
        let selection = selection.ok_or_else(|| Error::Internal("the samples have no increases to store".into()))?;
        let stored = selection
            .samples
            .iter()
            .filter(|sample| !sample.is_summarized && is_stored(history, &header.table, sample));
        let is_totals = header.content == Content::Totals;
        Ok(Self {
            access: Access {
                store: store.clone(),
                history: history.clone(),
                node_bytes_max: BYTES_MAX,
                budget: None,
                unwritten: None,
            },
            pieces: source::plan(&selection, &store.derived(), |_, _| is_totals),
            is_totals,
            nodes: store.nodes(&header.table, &files::references(stored)).map_err(history_error)?,
            group_nodes: GROUP_NODES,
            writer: PartWriter::create(store, &selection, header.content)?,
            selection: Arc::new(selection),
        })
    }

    /// Merges the increases of the next group of nodes and writes them to the file.
    fn step(&mut self, pause: &mut dyn FnMut()) -> Result<(), Error> {
        let count = self.group_nodes.min(self.nodes.len());
        let nodes = self.nodes[..count].to_vec();
        let mut source = Source::new(&self.access, &self.selection, &self.pieces, nodes).without_repeated_labels();
        let (mut by_node, mut bytes) = (BTreeMap::<NodeKey, Vec<Part>>::new(), 0);
        while let Some(mut part) = source.next()? {
            pause();
            if self.is_totals && !part.records.is_totals {
                part.records = sums::by_series(&self.selection, &part);
            }
            bytes += part.bytes();
            if bytes > BYTES_MAX && count == 1 {
                return Err(Error::TooLarge(format!("the increases of node {} exceed {BYTES_MAX} bytes", part.node)));
            } else if bytes > BYTES_MAX {
                self.group_nodes = count / 2;
                return Ok(());
            }
            by_node.entry(part.node.clone()).or_default().push(part);
        }
        for (node, parts) in by_node {
            let part = self.join(node, parts)?;
            self.writer.push(&self.selection, part)?;
        }
        self.nodes.drain(..count);
        Ok(())
    }

    /// Builds the file for [`Store::add_derived`]. Calls `pause` often, and without holding a lock.
    ///
    /// # Errors
    /// If a sample cannot be read, a node is too large, or the file cannot be written.
    pub fn finish(mut self, pause: &mut dyn FnMut()) -> Result<StagedDerived, Error> {
        while !self.nodes.is_empty() {
            self.step(pause)?;
        }
        self.writer.finish()
    }

    /// Concatenates a node's increases into one `Part` that covers all samples. Records are ordered by series, so that
    /// adjacent values are similar.
    fn join(&self, node: NodeKey, mut parts: Vec<Part>) -> Result<Part, Error> {
        let mut readings = vec![None; self.selection.samples.len()];
        let (mut series, mut rows) = (SeriesBuilder::default(), 0);
        for part in &mut parts {
            let offset = part.offset;
            readings[offset..offset + part.readings.len()].copy_from_slice(&part.readings);
            // A part without labels has only series that an earlier part has added.
            let first_row = rows;
            rows += part.labels.first().map_or(0, |labels| labels.len());
            let add = |(row, (hash, presence)): (usize, (&u64, &u64))| {
                let presence = match self.is_totals {
                    true => u64::from(*presence > 1) << 1 | (presence & u64::from(offset == 0)),
                    false => presence << offset,
                };
                series.add(*hash, presence, first_row + row)
            };
            let numbers: Vec<u64> = part.series.hashes.iter().zip(&part.series.presence).enumerate().map(add).collect();
            part.records.map(Records::SERIES, |old| numbers[old as usize]);
            for column in [Records::STEP].into_iter().chain(self.is_totals.then_some(Records::FIRST_STEP)) {
                part.records.map(column, |step| step + offset as u64);
            }
        }
        let (series, labels) = series.finish(&concatenate(&parts, |part| &part.labels)?)?;
        let columns = concatenate(&parts, |part| &part.records.columns)?;
        drop(parts);
        let mut records = Records { is_totals: self.is_totals, columns };
        let (mut order, numbers) = ((0..records.len() as u64).collect::<Vec<_>>(), records.numbers(Records::SERIES));
        order.sort_by_key(|record| numbers[*record as usize]);
        let order = UInt64Array::from(order);
        for column in records.columns.iter_mut().filter(|column| column.null_count() < column.len()) {
            *column = take(column, &order, None).map_err(arrow_failed)?;
        }
        Ok(Part { node, offset: 0, readings, series, labels, records })
    }
}

/// Concatenates the columns of the parts that have any.
fn concatenate(parts: &[Part], columns: fn(&Part) -> &[ArrayRef]) -> Result<Vec<ArrayRef>, Error> {
    let column = |position: usize| {
        let arrays: Vec<&dyn Array> =
            parts.iter().filter_map(|part| Some(columns(part).get(position)?.as_ref())).collect();
        column::concatenate(&arrays).map_err(arrow_failed)
    };
    (0..parts.first().map_or(0, |part| columns(part).len())).map(column).collect()
}
