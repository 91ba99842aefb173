//! A query result as received, in Arrow batches or row-encoded cells.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use unum_proto::model::{Cells, DataType, ResultFooter, ResultHeader};

/// A whole result.
#[derive(Debug)]
pub(crate) struct RawResult {
    pub(crate) header: ResultHeader,
    pub(crate) footer: ResultFooter,
    pub(crate) schema: SchemaRef,
    pub(crate) rows: Rows,
}

/// The rows of a result, as they came.
#[derive(Debug, Clone)]
pub(crate) enum Rows {
    Batches(Vec<RecordBatch>),
    /// A few, and the types of their columns.
    Cells(Cells, Arc<[DataType]>),
}
