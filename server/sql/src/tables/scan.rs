//! The operator that scans a table.
//!
//! A plan refers to tables by name and holds no rows, so it can run against any snapshot: [`TableScan::bound`] binds a
//! scan to a view. The scan evaluates pushed-down predicates and prunes chunks that cannot match.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch};
use datafusion::arrow::compute::{SlicesIterator, filter_record_batch, prep_null_mask_filter};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::stats::Precision;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{DataFusionError, Result, Statistics, internal_err};
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::{Partitioning, PhysicalExpr};
use datafusion::physical_plan::execution_plan::{ReplaceChildrenOptions, apply_expression_roots};
use datafusion::physical_plan::statistics::StatisticsArgs;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::{Stream, TryStreamExt, stream};
use unum_catalog::tables::columnar;
use unum_catalog::tables::columnar::chunks::{self, ChunkView};
use unum_catalog::{State, Table};

use super::parts::{self, Part};
use super::predicate::{equalities, string_literal};
use super::read_context::{ReadContext, Source};
use super::system_scan::SystemScan;
use super::view_table::Name;
use crate::exec::batches::{
    BATCH_BYTES, BATCH_ROWS, BATCHES_IN_FLIGHT, batch_of, compact, result_bytes, rows_per_batch,
};
use crate::exec::memory::{account_of, memory_of};
use crate::history::history_error;
use crate::{Error, history};

/// The threshold for wide rows. A large cached batch is sliced by byte size if fewer than this many of its rows fit
/// into one output batch.
const WIDE_BATCH_ROWS: usize = 1024;

/// Batches that are built on demand.
type Batches = Box<dyn Iterator<Item = Result<RecordBatch>> + Send>;

/// The physical operator that scans a table.
#[derive(Debug, Clone)]
pub struct TableScan {
    pub(super) name: Arc<Name>,
    /// Positions of the columns to read: first the projected ones, then those that only the predicate needs.
    pub(super) read: Arc<[usize]>,
    pub(super) read_schema: SchemaRef,
    /// The number of leading entries of `read` that are output columns.
    pub(super) projected: usize,
    pub(super) schema: SchemaRef,
    pub(super) predicate: Option<Arc<dyn PhysicalExpr>>,
    pub(super) limit: Option<usize>,
    pub(super) rows: Option<usize>,
    pub(super) view: Option<Arc<ReadContext>>,
    /// The chunks of each partition, if there are several.
    pub(super) parts: Option<Arc<[Part]>>,
    pub(super) properties: Arc<PlanProperties>,
}

impl TableScan {
    /// Binds the scan to a view, unless it is pinned to one, and fills in the parameters of its condition.
    pub fn bound(
        &self,
        view: &Arc<ReadContext>,
        fill: impl Fn(&Arc<dyn PhysicalExpr>) -> Result<Arc<dyn PhysicalExpr>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let predicate = self.predicate.as_ref().map(fill).transpose()?;
        Ok(Arc::new(Self { predicate, view: Some(Arc::clone(self.view.as_ref().unwrap_or(view))), ..self.clone() }))
    }

    /// Divides a bound scan into partitions, if it reads many of a pushed table's current rows.
    pub(crate) fn in_parts(&self) -> Option<Self> {
        let view = self.view.as_ref().filter(|_| self.limit.is_none())?;
        let source = view.source(self.name.schema, &self.name.table).filter(|source| view.sampled(source).is_none())?;
        let Source::Cluster(table) = source else { return None };
        let texts = self.required_strings();
        let parts = parts::of(&view.state, table, |chunk| may_match(chunk, &texts))?;
        let properties =
            PlanProperties::clone(&self.properties).with_partitioning(Partitioning::UnknownPartitioning(parts.len()));
        Some(Self { parts: Some(parts.into()), properties: Arc::new(properties), ..self.clone() })
    }

    /// Reads candidate rows, to which the caller still has to apply the predicate.
    fn read(&self, view: &ReadContext, source: &Source<'_>, part: Option<&Part>) -> Result<Batches> {
        let all = match source {
            Source::Local(table) => columnar::local_batch(table, &view.own),
            Source::Cluster(table) => return Ok(self.read_cluster(&view.state, table, part)),
            Source::Target(target) => {
                let columns = self.read.iter().map(|position| target.column(*position)).collect();
                return Ok(Box::new(std::iter::once(self.batch(columns, target.len()))));
            }
            Source::System(_) | Source::View(_) | Source::History(_) => {
                return internal_err!("{} has no pushed rows", self.name.table);
            }
        };
        let columns = self.read.iter().map(|position| Arc::clone(all.column(*position))).collect();
        Ok(Box::new(std::iter::once(self.batch(columns, all.num_rows()))))
    }

