//! Scans: the readings and row versions of a table over some samples.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use arrow::array::{ArrayRef, NullArray};
use unum_catalog::tables::columnar;
use unum_catalog::tables::producers::MARK_COLUMN;
use unum_catalog::{KnownSchema, State};
use unum_proto::model::{NodeKey, Row, TableName, ValueRef};

use crate::columns::{self, Reading, Version};
use crate::merge::{NodeFilter, Slice, SpanReader};
use crate::units::Span;
use crate::{Budget, Error, Reservation, Result, SampleRef, Store, scan_state};

const NODE_BYTES_DEFAULT: usize = 256 * 1024 * 1024;

/// The upper limit on one node's scan result, set by the capacity of an Arrow string array.
const NODE_BYTES_MAX: usize = i32::MAX as usize;

/// What a scan reads.
#[derive(Clone)]
pub struct ScanRequest {
    /// A pushed table, or [`nodes_table`](crate::nodes_table).
    pub table: TableName,
    /// The samples to read, in ascending ID order. The list can skip IDs and span blocks. Each sample must contain the
    /// table.
    pub samples: Vec<SampleRef>,
    /// The names of the columns to read. With [`MARK_COLUMN`], the rows of ended processes are read too.
    pub columns: Vec<String>,
    /// The nodes to read.
    pub nodes: NodeFilter,
    /// Whether to read the row versions in addition to each sample's [`Reading`].
    pub with_rows: bool,
    /// The memory limit of one [`NodeHistory`].
    pub node_bytes_max: usize,
    /// Accounts for the scan's buffers and results.
    pub budget: Option<Arc<dyn Budget>>,
    /// A state whose latest sample has no file. If `samples` ends with that sample, it is read from the state.
    pub unwritten: Option<Arc<State>>,
}

impl ScanRequest {
    /// Requests the row versions of all nodes, without any columns.
    pub fn new(table: TableName, samples: Vec<SampleRef>) -> Self {
        Self {
            table,
            samples,
            columns: Vec::new(),
            nodes: None,
            with_rows: true,
            node_bytes_max: NODE_BYTES_DEFAULT,
            budget: None,
            unwritten: None,
        }
    }

    fn reads_marks(&self) -> bool {
        self.columns.iter().any(|column| column == MARK_COLUMN)
    }
}

impl fmt::Debug for ScanRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut request = f.debug_struct("ScanRequest");
        request.field("table", &self.table).field("samples", &self.samples.len()).field("columns", &self.columns);
        request.finish_non_exhaustive()
    }
}

/// One node's table over a span: the requested samples of one block that share a schema version.
#[derive(Debug)]
pub struct NodeHistory {
    pub node: NodeKey,
    /// The table's schema in this span.
    pub schema: Arc<KnownSchema>,
    /// The IDs of the span's samples.
    pub samples: Arc<[u64]>,
    /// One [`Reading`] for each sample in which the node had the table, in ascending order. Never empty.
    pub readings: Vec<Reading>,
    /// The row versions, in no particular order. A row that continues in the next span, after skipped samples or after
    /// a restart can appear as two versions.
    pub versions: Vec<Version>,
    /// The requested columns, with one value per version. A column that the schema lacks is a `NullArray`.
    pub columns: Vec<ArrayRef>,
    /// The reservation for `versions` and `columns` plus one copy of both, so that concurrent reads cannot use up the
    /// memory needed to process this result.
    pub memory: Reservation,
}

impl NodeHistory {
    /// The value at a position of `columns` and of `versions`.
    pub fn value(&self, column: usize, version: usize) -> ValueRef<'_> {
        columns::value(&self.columns[column], version)
    }

    /// The requested columns of a version.
    pub fn row(&self, version: usize) -> Row {
        (0..self.columns.len()).map(|column| self.value(column, version).into()).collect()
    }
}

/// An iterator over spans and, within each, over nodes in ascending order. It ends after an error.
///
/// Sealing, purging and deletion do not affect it: its files stay on disk until it has read them.
#[derive(Debug)]
pub struct Scan {
    store: Store,
    request: ScanRequest,
    spans: std::vec::IntoIter<Span>,
    reader: Option<SpanReader>,
    /// The nodes of the unwritten sample, which follow all spans.
    unwritten: std::vec::IntoIter<NodeHistory>,
}

impl Store {
    /// Starts a scan. Does no I/O.
    ///
    /// # Errors
    /// If a sample is missing or does not contain the table.
    pub fn scan(&self, mut request: ScanRequest) -> Result<Scan> {
        let unwritten_id = request.unwritten.as_ref().map(|state| state.history().latest_id());
        if request.samples.pop_if(|sample| Some(sample.id) == unwritten_id).is_none() {
            request.unwritten = None;
        }
        let spans = self.units().plan(&request.table, &request.samples)?.into_iter();
        Ok(Scan { store: self.clone(), request, spans, reader: None, unwritten: Default::default() })
    }

