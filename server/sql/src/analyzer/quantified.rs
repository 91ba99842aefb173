//! Rewrites quantified comparisons such as `x > ALL (SELECT …)` and `(a, b) IN (SELECT …)` as boolean subqueries.

use std::ops::ControlFlow;

use sqlparser::ast::{BinaryOperator, Expr, Query, SelectItem, SetExpr, Value, Visitor};
use unum_dialect::binary::compared;
use unum_dialect::expr::{call, null, operate, operator};
use unum_dialect::operator::{Binary, Operator};
use unum_dialect::query_rewrites::select::{QUERY, call_star, column_name, name, query_of, select_from};
use unum_dialect::syntax::visit::{Visit, visit_expressions_mut};

use super::walk::flow;
use crate::Error;

/// How a value is compared with the rows of a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Quantifier {
    /// The comparison must hold for at least one row.
    Any,
    /// The comparison must hold for every row.
    All,
}

/// Whether [`rewrite`] replaces `expr`.
pub(super) fn is_quantified(expr: &Expr) -> bool {
    match expr {
        Expr::InSubquery { expr, .. } => matches!(**expr, Expr::Tuple(_)),
        other => matches!(other, Expr::AnyOp { .. } | Expr::AllOp { .. }),
    }
}

/// Rewrites all quantified comparisons in a query.
pub(super) fn rewrite(query: &mut Query) -> Result<(), Error> {
    let visited = visit_expressions_mut(query, |expr| match is_quantified(expr) {
        true => flow(rewritten(std::mem::replace(expr, null())).map(|subquery| *expr = subquery)),
        false => ControlFlow::Continue(()),
    });
    visited.break_value().map_or(Ok(()), Err)
}

fn rewritten(expr: Expr) -> Result<Expr, Error> {
    let subquery = |operand: Expr| match operand {
        Expr::Subquery(query) => Ok(*query),
        _ => Err(Error::Invalid("ANY and ALL require a subquery; use IN for a list of values".to_owned())),
    };
    match expr {
        Expr::InSubquery { expr, subquery, negated } => {
            let found = quantified(*expr, &BinaryOperator::Eq, Quantifier::Any, *subquery)?;
            Ok(if negated { operator(Operator::Not, vec![found]) } else { found })
        }
        Expr::AnyOp { left, compare_op, right, .. } => {
            quantified(*left, &compare_op, Quantifier::Any, subquery(*right)?)
        }
        Expr::AllOp { left, compare_op, right } => quantified(*left, &compare_op, Quantifier::All, subquery(*right)?),
        other => Ok(other),
    }
}

/// Rewrites `value op ANY (query)` or `ALL` as a scalar subquery that returns true, false or NULL (unknown).
fn quantified(value: Expr, op: &BinaryOperator, quantifier: Quantifier, query: Query) -> Result<Expr, Error> {
    let values = match value {
        Expr::Tuple(values) => values,
        other => vec![other],
    };
    if values.iter().any(has_query) {
        return Err(Error::Invalid(
            "comparing a subquery with the rows of another subquery is not supported; move one of them into a \
             derived table"
                .into(),
        ));
    }
    let column = |position: usize| Expr::CompoundIdentifier(vec![name(QUERY), name(&column_name(position))]);
    let columns: Vec<Expr> = (0..values.len()).map(column).collect();
    let count = values.len();
    let holds = compared(values, op, columns)?;
    let all = || call_star("count");
    let known = || call("count", vec![holds.clone()]);
    // MAX and MIN ignore comparisons whose result is NULL.
    let (decisive, test) = match quantifier {
        Quantifier::Any => (true, call("max", vec![holds.clone()])),
        Quantifier::All => (false, call("min", vec![holds.clone()])),
    };
    let decided = if decisive { test } else { operator(Operator::Not, vec![test]) };
    let truth = |truth: bool| Expr::Value(Value::Boolean(truth).into());
    let answer = operator(
        Operator::Case,
        vec![decided, truth(decisive), operate(known(), Binary::Less, all()), null(), truth(!decisive)],
    );
    let select = select_from(vec![SelectItem::UnnamedExpr(answer)], query, count);
    Ok(Expr::Subquery(Box::new(query_of(SetExpr::Select(Box::new(select))))))
}

fn has_query(expr: &Expr) -> bool {
    struct QueryFinder;

    impl Visitor for QueryFinder {
        type Break = ();

        fn pre_visit_query(&mut self, _: &Query) -> ControlFlow<()> {
            ControlFlow::Break(())
        }
    }

    expr.visit(&mut QueryFinder).is_break()
}
