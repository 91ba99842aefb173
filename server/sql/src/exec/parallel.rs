//! Runs the aggregates of a large table on several cores.
//!
//! Plans are made for one thread, and cached regardless of table sizes. So an aggregate is split only when it starts.
//! Each part of the table is aggregated in a task of its own, and the results are merged in the table's order. They
//! therefore do not depend on timing or on the number of cores.

use std::fmt;
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::common::{JoinType, Result, internal_err};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryLimit};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{EquivalenceProperties, Partitioning, PhysicalExpr};
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::execution_plan::{
    Boundedness, ChildrenPropertiesMode, EmissionType, ReplaceChildrenOptions,
};
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::udaf::AggregateFunctionExpr;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, PlanProperties};
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use unum_common::thread_pool::cores;
use unum_dialect::running;

use super::batches::result_bytes;
use crate::Error;
use crate::plan::plan::is_volatile;
use crate::tables::scan::TableScan;

/// Aggregates whose state is small, and whose result does not depend on the order of rows.
const MERGEABLE: [&str; 11] =
    ["count", "sum", "min", "max", "var", "var_pop", "stddev", "stddev_pop", "bit_and", "bit_or", "bit_xor"];

/// Operators that treat each row on its own.
const ROW_WISE: [&str; 4] = ["CooperativeExec", "FilterExec", "ProjectionExec", "SilentExec"];

/// The most cores that one aggregate uses. Merging the parts limits the gain from more.
const CORES_MAX: usize = 8;

/// A query with a lower memory limit runs on one thread, because waiting results need memory too.
const MEMORY_BYTES_MIN: usize = 128 * 1024 * 1024;

type Plan = Arc<dyn ExecutionPlan>;

/// Splits the large aggregates of a bound plan.
pub(crate) fn split(plan: Plan, tasks: &TaskContext) -> Result<Plan> {
    if matches!(tasks.memory_pool().memory_limit(), MemoryLimit::Finite(..MEMORY_BYTES_MIN)) {
        return Ok(plan);
    }
    let split = plan.transform_up(|plan| {
        let split = plan.downcast_ref::<AggregateExec>().map(split_aggregate).transpose()?.flatten();
        Ok(split.map_or(Transformed::no(plan), Transformed::yes))
    });
    Ok(split?.data)
}

fn split_aggregate(whole: &AggregateExec) -> Result<Option<Plan>> {
    let is_mergeable = |aggregate: &Arc<AggregateFunctionExpr>| {
        MERGEABLE.contains(&aggregate.fun().name()) && !aggregate.is_distinct() && aggregate.order_bys().is_empty()
    };
    if *whole.mode() != AggregateMode::Single
        || whole.limit_options().is_some()
        || !whole.aggr_expr().iter().all(is_mergeable)
    {
        return Ok(None);
    }
    let Some(parts) = in_parts(whole.input())? else { return Ok(None) };
    if is_volatile(whole)? {
        return Ok(None);
    }
    let stage = |mode, groups, input| {
        let (aggregates, filters) = (whole.aggr_expr().to_vec(), whole.filter_expr().to_vec());
        AggregateExec::try_new(mode, groups, aggregates, filters, input, whole.input_schema())
    };
    let partial = Arc::new(stage(AggregateMode::Partial, whole.group_expr().clone(), parts)?);
    let merged = stage(AggregateMode::Final, whole.group_expr().as_final(), Arc::new(InOrder::new(partial)))?;
    Ok(Some(Arc::new(merged)))
}

/// A plan with the same rows in many partitions, if it streams the rows of a large table.
fn in_parts(plan: &Plan) -> Result<Option<Plan>> {
    if plan.fetch().is_some() {
        return Ok(None);
    }
    let parts = match (plan.downcast_ref::<TableScan>(), plan.children().split_last()) {
        (Some(scan), _) => scan.in_parts().map(|scan| Arc::new(scan) as Plan),
        (None, Some((rows, others))) if is_streaming(plan) => match in_parts(rows)? {
            Some(parts) => {
                let children = others.iter().copied().cloned().chain([parts]).collect();
                let options = ReplaceChildrenOptions::new(ChildrenPropertiesMode::Recompute);
                Some(Arc::clone(plan).replace_children(children, options)?)
            }
            None => None,
        },
        _ => None,
    };
    Ok(if parts.is_some() && is_volatile(plan.as_ref())? { None } else { parts })
}

/// Whether each row of an operator's last input gives its result rows, regardless of the other rows.
fn is_streaming(plan: &Plan) -> bool {
    use JoinType::{Inner, Right, RightAnti, RightSemi};
    match plan.downcast_ref::<HashJoinExec>() {
        Some(join) => {
            *join.partition_mode() == PartitionMode::CollectLeft
                && matches!(join.join_type(), Inner | Right | RightSemi | RightAnti)
        }
        None => ROW_WISE.contains(&plan.name()),
    }
}

/// Runs the partitions of its input in parallel, and returns their rows one partition after the other.
#[derive(Debug)]
struct InOrder {
    input: Plan,
    properties: Arc<PlanProperties>,
}

impl InOrder {
    fn new(input: Plan) -> Self {
        let properties = PlanProperties::new(
            EquivalenceProperties::new(input.schema()),
            Partitioning::UnknownPartitioning(1),
            EmissionType::Incremental,
            Boundedness::Bounded,
        );
        Self { input, properties: Arc::new(properties) }
    }
}

impl DisplayAs for InOrder {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for InOrder {
    fn name(&self) -> &str {
        "InOrderExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.input]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn replace_children(self: Arc<Self>, children: Vec<Plan>, _: ReplaceChildrenOptions) -> Result<Plan> {
        match <[_; 1]>::try_from(children) {
            Ok([input]) => Ok(Arc::new(Self::new(input))),
            Err(children) => internal_err!("expected one input, got {}", children.len()),
        }
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Plan>) -> Result<Plan> {
        self.replace_children(children, ReplaceChildrenOptions::new(ChildrenPropertiesMode::Recompute))
    }

    fn execute(&self, _: usize, tasks: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let (input, count) = (Arc::clone(&self.input), self.input.output_partitioning().partition_count());
        let start = move |partition: usize| {
            let (input, tasks) = (Arc::clone(&input), Arc::clone(&tasks));
            let part = async move {
                let memory = MemoryConsumer::new("partial aggregates").register(tasks.memory_pool());
                let (mut rows, mut batches) = (input.execute(partition, tasks)?, Vec::new());
                while let Some(batch) = rows.try_next().await? {
                    memory.try_grow(result_bytes(batch.columns()).map_err(Error::external)?)?;
                    batches.push(batch);
                }
                Result::<_>::Ok(stream::iter(batches).map(move |batch| {
                    // The reservation lasts until the last batch is taken.
                    let _ = &memory;
                    Ok(batch)
                }))
            };
            running::spawn(part.boxed())
        };
        // The parts that follow keep the cores busy while one is merged.
        let rows = stream::iter(0..count).map(start).buffered(cores().min(CORES_MAX) + 2).try_flatten();
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), rows)))
    }
}
