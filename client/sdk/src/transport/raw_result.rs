//! A query result as received, in Arrow batches or row-encoded cells.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use unum_proto::model::{Cells, DataType, ResultFooter, ResultHeader};

/// A complete query result.
#[derive(Debug)]
pub(crate) struct RawResult {
    pub(crate) header: ResultHeader,
    pub(crate) footer: ResultFooter,
    pub(crate) schema: SchemaRef,
    pub(crate) rows: Rows,
}

/// The rows of a result, in the encoding in which they arrived.
#[derive(Debug, Clone)]
pub(crate) enum Rows {
    Batches(Vec<RecordBatch>),
    /// A small row-encoded result and its column types.
    Cells(Cells, Arc<[DataType]>),
}
