//! Adapts result types to what Arrow clients can read.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, RecordBatchOptions};
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, FieldRef, Schema, SchemaRef};
use tonic::Status;

use crate::utc::in_utc;

/// The largest scale at which a `decimal128` still has the 20 integer digits of a BIGINT UNSIGNED.
const NARROWED_SCALE_MAX: i8 = 18;

/// The schema that a client sees.
///
/// `/` and `AVG` return DECIMAL(65, n), but polars and DuckDB cannot read `decimal256`, so it becomes `decimal128`.
/// Timestamps are labelled UTC, except for the local times that `CONVERT_TZ` returns.
pub(super) fn client_schema(schema: &Schema) -> SchemaRef {
    let labelled = in_utc(schema);
    let field = |(own, labelled): (&FieldRef, &FieldRef)| match own.data_type() {
        DataType::Decimal256(_, scale @ ..=NARROWED_SCALE_MAX) => {
            Arc::new(own.as_ref().clone().with_data_type(DataType::Decimal128(DECIMAL128_MAX_PRECISION, *scale)))
        }
        _ if own.metadata().contains_key(unum_sql::LOCAL_TIME) => Arc::clone(own),
        _ => Arc::clone(labelled),
    };
    Arc::new(Schema::new(schema.fields().iter().zip(labelled.fields()).map(field).collect::<Vec<_>>()))
}

/// Converts the decimals of a batch to their types in `schema`, which is the result of [`client_schema`].
///
/// # Errors
/// When a value has too many digits.
pub(super) fn narrowed(batch: &RecordBatch, schema: &Schema) -> Result<RecordBatch, Status> {
    let convert = |(column, field): (&ArrayRef, &FieldRef)| match (column.data_type(), field.data_type()) {
        (DataType::Decimal256(..), narrow @ DataType::Decimal128(..)) => {
            cast_with_options(column, narrow, &CastOptions { safe: false, ..CastOptions::default() }).map_err(|_| {
                Status::out_of_range(format!(
                    "a value in column {} has more than {DECIMAL128_MAX_PRECISION} digits, which do not fit Arrow's \
                     decimal128; use CAST(… AS CHAR), CAST(… AS DOUBLE) or CAST(… AS DECIMAL(65,19))",
                    field.name()
                ))
            })
        }
        _ => Ok(Arc::clone(column)),
    };
    let columns = batch.columns().iter().zip(schema.fields()).map(convert).collect::<Result<Vec<_>, _>>()?;
    let typed = |(column, field): (&ArrayRef, &FieldRef)| {
        field.as_ref().clone().with_data_type(column.data_type().clone()).with_nullable(true)
    };
    let schema = Schema::new(columns.iter().zip(schema.fields()).map(typed).collect::<Vec<_>>());
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    RecordBatch::try_new_with_options(Arc::new(schema), columns, &options)
        .map_err(|error| Status::internal(format!("internal error: cannot convert the rows: {error}")))
}
