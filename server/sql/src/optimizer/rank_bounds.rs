//! Makes a filter on a rank, as in "the top three per node", visible to DataFusion's `WindowTopN`.
//!
//! That rule keeps a few rows per partition instead of sorting all rows. It recognizes only `rank <= n` as a filter's
//! whole condition, whereas MySQL's ranks are signed, and `rank = 1` is just as common.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Schema};
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, Column, Literal, lit};
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr, split_conjunction};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::window_topn::WindowTopN;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::filter::FilterExec;

/// The highest bound that is used. Keeping more rows per partition is no faster than sorting.
const RANK_MAX: u64 = 1000;

/// Replaces DataFusion's rule of the same name.
#[derive(Debug)]
pub(crate) struct BoundRanks;

impl PhysicalOptimizerRule for BoundRanks {
    fn name(&self) -> &str {
        "WindowTopN"
    }

    fn optimize(&self, plan: Arc<dyn ExecutionPlan>, config: &ConfigOptions) -> Result<Arc<dyn ExecutionPlan>> {
        let bounded = plan.transform_up(|plan| {
            let Some(filter) = plan.downcast_ref::<FilterExec>() else { return Ok(Transformed::no(plan)) };
            let input = filter.input().schema();
            let conditions = split_conjunction(filter.predicate());
            for condition in conditions.into_iter().filter_map(|condition| upper_bound(condition, &input)) {
                let bounded = Arc::new(FilterExec::try_new(condition, Arc::clone(filter.input()))?);
                let top = WindowTopN::new().optimize(bounded, config)?;
                if !top.is::<FilterExec>() {
                    return plan.map_children(|_| Ok(Transformed::yes(Arc::clone(&top))));
                }
            }
            Ok(Transformed::no(plan))
        });
        Ok(bounded?.data)
    }

    fn schema_check(&self) -> bool {
        true
    }
}

/// The `column <= n` that follows from comparing `signed(column)` with a number, if the column has the type of a rank.
fn upper_bound(condition: &Arc<dyn PhysicalExpr>, input: &Schema) -> Option<Arc<dyn PhysicalExpr>> {
    let binary = condition.downcast_ref::<BinaryExpr>()?;
    let (signed, op, number) = match binary.left().downcast_ref::<Literal>() {
        Some(number) => (binary.right(), binary.op().swap()?, number),
        None => (binary.left(), *binary.op(), binary.right().downcast_ref()?),
    };
    let [column] = signed.downcast_ref::<ScalarFunctionExpr>().filter(|call| call.name() == "signed")?.args() else {
        return None;
    };
    let most = match (op, number.value()) {
        (Operator::Eq | Operator::LtEq, ScalarValue::Int64(Some(number))) => u64::try_from(*number).ok()?,
        (Operator::Lt, ScalarValue::Int64(Some(number))) => u64::try_from(*number).ok()?.checked_sub(1)?,
        _ => return None,
    };
    let field = input.fields().get(column.downcast_ref::<Column>()?.index())?;
    let is_usable = *field.data_type() == DataType::UInt64 && (1..=RANK_MAX).contains(&most);
    is_usable.then(|| Arc::new(BinaryExpr::new(Arc::clone(column), Operator::LtEq, lit(most))) as _)
}
