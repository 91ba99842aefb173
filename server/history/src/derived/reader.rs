//! Reads some columns of a derived file's series, node by node.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, new_empty_array};
use arrow::datatypes::{DataType, Fields};
use unum_proto::model::NodeKey;

use super::file::{DerivedFile, Index};
use crate::columns::CELL_BYTES;
use crate::{Reservation, Result, Store, chunk};

/// An open derived file.
#[derive(Debug, Clone)]
pub struct DerivedReader {
    file: Arc<DerivedFile>,
    index: Arc<Index>,
}

impl DerivedReader {
    /// Reads the file's index.
    ///
    /// # Errors
    /// If the file is unreadable.
    pub fn open(store: &Store, file: &Arc<DerivedFile>) -> Result<Self> {
        Ok(Self { file: Arc::clone(file), index: store.derived_index(file)? })
    }

    /// The file's nodes, in ascending order.
    pub fn nodes(&self) -> &[NodeKey] {
        &self.index.nodes
    }

    /// A reader for some fields of a series. A field that the file lacks is NULL. It uses the budget of `memory`.
    pub fn series(&self, number: usize, fields: Fields, memory: &Reservation) -> SeriesReader {
        let memory = memory.new_empty();
        SeriesReader { source: self.clone(), number, fields, decoded: 0..0, columns: Vec::new(), memory }
    }
}

/// Reads one series. Caches a decoded chunk, so reading nodes in ascending order decodes each chunk once.
#[derive(Debug)]
pub struct SeriesReader {
    source: DerivedReader,
    number: usize,
    fields: Fields,
    /// The range of records currently decoded in `columns`.
    decoded: Range<u64>,
    columns: Vec<ArrayRef>,
    memory: Reservation,
}

impl SeriesReader {
    /// One array per field with a node's records. They are empty if the file does not have the node.
    ///
    /// # Errors
    /// If the file is unreadable, or the budget refuses the memory.
    pub fn read(&mut self, node: &NodeKey) -> Result<Vec<ArrayRef>> {
        let DerivedReader { file, index } = &self.source;
        let (series, string_bytes) = index.series.get(self.number).ok_or_else(|| file.corrupt("missing series"))?;
        let rows = index.nodes.binary_search(node).map_or(0..0, |position| series.rows_of(position));
        if rows.is_empty() || self.fields.is_empty() {
            return Ok(self.fields.iter().map(|field| new_empty_array(field.data_type())).collect());
        }
        let has_rows = |range: &Range<u64>| range.start <= rows.start && rows.end <= range.end;
        if !has_rows(&self.decoded) {
            let chunk = series.chunks.get(series.chunks.partition_point(|chunk| chunk.rows.end <= rows.start));
            let chunk = chunk.filter(|chunk| has_rows(&chunk.rows)).ok_or_else(|| file.corrupt("missing chunk"))?;
            let within = (rows.start - chunk.rows.start) as usize..(chunk.rows.end - chunk.rows.start) as usize;
            let has_strings =
                self.fields.iter().any(|field| matches!(field.data_type(), DataType::Utf8 | DataType::Binary));
            let bytes = CELL_BYTES * self.fields.len() * within.len() + if has_strings { *string_bytes } else { 0 };
            (self.decoded, self.columns) = Default::default();
            // Reserve twice the encoded size, because verifying the frames copies the bytes.
            self.memory.resize(bytes + 2 * chunk.bytes.end.saturating_sub(chunk.bytes.start) as usize)?;
            let encoded = file.read(chunk.bytes.clone())?;
            self.columns = chunk::decode(encoded, &self.fields, within).map_err(|error| file.corrupt(error))?;
            self.decoded = rows.start..chunk.rows.end;
        }
        let (offset, length) = ((rows.start - self.decoded.start) as usize, (rows.end - rows.start) as usize);
        Ok(self.columns.iter().map(|column| column.slice(offset, length)).collect())
    }
}
