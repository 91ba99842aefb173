//! Supplies the counter increases of a range of samples, from derived files where possible and by computing them
//! otherwise.

use std::ops::RangeInclusive;
use std::sync::Arc;

use datafusion::common::{HashMap, HashSet};
use unum_history::derived::{Content, DerivedFile};
use unum_history::{Reservation, SampleRef};
use unum_proto::model::NodeKey;

use super::computed::{Access, Computed};
use super::part::{Part, Selection};
use super::stored::{PartReader, Stretch, VERSION};
use crate::Error;
use crate::history::counters::Grain;

/// A range of samples whose increases are either read from a file or computed. Each range starts at the last sample of
/// the previous one.
#[derive(Debug, Clone)]
pub(super) enum Piece {
    Stored(Stretch),
    Computed(RangeInclusive<usize>),
}

/// Covers the selected samples with the largest usable derived files, and marks the gaps to be computed, as far
/// as their samples exist.
/// `accepts_totals` returns whether totals may replace the per-interval increases between two sample indexes.
pub(super) fn plan(
    selection: &Selection,
    files: &[Arc<DerivedFile>],
    accepts_totals: impl Fn(usize, usize) -> bool,
) -> Arc<[Piece]> {
    let mut stretches: Vec<Stretch> =
        files.iter().filter_map(|file| overlap(selection, file, &accepts_totals)).collect();
    stretches.sort_by_key(|stretch| (*stretch.positions.start(), std::cmp::Reverse(*stretch.positions.end())));
    let (mut pieces, mut position) = (Vec::new(), 0);
    for stretch in stretches {
        let (start, end) = stretch.positions.clone().into_inner();
        if start >= position {
            pieces.extend(computable(selection, position..=start));
            pieces.push(Piece::Stored(stretch));
            position = end;
        }
    }
    let last = selection.samples.len().saturating_sub(1);
    pieces.extend(computable(selection, position..=last));
    pieces.into()
}

/// The runs of intervals at `positions` that have no summarized sample.
fn computable(selection: &Selection, positions: RangeInclusive<usize>) -> Vec<Piece> {
    let (mut pieces, mut start) = (Vec::new(), *positions.start());
    for run in selection.samples.get(positions).unwrap_or_default().split(|sample| sample.is_summarized) {
        pieces.extend((run.len() > 1).then(|| Piece::Computed(start..=start + run.len() - 1)));
        start += run.len() + 1;
    }
    pieces
}

/// The ranges of positions that `pieces` do not cover: summarized blocks without a usable file.
pub(super) fn uncovered(selection: &Selection, pieces: &[Piece]) -> Vec<RangeInclusive<usize>> {
    let last = selection.samples.len().saturating_sub(1);
    let covered = pieces.iter().map(|piece| match piece {
        Piece::Stored(Stretch { positions, .. }) | Piece::Computed(positions) => positions.clone(),
    });
    let (mut ranges, mut position) = (Vec::new(), 0);
    for range in covered.chain([last..=last]) {
        ranges.extend((*range.start() > position).then(|| position..=*range.start()));
        position = *range.end();
    }
    ranges
}

/// Returns the range of samples for which `file` stores exactly the increases that `selection` would compute.
fn overlap(
    selection: &Selection,
    file: &Arc<DerivedFile>,
    accepts_totals: impl Fn(usize, usize) -> bool,
) -> Option<Stretch> {
    let header = Some(file.header()).filter(|header| header.version == VERSION && header.table == selection.table)?;
    let ids = header.ids();
    let start = selection.samples.partition_point(|sample| sample.id < *ids.start());
    let end = selection.samples.partition_point(|sample| sample.id <= *ids.end());
    let wanted = selection.samples.get(start..end).filter(|wanted| wanted.len() > 1)?;
    let first_step = header.samples.partition_point(|sample| sample.id < wanted[0].id);
    let own = header.samples.get(first_step..first_step + wanted.len())?;
    let is_totals = header.content != Content::Increases
        && selection.grain == Grain::Key
        && own.len() == header.samples.len()
        && accepts_totals(start, end - 1);
    let has_increases = match header.content {
        Content::Increases | Content::IncreasesAndTotals => true,
        Content::Summary => selection.grain == Grain::Node,
        Content::Totals => false,
    };
    let is_usable = (is_totals || has_increases)
        && wanted.iter().map(SampleRef::from).eq(own.iter().copied())
        && selection.has_same_types(&ids);
    is_usable.then(|| Stretch { file: Arc::clone(file), positions: start..=end - 1, first_step, is_totals })
}

