//! Refuses to look for a status whose rows a table omits, because the empty answer would look like good news.

use datafusion::common::Result;
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::{BinaryExpr, Expr, LogicalPlan, Operator};
use unum_catalog::NodeStatus;
use unum_dialect::syntax::names::LAST_KNOWN;

use super::{apply, lineage};
use crate::Error;
use crate::tables::view_table::ViewTable;

/// A value that a plan compares with the nodes' status in a table that omits some statuses.
#[derive(Debug)]
pub(super) struct Comparison {
    pub(super) value: Expr,
    pub(super) omitted: &'static [NodeStatus],
    /// The table's name in `last_known`.
    table: String,
}

/// Checks a lowered plan.
pub(super) fn check_comparisons(plan: &LogicalPlan) -> Result<(), Error> {
    for Comparison { value, omitted, table } in comparisons(plan)? {
        let text = value.as_literal().and_then(|literal| literal.try_as_str()?);
        if let Some(status) = omitted.iter().map(|status| status.as_str()).find(|status| Some(*status) == text) {
            return Err(Error::Invalid(format!(
                "the query looks for nodes that are {status} in a table that omits them; read {LAST_KNOWN}.{table} instead"
            )));
        }
    }
    Ok(())
}

/// The comparisons of a lowered plan, with literals and with parameters.
pub(super) fn comparisons(plan: &LogicalPlan) -> Result<Vec<Comparison>> {
    let mut found = Vec::new();
    plan.apply_with_subqueries(|node| {
        for subquery in apply::subqueries(node) {
            found.extend(comparisons(subquery)?);
        }
        node.apply_expressions(|expr| {
            expr.apply(|expr| {
                // An inequality keeps its meaning.
                if matches!(expr, Expr::Not(negated) if !compared(negated).is_empty()) {
                    return Ok(TreeNodeRecursion::Jump);
                }
                let pairs = compared(expr).into_iter().filter(|(_, value)| may_be_status(value));
                found.extend(pairs.filter_map(|(operand, value)| comparison(operand, value, node)));
                Ok(TreeNodeRecursion::Continue)
            })
        })
    })?;
    Ok(found)
}

/// The pairs of operands that `expr` tests for equality.
fn compared(expr: &Expr) -> Vec<(&Expr, &Expr)> {
    match expr {
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq | Operator::IsNotDistinctFrom, right }) => {
            vec![(left, right), (right, left)]
        }
        Expr::InList(list) if !list.negated => list.list.iter().map(|value| (&*list.expr, value)).collect(),
        Expr::Case(case) => {
            let values = || case.when_then_expr.iter().map(|(when, _)| &**when);
            case.expr.iter().flat_map(|operand| values().map(|value| (&**operand, value))).collect()
        }
        _ => Vec::new(),
    }
}

fn may_be_status(value: &Expr) -> bool {
    let is_status = |text: &str| NodeStatus::ALL.iter().any(|status| status.as_str() == text);
    matches!(value, Expr::Placeholder(_))
        || value.as_literal().and_then(|literal| literal.try_as_str()?).is_some_and(is_status)
}

/// Returns `None` unless every source of the operand omits the same statuses.
fn comparison(operand: &Expr, value: &Expr, node: &LogicalPlan) -> Option<Comparison> {
    let of_source = |source: lineage::Source<'_>| {
        let (LogicalPlan::TableScan(scan), index) = source? else { return None };
        let provider = source_as_provider(&scan.source).ok()?;
        let column = scan.projected_schema.field(index).name();
        let (omitted, table) = provider.downcast_ref::<ViewTable>()?.omitted_statuses(column)?;
        Some(Comparison { value: value.clone(), omitted, table: table.to_owned() })
    };
    let all = lineage::sources(operand, node).into_iter().map(of_source);
    all.reduce(|first, other| first.filter(|first| other.is_some_and(|other| other.omitted == first.omitted)))?
}
