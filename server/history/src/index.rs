//! The index of a section, which locates each node's rows.
//!
//! A section has three series: readings, rows and changes. Each is a sequence of records ordered by node and cut into
//! chunks. The index is encoded with postcard and zstd, and is part of the file format.

use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use unum_catalog::KnownSchema;
use unum_proto::model::NodeKey;

use crate::file::UnitFile;
use crate::manifest::Section;
use crate::{Error, Result};

/// Maximum number of records in a chunk.
pub(crate) const CHUNK_ROWS_MAX: usize = 8192;

/// The maximum size of an encoded chunk. Writers stay far below it.
const CHUNK_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// The maximum size of an uncompressed index: several times that of the maximum number of nodes with the longest names.
const INDEX_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// The estimated memory of a node or column in an index, without its name.
pub(crate) const ENTRY_OVERHEAD: usize = 128;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Index {
    pub(crate) schema: Arc<KnownSchema>,
    /// The nodes that have the table in at least one of the section's samples, in ascending order.
    pub(crate) nodes: Vec<NodeKey>,
    pub(crate) readings: Series,
    pub(crate) rows: Series,
    /// What each sample added and removed. In the row layout, it is empty in a sealed block.
    pub(crate) changes: Series,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Series {
    /// For each node, the number of records up to and including its own.
    pub(crate) node_ends: Vec<u64>,
    pub(crate) chunks: Vec<Chunk>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Chunk {
    /// The range of records in this chunk.
    pub(crate) rows: Range<u64>,
    /// The chunk's byte range, relative to the start of the section.
    pub(crate) bytes: Range<u64>,
}

impl Series {
    /// The records of the node at a position of [`Index::nodes`].
    pub(crate) fn rows_of(&self, node: usize) -> Range<u64> {
        node.checked_sub(1).map_or(0, |previous| self.node_ends[previous])..self.node_ends[node]
    }

    fn is_valid(&self, nodes: usize, data_bytes: u64) -> bool {
        let is_sized = |range: &Range<u64>, max: u64| range.end.checked_sub(range.start).is_some_and(|n| n <= max);
        let rows = self.chunks.iter().try_fold(0, |start, Chunk { rows, bytes }| {
            let is_valid = rows.start == start && !rows.is_empty() && is_sized(rows, CHUNK_ROWS_MAX as u64);
            (is_valid && is_sized(bytes, CHUNK_BYTES_MAX) && bytes.end <= data_bytes).then_some(rows.end)
        });
        self.node_ends.len() == nodes
            && self.node_ends.is_sorted()
            && rows == Some(self.node_ends.last().copied().unwrap_or(0))
    }
}

impl Index {
    pub(crate) fn encode(&self) -> Result<Vec<u8>> {
        let encoded = postcard::to_stdvec(self).map_err(Error::encoding)?;
        if encoded.len() as u64 > INDEX_BYTES_MAX {
            return Err(Error::encoding(format!("the index of table {} is too large", self.schema.name)));
        }
        zstd::bulk::compress(&encoded, zstd::DEFAULT_COMPRESSION_LEVEL).map_err(Error::encoding)
    }

    /// Reads and validates the index of a section.
    pub(crate) fn read(file: &UnitFile, section: &Section) -> Result<Self> {
        let invalid = |cause: &str| file.corrupt(format!("invalid index of table {}: {cause}", section.table.name));
        if section.index_bytes > INDEX_BYTES_MAX {
            return Err(invalid("too large"));
        }
        let end = section.range().end;
        let compressed = file.read(end - section.index_bytes..end)?;
        let size = zstd::zstd_safe::get_frame_content_size(&compressed).ok().flatten();
        let size = size.filter(|size| *size <= INDEX_BYTES_MAX).ok_or_else(|| invalid("invalid size"))?;
        let encoded = zstd::bulk::decompress(&compressed, size as usize).map_err(|e| invalid(&e.to_string()))?;
        let index: Self = postcard::from_bytes(&encoded).map_err(|e| invalid(&e.to_string()))?;
        let is_valid = index.schema.name == section.table.name
            && index.schema.columns_and_facts().count() == index.schema.columns.len()
            && index.nodes.is_sorted_by(|a, b| a < b)
            && index.series().iter().all(|one| one.is_valid(index.nodes.len(), section.bytes - section.index_bytes));
        if is_valid { Ok(index) } else { Err(invalid("inconsistent contents")) }
    }

    fn series(&self) -> [&Series; 3] {
        [&self.readings, &self.rows, &self.changes]
    }

    /// An estimate of the heap memory.
    pub(crate) fn memory_bytes(&self) -> usize {
        let nodes = self.nodes.iter().map(|node| node.node_type.as_str().len() + node.id.as_str().len());
        let columns = self.schema.columns.iter().map(|column| column.name.as_str().len() + column.comment.len());
        let chunks = self.series().into_iter().map(|series| series.chunks.len() * size_of::<Chunk>());
        nodes.chain(columns).chain(chunks).map(|bytes| bytes + ENTRY_OVERHEAD).sum()
    }
}
