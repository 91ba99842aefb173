//! Replaces the sorts of partitioned windows with [`sort`](crate::exec::partitions::sort).

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::physical_expr::PhysicalSortExpr;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::sorts::partitioned_topk::{PartitionedTopKExec, WindowFnKind};
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec};

use crate::exec::partitions::are_hashable;
use crate::exec::partitions::operator::{HashedPartitions, Work};
use crate::exec::partitions::sort::Order;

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
                return replace(&plan, partition_by, order_by, Some(top.fetch()));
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
                replace(&input, partition_by, order_by, None)
            })
        });
        Ok(hashed?.data)
    }

    fn schema_check(&self) -> bool {
        true
    }
}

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
    Ok(Transformed::yes(HashedPartitions::plan(like, Work::Sort(order))))
}
