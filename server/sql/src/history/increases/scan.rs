//! Executes `deltas()` and the functions that sum its increases, one group of nodes at a time.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use unum_catalog::history::Sample;
use unum_dialect::warnings;
use unum_history::derived::{DerivedFile, DerivedWriter};
use unum_history::{Reservation, Store};
use unum_proto::model::{Diagnostic, DiagnosticCode, NodeKey};

use super::computed::Access;
use super::part::{Part, Selection};
use super::rows::Rows;
use super::source::{self, Piece, Source};
use super::totals::Totals;
use crate::Error;
use crate::exec::batches::{BATCHES_IN_FLIGHT, batch_of};
use crate::history::column::{self, ColumnType};
use crate::history::counters::Grain;
use crate::history::files;
use crate::history::functions::is_stored;
use crate::history::history_error;
use crate::history::origin::Origin;
use crate::history::pruning::Pruning;
use crate::history::request::{Request, StaleNodes};
use crate::history::samples::time;
use crate::history::table::Function;
use crate::history::timeline::arrow_failed;

/// The size limit for one fetch of counter increases. Fetches are batched because each one switches threads.
const FETCH_BYTES: usize = 512 * 1024;

/// The columns that a scan reads, and whether each range of samples is read from a file or computed.
pub(in crate::history) struct Plan {
    selection: Arc<Selection>,
    pieces: Arc<[Piece]>,
}

impl Plan {
    /// Plans a scan of counter increases. Returns `None` if the request is better served by scanning the row versions
    /// directly.
    pub(in crate::history) async fn new(
        request: &Request,
        store: &Store,
        samples: &[Sample],
    ) -> Result<Option<Self>, Error> {
        let Some(selection) = select(request, samples) else { return Ok(None) };
        let (selection, Request { view, table, .. }) = (Arc::new(selection), request);
        let plan = || {
            let files = if selection.rules.is_stored { store.derived() } else { Vec::new() };
            let buckets = table.summing.as_ref().map(|summing| &summing.buckets);
            source::plan(&selection, &files, |start, end| buckets.is_some_and(|all| all.of(start + 1) == all.of(end)))
        };
        let mut pieces = plan();
        // The latest sample's increases are written just after the sample, so wait for them. Rules do not wait, because
        // their time limit is too short.
        let ends_at_latest = samples.last() == view.state.history().latest();
        if ends_at_latest && !view.reader.is_rule() && matches!(*pieces, [.., Piece::Stored(_), Piece::Computed(_)]) {
            view.live.wait_for_history(view.state.revision).await;
            pieces = plan();
        }
        let first_hole = |pieces: &[Piece]| {
            let mut holes = source::uncovered(&selection, pieces).into_iter().map(|range| &samples[range]);
            holes.find(|hole| hole[1..].iter().any(|one| is_stored(view.state.history(), &table.name, one)))
        };
        if selection.rules.is_stored && !view.reader.is_rule() && first_hole(&pieces).is_some() {
            let others_have_more = view.live.lacks_totals().await;
            pieces = plan();
            if others_have_more && first_hole(&pieces).is_some() {
                return Err(Error::unavailable("this replica has yet to copy the totals of expired samples"));
            }
        }
        if let Some(hole) = first_hole(&pieces) {
            let (from, to) = (time(hole[0].at_us), time(hole[hole.len() - 1].at_us));
            let message = format!(
                "the samples from {from} to {to} have expired, and this replica has no totals of them for this query; \
                 later periods can be missing too"
            );
            warnings::add(Diagnostic::new(DiagnosticCode::HistoryIncomplete, message).with_table(&table.name));
        }
        let has_files = pieces.iter().any(|piece| matches!(piece, Piece::Stored(_)));
        Ok((has_files || table.summing.is_some()).then_some(Self { selection, pieces }))
    }

    /// The files that cover summarized samples. Only they list the nodes of those samples.
    pub(in crate::history) fn summaries(&self) -> Vec<Arc<DerivedFile>> {
        let summary = |piece: &Piece| match piece {
            Piece::Stored(stretch)
                if self.selection.samples[*stretch.positions.start()].is_summarized
                    || self.selection.samples[*stretch.positions.end()].is_summarized =>
            {
                Some(Arc::clone(&stretch.file))
            }
            _ => None,
        };
        self.pieces.iter().filter_map(summary).collect()
    }
}

/// Returns `None` if the request needs a column that is not stored with the increases.
fn select(request: &Request, samples: &[Sample]) -> Option<Selection> {
    let table = &request.table;
    let Function::Deltas(rules) = &table.function else { return None };
    let (mut labels, mut counters, mut has_peaks) = (Vec::new(), Vec::new(), false);
    for position in request.columns.iter() {
        match table.columns[*position].0 {
            Origin::Stored(column) if rules.labels.contains(&column) => labels.push(column),
            Origin::Stored(_) | Origin::CollectedAt | Origin::ReceivedAt | Origin::Revision => return None,
            Origin::Increase(counter) | Origin::Rate(counter) => counters.push(rules.counters[counter]),
            peak @ (Origin::PeakRate | Origin::PeakAverage) => {
                has_peaks = true;
                counters.extend(rules.main.into_iter().chain(rules.events.filter(|_| peak == Origin::PeakAverage)));
            }
            _ => {}
        }
    }
    if table.summing.as_ref().is_some_and(|summing| !summing.is_dense) {
        labels.extend(rules.bound.filter(|bound| !labels.contains(bound)));
    }
    counters.sort_unstable();
    counters.dedup();
    Some(Selection {
        table: table.name.clone(),
        stored: table.stored.clone(),
        rules: Arc::clone(rules),
        samples: samples.to_vec(),
        grain: table.summing.as_ref().map_or(Grain::Key, |summing| summing.grain),
        labels,
        counters,
        has_peaks,
    })
}

