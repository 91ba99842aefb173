//! Parameter slots that pass the current outer row's values to a correlated subquery.

use datafusion::common::{Column, ScalarValue};
use parking_lot::Mutex;

/// The outer columns that a subquery references, and their values in the current outer row.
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

    /// Returns the slot for `column`, allocating one if necessary.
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

    /// Binds the values of the current outer row.
    pub(super) fn set(&self, values: Vec<ScalarValue>) {
        *self.values.lock() = values;
    }

    /// Returns the value in a slot, or `None` if no row is bound.
    pub(super) fn get(&self, slot: usize) -> Option<ScalarValue> {
        self.values.lock().get(slot).cloned()
    }
}
