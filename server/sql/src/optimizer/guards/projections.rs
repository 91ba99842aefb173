//! Keeps a projection that can fail above the filters in its input. DataFusion swaps the two if that narrows the rows.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::projection::ProjectionExec;
use unum_dialect::fallible::call_can_fail;

use crate::optimizer::workarounds::constraint_mask::ConstraintMask;

/// Puts an operator that no projection passes below each such projection.
#[derive(Debug)]
pub(crate) struct KeepProjectionsAboveFilters;

impl PhysicalOptimizerRule for KeepProjectionsAboveFilters {
    fn name(&self) -> &str {
        "keep_projections_above_filters"
    }

    fn optimize(&self, plan: Arc<dyn ExecutionPlan>, _: &ConfigOptions) -> Result<Arc<dyn ExecutionPlan>> {
        let kept = plan.transform_up(|plan| {
            let mut columns = plan.downcast_ref::<ProjectionExec>().into_iter().flat_map(ProjectionExec::expr);
            if !columns.any(|column| can_fail(&column.expr)) || !plan.exists(|node| Ok(node.is::<FilterExec>()))? {
                return Ok(Transformed::no(plan));
            }
            plan.map_children(|input| Ok(Transformed::yes(Arc::new(ConstraintMask::new(input)) as _)))
        });
        Ok(kept?.data)
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn can_fail(expr: &Arc<dyn PhysicalExpr>) -> bool {
    let fails = |call: &ScalarFunctionExpr| call_can_fail(call.fun(), false);
    expr.exists(|part| Ok(part.downcast_ref().is_some_and(fails))).unwrap_or(true)
}
