//! Executes a history table's scan from the row versions of its samples.
//!
//! Memory holds one node's block at a time. Functions that compare samples also keep each node's last rows until its
//! next block, so they read the nodes in groups.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use unum_catalog::history::Sample;
use unum_history::{NodeFilter, NodeHistory, Reservation, SampleRef, Scan, ScanRequest, Store};
use unum_proto::model::{NodeKey, Row, ValueRef};

use super::deltas::Deltas;
use super::lookup::is_nodes;
use super::origin::Origin;
use super::output::{Event, Events};
use super::pruning::Pruning;
use super::request::{Request, StaleNodes};
use super::resets::Resets;
use super::table::{Function, HistoryTable};
use super::timeline::{Carry, ROW_OVERHEAD_BYTES, RowId, Timeline, arrow_failed};
use super::{changes, column, ended, files};
use crate::Error;
use crate::exec::batches::{BATCHES_IN_FLIGHT, batch_of, rows_per_batch};
use crate::history::history_error;
use crate::tables::unum::nodes;

/// The number of nodes that are read together. Their latest rows stay in memory between blocks.
const GROUP_NODES: usize = 32;

/// The estimated size of a result cell in bytes, excluding the contents of a stored string.
const CELL_BYTES: usize = 8;

pub(super) struct Scanner {
    request: Request,
    store: Store,
    pruning: Pruning,
    /// The samples that the result covers. In a sample that lacks the table, the table counts as empty.
    samples: Vec<Sample>,
    /// The samples that contain the table.
    stored: Vec<SampleRef>,
    /// The stored columns to read.
    inputs: Vec<usize>,
    /// The groups of nodes that have not been read yet.
    groups: VecDeque<NodeFilter>,
    scan: Option<Scan>,
    carries: BTreeMap<NodeKey, Carry>,
    resets: Resets,
    current: Option<Cursor>,
    stale: StaleNodes,
}

/// A position in a timeline.
struct Cursor {
    timeline: Timeline,
    step: usize,
    /// The rows of the step before `step`.
    rows: Vec<RowId>,
    deltas: Option<Deltas>,
    /// The result rows of the latest steps, and how many of them have been returned.
    events: Events,
    returned: usize,
    /// The average size of a result row.
    row_bytes: usize,
    /// The memory reservation for the returned batches.
    batch_memory: Reservation,
}

impl Scanner {
    pub(super) async fn start(
        request: Request,
        store: Store,
        pruning: Pruning,
        samples: Vec<Sample>,
    ) -> Result<Self, Error> {
        let table = &request.table;
        let (inputs, stored) = (inputs(table, &request.origins()), request.stored(&samples));
        let is_rows = matches!(table.function, Function::Rows);
        let groups = if is_rows && !pruning.has_node_condition() && table.node.is_none() {
            VecDeque::from([files::permitted_nodes(&request.view, &table.name)])
        } else {
            let nodes = request.nodes(&store, &pruning, &samples, Vec::new()).await?;
            let is_one_group = matches!(table.function, Function::Rows | Function::Readings);
            let size = if is_one_group { nodes.len().max(1) } else { GROUP_NODES };
            nodes.chunks(size).map(|group| files::only(group.to_vec())).collect()
        };
        let (scan, carries, resets, current, stale) = Default::default();
        Ok(Self { request, store, pruning, samples, stored, inputs, groups, scan, carries, resets, current, stale })
    }

    pub(super) async fn next(&mut self) -> Result<Option<RecordBatch>, Error> {
        loop {
            if let Some(batch) = self.next_of_timeline()? {
                return Ok(Some(batch));
            }
            self.request.memory.try_resize(self.carried_bytes())?;
            if let Some(item) = files::next(&self.request.account, &mut self.scan).await? {
                let timeline = self.timeline(item)?;
                self.begin(timeline)?;
            } else if let Some((node, carry)) = self.carries.pop_first() {
                self.begin(Timeline::ending(node, &self.samples, carry))?;
            } else if let Some(nodes) = self.groups.pop_front() {
                self.open(nodes).await?;
            } else {
                return Ok(None);
            }
        }
    }

