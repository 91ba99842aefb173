//! Hides the constants and equivalences of an outer join's NULL-padded inputs.
//!
//! DataFusion propagates them to the join's output. For `… LEFT JOIN (SELECT 0 AS c …) d` it would drop a sort on `d.c`
//! and return NULL and 0 in arbitrary order.

use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{JoinType, Result};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::execution_plan::{ChildrenPropertiesMode, ReplaceChildrenOptions};
use datafusion::physical_plan::joins::{HashJoinExec, NestedLoopJoinExec};
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};

use super::property_mask::{MaskedProperties, PropertyMask};

/// Hides constants on the null-padded side of outer joins. Must run before any rule that uses orderings.
#[derive(Debug)]
pub(crate) struct MaskOuterJoinConstants;

impl PhysicalOptimizerRule for MaskOuterJoinConstants {
    fn name(&self) -> &str {
        "outer_join_constants"
    }

    fn optimize(&self, plan: Arc<dyn ExecutionPlan>, _: &ConfigOptions) -> Result<Arc<dyn ExecutionPlan>> {
        let silent = plan.transform_up(|plan| {
            let fills = fills(join_type(&plan));
            let is_known =
                |side: &Arc<dyn ExecutionPlan>| side.equivalence_properties().eq_group().iter().next().is_some();
            let children = plan.children();
            if !children.iter().zip(fills).any(|(side, fills)| fills && is_known(side)) {
                return Ok(Transformed::no(plan));
            }
            let children = children.into_iter().zip(fills).map(|(side, fills)| match fills && is_known(side) {
                true => Arc::new(PropertyMask::new(Arc::clone(side), MaskedProperties::All)) as _,
                false => Arc::clone(side),
            });
            let children = children.collect();
            let options = ReplaceChildrenOptions::new(ChildrenPropertiesMode::Recompute);
            plan.replace_children(children, options).map(Transformed::yes)
        });
        silent.map(|silent| silent.data)
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn join_type(plan: &Arc<dyn ExecutionPlan>) -> Option<JoinType> {
    let hash = plan.downcast_ref::<HashJoinExec>().map(|join| *join.join_type());
    hash.or_else(|| plan.downcast_ref::<NestedLoopJoinExec>().map(|join| *join.join_type()))
}

/// Whether the join pads its left and right inputs with NULLs for unmatched rows.
fn fills(join: Option<JoinType>) -> [bool; 2] {
    match join {
        Some(JoinType::Left) => [false, true],
        Some(JoinType::Right) => [true, false],
        Some(JoinType::Full) => [true, true],
        _ => [false, false],
    }
}
