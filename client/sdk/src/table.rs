//! A builder for table snapshots.

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use unum_proto::model::{DataType, Invalid, Row, TableSchema, TableSnapshot, Value};

/// A schema and its rows, for [`crate::Publisher::push`].
#[derive(Debug, Clone)]
pub struct Table {
    schema: Arc<TableSchema>,
    rows: Vec<Row>,
    has_declared_types: bool,
}

impl Table {
    /// Creates an empty table from `(name, type, comment)` column definitions. All columns are nullable.
    ///
    /// # Errors
    /// See [`TableSchema::of`].
    pub fn new(name: &str, columns: &[(&str, DataType, &str)]) -> Result<Self, Invalid> {
        Ok(Self::of(TableSchema::of(name, columns)?, Vec::new()))
    }

    /// Creates a table from rows that the caller has already checked against the schema.
    #[doc(hidden)]
    pub fn of(schema: TableSchema, rows: Vec<Row>) -> Self {
        Self { schema: schema.into(), rows, has_declared_types: false }
    }

    /// Makes the cluster keep the columns' types: it then rejects other nodes' strings instead of turning them into TEXT.
    #[must_use]
    pub fn with_declared_types(self, has_declared_types: bool) -> Self {
        Self { has_declared_types, ..self }
    }

    /// Appends a row with one value per column, in schema order. Rows are validated when they are pushed.
    #[must_use]
    pub fn row(mut self, values: impl IntoIterator<Item = Value>) -> Self {
        self.rows.push(values.into_iter().collect());
        self
    }

    /// Converts the table to a snapshot, timestamped with this host's current time.
    pub fn snapshot(self) -> TableSnapshot {
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let collected_at_us = since_epoch.as_micros().try_into().unwrap_or(i64::MAX);
        let has_declared_types = self.has_declared_types;
        TableSnapshot { has_declared_types, ..TableSnapshot::new(self.schema, self.rows, collected_at_us) }
    }
}
