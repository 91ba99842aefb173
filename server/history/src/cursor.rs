//! Reads one series of a section, keeping one decoded chunk.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::datatypes::Fields;

use crate::columns::CELL_BYTES;
use crate::file::UnitFile;
use crate::index::{Index, Series};
use crate::{Reservation, Result, chunk};

#[derive(Debug)]
pub(crate) struct Cursor {
    file: Arc<UnitFile>,
    section_offset: u64,
    index: Arc<Index>,
    series: fn(&Index) -> &Series,
    fields: Fields,
    /// The position after the last record of the last node to read. Later records are not decoded.
    end: u64,
    /// The range of records currently decoded in `columns`.
    decoded: Range<u64>,
    columns: Vec<ArrayRef>,
    /// The memory reservation for `columns`.
    memory: Reservation,
    /// The assumed maximum size of the strings in a decoded chunk. Files do not record the actual size.
    string_bytes_max: usize,
}

impl Cursor {
    /// Creates a cursor for nodes up to the position `last_node` of the index.
    pub(crate) fn new(
        (file, section): (&Arc<UnitFile>, usize),
        index: &Arc<Index>,
        series: fn(&Index) -> &Series,
        fields: &Fields,
        last_node: Option<usize>,
        memory: &Reservation,
        string_bytes_max: usize,
    ) -> Self {
        Self {
            file: Arc::clone(file),
            section_offset: file.manifest.sections[section].offset,
            index: Arc::clone(index),
            series,
            fields: fields.clone(),
            end: last_node.map_or(0, |node| series(index).rows_of(node).end),
            decoded: 0..0,
            columns: Vec::new(),
            memory: memory.new_empty(),
            string_bytes_max,
        }
    }

    /// The number of records of the node at a position of the index.
    pub(crate) fn count(&self, node: usize) -> u64 {
        let rows = (self.series)(&self.index).rows_of(node);
        rows.end - rows.start
    }

    /// Passes a node's records to `visit`, as ranges of decoded columns. Each chunk is decoded once if nodes are
    /// visited in ascending order.
    pub(crate) fn visit(
        &mut self,
        node: usize,
        visit: impl FnMut(&[ArrayRef], Range<usize>) -> Result<()>,
    ) -> Result<()> {
        self.visit_first(node, self.count(node), visit)
    }

    /// Like [`Self::visit`], for the first `count` of the node's records.
    pub(crate) fn visit_first(
        &mut self,
        node: usize,
        count: u64,
        mut visit: impl FnMut(&[ArrayRef], Range<usize>) -> Result<()>,
    ) -> Result<()> {
        let mut rows = (self.series)(&self.index).rows_of(node);
        rows.end = rows.end.min(rows.start + count);
        while !rows.is_empty() {
            if !self.decoded.contains(&rows.start) {
                self.decode(rows.start..rows.end.max(self.end))?;
            }
            let (base, end) = (self.decoded.start, rows.end.min(self.decoded.end));
            visit(&self.columns, (rows.start - base) as usize..(end - base) as usize)?;
            rows.start = end;
        }
        Ok(())
    }

    /// Decodes the part of `rows` that is in the chunk of its first record.
    fn decode(&mut self, rows: Range<u64>) -> Result<()> {
        let chunks = &(self.series)(&self.index).chunks;
        let chunk = &chunks[chunks.partition_point(|chunk| chunk.rows.end <= rows.start)];
        let rows = rows.start..rows.end.min(chunk.rows.end);
        (self.decoded, self.columns) = Default::default();
        // Reserve twice the encoded size, because verifying the frames copies the bytes.
        let encoded_bytes = 2 * (chunk.bytes.end - chunk.bytes.start) as usize;
        let cell_bytes = CELL_BYTES * self.fields.len() * (rows.end - rows.start) as usize;
        self.memory.resize(encoded_bytes + cell_bytes + self.string_bytes_max)?;
        let encoded = self.file.read(self.section_offset + chunk.bytes.start..self.section_offset + chunk.bytes.end)?;
        let within = (rows.start - chunk.rows.start) as usize..(rows.end - chunk.rows.start) as usize;
        self.columns = chunk::decode(encoded, &self.fields, within).map_err(|error| self.file.corrupt(error))?;
        self.memory.resize(self.columns.iter().map(|column| column.get_buffer_memory_size()).sum())?;
        self.decoded = rows;
        Ok(())
    }
}
