//! Computes windows such as `SUM(x) OVER (PARTITION BY k)` without a sort.
//!
//! MySQL returns the rows of such a window by partition. So this applies only where their order does not matter.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::physical_expr::window::{AggregateWindowExpr, PlainAggregateWindowExpr, WindowExpr};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::windows::WindowAggExec;

use crate::exec::parallel::{MERGEABLE, ROW_WISE};
use crate::exec::partitions::are_hashable;
use crate::exec::partitions::operator::{HashedPartitions, Work};
use crate::exec::partitions::totals::Totals;

type Plan = Arc<dyn ExecutionPlan>;

/// Must run before the rule that adds the windows' sorts.
#[derive(Debug)]
pub(crate) struct HashTotals;

impl PhysicalOptimizerRule for HashTotals {
    fn name(&self) -> &str {
        "hash_totals"
    }

    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        Ok(hash_totals(plan, true)?.data)
    }

    fn schema_check(&self) -> bool {
        true
    }
}

/// `needs_order` is whether the order of the plan's rows can affect the query's result.
fn hash_totals(plan: Plan, needs_order: bool) -> Result<Transformed<Plan>> {
    if !needs_order && let Some(totals) = totals_of(&plan)? {
        let plan = plan.map_children(|input| hash_totals(input, false))?.data;
        return Ok(Transformed::yes(HashedPartitions::plan(plan, Work::Totals(totals))));
    }
    let input_needs_order = if let Some(aggregate) = plan.downcast_ref::<AggregateExec>() {
        let ignores_order = aggregate.aggr_expr().iter().all(|call| MERGEABLE.contains(&call.fun().name()));
        // Groups come in the order of their first rows.
        !ignores_order || (needs_order && !aggregate.group_expr().is_empty())
    } else if ROW_WISE.contains(&plan.name()) && plan.fetch().is_none() {
        needs_order
    } else {
        !plan.is::<SortExec>()
    };
    plan.map_children(|input| hash_totals(input, input_needs_order))
}

/// The aggregates of a window operator, if each has one value of a fixed size for each partition.
fn totals_of(plan: &Plan) -> Result<Option<Totals>> {
    let Some(window) = plan.downcast_ref::<WindowAggExec>() else { return Ok(None) };
    let partition_by = window.window_expr()[0].partition_by().to_vec();
    if !are_hashable(&partition_by, &window.input().schema())? {
        return Ok(None);
    }

    let mut aggregates = Vec::new();
    for call in window.window_expr() {
        let Some(call) = call.as_any().downcast_ref::<PlainAggregateWindowExpr>() else { return Ok(None) };
        let is_whole = call.is_constant_in_partition() && call.order_by().is_empty() && call.filter_expr().is_none();
        if !is_whole || call.partition_by() != partition_by || !call.field()?.data_type().is_primitive() {
            return Ok(None);
        }
        aggregates.push(call.get_aggregate_expr().clone());
    }
    Ok(Some(Totals { partition_by, aggregates }))
}