enum Reader {
    Stored(Box<PartReader>),
    Computed(Box<Computed>),
}

/// Yields the counter increases of a group of nodes, in time order for each node. All calls perform blocking I/O.
pub(super) struct Source {
    access: Access,
    selection: Arc<Selection>,
    pieces: Arc<[Piece]>,
    /// The nodes, in ascending order.
    nodes: Vec<NodeKey>,
    /// The index of the `Piece` being read. If it comes from a file, `node` is the index of the next node to read.
    piece: usize,
    node: usize,
    reader: Option<Reader>,
    /// For each node, the series whose labels were already returned. `None` if the consumer does not remember labels.
    known: Option<HashMap<NodeKey, HashSet<u64>>>,
}

impl Source {
    pub(super) fn new(access: &Access, selection: &Arc<Selection>, pieces: &Arc<[Piece]>, nodes: Vec<NodeKey>) -> Self {
        let (access, selection, pieces) = (access.clone(), Arc::clone(selection), Arc::clone(pieces));
        Self { access, selection, pieces, nodes, piece: 0, node: 0, reader: None, known: None }
    }

    /// Omits the labels from a result if all of them were already returned for its node.
    pub(super) fn without_repeated_labels(self) -> Self {
        Self { known: Some(HashMap::default()), ..self }
    }

    pub(super) fn next(&mut self) -> Result<Option<Part>, Error> {
        while let Some(piece) = self.pieces.get(self.piece).cloned() {
            let part = match (&mut self.reader, piece) {
                (Some(Reader::Computed(computed)), _) => computed.next()?,
                (_, Piece::Computed(positions)) => self.compute(positions)?,
                (_, Piece::Stored(stretch)) => match self.read(&stretch) {
                    Err(error) if error.is_unavailable() => {
                        tracing::warn!(%error, "cannot read stored increases; computing them instead");
                        self.compute(stretch.positions)?
                    }
                    result => result?,
                },
            };
            if let Some(part) = part {
                if let Some(known) = self.known.as_mut().filter(|_| !part.labels.is_empty()) {
                    known.entry(part.node.clone()).or_default().extend(part.series.hashes.iter().copied());
                }
                return Ok(Some(part));
            }
            (self.piece, self.node, self.reader) = (self.piece + 1, 0, None);
        }
        Ok(None)
    }

    /// Starts computing the increases over the samples at `positions`, for the nodes that have not been read.
    fn compute(&mut self, positions: RangeInclusive<usize>) -> Result<Option<Part>, Error> {
        let mut computed =
            Box::new(Computed::open(&self.access, &self.selection, positions, &self.nodes[self.node..])?);
        let part = computed.next();
        self.reader = Some(Reader::Computed(computed));
        part
    }

    fn read(&mut self, stretch: &Stretch) -> Result<Option<Part>, Error> {
        let mut reader = match self.reader.take() {
            Some(Reader::Stored(reader)) => reader,
            _ => Box::new(PartReader::open(
                &self.access.store,
                &self.selection,
                stretch,
                &Reservation::new(self.access.budget.clone()),
            )?),
        };
        while let Some(node) = self.nodes.get(self.node) {
            let part = reader.read(node, self.known.as_ref().and_then(|known| known.get(node)))?;
            self.node += 1;
            if part.is_some() {
                self.reader = Some(Reader::Stored(reader));
                return Ok(part);
            }
        }
        Ok(None)
    }
}
