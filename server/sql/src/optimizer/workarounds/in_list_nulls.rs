//! Keeps DataFusion's simplifier from combining two IN lists into one, which ignores NULL.
//!
//! The simplifier treats `a IN (1, 2) AND a IN (3, 4)` as false and `a NOT IN (1, 2) OR a NOT IN (3, 4)` as true, but
//! both are NULL if `a` is. It also builds such lists itself, from `a = 1 OR a = 2`. While it runs, every operand of
//! AND and OR that could become a list is hidden in an identity function.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{Result, internal_err};
use datafusion::logical_expr::{
    ColumnarValue, Expr, LogicalPlan, Operator, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl,
    Signature, Volatility,
};
use datafusion::optimizer::simplify_expressions::SimplifyExpressions;
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};

/// The name of the rule that this one replaces.
pub(crate) const REPLACES: &str = "simplify_expressions";

const BARRIER: &str = "#in_list_barrier";

/// DataFusion's `SimplifyExpressions`, without the rewrites that combine IN lists.
#[derive(Debug)]
pub(crate) struct SimplifyKeepingNulls;

impl OptimizerRule for SimplifyKeepingNulls {
    fn name(&self) -> &str {
        REPLACES
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(&self, plan: LogicalPlan, config: &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>> {
        let hidden = plan.map_expressions(|expr| expr.transform_up(hide_lists))?;
        let simplified = SimplifyExpressions::new().rewrite(hidden.data, config)?;
        if !hidden.transformed {
            return Ok(simplified);
        }
        // Simplifying an aggregate can move it below a new projection.
        let reveal_all = |plan: LogicalPlan| plan.map_expressions(|expr| expr.transform_up(reveal));
        simplified.map_data(|plan| Ok(reveal_all(plan)?.data.map_children(reveal_all)?.data))
    }
}

fn connective(expr: &Expr) -> Option<Operator> {
    match expr {
        Expr::BinaryExpr(binary) if matches!(binary.op, Operator::And | Operator::Or) => Some(binary.op),
        _ => None,
    }
}

fn hide_lists(expr: Expr) -> Result<Transformed<Expr>> {
    let Some(op) = connective(&expr) else { return Ok(Transformed::no(expr)) };
    expr.map_children(|operand| {
        // An operand with the same connective (AND or OR) as its parent needs no barrier. In such a chain, the
        // simplifier only forms unions of IN lists, which is correct.
        let could_become_list = connective(&operand) != Some(op)
            && operand.exists(|part| Ok(matches!(part, Expr::InList(_)) || connective(part).is_some()))?;
        Ok(match could_become_list {
            true => {
                let barrier = ScalarUDF::from(Barrier(Signature::any(1, Volatility::Immutable)));
                Transformed::yes(barrier.call(vec![operand]))
            }
            false => Transformed::no(operand),
        })
    })
}

fn reveal(expr: Expr) -> Result<Transformed<Expr>> {
    Ok(match expr {
        Expr::ScalarFunction(mut call) if call.name() == BARRIER => Transformed::yes(call.args.remove(0)),
        other => Transformed::no(other),
    })
}

/// An identity function with the name and nullability of its argument, so that it does not change a plan's schema.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Barrier(Signature);

impl ScalarUDFImpl for Barrier {
    fn name(&self) -> &'static str {
        BARRIER
    }

    fn schema_name(&self, args: &[Expr]) -> Result<String> {
        Ok(args.iter().map(|arg| arg.schema_name().to_string()).collect())
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Boolean)
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs<'_>) -> Result<FieldRef> {
        args.arg_fields.first().map_or_else(|| internal_err!("{BARRIER} has no argument"), |arg| Ok(Arc::clone(arg)))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        args.args.into_iter().next().map_or_else(|| internal_err!("{BARRIER} has no argument"), Ok)
    }
}
