//! Writes a derived file node by node, buffering one chunk per series.

use std::fs;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, NullArray};
use arrow::datatypes::Fields;
use unum_proto::model::NodeKey;
use unum_storage::StoreKey;

use super::directory::{EXTENSION, create, temporary_name};
use super::file::{Content, DerivedFile, Header, Index};
use crate::columns::{CELL_BYTES, concatenate, memory_bytes};
use crate::file::{Cleanup, pieces};
use crate::frames::FrameWriter;
use crate::index::Chunk;
use crate::{Error, Result, Store, chunk};

/// Once a chunk reaches this decoded size, it is closed after the current node.
const CHUNK_BYTES: usize = 1024 * 1024;

/// An unfinished derived file. Dropping it deletes the file.
pub struct DerivedWriter {
    header: Header,
    frames: FrameWriter,
    key: Option<StoreKey>,
    index: Index,
    /// For each series, its fields, and the records of the nodes in its next chunk.
    pending: Vec<(Fields, Vec<Vec<ArrayRef>>)>,
    cleanup: Cleanup,
}

impl DerivedWriter {
    /// The number of nodes in a group. No chunk spans two groups, so readers should process nodes in groups of this
    /// size.
    pub const GROUP_NODES: usize = 16;

    /// Starts a file with some series. Each needs at least one field.
    ///
    /// # Errors
    /// If the file cannot be created.
    pub fn create(store: &Store, header: Header, series: Vec<Fields>) -> Result<Self> {
        let cleanup = Cleanup(create(store.directory())?.join(temporary_name(&header, store.new_generation())));
        Ok(Self {
            header,
            frames: FrameWriter::create(&cleanup.0, store.key())?,
            key: store.key().cloned(),
            index: Index { nodes: Vec::new(), series: series.iter().map(|_| Default::default()).collect() },
            pending: series.into_iter().map(|fields| (fields, Vec::new())).collect(),
            cleanup,
        })
    }

    /// Copies a file as a [`Content::Summary`], without the records of one series.
    ///
    /// # Errors
    /// If the file is unreadable, or the copy cannot be written.
    pub fn summarize(store: &Store, file: &DerivedFile, omitted_series: usize) -> Result<StagedDerived> {
        let mut writer =
            Self::create(store, Header { content: Content::Summary, ..file.header().clone() }, Vec::new())?;
        writer.index = file.index()?;
        for (number, (series, _)) in writer.index.series.iter_mut().enumerate() {
            if number == omitted_series {
                series.node_ends.fill(0);
                series.chunks.clear();
            }
            for chunk in &mut series.chunks {
                let start = writer.frames.position();
                pieces(chunk.bytes.clone()).try_for_each(|range| writer.frames.write(&file.read(range)?))?;
                chunk.bytes = start..writer.frames.position();
            }
        }
        writer.finish()
    }

    /// Adds a node's columns of each series. A series without records needs no columns. Nodes must be ascending.
    ///
    /// # Errors
    /// If the columns do not match the fields, or cannot be written.
    pub fn push(&mut self, node: &NodeKey, series: Vec<Vec<ArrayRef>>) -> Result<()> {
        if self.index.nodes.last() >= Some(node) || series.len() != self.pending.len() {
            return Err(Error::encoding(format!("node {node} is out of order or incomplete")));
        }
        self.index.nodes.push(node.clone());
        for (number, mut columns) in series.into_iter().enumerate() {
            // Chunks omit such columns, so concatenating them would be wasted.
            for column in columns.iter_mut().filter(|column| column.null_count() == column.len()) {
                *column = Arc::new(NullArray::new(column.len()));
            }
            let (ends, pending) = (&mut self.index.series[number].0.node_ends, &mut self.pending[number].1);
            let rows = columns.first().map_or(0, |column| column.len() as u64);
            ends.push(ends.last().unwrap_or(&0) + rows);
            pending.extend((rows > 0).then_some(columns));
            let bytes: usize = pending.iter().map(|columns| memory_bytes(columns)).sum();
            if bytes >= CHUNK_BYTES || ends.len().is_multiple_of(Self::GROUP_NODES) {
                self.flush(number)?;
            }
        }
        Ok(())
    }

    fn flush(&mut self, number: usize) -> Result<()> {
        let ((series, string_bytes), (fields, pending)) = (&mut self.index.series[number], &mut self.pending[number]);
        let columns = concatenate(&std::mem::take(pending))?;
        let Some(rows) = columns.first().map(|column| column.len()) else { return Ok(()) };
        *string_bytes = (*string_bytes).max(memory_bytes(&columns) - CELL_BYTES * rows * columns.len());
        let (first, start) = (series.chunks.last().map_or(0, |chunk| chunk.rows.end), self.frames.position());
        self.frames.write(&chunk::encode(fields, columns).map_err(Error::encoding)?)?;
        series.chunks.push(Chunk { rows: first..first + rows as u64, bytes: start..self.frames.position() });
        Ok(())
    }

    /// Completes the file, for [`Store::add_derived`]. Only a summary is synced: the checksums detect a torn file.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn finish(mut self) -> Result<StagedDerived> {
        (0..self.pending.len()).try_for_each(|number| self.flush(number))?;
        let mut lengths = Vec::new();
        for encoded in [postcard::to_stdvec(&self.index), postcard::to_stdvec(&self.header)] {
            let encoded = encoded.map_err(Error::encoding)?;
            lengths.extend(u32::try_from(encoded.len()).map_err(Error::encoding)?.to_le_bytes());
            self.frames.write(&encoded)?;
        }
        self.frames.write(&lengths)?;
        match self.header.content {
            Content::Summary => self.frames.finish()?,
            _ => self.frames.finish_without_sync()?,
        }
        Ok(StagedDerived { file: DerivedFile::open(&self.cleanup.0, self.key.as_ref())?, cleanup: self.cleanup })
    }
}

/// A complete derived file under its temporary name. Dropping it deletes the file.
#[derive(Debug)]
pub struct StagedDerived {
    pub(super) file: DerivedFile,
    pub(super) cleanup: Cleanup,
}

impl StagedDerived {
    pub(super) fn commit(self) -> Result<DerivedFile> {
        let Self { mut file, cleanup } = self;
        file.frames.path.set_extension(EXTENSION);
        fs::rename(&cleanup.0, &file.frames.path).map_err(Error::io(&file.frames.path))?;
        Ok(file)
    }
}
