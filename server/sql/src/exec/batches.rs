//! The size of the batches that scans produce.
//!
//! Filters, projections and the result queue hold batches without reserving memory. Scans therefore keep their batches
//! small, and reserve memory on behalf of those consumers.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch, RecordBatchOptions, UInt32Array};
use arrow::compute::take_arrays;
use arrow::datatypes::{DataType, SchemaRef};
use arrow::error::ArrowError;
use datafusion::error::Result;

use crate::Error;

/// The row limit of a batch; DataFusion's default.
pub(crate) const BATCH_ROWS: usize = 8192;

/// The target size of a batch.
pub(crate) const BATCH_BYTES: usize = 256 * 1024;

/// The estimated number of batches from one scan that can be in the operators, the result queue and the send buffers at
/// once.
pub(crate) const BATCHES_IN_FLIGHT: usize = 8;

/// The number of rows in a batch, given the size of some rows.
pub(crate) fn rows_per_batch(bytes: usize, rows: usize) -> usize {
    (BATCH_BYTES.saturating_mul(rows) / bytes.max(1)).clamp(1, BATCH_ROWS)
}

/// Copies a slice of a larger batch. Sorts and joins would charge the query for the whole batch once per slice.
pub(crate) fn compact(slice: &RecordBatch) -> Result<RecordBatch> {
    let columns = take_arrays(slice.columns(), &UInt32Array::from_iter_values(0..slice.num_rows() as u32), None)?;
    Ok(batch_of(slice.schema_ref(), columns, slice.num_rows())?)
}

/// A batch that has its number of rows even without columns.
pub(crate) fn batch_of(schema: &SchemaRef, columns: Vec<ArrayRef>, rows: usize) -> Result<RecordBatch, ArrowError> {
    let options = RecordBatchOptions::new().with_row_count(Some(rows));
    RecordBatch::try_new_with_options(Arc::clone(schema), columns, &options)
}

/// Counts only the bytes that these rows use. Join batches share buffers, so summing buffer sizes would overcount.
pub(crate) fn result_bytes(columns: &[ArrayRef]) -> Result<usize, Error> {
    let bytes = |column: &ArrayRef| match column.data_type() {
        DataType::Utf8 => {
            let offsets = column.as_string::<i32>().value_offsets();
            Ok((offsets[column.len()] - offsets[0]) as usize + size_of_val(offsets))
        }
        other => match other.primitive_width() {
            Some(width) => Ok(width * column.len()),
            None => column.to_data().get_slice_memory_size(),
        },
    };
    columns.iter().map(bytes).sum::<Result<usize, _>>().map_err(|e| Error::Internal(e.to_string()))
}
