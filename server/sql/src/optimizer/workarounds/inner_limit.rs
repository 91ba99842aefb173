//! Hides the order of a subquery with a LIMIT from the operators that sort its rows again.
//!
//! DataFusion moves the outer sort below the limit, and gives it the number of rows without the offset.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::limit::GlobalLimitExec;
use datafusion::physical_plan::sorts::sort::SortExec;

use super::property_mask::{MaskedProperties, PropertyMask};

/// Must run before the rules that move sorts.
#[derive(Debug)]
pub(crate) struct MaskInnerLimits;

impl PhysicalOptimizerRule for MaskInnerLimits {
    fn name(&self) -> &str {
        "inner_limit"
    }

    fn optimize(&self, plan: Arc<dyn ExecutionPlan>, _: &ConfigOptions) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(mask(plan, false)?.data)
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn mask(plan: Arc<dyn ExecutionPlan>, is_sorted_above: bool) -> Result<Transformed<Arc<dyn ExecutionPlan>>> {
    let limits = plan.is::<GlobalLimitExec>() || (plan.is::<SortExec>() && plan.fetch().is_some());
    let sorts = plan.is::<SortExec>() || plan.required_input_ordering().iter().any(Option::is_some);
    let plan = plan.map_children(|child| mask(child, sorts || (is_sorted_above && !limits)))?;
    Ok(match limits && is_sorted_above {
        true => Transformed::yes(Arc::new(PropertyMask::new(plan.data, MaskedProperties::All))),
        false => plan,
    })
}
