//! Keeps a row that a condition excludes from raising an error, as in `WHERE n > 2 AND n - 2 > 50` on an unsigned `n`.
//!
//! DataFusion evaluates both sides of AND and OR, turns CASE into them, and moves expressions across filters. That is
//! harmless unless an expression can fail (`mysql::fallible`). For those that can:
//!
//! - `pushdown` keeps a condition above the operators that exclude rows.
//! - [`rewrite`] makes AND and OR `lazy`. It runs after the logical optimizer, which would undo it.
//! - `projections` keeps a select list above its filter.

mod lazy;
mod projections;
mod pushdown;

use datafusion::catalog::Session;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{DFSchema, NullEquality, Result};
use datafusion::logical_expr::expr_rewriter::{NamePreserver, unnormalize_cols};
use datafusion::logical_expr::utils::{
    conjunction, merge_schema, split_binary_owned, split_conjunction, split_conjunction_owned,
};
use datafusion::logical_expr::{Expr, Join, LogicalPlan, Operator, lit, when};
use lazy::Connective;
pub(crate) use projections::KeepProjectionsAboveFilters;
pub(crate) use pushdown::PushDownSafeFilters;
use unum_dialect::fallible::can_fail;

/// Rewrites an optimized plan.
pub(crate) fn rewrite(plan: LogicalPlan, session: &dyn Session) -> Result<LogicalPlan> {
    let rewritten = plan.transform_up(|node| match node.expressions().iter().any(can_fail) {
        true => in_node(node, session).map(Transformed::yes),
        false => Ok(Transformed::no(node)),
    });
    Ok(rewritten?.data)
}

fn in_node(node: LogicalPlan, session: &dyn Session) -> Result<LogicalPlan> {
    let schema = match &node {
        LogicalPlan::TableScan(scan) => DFSchema::try_from(scan.source.schema())?,
        other => merge_schema(&other.inputs()),
    };
    let guards = Guards { session, schema };
    match node {
        LogicalPlan::TableScan(mut scan) => {
            if let Some(condition) = conjunction(unnormalize_cols(scan.filters.clone())) {
                // The other conditions also stay on their own, because pruning must recognize them.
                scan.filters.retain(|filter| !can_fail(filter));
                scan.filters.push(guards.expr(condition, Use::Condition)?);
            }
            Ok(LogicalPlan::TableScan(scan))
        }
        LogicalPlan::Filter(mut filter) => {
            filter.predicate = guards.expr(filter.predicate, Use::Condition)?;
            Ok(LogicalPlan::Filter(filter))
        }
        LogicalPlan::Join(join) => guards.join(join).map(LogicalPlan::Join),
        other => {
            let names = NamePreserver::new(&other);
            let guarded = other.map_expressions(|expr| {
                let name = names.save(&expr);
                Ok(Transformed::yes(name.restore(guards.expr(expr, Use::Value)?)))
            });
            Ok(guarded?.data)
        }
    }
}

/// How the result of an expression is used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Use {
    /// NULL has the same effect as false.
    Condition,
    Value,
}

struct Guards<'a> {
    session: &'a dyn Session,
    /// The columns that the expressions read.
    schema: DFSchema,
}

impl Guards<'_> {
    fn join(&self, mut join: Join) -> Result<Join> {
        let conditions = join.filter.as_ref().map(split_conjunction).unwrap_or_default();
        // Keys are computed first. An outer join cannot filter its preserved input before that, so each key repeats the
        // conditions on its input, and is NULL where they do not hold.
        let key = |key: Expr, input: &LogicalPlan| {
            let is_local = |condition: &&Expr| {
                !condition.is_volatile() && condition.column_refs().iter().all(|read| input.schema().has_column(read))
            };
            let needs_guard = can_fail(&key) && join.null_equality == NullEquality::NullEqualsNothing;
            match conjunction(conditions.iter().copied().filter(is_local).cloned()) {
                Some(guard) if needs_guard => self.expr(when(guard, key).end()?, Use::Value),
                _ => self.expr(key, Use::Value),
            }
        };
        let pair = |(left, right)| Ok((key(left, &join.left)?, key(right, &join.right)?));
        join.on = join.on.iter().cloned().map(pair).collect::<Result<_>>()?;
        if let Some(filter) = join.filter.take_if(|filter| can_fail(filter)) {
            // Hide even a single condition, because DataFusion computes its visible parts for all rows of one input.
            join.filter = Some(self.lazy(Connective::AllTrue, split_conjunction_owned(filter), Use::Condition)?);
        }
        Ok(join)
    }

    fn expr(&self, expr: Expr, usage: Use) -> Result<Expr> {
        if !can_fail(&expr) {
            return Ok(expr);
        }
        let of_children = match expr {
            Expr::BinaryExpr(ref binary) => match binary.op {
                Operator::And => {
                    let connective = if usage == Use::Condition { Connective::AllTrue } else { Connective::And };
                    return self.lazy(connective, split_binary_owned(expr, Operator::And), usage);
                }
                Operator::Or => return self.lazy(Connective::Or, split_binary_owned(expr, Operator::Or), usage),
                Operator::IsDistinctFrom | Operator::IsNotDistinctFrom if *binary.right == lit(true) => Use::Condition,
                _ => Use::Value,
            },
            Expr::Case(mut case) if case.expr.is_none() => {
                for (condition, result) in &mut case.when_then_expr {
                    **condition = self.expr(std::mem::take(condition), Use::Condition)?;
                    **result = self.expr(std::mem::take(result), usage)?;
                }
                case.else_expr = case.else_expr.map(|other| self.expr(*other, usage).map(Box::new)).transpose()?;
                return Ok(Expr::Case(case));
            }
            Expr::IsTrue(_) | Expr::IsNotTrue(_) => Use::Condition,
            Expr::Alias(_) => usage,
            _ => Use::Value,
        };
        Ok(expr.map_children(|child| self.expr(child, of_children).map(Transformed::yes))?.data)
    }

    fn lazy(&self, connective: Connective, mut operands: Vec<Expr>, usage: Use) -> Result<Expr> {
        // The optimizer may have moved a guard behind the operand that it protects.
        operands.sort_by_cached_key(can_fail);
        let operands = operands.into_iter().map(|operand| self.expr(operand, usage)).collect::<Result<_>>()?;
        lazy::call(connective, operands, &self.schema, self.session)
    }
}
