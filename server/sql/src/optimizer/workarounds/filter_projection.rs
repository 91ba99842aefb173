//! Splits a filter with an embedded projection into a filter and a projection, before projection pushdown.
//!
//! DataFusion's `ProjectionPushdown` assumes that a filter outputs all of its input columns. It treats output indices
//! as input indices, so the predicate may end up reading another column of the same name.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::filter::{FilterExec, FilterExecBuilder};
use datafusion::physical_plan::projection::{ProjectionExec, ProjectionExpr};

/// Moves a filter's embedded projection into a separate operator.
#[derive(Debug)]
pub(crate) struct SplitFilterProjection;

/// The DataFusion rule that this rule must precede.
pub(crate) const BEFORE: &str = "ProjectionPushdown";

impl PhysicalOptimizerRule for SplitFilterProjection {
    fn name(&self) -> &str {
        "filter_projection"
    }

    fn optimize(&self, plan: Arc<dyn ExecutionPlan>, _: &ConfigOptions) -> Result<Arc<dyn ExecutionPlan>> {
        let whole =
            plan.transform_up(|plan| match plan.downcast_ref::<FilterExec>().map(split_projection).transpose()? {
                Some(Some(split)) => Ok(Transformed::yes(split)),
                _ => Ok(Transformed::no(plan)),
            });
        whole.map(|whole| whole.data)
    }

    fn schema_check(&self) -> bool {
        true
    }
}

/// Splits `filter` into a plain filter and a projection. Returns `None` if it has no embedded projection.
fn split_projection(filter: &FilterExec) -> Result<Option<Arc<dyn ExecutionPlan>>> {
    let Some(kept) = filter.projection() else { return Ok(None) };
    let input = filter.input();
    let whole = FilterExecBuilder::new(Arc::clone(filter.predicate()), Arc::clone(input)).with_fetch(filter.fetch());
    let schema = input.schema();
    let column = |at: &usize| {
        let name = schema.field(*at).name();
        ProjectionExpr { expr: Arc::new(Column::new(name, *at)), alias: name.clone() }
    };
    let columns: Vec<ProjectionExpr> = kept.iter().map(column).collect();
    Ok(Some(Arc::new(ProjectionExec::try_new(columns, Arc::new(whole.build()?))?)))
}
