//! Collects the result of a run within the limits.

use arrow::array::{Array, RecordBatch};
use unum_proto::model::ResultFooter;

use super::Error;
use crate::query::{Part, Parts};

/// Maximum rows in a watched result.
const ROWS_MAX: usize = 10_000;

/// Maximum size of a watched result in Arrow's in-memory format.
const BYTES_MAX: usize = 8 * 1024 * 1024;

/// Reads all rows of a run.
pub(super) async fn collect(parts: &mut Parts) -> Result<(Vec<RecordBatch>, ResultFooter), Error> {
    let (mut batches, mut rows, mut bytes) = (Vec::new(), 0, 0);
    loop {
        let batch = match parts.next().await? {
            Part::Rows(batch) => batch,
            Part::End(footer) => return Ok((batches, footer)),
        };
        rows += batch.num_rows();
        for column in batch.columns() {
            bytes += column.to_data().get_slice_memory_size()?;
        }
        if rows > ROWS_MAX || bytes > BYTES_MAX {
            let limit = if rows > ROWS_MAX { format!("{ROWS_MAX} rows") } else { format!("{BYTES_MAX} bytes") };
            let why = format!("a watched result is limited to {limit}; select fewer rows or columns");
            return Err(unum_sql::Error::TooLarge(why).into());
        }
        batches.push(batch);
    }
}
