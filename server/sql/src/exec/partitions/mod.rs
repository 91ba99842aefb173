//! Windows whose partitions are found with a hash table.

pub(crate) mod operator;
pub(crate) mod sort;
pub(crate) mod totals;

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::datatypes::{Field, Schema};
use datafusion::common::Result;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::aggregates::group_values::{GroupValues, new_group_values};
use datafusion::physical_plan::aggregates::order::GroupClustering;

type Key = Arc<dyn PhysicalExpr>;

/// Whether a hash table finds the same partitions as a sort. They need not agree on whether -0.0 equals 0.0.
pub(crate) fn are_hashable<'a>(keys: impl IntoIterator<Item = &'a Key>, input: &Schema) -> Result<bool> {
    let types = keys.into_iter().map(|key| key.data_type(input)).collect::<Result<Vec<_>>>()?;
    Ok(!types.is_empty() && types.iter().all(|key| !key.is_floating() && !key.is_nested() && !key.is_null()))
}

/// Numbers partitions in the order of their first rows.
struct Partitions {
    keys: Vec<Key>,
    table: Box<dyn GroupValues>,
    numbers: Vec<usize>,
}

impl Partitions {
    fn new(keys: Vec<Key>, input: &Schema) -> Result<Self> {
        let field = |key: &Key| Ok(Field::new("key", key.data_type(input)?, true));
        let fields = keys.iter().map(field).collect::<Result<Vec<_>>>()?;
        let table = new_group_values(Arc::new(Schema::new(fields)), &GroupClustering::None)?;
        Ok(Self { keys, table, numbers: Vec::new() })
    }

    /// Sets `numbers` to the partition of each row.
    fn number(&mut self, batch: &RecordBatch) -> Result<()> {
        self.numbers.clear();
        self.table.intern(&columns(&self.keys, batch)?, &mut self.numbers)
    }

    /// `numbers` in the width in which they are kept. No query has the memory for more partitions.
    fn narrow_numbers(&self) -> impl Iterator<Item = u32> {
        self.numbers.iter().map(|number| *number as u32)
    }
}

fn columns<'a>(keys: impl IntoIterator<Item = &'a Key>, batch: &RecordBatch) -> Result<Vec<ArrayRef>> {
    keys.into_iter().map(|key| key.evaluate(batch)?.into_array(batch.num_rows())).collect()
}
