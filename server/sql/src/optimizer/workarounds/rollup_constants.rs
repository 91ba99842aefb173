//! Hides the properties of a ROLLUP's input.
//!
//! DataFusion assumes that a key which is constant or sorted in the input is so in the output, although totals replace
//! it with NULL. The final aggregation then emits partial totals, and sorts by the key are dropped.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};

use super::property_mask::{MaskedProperties, PropertyMask};

/// Hides the properties of a ROLLUP's input from the optimizer. Must run before the rules that add or remove sorts.
#[derive(Debug)]
pub(crate) struct MaskRollupInput;

impl PhysicalOptimizerRule for MaskRollupInput {
    fn name(&self) -> &str {
        "rollup_constants"
    }

    fn optimize(&self, plan: Arc<dyn ExecutionPlan>, _: &ConfigOptions) -> Result<Arc<dyn ExecutionPlan>> {
        let masked = plan.transform_up(|plan| {
            let rolls_up = plan.downcast_ref::<AggregateExec>().is_some_and(|aggregate| {
                matches!(aggregate.mode(), AggregateMode::Partial | AggregateMode::Single)
                    && aggregate.group_expr().has_grouping_set()
            });
            match rolls_up {
                true => plan.map_children(|input| {
                    Ok(Transformed::yes(Arc::new(PropertyMask::new(input, MaskedProperties::All)) as _))
                }),
                false => Ok(Transformed::no(plan)),
            }
        });
        masked.map(|masked| masked.data)
    }

    fn schema_check(&self) -> bool {
        true
    }
}
