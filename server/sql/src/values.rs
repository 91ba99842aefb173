//! Row-wise access to result values, for protocols that do not send Arrow.

use arrow::array::{ArrayRef, RecordBatch};

use crate::Error;
use crate::mysql::columns;
pub use crate::mysql::columns::{Column, canonical};
pub use crate::mysql::types::Type;
pub use crate::mysql::value::Value;

/// A batch in the form that values are read from, row by row.
#[derive(Debug)]
pub struct BatchValues(Vec<ArrayRef>);

impl BatchValues {
    /// Those of a batch.
    ///
    /// # Errors
    /// When a column is of a type that no result has.
    pub fn of(batch: &RecordBatch) -> Result<Self, Error> {
        Ok(Self(batch.columns().iter().map(columns::canonical).collect::<Result<_, _>>()?))
    }

    /// Its columns, each with a value for each row.
    ///
    /// # Errors
    /// As of [`BatchValues::of`].
    pub fn columns(&self) -> Result<Vec<Column<'_>>, Error> {
        Ok(self.0.iter().map(|array| Column::new(array, false)).collect::<Result<_, _>>()?)
    }

    /// Their types.
    pub fn types(&self) -> impl Iterator<Item = Type> {
        self.0.iter().map(|array| array.data_type().into())
    }
}
