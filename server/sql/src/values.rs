//! Row-wise access to result values, for protocols that do not send Arrow.

use arrow::array::{ArrayRef, RecordBatch};
use unum_dialect::columns;
pub use unum_dialect::columns::{Column, canonical};
pub use unum_dialect::types::Type;
pub use unum_dialect::value::Value;

use crate::Error;

/// A record batch converted for row-by-row access.
#[derive(Debug)]
pub struct BatchValues(Vec<ArrayRef>);

impl BatchValues {
    /// Converts the columns of `batch` to their canonical types.
    ///
    /// # Errors
    /// If a column has an unsupported type.
    pub fn of(batch: &RecordBatch) -> Result<Self, Error> {
        Ok(Self(batch.columns().iter().map(columns::canonical).collect::<Result<_, _>>()?))
    }

    /// Returns a row-by-row accessor for each column.
    ///
    /// # Errors
    /// See [`BatchValues::of`].
    pub fn columns(&self) -> Result<Vec<Column<'_>>, Error> {
        Ok(self.0.iter().map(|array| Column::new(array, false)).collect::<Result<_, _>>()?)
    }

    /// The SQL type of each column.
    pub fn types(&self) -> impl Iterator<Item = Type> {
        self.0.iter().map(|array| array.data_type().into())
    }
}
