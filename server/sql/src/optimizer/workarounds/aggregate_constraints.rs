//! Hides an aggregate's uniqueness constraints from the operators above it.
//!
//! DataFusion marks group keys as unique but does not remap their indices when a projection reorders columns. For
//! `SELECT c, k` over `GROUP BY k` it considers `c` unique and drops the sort keys after `c`.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec};
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};

use super::constraint_mask::ConstraintMask;

/// Hides the uniqueness constraints of aggregates. Must run before any rule that uses orderings.
#[derive(Debug)]
pub(crate) struct MaskAggregateConstraints;

impl PhysicalOptimizerRule for MaskAggregateConstraints {
    fn name(&self) -> &str {
        "aggregate_constraints"
    }

    fn optimize(&self, plan: Arc<dyn ExecutionPlan>, _: &ConfigOptions) -> Result<Arc<dyn ExecutionPlan>> {
        // The minimum number of order-dependent operators in a plan that needs this workaround. A sort can be wrongly
        // removed only if one operator provides an ordering and another requires one.
        const ORDERS_MIN: usize = 2;
        let mut orders = 0;
        plan.apply(|plan| {
            orders += usize::from(depends_on_order(plan));
            Ok(TreeNodeRecursion::Continue)
        })?;
        if orders < ORDERS_MIN {
            return Ok(plan);
        }
        let silent = plan.transform_up(|plan| {
            let has_constraints = plan.downcast_ref::<AggregateExec>().is_some()
                && plan.equivalence_properties().constraints().iter().next().is_some();
            match has_constraints {
                true => Ok(Transformed::yes(Arc::new(ConstraintMask::new(plan)) as _)),
                false => Ok(Transformed::no(plan)),
            }
        });
        silent.map(|silent| silent.data)
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn depends_on_order(plan: &Arc<dyn ExecutionPlan>) -> bool {
    plan.downcast_ref::<SortExec>().is_some()
        || plan.downcast_ref::<BoundedWindowAggExec>().is_some()
        || plan.downcast_ref::<WindowAggExec>().is_some()
}