    async fn open(&mut self, nodes: NodeFilter) -> Result<(), Error> {
        let Request { view, table, account, .. } = &self.request;
        let mut request = ScanRequest::new(table.name.clone(), self.stored.clone());
        request.nodes = nodes;
        request.unwritten = self.request.unwritten();
        request.node_bytes_max = view.limits.memory_bytes;
        request.budget = Some(Arc::clone(account) as _);
        request.with_rows = !matches!(table.function, Function::Readings);
        request.columns = match is_nodes(&table.name) {
            true => unum_history::node_columns(),
            false => self.inputs.iter().map(|column| table.stored[*column].name.clone()).collect(),
        };
        if matches!(&table.function, Function::Deltas(counters) if counters.is_from_server) {
            let (store, history, request) = (self.store.clone(), view.state.history().clone(), request.clone());
            self.resets = files::blocking(account, move || Resets::read(&store, &history, &request)).await??;
        }
        self.scan = Some(self.store.scan(request).map_err(history_error)?);
        Ok(())
    }

    fn carried_bytes(&self) -> usize {
        self.carries.values().map(|carry| carry.bytes).sum()
    }

    /// Estimates the working memory for `rows` rows that total `bytes` bytes. Comparing samples needs a second copy of
    /// the rows, to append them to the previous block's last rows and to encode them.
    fn working_bytes(&self, bytes: usize, rows: usize) -> usize {
        let copies = if matches!(self.request.table.function, Function::Rows) { 1 } else { 2 };
        copies * bytes + rows * ROW_OVERHEAD_BYTES
    }

    fn timeline(&mut self, mut item: NodeHistory) -> Result<Timeline, Error> {
        let carry = self.carries.remove(&item.node);
        let bytes = item.columns.iter().map(column::bytes).chain(carry.iter().map(|carry| carry.bytes)).sum();
        item.memory.free();
        self.request.memory.try_resize(self.carried_bytes() + self.working_bytes(bytes, item.versions.len()))?;
        let table = Arc::clone(&self.request.table);
        let mut columns: Vec<Option<ArrayRef>> = vec![None; table.stored.len()];
        if is_nodes(&table.name) {
            let row = |version| {
                Ok(nodes::row(&unum_history::node_of(&item.node, &item.row(version)).map_err(history_error)?))
            };
            let rows = (0..item.versions.len()).map(row).collect::<Result<Vec<Row>, Error>>()?;
            for &column in &self.inputs {
                let values = rows.iter().map(|row| ValueRef::from(&row[column]));
                columns[column] = Some(table.stored[column].column_type.build(values));
            }
        } else {
            for (&column, values) in self.inputs.iter().zip(&item.columns) {
                columns[column] = Some(table.stored[column].column_type.widen(values));
            }
        }
        item.columns.clear();
        let compares = !matches!(table.function, Function::Rows);
        let mut timeline = Timeline::new(&self.samples, &item, columns, carry, compares)?;
        if compares {
            self.warn_unless_up(&item);
            if timeline.offset + timeline.steps.len() < self.samples.len() {
                self.carries.insert(item.node.clone(), timeline.carry()?);
            }
        } else {
            self.pruning.filter_rows(&mut timeline)?;
        }
        Ok(timeline)
    }

    fn warn_unless_up(&mut self, item: &NodeHistory) {
        let is_exempt = matches!(self.request.table.function, Function::Readings) || is_nodes(&self.request.table.name);
        if !is_exempt && item.readings.iter().any(|reading| reading.status.is_silent()) {
            self.stale.warn(&item.node, self.request.table.name.as_str());
        }
    }

