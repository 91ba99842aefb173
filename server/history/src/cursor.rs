//! Reads one series of a section, keeping one decoded chunk.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::datatypes::Fields;

use crate::file::UnitFile;
use crate::index::{Index, Series};
use crate::{Result, chunk};

#[derive(Debug)]
pub(crate) struct Cursor {
    file: Arc<UnitFile>,
    section_offset: u64,
    index: Arc<Index>,
    series: fn(&Index) -> &Series,
    fields: Fields,
    /// The end of the last node that will be read. Later records are not decoded.
    end: u64,
    /// The records in `columns`.
    decoded: Range<u64>,
    columns: Vec<ArrayRef>,
}

impl Cursor {
    /// Creates a cursor for nodes up to the position `last_node` of the index.
    pub(crate) fn new(
        (file, section): (&Arc<UnitFile>, usize),
        index: &Arc<Index>,
        series: fn(&Index) -> &Series,
        fields: &Fields,
        last_node: Option<usize>,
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
        }
    }

    /// The number of records of the node at a position of the index.
    pub(crate) fn count(&self, node: usize) -> u64 {
        let rows = (self.series)(&self.index).rows_of(node);
        rows.end - rows.start
    }

    /// Passes a node's records to `visit`, as ranges of decoded columns. Ascending nodes decode each chunk once.
    pub(crate) fn visit(
        &mut self,
        node: usize,
        mut visit: impl FnMut(&[ArrayRef], Range<usize>) -> Result<()>,
    ) -> Result<()> {
        let mut rows = (self.series)(&self.index).rows_of(node);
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
        let encoded = self.file.read(self.section_offset + chunk.bytes.start..self.section_offset + chunk.bytes.end)?;
        let within = (rows.start - chunk.rows.start) as usize..(rows.end - chunk.rows.start) as usize;
        self.columns = chunk::decode(encoded, &self.fields, within).map_err(|error| self.file.corrupt(error))?;
        self.decoded = rows;
        Ok(())
    }
}