    /// Applies the condition and the limit to a stream, in batches of at most `batch_rows`.
    fn filtered(
        &self,
        batches: impl Stream<Item = Result<RecordBatch, Error>> + Send + 'static,
        batch_rows: usize,
    ) -> SendableRecordBatchStream {
        let scan = self.clone();
        let judged = batches
            .map_err(Error::external)
            .map_ok(move |batch| stream::iter(slices(batch, batch_rows).map(Ok::<_, DataFusionError>)))
            .try_flatten()
            .try_filter_map(move |batch| std::future::ready(scan.filter_and_project(&batch)));
        let limited =
            stream::try_unfold((Box::pin(judged), self.limit.unwrap_or(usize::MAX)), |(mut judged, left)| async move {
                let Some(batch) = (if left > 0 { judged.try_next().await? } else { None }) else { return Ok(None) };
                let rows = batch.num_rows().min(left);
                Ok::<_, DataFusionError>(Some((part(batch, 0, rows), (judged, left - rows))))
            });
        Box::pin(RecordBatchStreamAdapter::new(Arc::clone(&self.schema), limited))
    }

    fn read_cluster(&self, state: &Arc<State>, table: &Table, part: Option<&Part>) -> Batches {
        let (texts, rows) = (self.required_strings(), self.name.rows);
        if texts.is_empty() && part.is_none() {
            let whole = self.read.iter().map(|position| chunks::whole_column(state, table, *position, rows));
            if let Some(columns) = whole.collect::<Option<Vec<_>>>() {
                return Box::new(std::iter::once(self.batch(columns, chunks::rows(state, table, rows))));
            }
        }
        let scan = self.clone();
        let batches =
            chunks::map_chunks(Arc::clone(state), table.clone(), part.map(|part| part.first.clone()), move |chunk| {
                may_match(&chunk, &texts)
                    .then(|| scan.batch(chunk.selected_columns(&scan.read, rows), chunk.count(rows)))
            });
        Box::new(batches.take(part.map_or(usize::MAX, |part| part.chunks)).flatten())
    }

    fn batch(&self, columns: Vec<ArrayRef>, rows: usize) -> Result<RecordBatch> {
        Ok(batch_of(&self.read_schema, columns, rows)?)
    }

    /// The predicate's `column = 'string'` conjuncts.
    fn string_conditions(&self) -> impl Iterator<Item = (&Column, &str)> {
        equalities(self.predicate.as_ref()).filter_map(|(column, value)| Some((column, string_literal(value)?)))
    }

    /// The string conditions by column position, for pruning.
    fn required_strings(&self) -> Vec<(usize, String)> {
        self.string_conditions().map(|(column, text)| (self.read[column.index()], text.to_owned())).collect()
    }

    /// Filters and projects a batch. Returns `None` if no row matches.
    fn filter_and_project(&self, batch: &RecordBatch) -> Result<Option<RecordBatch>> {
        let fulfilled = match &self.predicate {
            None => None,
            Some(predicate) => Some(predicate.evaluate(batch)?.into_array(batch.num_rows())?),
        };
        let result = batch_of(&self.schema, batch.columns()[..self.projected].to_vec(), batch.num_rows())?;
        let Some(fulfilled) = fulfilled else { return Ok((result.num_rows() > 0).then_some(result)) };
        let fulfilled = match fulfilled.as_boolean() {
            unknown if unknown.null_count() > 0 => prep_null_mask_filter(unknown),
            known => known.clone(),
        };
        let mut runs = SlicesIterator::new(&fulfilled);
        // Usually one row or all rows match. A contiguous range needs no copy.
        Ok(match (runs.next(), runs.next()) {
            (None, _) => None,
            (Some((from, to)), None) => Some(part(result, from, to - from)),
            _ => Some(filter_record_batch(&result, &fulfilled)?),
        })
    }
}

/// Whether a chunk may have rows with these strings, by column position.
fn may_match(chunk: &ChunkView<'_>, texts: &[(usize, String)]) -> bool {
    texts.iter().all(|(position, text)| chunk.may_have(*position, text))
}

/// The number of rows per slice, if a cached batch is large and its rows are wide.
fn wide_slice_rows(batch: &RecordBatch) -> Result<Option<usize>> {
    let bytes = result_bytes(batch.columns()).map_err(Error::external)?;
    let rows = rows_per_batch(bytes, batch.num_rows());
    Ok((bytes > BATCHES_IN_FLIGHT * BATCH_BYTES && rows < WIDE_BATCH_ROWS).then_some(rows))
}

/// Slices a batch, unless the slice would cover all of it.
fn part(batch: RecordBatch, from: usize, rows: usize) -> RecordBatch {
    if rows == batch.num_rows() { batch } else { batch.slice(from, rows) }
}

