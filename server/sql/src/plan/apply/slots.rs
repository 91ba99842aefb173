//! Parameter slots that pass the current outer row's values to a correlated subquery.

use datafusion::common::{Column, ScalarValue};
use parking_lot::Mutex;

/// Which columns of the row a subquery asks for, and their values for the row that asks it now.
#[derive(Debug, Default)]
pub(super) struct Slots {
    columns: Mutex<Vec<Column>>,
    values: Mutex<Vec<ScalarValue>>,
}

impl Slots {
    /// The columns, by slot.
    pub(super) fn columns(&self) -> Vec<Column> {
        self.columns.lock().clone()
    }

    /// The slot of a column.
    pub(super) fn slot(&self, column: &Column) -> usize {
        let mut columns = self.columns.lock();
        match columns.iter().position(|known| known == column) {
            Some(slot) => slot,
            None => {
                columns.push(column.clone());
                columns.len() - 1
            }
        }
    }

    /// The values of the row that asks now.
    pub(super) fn set(&self, values: Vec<ScalarValue>) {
        *self.values.lock() = values;
    }

    /// The value in a slot; none if no row asks.
    pub(super) fn get(&self, slot: usize) -> Option<ScalarValue> {
        self.values.lock().get(slot).cloned()
    }
}
