//! Runs the aggregates of a large table on several cores.
//!
//! Plans are made for one thread, and cached regardless of table sizes. So an aggregate is split only when it starts.
//! Each part of the table is aggregated in a task of its own, and the results are merged in the table's order. They
//! therefore do not depend on timing or on the number of cores.

use std::fmt;
use std::sync::Arc;
use std::task::Poll;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::common::{DataFusionError, JoinType, Result, internal_err};
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode, PhysicalGroupBy};
use datafusion::physical_plan::execution_plan::{ChildrenPropertiesMode, ReplaceChildrenOptions, reset_plan_states};
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::{PartitionStream, StreamingTableExec};
use datafusion::physical_plan::udaf::AggregateFunctionExpr;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, PlanProperties};
use futures::stream::BoxStream;
use futures::{FutureExt, Stream, StreamExt, TryStreamExt, stream};
use tokio::sync::mpsc;
use unum_common::thread_pool::cores;
use unum_dialect::running;

use super::batches::result_bytes;
use crate::Error;
use crate::plan::plan::{is_reusable, is_volatile};
use crate::tables::scan::TableScan;

/// Aggregates whose state is small, and whose result does not depend on the order of rows.
pub(crate) const MERGEABLE: [&str; 11] =
    ["count", "sum", "min", "max", "var", "var_pop", "stddev", "stddev_pop", "bit_and", "bit_or", "bit_xor"];

/// Operators that treat each row on its own.
pub(crate) const ROW_WISE: [&str; 4] = ["CooperativeExec", "FilterExec", "ProjectionExec", "SilentExec"];

/// The most cores that one aggregate uses. Merging the parts limits the gain from more.
const CORES_MAX: usize = 8;

/// The size of a part's results at which it waits to be merged.
const AHEAD_BYTES_MAX: usize = 4 * 1024 * 1024;

type Plan = Arc<dyn ExecutionPlan>;

/// Splits the large aggregates of a bound plan.
pub(crate) fn split(plan: Plan) -> Result<Plan> {
    let split = plan.transform_up(|plan| {
        Ok(match SplitAggregate::of(&plan)? {
            Some(split) => Transformed::yes(Arc::new(split) as Plan),
            None => Transformed::no(plan),
        })
    });
    Ok(split?.data)
}

/// An aggregate that runs in parts, or as a whole if they need too much memory.
#[derive(Debug, Clone)]
struct SplitAggregate {
    whole: Plan,
    /// Each of its partitions aggregates one part.
    partial: Arc<AggregateExec>,
}

impl SplitAggregate {
    fn of(plan: &Plan) -> Result<Option<Self>> {
        let Some(whole) = plan.downcast_ref::<AggregateExec>() else { return Ok(None) };
        let is_mergeable = |aggregate: &Arc<AggregateFunctionExpr>| {
            MERGEABLE.contains(&aggregate.fun().name()) && !aggregate.is_distinct() && aggregate.order_bys().is_empty()
        };
        let is_plain = *whole.mode() == AggregateMode::Single && whole.limit_options().is_none();
        if !is_plain || !whole.aggr_expr().iter().all(is_mergeable) {
            return Ok(None);
        }
        let Some(parts) = in_parts(whole.input())? else { return Ok(None) };
        if is_volatile(whole)? || !is_reusable(plan) {
            return Ok(None);
        }
        let partial = stage(whole, AggregateMode::Partial, whole.group_expr().clone(), parts)?;
        Ok(Some(Self { whole: Arc::clone(plan), partial: Arc::new(partial) }))
    }

    fn merged(&self, tasks: &Arc<TaskContext>, is_running: mpsc::Sender<()>) -> Result<SendableRecordBatchStream> {
        let schema = self.partial.schema();
        let parts =
            Arc::new(InOrder { input: Arc::clone(&self.partial) as Plan, schema: Arc::clone(&schema), is_running });
        let parts = Arc::new(StreamingTableExec::try_new(schema, vec![parts], None, [], false, None)?);
        stage(&self.partial, AggregateMode::Final, self.partial.group_expr().as_final(), parts)?
            .execute(0, Arc::clone(tasks))
    }

