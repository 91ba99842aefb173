//! The physical operator of `JSON_TABLE`.
//!
//! It holds the rows of a few documents, which count toward the query's memory. An input row is copied for each of its
//! rows only when a batch is sent, because it often contains the whole document.

use std::fmt;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, UInt32Array};
use arrow::compute::take_arrays;
use arrow::datatypes::SchemaRef;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result, internal_err};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{EquivalenceProperties, Partitioning, PhysicalExpr};
use datafusion::physical_plan::execution_plan::{
    Boundedness, ChildrenPropertiesMode, EmissionType, ReplaceChildrenOptions,
};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties, execute_stream};
use futures::{StreamExt, TryStreamExt, stream};
use unum_dialect::columns::{Builder, Column, canonical};
use unum_dialect::functions::json::value::Json;
use unum_dialect::running::Watch;
use unum_dialect::value::Value;

use super::{Definition, JsonTable};
use crate::Error;
use crate::exec::batches::{BATCH_BYTES, result_bytes, rows_per_batch};

/// The estimated size of a value, without the contents of a string.
const VALUE_BYTES: usize = 16;

#[derive(Debug, Clone)]
pub(in crate::plan) struct JsonTableExec {
    input: Arc<dyn ExecutionPlan>,
    document: Arc<dyn PhysicalExpr>,
    definition: Arc<Definition>,
    properties: Arc<PlanProperties>,
}

impl JsonTableExec {
    pub(in crate::plan) fn new(
        node: &JsonTable,
        input: Arc<dyn ExecutionPlan>,
        document: Arc<dyn PhysicalExpr>,
    ) -> Self {
        let properties = PlanProperties::new(
            EquivalenceProperties::new(Arc::clone(node.schema.inner())),
            Partitioning::UnknownPartitioning(1),
            EmissionType::Incremental,
            Boundedness::Bounded,
        );
        Self { input, document, definition: Arc::clone(&node.definition), properties: Arc::new(properties) }
    }
}

impl DisplayAs for JsonTableExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "JsonTableExec: {}", self.document)
    }
}

impl ExecutionPlan for JsonTableExec {
    fn name(&self) -> &str {
        "JsonTableExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    fn apply_expressions(
        &self,
        f: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        f(&self.document)
    }

    fn replace_children(
        self: Arc<Self>,
        children: Vec<Arc<dyn ExecutionPlan>>,
        _: ReplaceChildrenOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        match <[_; 1]>::try_from(children) {
            Ok([input]) => Ok(Arc::new(Self { input, ..Self::clone(&self) })),
            Err(children) => internal_err!("expected one input, got {}", children.len()),
        }
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Arc<dyn ExecutionPlan>>) -> Result<Arc<dyn ExecutionPlan>> {
        self.replace_children(children, ReplaceChildrenOptions::new(ChildrenPropertiesMode::Recompute))
    }

    fn execute(&self, _: usize, tasks: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let operator = self.clone();
        let batches = execute_stream(Arc::clone(&self.input), Arc::clone(&tasks))?.map(move |input| -> Result<_> {
            let input = input?;
            let mut expansion = Expansion {
                definition: Arc::clone(&operator.definition),
                schema: operator.schema(),
                batch_rows: tasks.session_config().batch_size(),
                memory: MemoryConsumer::new("JSON_TABLE").register(tasks.memory_pool()),
                documents: canonical(&operator.document.evaluate(&input)?.into_array(input.num_rows())?)?,
                input,
                next_document: 0,
                rows: Rows::default(),
            };
            Ok(stream::iter(std::iter::from_fn(move || expansion.next_batch().transpose())))
        });
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), batches.try_flatten())))
    }
}

/// The work on one input batch.
struct Expansion {
    definition: Arc<Definition>,
    schema: SchemaRef,
    batch_rows: usize,
    memory: MemoryReservation,
    input: RecordBatch,
    documents: ArrayRef,
    next_document: usize,
    rows: Rows,
}

/// The rows of some documents.
#[derive(Default)]
struct Rows {
    columns: Vec<ArrayRef>,
    /// The input row of each row.
    sources: Vec<u32>,
    /// The size of the largest row, including its input row.
    row_bytes_max: usize,
    sent: usize,
}

impl Expansion {
    fn next_batch(&mut self) -> Result<Option<RecordBatch>> {
        if self.rows.sent == self.rows.sources.len() {
            self.rows = self.expand()?;
        }
        let rows = &mut self.rows;
        let end = rows.sources.len().min(rows.sent + rows_per_batch(rows.row_bytes_max, 1).min(self.batch_rows));
        let range = std::mem::replace(&mut rows.sent, end)..end;
        if range.is_empty() {
            return Ok(None);
        }
        let sources = UInt32Array::from(rows.sources[range.clone()].to_vec());
        let mut columns = take_arrays(self.input.columns(), &sources, None)?;
        // Sorts and joins would charge the query for all rows once per slice, so copy them.
        columns.extend(take_arrays(&rows.columns, &UInt32Array::from_iter_values(range.map(|row| row as u32)), None)?);
        Ok(Some(RecordBatch::try_new(Arc::clone(&self.schema), columns)?))
    }

    /// Reads documents until they fill a batch. Returns no rows at the end of the input.
    fn expand(&mut self) -> Result<Rows> {
        let Definition { rows: path, columns, is_outer, zone, .. } = self.definition.as_ref();
        let mut builders: Vec<_> =
            columns.fields().iter().map(|field| Builder::new(field.data_type().into(), 0)).collect();
        let mut row = vec![Value::Null; builders.len()];
        let mut rows = Rows::default();
        let mut bytes = 0;
        let mut watch = Watch::of_statement();
        let documents = Column::new(&self.documents, false)?;
        while bytes < BATCH_BYTES && self.next_document < self.input.num_rows() {
            watch.row()?;
            let source = self.next_document;
            self.next_document += 1;
            let source_bytes = result_bytes(self.input.slice(source, 1).columns()).map_err(Error::external)?;
            let mut emit = |row: &[Value<'static>]| {
                watch.row()?;
                let row_bytes: usize = row.iter().map(bytes_of).sum();
                bytes += row_bytes;
                if bytes > self.memory.size() {
                    self.memory.try_resize(bytes + bytes / 2)?;
                }
                rows.row_bytes_max = rows.row_bytes_max.max(source_bytes + row_bytes);
                rows.sources.push(source as u32);
                builders.iter_mut().zip(row).try_for_each(|(builder, value)| builder.push(value, "JSON_TABLE"))
            };
            // As in the JSON functions, an invalid document counts as NULL.
            let has_rows = match documents.get(source).to_text().and_then(|text| Json::parse(&text).ok()) {
                Some(json) => path.expand(&json, *zone, &mut row, &mut emit)?,
                None => false,
            };
            if *is_outer && !has_rows {
                emit(&row)?;
            }
        }
        rows.columns = builders.into_iter().map(Builder::finish).collect::<Result<_>>()?;
        Ok(rows)
    }
}

fn bytes_of(value: &Value<'_>) -> usize {
    match value {
        Value::Text(text) | Value::Json(text) => VALUE_BYTES + text.len(),
        _ => VALUE_BYTES,
    }
}
