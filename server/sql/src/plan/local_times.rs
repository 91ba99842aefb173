//! Finds the result columns that come from `CONVERT_TZ`. They hold local times, which must not be labelled as UTC.

use datafusion::common::tree_node::TreeNode;
use datafusion::logical_expr::{Expr, LogicalPlan};

/// The metadata key of a timestamp column whose time zone is unknown.
pub const LOCAL_TIME: &str = "unum.local_time";

/// For each column of an unoptimized plan, whether it is computed from a `CONVERT_TZ` call.
pub(crate) fn of(plan: &LogicalPlan) -> Vec<bool> {
    let inputs: Vec<(&LogicalPlan, Vec<bool>)> = plan.inputs().into_iter().map(|input| (input, of(input))).collect();
    let is_local = |expr: &Expr| {
        let found = expr.exists(|part| {
            Ok(match part {
                Expr::ScalarFunction(call) => call.name() == "convert_tz",
                Expr::ScalarSubquery(subquery) => of(&subquery.subquery).contains(&true),
                Expr::Column(column) => inputs
                    .iter()
                    .any(|(input, local)| input.schema().maybe_index_of_column(column).is_some_and(|at| local[at])),
                _ => false,
            })
        });
        found.unwrap_or(false)
    };
    let passed_on = inputs.iter().flat_map(|(_, local)| local.iter().copied());
    let mut local: Vec<bool> = match plan {
        LogicalPlan::Projection(projection) => projection.expr.iter().map(is_local).collect(),
        LogicalPlan::Aggregate(aggregate) => {
            let mut keys: Vec<bool> = match aggregate.group_expr.as_slice() {
                [Expr::GroupingSet(set)] => set.distinct_expr().into_iter().map(is_local).collect(),
                keys => keys.iter().map(is_local).collect(),
            };
            keys.resize(plan.schema().fields().len() - aggregate.aggr_expr.len(), false);
            keys.into_iter().chain(aggregate.aggr_expr.iter().map(is_local)).collect()
        }
        LogicalPlan::Window(window) => passed_on.chain(window.window_expr.iter().map(is_local)).collect(),
        LogicalPlan::Union(_) => {
            let in_any = |at: usize| inputs.iter().any(|(_, local)| local.get(at) == Some(&true));
            (0..plan.schema().fields().len()).map(in_any).collect()
        }
        _ => passed_on.collect(),
    };
    local.resize(plan.schema().fields().len(), false);
    local
}
