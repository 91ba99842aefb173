//! Parameter slots that pass the current outer row's values to a correlated subquery.

use std::sync::Arc;

use datafusion::common::{Column, ScalarValue};
use parking_lot::Mutex;
use unum_dialect::running;

/// The outer columns that a subquery references.
#[derive(Debug, Default)]
pub(super) struct Slots {
    columns: Mutex<Vec<Column>>,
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

    /// Awaits `run` with the values of an outer row in the slots.
    pub(super) async fn filled<T>(&self, values: Arc<[ScalarValue]>, run: impl Future<Output = T>) -> T {
        running::with_outer_row(self.id(), values, run).await
    }

    /// Returns the value in a slot, or `None` if no row is bound.
    pub(super) fn get(&self, slot: usize) -> Option<ScalarValue> {
        running::outer_value(self.id(), slot)
    }

    fn id(&self) -> usize {
        std::ptr::from_ref(self).addr()
    }
}
