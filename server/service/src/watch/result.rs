//! A watched result: collecting it within the limits, and comparing it with the previous one.

use arrow::array::{Array, RecordBatch};
use arrow::datatypes::Schema;
use unum_proto::model::ResultFooter;
use unum_sdk::multiset::Multiset;

use super::{Error, token};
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

/// The result that the client holds.
#[derive(Debug)]
pub(super) struct ClientResult {
    pub(super) rows: Multiset,
    pub(super) hash: u128,
}

impl ClientResult {
    /// Builds the result of a run, and its changes if there is a previous result.
    pub(super) fn compare(
        previous: Option<Self>,
        schema: &Schema,
        batches: &[RecordBatch],
    ) -> Result<(Self, Option<Multiset>), Error> {
        let rows = Multiset::new(schema, batches, &vec![1; batches.iter().map(RecordBatch::num_rows).sum()])?;
        let changes = match previous {
            None => None,
            Some(previous) if !previous.rows.has_columns_of(&rows) => return Err(Error::SchemaChanged),
            Some(previous) => match previous.rows.changes_to(&rows)? {
                changes if changes.counts().is_empty() => return Ok((previous, Some(changes))),
                changes => Some(changes),
            },
        };
        Ok((Self { hash: token::hash(&rows)?, rows }, changes))
    }
}

/// The memory that a multiset occupies.
pub(super) fn bytes_of(rows: &Multiset) -> usize {
    rows.rows().get_array_memory_size() + size_of_val(rows.counts())
}