enum Consumer {
    Deltas(Option<Rows>),
    Totals(Totals),
}

pub(in crate::history) struct Scanner {
    request: Request,
    columns: Vec<(Origin, ColumnType)>,
    pruning: Pruning,
    plan: Plan,
    access: Access,
    groups: VecDeque<Vec<NodeKey>>,
    source: Option<Source>,
    /// Increases that were fetched but not yet processed. `None` marks the end of a group of nodes.
    fetched: VecDeque<Option<Part>>,
    fetched_bytes: usize,
    consumer: Consumer,
    stale: StaleNodes,
    batch_memory: Reservation,
}

impl Scanner {
    pub(in crate::history) fn new(
        request: Request,
        store: Store,
        pruning: Pruning,
        plan: Plan,
        nodes: &[NodeKey],
    ) -> Self {
        let Request { view, table, account, .. } = &request;
        Self {
            columns: request.columns.iter().map(|position| table.columns[*position]).collect(),
            access: Access {
                store,
                history: view.state.history().clone(),
                node_bytes_max: view.limits.memory_bytes,
                budget: Some(Arc::clone(account) as _),
                unwritten: request.unwritten(),
            },
            groups: nodes.chunks(DerivedWriter::GROUP_NODES).map(<[NodeKey]>::to_vec).collect(),
            source: None,
            fetched: VecDeque::new(),
            fetched_bytes: 0,
            consumer: match &table.summing {
                Some(summing) => Consumer::Totals(Totals::new(Arc::clone(&plan.selection), Arc::clone(summing))),
                None => Consumer::Deltas(None),
            },
            stale: StaleNodes::default(),
            batch_memory: account.reservation(),
            pruning,
            plan,
            request,
        }
    }

    pub(in crate::history) async fn next(&mut self) -> Result<Option<RecordBatch>, Error> {
        loop {
            self.request.account.check_running().map_err(history_error)?;
            if let Some((rows, columns)) = self.ready()? {
                self.batch_memory
                    .resize(BATCHES_IN_FLIGHT * columns.iter().map(column::bytes).sum::<usize>())
                    .map_err(history_error)?;
                return batch_of(&self.request.schema, columns, rows).map(Some).map_err(arrow_failed);
            }
            if let Some(part) = self.fetched.pop_front() {
                self.consume(part)?;
            } else if let Some(source) = self.source.take().or_else(|| self.next_group()) {
                self.fetch(source).await?;
            } else {
                return Ok(None);
            }
        }
    }

    /// Returns the row count and columns of the next batch, or `None` if more input must be fetched first.
    fn ready(&mut self) -> Result<Option<(usize, Vec<ArrayRef>)>, Error> {
        match &mut self.consumer {
            Consumer::Totals(totals) => {
                let rows = totals.advance();
                Ok((rows > 0).then(|| (rows, totals.take(&self.columns))))
            }
            Consumer::Deltas(current) => {
                let Some((range, rows)) = current.take().and_then(|mut rows| Some((rows.advance()?, rows))) else {
                    return Ok(None);
                };
                let rows = current.insert(rows);
                let columns =
                    self.columns.iter().map(|column| rows.column(&self.plan.selection, range.clone(), *column));
                Ok(Some((range.len(), columns.collect::<Result<_, _>>()?)))
            }
        }
    }

    fn consume(&mut self, part: Option<Part>) -> Result<(), Error> {
        if let Some(part) = &part
            && part.readings.iter().flatten().any(|reading| reading.status.is_silent())
        {
            self.stale.warn(&part.node, self.request.table.name.as_str());
        }
        let mut bytes = self.fetched_bytes;
        match (&mut self.consumer, part) {
            (Consumer::Totals(totals), Some(part)) => {
                totals.start(part, &self.pruning)?;
                bytes += totals.bytes;
            }
            (Consumer::Totals(totals), None) => {
                totals.end_group();
                bytes += totals.bytes;
            }
            (Consumer::Deltas(current), part) => {
                let rows = |part| Rows::new(&self.plan.selection, part, &self.pruning, self.columns.len());
                *current = part.map(rows).transpose()?;
            }
        }
        Ok(self.request.memory.try_resize(bytes)?)
    }

    fn next_group(&mut self) -> Option<Source> {
        let source = Source::new(&self.access, &self.plan.selection, &self.plan.pieces, self.groups.pop_front()?);
        Some(if matches!(self.consumer, Consumer::Totals(_)) { source.without_repeated_labels() } else { source })
    }

    async fn fetch(&mut self, mut source: Source) -> Result<(), Error> {
        let fetch = move || {
            let (mut parts, mut bytes) = (VecDeque::new(), 0);
            while bytes < FETCH_BYTES {
                let Some(part) = source.next()? else {
                    parts.push_back(None);
                    return Ok((None, parts, bytes));
                };
                bytes += part.bytes();
                parts.push_back(Some(part));
            }
            Ok::<_, Error>((Some(source), parts, bytes))
        };
        (self.source, self.fetched, self.fetched_bytes) = files::blocking(&self.request.account, fetch).await??;
        Ok(())
    }
}