    async fn rows(self, tasks: Arc<TaskContext>) -> Result<BoxStream<'static, Result<RecordBatch>>> {
        let (is_running, mut parts) = mpsc::channel(1);
        let mut merged = self.merged(&tasks, is_running)?.fuse();
        // An aggregate returns its first rows after it has read all its input.
        match merged.try_next().await {
            Err(error) if matches!(error.find_root(), DataFusionError::ResourcesExhausted(_)) => {
                drop((merged, self.partial));
                // Nothing is sent, so this waits until the parts have released their memory.
                parts.recv().await;
                Ok(reset_plan_states(self.whole)?.execute(0, tasks)?.boxed())
            }
            first => Ok(stream::iter(first?.map(Ok)).chain(merged).boxed()),
        }
    }
}

/// A stage with the aggregate functions of `like`.
fn stage(like: &AggregateExec, mode: AggregateMode, groups: PhysicalGroupBy, input: Plan) -> Result<AggregateExec> {
    AggregateExec::try_new(
        mode,
        groups,
        like.aggr_expr().to_vec(),
        like.filter_expr().to_vec(),
        input,
        like.input_schema(),
    )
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

impl DisplayAs for SplitAggregate {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for SplitAggregate {
    fn name(&self) -> &str {
        "SplitAggregate"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.whole.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.whole]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn replace_children(self: Arc<Self>, children: Vec<Plan>, _: ReplaceChildrenOptions) -> Result<Plan> {
        match <[_; 1]>::try_from(children) {
            Ok([whole]) => Ok(Self::of(&whole)?.map_or(whole, |split| Arc::new(split))),
            Err(children) => internal_err!("expected one input, got {}", children.len()),
        }
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Plan>) -> Result<Plan> {
        self.replace_children(children, ReplaceChildrenOptions::new(ChildrenPropertiesMode::Recompute))
    }

    fn execute(&self, _: usize, tasks: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let rows = stream::once(self.clone().rows(tasks)).try_flatten();
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), rows)))
    }
}

/// Runs the partitions of a plan in parallel, and returns their rows one partition after the other.
#[derive(Debug)]
struct InOrder {
    input: Plan,
    schema: SchemaRef,
    /// Each partition's task holds a clone.
    is_running: mpsc::Sender<()>,
}

impl PartitionStream for InOrder {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    fn execute(&self, tasks: Arc<TaskContext>) -> SendableRecordBatchStream {
        let (input, is_running) = (Arc::clone(&self.input), self.is_running.clone());
        let start = move |partition| {
            let (rows, is_running) = (run_ahead(Arc::clone(&input), partition, Arc::clone(&tasks)), is_running.clone());
            running::spawn(rows.inspect(move |_| drop(is_running)).boxed())
        };
        let parts = stream::iter(0..self.input.output_partitioning().partition_count()).map(start);
        // The parts that follow keep the cores busy while one is merged.
        let rows = parts.buffered(cores().min(CORES_MAX) + 2).try_flatten();
        Box::pin(RecordBatchStreamAdapter::new(Arc::clone(&self.schema), rows))
    }
}

/// Computes the first rows of a partition, which are usually all of them. The others are computed when they are read.
async fn run_ahead(
    plan: Plan,
    partition: usize,
    tasks: Arc<TaskContext>,
) -> Result<impl Stream<Item = Result<RecordBatch>>> {
    let memory = MemoryConsumer::new("partial aggregates").register(tasks.memory_pool());
    let (mut rest, mut first) = (plan.execute(partition, tasks)?.fuse(), Vec::new());
    while memory.size() < AHEAD_BYTES_MAX
        && let Some(batch) = rest.try_next().await?
    {
        memory.try_grow(result_bytes(batch.columns()).map_err(Error::external)?)?;
        first.push(Ok(batch));
    }
    let release = stream::poll_fn(move |_| {
        memory.free();
        Poll::Ready(None)
    });
    Ok(stream::iter(first).chain(release).chain(rest))
}