/// A batch in parts of at most `rows` rows.
fn slices(batch: RecordBatch, rows: usize) -> impl Iterator<Item = RecordBatch> {
    (0..batch.num_rows())
        .step_by(rows)
        .map(move |offset| part(batch.clone(), offset, rows.min(batch.num_rows() - offset)))
}

impl DisplayAs for TableScan {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TableScan: {}.{}", self.name.schema, self.name.table)?;
        let names: Vec<_> = self.schema.fields().iter().map(|field| field.name().as_str()).collect();
        write!(f, ", columns=[{}]", names.join(", "))?;
        if let Some(predicate) = &self.predicate {
            write!(f, ", condition={predicate}")?;
        }
        self.limit.map_or(Ok(()), |limit| write!(f, ", limit={limit}"))
    }
}

impl ExecutionPlan for TableScan {
    fn name(&self) -> &str {
        "TableScan"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        Vec::new()
    }

    fn apply_expressions(
        &self,
        f: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        apply_expression_roots(&self.predicate, f)
    }

    fn replace_children(
        self: Arc<Self>,
        _: Vec<Arc<dyn ExecutionPlan>>,
        _: ReplaceChildrenOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(self)
    }

    fn with_new_children(self: Arc<Self>, _: Vec<Arc<dyn ExecutionPlan>>) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(self)
    }

    fn statistics_from_inputs(&self, _: &[Arc<Statistics>], _: &StatisticsArgs) -> Result<Arc<Statistics>> {
        let rows = self.rows.map_or(Precision::Absent, Precision::Inexact);
        Ok(Arc::new(Statistics { num_rows: rows, ..Statistics::new_unknown(&self.schema) }))
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let Some(view) = &self.view else {
            return internal_err!(
                "the scan of {}.{} is not bound to a catalog view",
                self.name.schema,
                self.name.table
            );
        };
        let Some(source) = view.source(self.name.schema, &self.name.table) else {
            return internal_err!("table {}.{} no longer exists", self.name.schema, self.name.table);
        };
        let most = context.session_config().batch_size().min(BATCH_ROWS);
        let (columns, schema, account) = (Arc::clone(&self.read), Arc::clone(&self.read_schema), account_of(&context)?);
        if let Some(call) = view.analysis_call(&self.name.table) {
            let batch = Arc::clone(call).scan(Arc::clone(view), memory_of(&context)?, columns, schema);
            return Ok(self.filtered(stream::once(batch), most));
        }
        if let Some(table) = view.sampled(&source) {
            let (view, predicate) = (Arc::clone(view), self.predicate.clone());
            let memory = MemoryConsumer::new("history scan").register(context.memory_pool());
            let rows = self.name.rows;
            let request = history::request::Request { view, table, rows, columns, schema, predicate, memory, account };
            return Ok(self.filtered(history::scan::run(request), most));
        }
        if let Source::System(table) = source {
            let scan = SystemScan {
                view: view.with_rows(table.schema, self.name.rows),
                table,
                columns,
                schema,
                account,
                equalities: self.required_strings(),
            };
            return Ok(self.filtered(scan.run(), most));
        }
        let sliced = move |batch: RecordBatch| -> Result<Vec<Result<(RecordBatch, bool)>>> {
            let wide_rows = wide_slice_rows(&batch)?;
            let slices = slices(batch, wide_rows.unwrap_or(most).min(most));
            Ok(slices.map(|slice| Ok((slice, wide_rows.is_some()))).collect())
        };
        let batches = self.read(view, &source, self.parts.as_ref().map(|parts| &parts[partition]))?;
        let slices = batches.flat_map(move |batch| batch.and_then(sliced).unwrap_or_else(|error| vec![Err(error)]));
        let (scan, mut memory) = (self.clone(), account.reservation());
        let mut judge = move |(slice, is_wide): (RecordBatch, bool)| match scan.filter_and_project(&slice)? {
            Some(rows) if is_wide => {
                memory
                    .resize(BATCHES_IN_FLIGHT * result_bytes(rows.columns()).map_err(Error::external)?)
                    .map_err(|refused| history_error(refused).external())?;
                compact(&rows).map(Some)
            }
            rows => Ok(rows),
        };
        let judged = slices.filter_map(move |slice| slice.and_then(&mut judge).transpose());
        let mut left = self.limit.unwrap_or(usize::MAX);
        let limited = judged.map_while(move |batch| {
            (left > 0).then(|| {
                let batch = batch?;
                let rows = batch.num_rows().min(left);
                left -= rows;
                Ok::<_, DataFusionError>(part(batch, 0, rows))
            })
        });
        let rows = stream::iter(limited);
        Ok(Box::pin(RecordBatchStreamAdapter::new(Arc::clone(&self.schema), rows)))
    }
}