    /// Returns, in ascending order, every node that has a table in any of the samples. It may include nodes that have
    /// the table only in other samples of the same blocks.
    ///
    /// # Errors
    /// If a sample is missing, is corrupt or does not contain the table.
    pub fn nodes(&self, table: &TableName, samples: &[SampleRef]) -> Result<Vec<NodeKey>> {
        let spans = self.units().plan(table, samples)?;
        let mut nodes = BTreeSet::new();
        for source in spans.iter().flat_map(|span| &span.sources) {
            nodes.extend(self.index(&source.file, source.position)?.nodes.iter().cloned());
        }
        Ok(nodes.into_iter().collect())
    }
}

impl Scan {
    fn read_next(&mut self) -> Result<Option<NodeHistory>> {
        loop {
            if let Some(reader) = &mut self.reader {
                let next = if self.request.reads_marks() { reader.next_node()? } else { reader.next_live_node()? };
                if let Some((node, readings)) = next {
                    return read_node(reader, &self.request, node, readings).map(Some);
                }
            }
            self.reader = None;
            let Some(span) = self.spans.next() else {
                if let Some(state) = self.request.unwritten.take() {
                    self.unwritten = read_unwritten(&state, &self.request)?.into_iter();
                }
                return Ok(self.unwritten.next());
            };
            let ScanRequest { columns, nodes, budget, .. } = &self.request;
            let memory = Reservation::new(budget.clone());
            self.reader = Some(SpanReader::open(&self.store, span, Some(columns), nodes, &memory)?);
        }
    }
}

impl Iterator for Scan {
    type Item = Result<NodeHistory>;

    fn next(&mut self) -> Option<Self::Item> {
        let result = self.read_next();
        if result.is_err() {
            (self.spans, self.reader, self.request.unwritten) = Default::default();
        }
        result.transpose()
    }
}

/// Reads the rows that the state's latest sample would store.
fn read_unwritten(state: &State, request: &ScanRequest) -> Result<Vec<NodeHistory>> {
    let Some(table) = state.tables.get(&request.table) else { return Ok(Vec::new()) };
    let sample = state.history().latest_id();
    let wanted = |node: &NodeKey| request.nodes.as_ref().is_none_or(|accepts| accepts(node));
    let marked = request.reads_marks().then(|| state.table_with_marks(table, sample, &wanted)).flatten();
    let table = marked.unwrap_or_else(|| table.of_nodes(wanted));

    let reserve = |item: Result<NodeHistory>| {
        let mut item = NodeHistory { memory: Reservation::new(request.budget.clone()), ..item? };
        item.memory.resize(2 * columns::memory_bytes(&item.columns))?;
        Ok(item)
    };
    scan_state(state, &table, sample, &request.columns).map(reserve).collect()
}

fn read_node(
    reader: &mut SpanReader,
    request: &ScanRequest,
    node: NodeKey,
    mut readings: Vec<Reading>,
) -> Result<NodeHistory> {
    let limit = request.node_bytes_max.min(NODE_BYTES_MAX);
    let (mut versions, mut slices, mut bytes) = (Vec::new(), Vec::new(), 0);
    let mut memory = Reservation::new(request.budget.clone());
    let add = |slice: Slice| {
        bytes += columns::memory_bytes(&slice.columns) + size_of_val(slice.versions.as_slice());
        if bytes > limit {
            return Err(Error::TooLarge { table: request.table.clone(), limit });
        }
        // Concatenation copies the slices.
        memory.resize(2 * bytes)?;
        versions.extend(slice.versions);
        slices.push(slice.columns);
        Ok(())
    };
    if request.with_rows && request.reads_marks() {
        reader.versions(&node, &readings, add)?;
    } else if request.with_rows {
        reader.live_versions(&node, &mut readings, add)?;
    } else if reader.has_marks() {
        reader.live_versions(&node, &mut readings, |_| Ok(()))?;
    }
    let stored = match slices.is_empty() {
        true => reader.columns.iter().map(|column| columnar::build(column.data_type, std::iter::empty())).collect(),
        false => columns::concatenate(&slices)?,
    };
    let columns = request.columns.iter().map(|name| -> ArrayRef {
        match reader.columns.iter().position(|column| column.name.as_str() == name) {
            Some(position) => Arc::clone(&stored[position]),
            None => Arc::new(NullArray::new(versions.len())),
        }
    });
    let (schema, samples, columns) = (Arc::clone(&reader.schema), Arc::clone(&reader.samples), columns.collect());
    Ok(NodeHistory { node, schema, samples, readings, versions, columns, memory })
}