    fn begin(&mut self, timeline: Timeline) -> Result<(), Error> {
        let (bytes, rows) = (timeline.bytes(), timeline.rows());
        self.request.memory.try_resize(self.carried_bytes() + self.working_bytes(bytes, rows))?;
        let deltas = match &self.request.table.function {
            Function::Deltas(counters) => Some(Deltas::new(&timeline, counters, self.resets.of(&timeline.node))),
            _ => None,
        };
        self.current = Some(Cursor {
            timeline,
            step: 0,
            rows: Vec::new(),
            deltas,
            events: Events::default(),
            returned: 0,
            row_bytes: (bytes / rows.max(1)).max(CELL_BYTES * self.request.columns.len()),
            batch_memory: self.request.account.reservation(),
        });
        Ok(())
    }

    /// The next rows of the current timeline; `None` at its end.
    fn next_of_timeline(&mut self) -> Result<Option<RecordBatch>, Error> {
        let Some(mut cursor) = self.current.take() else { return Ok(None) };
        let Request { table, columns, schema, account, .. } = &self.request;
        let rows_max = rows_per_batch(cursor.row_bytes, 1);
        if cursor.returned == cursor.events.rows.len() {
            (cursor.events, cursor.returned) = Default::default();
            while cursor.step < cursor.timeline.steps.len() && cursor.events.rows.len() < rows_max {
                account.check_running().map_err(history_error)?;
                cursor.advance(&self.request);
            }
        }
        let range = cursor.returned..cursor.events.rows.len().min(cursor.returned + rows_max);
        if range.is_empty() {
            return Ok(None);
        }
        cursor.returned = range.end;
        cursor.batch_memory.resize(BATCHES_IN_FLIGHT * range.len() * cursor.row_bytes).map_err(history_error)?;
        let column = |position: &usize| {
            let (origin, column_type) = table.columns[*position];
            cursor.events.column(range.clone(), &cursor.timeline, origin, column_type)
        };
        let columns = columns.iter().map(column).collect::<Result<_, _>>()?;
        let batch = batch_of(schema, columns, range.len()).map_err(arrow_failed)?;
        self.current = Some(cursor);
        Ok(Some(batch))
    }
}

impl Cursor {
    /// Adds the result rows of one step.
    fn advance(&mut self, request: &Request) {
        let function = &request.table.function;
        let Self { timeline, rows, deltas, events, .. } = self;
        let step = self.step;
        self.step += 1;
        if matches!(function, Function::Changes { .. }) && !timeline.has_changes(step) {
            return;
        }
        let before = if matches!(function, Function::Rows) { Vec::new() } else { rows.clone() };
        timeline.advance(rows, step);
        match (function, deltas) {
            (Function::Rows, _) => {
                let has_ended = ended::omits(request, timeline, step);
                let rows = rows.iter().filter(|row| !has_ended || timeline.came[**row as usize].is_some());
                events.rows.extend(rows.map(|row| Event { step, new: Some(*row), ..Event::default() }));
            }
            (Function::Readings, _) => {
                // Skip a sample that was carried over, because the previous timeline already returned its rows.
                if timeline.steps[step].reading.is_some() && (step > 0 || !timeline.is_continued) {
                    events.rows.push(Event { step, ..Event::default() });
                }
            }
            _ if step == 0 => {}
            (Function::Changes { key }, _) => changes::compare(timeline, step, &before, key.as_deref(), events),
            (Function::Deltas(counters), deltas) => {
                deltas.iter().for_each(|deltas| deltas.compare(timeline, counters, step, (&before, rows), events));
            }
        }
    }
}

/// The stored columns that the result depends on.
fn inputs(table: &HistoryTable, origins: &[Origin]) -> Vec<usize> {
    let returned = origins.iter().filter_map(|origin| match origin {
        Origin::Stored(column) | Origin::Old(column) | Origin::New(column) => Some(*column),
        _ => None,
    });
    let mut inputs: BTreeSet<usize> = returned.collect();
    match &table.function {
        Function::Rows | Function::Readings => {}
        Function::Changes { .. } => inputs.extend(0..table.stored.len()),
        Function::Deltas(counters) => inputs.extend(counters.inputs()),
    }
    inputs.into_iter().collect()
}
