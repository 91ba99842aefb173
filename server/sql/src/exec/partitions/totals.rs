//! Adds aggregates of whole partitions to rows, without changing their order.

use std::sync::Arc;

use arrow::array::{RecordBatch, UInt32Array};
use arrow::compute::take_arrays;
use arrow::datatypes::SchemaRef;
use datafusion::common::Result;
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::{EmitTo, GroupsAccumulator};
use datafusion::physical_expr::GroupsAccumulatorAdapter;
use datafusion::physical_plan::udaf::AggregateFunctionExpr;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, stream};

use super::{Key, Partitions, columns};
use crate::Error;
use crate::exec::batches::{batch_of, result_bytes};

#[derive(Debug, Clone)]
pub(crate) struct Totals {
    pub partition_by: Vec<Key>,
    pub aggregates: Vec<AggregateFunctionExpr>,
}

/// Returns the rows of `input` with one more column for each aggregate.
pub(crate) async fn add(
    mut input: SendableRecordBatchStream,
    Totals { partition_by, aggregates }: Totals,
    schema: SchemaRef,
    tasks: Arc<TaskContext>,
) -> Result<BoxStream<'static, Result<RecordBatch>>> {
    let memory = MemoryConsumer::new("rows of a window").register(tasks.memory_pool());
    let mut partitions = Partitions::new(partition_by, &input.schema())?;
    let mut accumulators = aggregates.iter().map(accumulator).collect::<Result<Vec<_>>>()?;

    let (mut batches, mut bytes) = (Vec::new(), 0);
    while let Some(batch) = input.try_next().await? {
        partitions.number(&batch)?;
        for (aggregate, accumulator) in aggregates.iter().zip(&mut accumulators) {
            let values = columns(&aggregate.expressions(), &batch)?;
            accumulator.update_batch(&values, &partitions.numbers, None, partitions.table.len())?;
        }
        bytes += result_bytes(batch.columns()).map_err(Error::external)? + batch.num_rows() * size_of::<u32>();
        batches.push((batch, UInt32Array::from_iter_values(partitions.narrow_numbers())));
        let states: usize = accumulators.iter().map(|accumulator| accumulator.size()).sum();
        memory.try_resize(bytes + partitions.table.size() + states)?;
    }
    if partitions.table.is_empty() {
        return Ok(stream::empty().boxed());
    }

    let totals = accumulators.iter_mut().map(|accumulator| accumulator.evaluate(EmitTo::All));
    let totals = totals.collect::<Result<Vec<_>>>()?;
    let batches = batches.into_iter().map(move |(batch, numbers)| {
        let _held = &memory;
        let columns = [batch.columns(), &take_arrays(&totals, &numbers, None)?].concat();
        Ok(batch_of(&schema, columns, batch.num_rows())?)
    });
    Ok(stream::iter(batches).boxed())
}

fn accumulator(aggregate: &AggregateFunctionExpr) -> Result<Box<dyn GroupsAccumulator>> {
    if aggregate.groups_accumulator_supported() {
        return aggregate.create_groups_accumulator();
    }
    let aggregate = aggregate.clone();
    Ok(Box::new(GroupsAccumulatorAdapter::new(move || aggregate.create_accumulator())))
}
