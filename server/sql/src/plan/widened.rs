//! Refuses to order a column that pushed strings have widened to TEXT, because its numbers would sort as text.

use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::logical_expr::expr::WindowFunctionDefinition;
use datafusion::logical_expr::{BinaryExpr, Expr, LogicalPlan, Operator};

use super::origins::{Origin, origin};
use super::{apply, lineage};
use crate::Error;
use crate::tables::read_context::ReadContext;

/// Checks a lowered plan that reads `tables`. Lowering has wrapped each operand that is compared as a number.
pub(super) fn check_order(plan: &LogicalPlan, view: &ReadContext, tables: &[(String, String)]) -> Result<(), Error> {
    if !tables.iter().any(|(schema, table)| view.has_widened_columns(schema, table)) {
        return Ok(());
    }
    first_refusal(plan, view)?.map_or(Ok(()), |why| Err(Error::Invalid(why)))
}

fn first_refusal(plan: &LogicalPlan, view: &ReadContext) -> datafusion::error::Result<Option<String>> {
    let mut refusal = None;
    plan.apply_with_subqueries(|node| {
        for subquery in apply::subqueries(node) {
            refusal = refusal.take().or(first_refusal(subquery, view)?);
        }

        let mut check = |operand: &Expr| {
            for (scan, index) in lineage::sources(operand, node).into_iter().flatten() {
                let Origin { schema, own_table, own_name, .. } = origin(scan, index);
                refusal = refusal.take().or_else(|| view.order_refusal(&schema, &own_table, &own_name));
            }
        };
        if let LogicalPlan::Sort(sort) = node {
            sort.expr.iter().for_each(|key| check(&key.expr));
        }
        node.apply_expressions(|expr| {
            expr.apply(|expr| {
                ordered_operands(expr).into_iter().for_each(&mut check);
                Ok(TreeNodeRecursion::Continue)
            })
        })
    })?;
    Ok(refusal)
}

/// The operands whose order decides the value of `expr`.
fn ordered_operands(expr: &Expr) -> Vec<&Expr> {
    let is_extreme = |name: &str| ["min", "max", "least", "greatest"].iter().any(|own| name.ends_with(own));
    match expr {
        Expr::BinaryExpr(BinaryExpr {
            left,
            op: Operator::Lt | Operator::LtEq | Operator::Gt | Operator::GtEq,
            right,
        }) => {
            vec![left, right]
        }
        Expr::Between(between) => vec![&between.expr, &between.low, &between.high],
        Expr::ScalarFunction(call) if is_extreme(call.name()) => call.args.iter().collect(),
        Expr::AggregateFunction(call) => {
            let arguments = call.params.args.iter().filter(|_| is_extreme(call.func.name()));
            arguments.chain(call.params.order_by.iter().map(|key| &key.expr)).collect()
        }
        Expr::WindowFunction(call) => {
            let is_extreme = matches!(&call.fun, WindowFunctionDefinition::AggregateUDF(own) if is_extreme(own.name()));
            let arguments = call.params.args.iter().filter(|_| is_extreme);
            arguments.chain(call.params.order_by.iter().map(|key| &key.expr)).collect()
        }
        _ => Vec::new(),
    }
}
