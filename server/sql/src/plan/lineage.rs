//! Traces a value back to the table columns that it can come from unchanged.

use datafusion::common::Column;
use datafusion::logical_expr::{Expr, LogicalPlan};

/// A scan and the index of one of its columns, or `None` for a value that is computed.
pub(super) type Source<'a> = Option<(&'a LogicalPlan, usize)>;

/// The sources of `expr`, as an expression of `node`.
pub(super) fn sources<'a>(expr: &Expr, node: &'a LogicalPlan) -> Vec<Source<'a>> {
    match expr {
        Expr::Column(column) => {
            let of_input =
                |input: &'a LogicalPlan| Some(of_output(input, input.schema().maybe_index_of_column(column)?));
            node.inputs().into_iter().find_map(of_input).unwrap_or_else(|| vec![None])
        }
        Expr::Alias(alias) => sources(&alias.expr, node),
        Expr::ScalarFunction(call) if matches!(call.name(), "coalesce" | "nvl" | "nullif") => {
            call.args.iter().flat_map(|argument| sources(argument, node)).collect()
        }
        Expr::Case(case) => {
            let results = case.when_then_expr.iter().map(|(_, then)| then).chain(&case.else_expr);
            results.flat_map(|result| sources(result, node)).collect()
        }
        _ => vec![None],
    }
}

/// The sources of the output column `index` of `plan`.
fn of_output(plan: &LogicalPlan, index: usize) -> Vec<Source<'_>> {
    let of_expr = |exprs: &[Expr]| exprs.get(index).map_or_else(|| vec![None], |expr| sources(expr, plan));
    match plan {
        LogicalPlan::TableScan(_) => vec![Some((plan, index))],
        LogicalPlan::Projection(projection) => of_expr(&projection.expr),
        LogicalPlan::Aggregate(aggregate) => of_expr(&aggregate.group_expr),
        LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) | LogicalPlan::RecursiveQuery(_) => {
            plan.inputs().into_iter().flat_map(|input| of_output(input, index)).collect()
        }
        _ => sources(&Expr::Column(Column::from(plan.schema().qualified_field(index))), plan),
    }
}
