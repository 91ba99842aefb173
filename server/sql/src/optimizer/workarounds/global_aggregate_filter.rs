//! Inserts `LIMIT 1` between a filter and an aggregate without GROUP BY, to block filter pushdown.
//!
//! DataFusion pushes a predicate that references no column below any aggregate, even one that returns a row for empty
//! input. `1 = 2` then removes the counted rows instead of the count.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::logical_expr::{Limit, LogicalPlan, lit};

/// Adds `LIMIT 1` above each global aggregate under a filter or join, to block filter pushdown.
pub(crate) fn rewrite(plan: LogicalPlan) -> Result<LogicalPlan> {
    below(plan, false)
}

/// `is_conditional` is set if an ancestor of `plan` is a filter or join.
fn below(plan: LogicalPlan, is_conditional: bool) -> Result<LogicalPlan> {
    let is_one_row = matches!(&plan, LogicalPlan::Aggregate(aggregate) if aggregate.group_expr.is_empty());
    let adds_condition = matches!(plan, LogicalPlan::Filter(_) | LogicalPlan::Join(_));
    let plan = plan.map_children(|child| below(child, is_conditional || adds_condition).map(Transformed::yes))?.data;
    Ok(match is_one_row && is_conditional {
        true => LogicalPlan::Limit(Limit { skip: None, fetch: Some(Box::new(lit(1_i64))), input: Arc::new(plan) }),
        false => plan,
    })
}
