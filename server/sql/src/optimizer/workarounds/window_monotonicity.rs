//! Hides the monotonicity of window aggregates by passing them through an opaque identity function.
//!
//! DataFusion considers `MIN(x) OVER (ORDER BY y)` descending, although it is NULL until the first non-NULL `x`, and
//! removes sorts on it.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::{Expr, LogicalPlan, WindowFunctionDefinition};

use super::group_keys::make_opaque;

/// Hides the inferred ordering of window aggregate results from the optimizer.
pub(crate) fn rewrite(plan: LogicalPlan) -> Result<LogicalPlan> {
    let forgotten = plan.transform_up_with_subqueries(|plan| match plan {
        LogicalPlan::Window(window) if window.window_expr.iter().any(is_aggregate) => {
            // The window's results follow its input columns.
            let own = window.schema.columns().into_iter().skip(window.input.schema().fields().len()).collect();
            make_opaque(&own, &Arc::new(LogicalPlan::Window(window))).map(Transformed::yes)
        }
        other => Ok(Transformed::no(other)),
    });
    forgotten.map(|forgotten| forgotten.data)
}

fn is_aggregate(expr: &Expr) -> bool {
    match expr {
        Expr::Alias(alias) => is_aggregate(&alias.expr),
        Expr::WindowFunction(window) => matches!(window.fun, WindowFunctionDefinition::AggregateUDF(_)),
        _ => false,
    }
}
