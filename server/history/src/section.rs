//! Writes one section, node by node, buffering at most one chunk per series.

use std::sync::Arc;

use arrow::datatypes::Fields;
use unum_catalog::{Hashed, KnownSchema};
use unum_proto::model::NodeKey;

use crate::columns::{Change, Encode, READING_FIELDS, Reading};
use crate::file::FileWriter;
use crate::index::{CHUNK_ROWS_MAX, Chunk, Index, Series};
use crate::manifest::{Layout, Section, TableVersion};
use crate::{Error, Result, chunk};

/// The table version and samples that a section covers.
#[derive(Debug)]
pub(crate) struct SectionHeader {
    pub(crate) table: TableVersion,
    pub(crate) layout: Layout,
    pub(crate) schema: Arc<KnownSchema>,
    pub(crate) first_sample: u64,
    pub(crate) last_sample: u64,
    pub(crate) is_complete: bool,
    /// The decoded size at which a chunk of rows ends.
    pub(crate) chunk_bytes_max: usize,
}

impl SectionHeader {
    /// The header of a table in the file of one sample. `since` is the first sample of the table's version.
    pub(crate) fn of_sample(
        layout: Layout,
        sample: u64,
        schema: &Hashed<KnownSchema>,
        since: u64,
        is_complete: bool,
    ) -> Self {
        Self {
            table: TableVersion::of(schema, since),
            layout,
            schema: Arc::new(schema.value().clone()),
            first_sample: sample,
            last_sample: sample,
            is_complete,
            chunk_bytes_max: chunk::SAMPLE_CHUNK_BYTES_MAX,
        }
    }
}

/// Where chunks are written.
struct Output<'f> {
    file: &'f mut FileWriter,
    offset: u64,
    header: SectionHeader,
}

/// Writes a section whose rows and changes are buffered as items of the types `R` and `C`.
pub(crate) struct SectionWriter<'f, R, C = Change> {
    output: Output<'f>,
    nodes: Vec<NodeKey>,
    readings: SeriesWriter<Reading>,
    rows: SeriesWriter<R>,
    changes: SeriesWriter<C>,
}

impl<'f, R: Encode, C: Encode> SectionWriter<'f, R, C> {
    pub(crate) fn new(file: &'f mut FileWriter, header: SectionHeader) -> Self {
        Self {
            nodes: Vec::new(),
            readings: SeriesWriter::new(READING_FIELDS.clone()),
            rows: SeriesWriter::new(header.layout.row_fields(&header.schema.columns)),
            changes: SeriesWriter::new(header.layout.change_fields().clone()),
            output: Output { offset: file.position(), file, header },
        }
    }

    /// Adds rows of the current node: at most [`CHUNK_ROWS_MAX`], with their decoded size.
    pub(crate) fn push_rows(&mut self, item: R, rows: usize, bytes: usize) -> Result<()> {
        self.rows.push(&mut self.output, item, rows, bytes)
    }

    /// Adds at most [`CHUNK_ROWS_MAX`] changes of the current node.
    pub(crate) fn push_changes(&mut self, item: C, changes: usize) -> Result<()> {
        self.changes.push(&mut self.output, item, changes, 0)
    }

    /// Assigns everything since the previous call to a node. Nodes must be in ascending order.
    pub(crate) fn end_node(&mut self, node: &NodeKey, readings: &[Reading]) -> Result<()> {
        readings.iter().try_for_each(|reading| self.readings.push(&mut self.output, *reading, 1, 0))?;
        self.nodes.push(node.clone());
        self.readings.end_node();
        self.rows.end_node();
        self.changes.end_node();
        Ok(())
    }

    pub(crate) fn finish(mut self) -> Result<Section> {
        let rows = self.rows.rows;
        let index = Index {
            schema: Arc::clone(&self.output.header.schema),
            nodes: self.nodes,
            readings: self.readings.finish(&mut self.output)?,
            rows: self.rows.finish(&mut self.output)?,
            changes: self.changes.finish(&mut self.output)?,
        };
        let index = index.encode()?;
        let Output { file, offset, header } = self.output;
        file.write(&index)?;
        let SectionHeader { table, layout, first_sample, last_sample, is_complete, .. } = header;
        let (bytes, index_bytes) = (file.position() - offset, index.len() as u64);
        Ok(Section { table, layout, first_sample, last_sample, is_complete, offset, bytes, index_bytes, rows })
    }
}

struct SeriesWriter<T> {
    fields: Fields,
    series: Series,
    /// The number of rows, including those that are still buffered.
    rows: u64,
    pending: Vec<T>,
    pending_rows: usize,
    pending_bytes: usize,
}

impl<T: Encode> SeriesWriter<T> {
    fn new(fields: Fields) -> Self {
        Self { fields, series: Series::default(), rows: 0, pending: Vec::new(), pending_rows: 0, pending_bytes: 0 }
    }

    fn push(&mut self, output: &mut Output<'_>, item: T, rows: usize, bytes: usize) -> Result<()> {
        if self.pending_rows + rows > CHUNK_ROWS_MAX || self.pending_bytes + bytes > output.header.chunk_bytes_max {
            self.flush(output)?;
        }
        self.pending.push(item);
        self.pending_rows += rows;
        self.pending_bytes += bytes;
        self.rows += rows as u64;
        Ok(())
    }

    fn end_node(&mut self) {
        self.series.node_ends.push(self.rows);
    }

    fn flush(&mut self, output: &mut Output<'_>) -> Result<()> {
        if self.pending_rows == 0 {
            return Ok(());
        }
        let columns = T::columns(&self.pending, &output.header.schema)?;
        let encoded = chunk::encode(&self.fields, columns).map_err(Error::encoding)?;
        let start = output.file.position() - output.offset;
        output.file.write(&encoded)?;
        let rows = self.rows - self.pending_rows as u64..self.rows;
        self.series.chunks.push(Chunk { rows, bytes: start..start + encoded.len() as u64 });
        self.pending.clear();
        (self.pending_rows, self.pending_bytes) = (0, 0);
        Ok(())
    }

    fn finish(mut self, output: &mut Output<'_>) -> Result<Series> {
        self.flush(output)?;
        Ok(self.series)
    }
}
