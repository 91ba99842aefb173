//! Replaces the sorts of partitioned windows with [`sort`].

use std::fmt;
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{PhysicalExpr, PhysicalSortExpr};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::execution_plan::{ChildrenPropertiesMode, ReplaceChildrenOptions};
use datafusion::physical_plan::sorts::partitioned_topk::{PartitionedTopKExec, WindowFnKind};
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec};
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::{TryStreamExt, stream};

use crate::exec::partitions::are_hashable;
use crate::exec::partitions::sort::{Order, sort};

type Plan = Arc<dyn ExecutionPlan>;

/// Must run after all rules that add or move sorts.
#[derive(Debug)]
pub(crate) struct HashPartitions;

impl PhysicalOptimizerRule for HashPartitions {
    fn name(&self) -> &str {
        "hash_partitions"
    }

    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        let hashed = plan.transform_up(|plan| {
            if let Some(top) = plan.downcast_ref::<PartitionedTopKExec>()
                && top.fn_kind() == WindowFnKind::RowNumber
            {
                let (partition_by, order_by) = top.expr().split_at(top.partition_prefix_len());
                return PartitionSort::replace(&plan, partition_by, order_by, Some(top.fetch()));
            }

            let whole = plan.downcast_ref::<WindowAggExec>().map(WindowAggExec::window_expr);
            let bounded = plan.downcast_ref::<BoundedWindowAggExec>().map(BoundedWindowAggExec::window_expr);
            let Some(call) = whole.or(bounded).and_then(<[_]>::first).cloned() else {
                return Ok(Transformed::no(plan));
            };
            plan.map_children(|input| {
                let Some(sort) = input.downcast_ref::<SortExec>().filter(|sort| sort.fetch().is_none()) else {
                    return Ok(Transformed::no(input));
                };
                let leading = sort.expr().iter().take_while(|key| call.partition_by().contains(&key.expr)).count();
                let (partition_by, order_by) = sort.expr().split_at(leading);
                PartitionSort::replace(&input, partition_by, order_by, None)
            })
        });
        Ok(hashed?.data)
    }

    fn schema_check(&self) -> bool {
        true
    }
}

#[derive(Debug)]
struct PartitionSort {
    /// The operator whose input, properties and rows this one has.
    like: Plan,
    order: Order,
}

impl PartitionSort {
    fn replace(
        like: &Plan,
        partition_by: &[PhysicalSortExpr],
        order_by: &[PhysicalSortExpr],
        rows_max: Option<usize>,
    ) -> Result<Transformed<Plan>> {
        let (like, input) = (Arc::clone(like), like.children()[0].schema());
        if !are_hashable(partition_by.iter().map(|key| &key.expr), &input)? {
            return Ok(Transformed::no(like));
        }
        let order = Order { partition_by: partition_by.to_vec(), order_by: order_by.to_vec(), rows_max };
        Ok(Transformed::yes(Arc::new(Self { like, order })))
    }
}

impl DisplayAs for PartitionSort {
    fn fmt_as(&self, format: DisplayFormatType, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("Hashed ")?;
        self.like.fmt_as(format, out)
    }
}

impl ExecutionPlan for PartitionSort {
    fn name(&self) -> &str {
        "PartitionSort"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.like.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        self.like.children()
    }

    fn apply_expressions(
        &self,
        visit: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        self.like.apply_expressions(visit)
    }

    fn replace_children(self: Arc<Self>, children: Vec<Plan>, options: ReplaceChildrenOptions) -> Result<Plan> {
        let like = Arc::clone(&self.like).replace_children(children, options)?;
        Ok(Arc::new(Self { like, order: self.order.clone() }))
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Plan>) -> Result<Plan> {
        self.replace_children(children, ReplaceChildrenOptions::new(ChildrenPropertiesMode::Recompute))
    }

    fn execute(&self, partition: usize, tasks: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let input = self.children()[0].execute(partition, Arc::clone(&tasks))?;
        let rows = stream::once(sort(input, self.order.clone(), self.schema(), tasks)).try_flatten();
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), rows)))
    }
}
