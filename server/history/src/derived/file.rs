//! The layout and lifetime of a derived file.
//!
//! The plaintext is the chunks, the index, the header, and the lengths of the last two as `u32`. Both are postcard.

use std::ops::{Range, RangeInclusive};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use serde::{Deserialize, Serialize};
use unum_catalog::history::block_of;
use unum_proto::model::{NodeKey, TableName};
use unum_storage::StoreKey;

use crate::frames::FrameReader;
use crate::index::{Chunk, ENTRY_OVERHEAD, Series};
use crate::{Error, Result, SampleRef};

const TRAILER_BYTES: u64 = 8;

/// The limit for the encoded header, and for the encoded index.
const METADATA_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// What a derived file holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Content {
    /// The increases between consecutive samples.
    Increases,
    /// The increases and their sums.
    IncreasesAndTotals,
    /// Only the sums.
    Totals,
    /// What remains of [`Self::IncreasesAndTotals`] after its samples have expired. It cannot be computed again.
    Summary,
}

/// Identifies a derived file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// The version of the caller's computation and layout.
    pub version: u32,
    /// The sampled table.
    pub table: TableName,
    /// What the file holds.
    pub content: Content,
    /// The samples that it was computed from: ascending, and not empty.
    pub samples: Vec<SampleRef>,
}

impl Header {
    /// The first and last sample ID.
    pub fn ids(&self) -> RangeInclusive<u64> {
        self.samples[0].id..=self.samples[self.samples.len() - 1].id
    }

    /// The block that the file's size counts toward, and with which it expires.
    pub fn block(&self) -> u64 {
        block_of(self.samples.get(1).unwrap_or(&self.samples[0]).id)
    }

    pub(super) fn replaces(&self, old: &Self) -> bool {
        let is_inside = || old.samples[1..].iter().all(|sample| self.ids().contains(&sample.id));
        self.table == old.table
            && match (self.content, old.content) {
                (Content::Totals, Content::Totals)
                | (Content::Summary, Content::IncreasesAndTotals)
                | (Content::IncreasesAndTotals, Content::IncreasesAndTotals | Content::Increases) => {
                    old.ids().end() > self.ids().start() && is_inside()
                }
                _ => false,
            }
    }
}

/// Locates each node's records. All records of one node and series are in one chunk.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Index {
    /// The nodes, in ascending order.
    pub(super) nodes: Vec<NodeKey>,
    /// Each series, with the size of the decoded strings in its largest chunk.
    pub(super) series: Vec<(Series, usize)>,
}

impl Index {
    pub(crate) fn memory_bytes(&self) -> usize {
        let nodes = self.nodes.iter().map(|node| node.node_type.as_str().len() + node.id.as_str().len());
        let chunks = self.series.iter().map(|(series, _)| size_of_val(series.chunks.as_slice()));
        nodes.chain(chunks).map(|bytes| bytes + ENTRY_OVERHEAD).sum()
    }
}

static NEXT_FILE_ID: AtomicU64 = AtomicU64::new(0);

/// An immutable file of data that was computed from one table's samples, such as counter increases.
#[derive(Debug)]
pub struct DerivedFile {
    /// Unique in this process, even if another file takes over the path.
    pub(crate) id: u64,
    header: Header,
    index: Range<u64>,
    pub(super) frames: FrameReader,
    is_discarded: AtomicBool,
}

impl DerivedFile {
    pub(super) fn open(path: &Path, key: Option<&StoreKey>) -> Result<Self> {
        let frames = FrameReader::open(path, key)?;
        let before = |end: u64, bytes: u64| match end.checked_sub(bytes) {
            Some(start) if bytes <= METADATA_BYTES_MAX => Ok(start..end),
            _ => Err(Error::corrupt(path, "invalid trailer")),
        };
        let trailer = before(frames.bytes, TRAILER_BYTES)?;
        let lengths = frames.read(trailer.clone())?;
        let length = |position: usize| u64::from(u32::from_le_bytes(lengths.as_chunks().0[position]));
        let header = before(trailer.start, length(1))?;
        let index = before(header.start, length(0))?;
        let header: Header =
            postcard::from_bytes(&frames.read(header)?).map_err(|error| Error::corrupt(path, error))?;
        if header.samples.is_empty() {
            return Err(Error::corrupt(path, "no samples"));
        }
        Ok(Self { id: NEXT_FILE_ID.fetch_add(1, Ordering::Relaxed), header, index, frames, is_discarded: false.into() })
    }

    /// What the file was computed from.
    pub fn header(&self) -> &Header {
        &self.header
    }

    /// The size of the file.
    pub fn disk_bytes(&self) -> u64 {
        self.frames.disk_bytes
    }

    /// Hides the file from new readers, and marks it for deletion. Does no I/O.
    pub fn discard(&self) {
        self.is_discarded.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_discarded(&self) -> bool {
        self.is_discarded.load(Ordering::Relaxed)
    }

    pub(crate) fn index(&self) -> Result<Index> {
        let index: Index =
            postcard::from_bytes(&self.read(self.index.clone())?).map_err(|error| self.corrupt(error))?;
        // Validate these sizes, because readers reserve memory based on them.
        let is_valid_chunk = |Chunk { rows, bytes }: &Chunk| {
            u32::try_from(rows.end.wrapping_sub(rows.start)).is_ok() && bytes.end <= self.index.start
        };
        let is_valid = |(series, string_bytes): &(Series, usize)| {
            series.node_ends.len() == index.nodes.len()
                && series.node_ends.is_sorted()
                && series.chunks.iter().all(is_valid_chunk)
                && u32::try_from(*string_bytes).is_ok()
        };
        match index.series.iter().all(is_valid) {
            true => Ok(index),
            false => Err(self.corrupt("invalid index")),
        }
    }

    pub(super) fn read(&self, range: Range<u64>) -> Result<Vec<u8>> {
        self.frames.read(range).map_err(|error| match error {
            Error::Corrupt { cause, .. } => self.corrupt(cause),
            temporary => temporary,
        })
    }

    /// Discards the file, and returns the error for its invalid contents.
    pub fn corrupt(&self, cause: impl ToString) -> Error {
        self.discard();
        Error::corrupt(&self.frames.path, cause)
    }
}

impl Drop for DerivedFile {
    fn drop(&mut self) {
        if self.is_discarded() {
            crate::file::remove(&self.frames.path);
        }
    }
}
