//! An executing statement: its result metadata, available immediately, and its row stream, subject to the query limits.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::ScalarValue;
use datafusion::execution::SendableRecordBatchStream;
use futures::StreamExt;

use super::batches::{batch_of, result_bytes};
use crate::plan::Plan;
use crate::plan::origins::Origins;
use crate::tables::lookup::Columns;
use crate::tables::read_context::{Coverage, ReadContext};
use crate::{Error, Limits, QueryMemory};

/// A statement that is being executed. Dropping it ends the query.
#[derive(Debug)]
pub struct Execution {
    /// Result metadata, available before the first row.
    pub head: ResultHead,
    /// The result rows, buffered or streamed.
    pub rows: Rows,
}

/// Result metadata, available before the first row.
#[derive(Debug, Clone)]
pub struct ResultHead {
    /// The result schema, shared by all executions of the plan.
    pub schema: SchemaRef,
    /// The source of each result column.
    pub origins: Origins,
    /// The nodes that the result covers.
    pub coverage: Coverage,
}

/// The rows of a result.
#[derive(Debug)]
pub enum Rows {
    /// Fully computed rows.
    Ready(Vec<RecordBatch>),
    /// Rows that are computed on demand.
    Stream(RowStream),
}

/// Rows that are computed on demand.
pub struct RowStream {
    /// Whether each poll promptly returns rows or yields to the scheduler.
    pub is_cooperative: bool,
    stream: SendableRecordBatchStream,
    memory: Arc<QueryMemory>,
    tally: Tally,
}

/// Tracks the size of a result against its limits.
#[derive(Debug)]
struct Tally {
    schema: SchemaRef,
    limits: Limits,
    rows: usize,
    bytes: usize,
}

impl Execution {
    /// Creates a streaming result.
    pub(crate) fn stream(
        plan: &Plan,
        head: ResultHead,
        limits: Limits,
        stream: SendableRecordBatchStream,
        memory: Arc<QueryMemory>,
    ) -> Self {
        let tally = Tally::new(&plan.schema, limits);
        let rows = Rows::Stream(RowStream { is_cooperative: plan.is_cooperative, stream, memory, tally });
        Self { head, rows }
    }

    /// Creates a result from computed rows. Fails if they exceed `limits`.
    pub(crate) fn ready(head: ResultHead, limits: Limits, parts: Vec<Columns>) -> Result<Self, Error> {
        let mut tally = Tally::new(&head.schema, limits);
        let rows = parts.into_iter().map(|part| tally.take(part)).collect::<Result<_, _>>()?;
        Ok(Self { head, rows: Rows::Ready(rows) })
    }
}

impl ResultHead {
    pub(crate) fn new(plan: &Plan, view: &ReadContext, values: &[ScalarValue]) -> Self {
        let coverage = plan.coverage(view, values);
        Self { schema: Arc::clone(&plan.schema), origins: Arc::clone(&plan.origins), coverage }
    }
}

impl RowStream {
    /// Returns the next batch, or `None` at the end of the result.
    pub async fn next(&mut self) -> Result<Option<RecordBatch>, Error> {
        let Some(batch) = self.stream.next().await else { return Ok(None) };
        let batch = batch.map_err(|error| self.memory.explain(error))?;
        let rows = batch.num_rows();
        self.tally.take(Columns { columns: batch.into_parts().1, rows }).map(Some)
    }

    /// The number of bytes produced so far.
    pub fn bytes(&self) -> usize {
        self.tally.bytes
    }

    /// The number of rows produced so far.
    pub fn rows(&self) -> usize {
        self.tally.rows
    }
}

impl Tally {
    fn new(schema: &SchemaRef, limits: Limits) -> Self {
        Self { schema: Arc::clone(schema), limits, rows: 0, bytes: 0 }
    }

    /// Builds a batch with the result's schema. Fails if the result would exceed its row or byte limit.
    fn take(&mut self, Columns { columns, rows }: Columns) -> Result<RecordBatch, Error> {
        self.rows += rows;
        self.bytes += result_bytes(&columns)?;
        if self.rows > self.limits.rows {
            return Err(Error::TooLarge(format!(
                "the result has more than {} rows; add a LIMIT or a WHERE, or raise sql.result_rows_max",
                self.limits.rows,
            )));
        }
        if self.bytes > self.limits.bytes {
            return Err(Error::TooLarge(format!(
                "the result has more than {} bytes; select fewer columns or rows, or raise sql.result_bytes_max",
                self.limits.bytes,
            )));
        }
        batch_of(&self.schema, columns, rows).map_err(|e| Error::Internal(e.to_string()))
    }
}

impl std::fmt::Debug for RowStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RowStream").field("tally", &self.tally).finish_non_exhaustive()
    }
}
