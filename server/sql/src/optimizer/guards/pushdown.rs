//! Filter pushdown that keeps a condition that can fail from overtaking the conditions before it.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{Result, internal_err};
use datafusion::logical_expr::utils::{conjunction, split_conjunction_owned};
use datafusion::logical_expr::{Expr, Filter, Join, LogicalPlan};
use datafusion::optimizer::push_down_filter::PushDownFilter;
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};
use unum_dialect::fallible::can_fail;

/// Replaces DataFusion's rule of the same name.
#[derive(Debug)]
pub(crate) struct PushDownSafeFilters;

impl OptimizerRule for PushDownSafeFilters {
    fn name(&self) -> &str {
        "push_down_filter"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::TopDown)
    }

    fn rewrite(&self, mut plan: LogicalPlan, config: &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>> {
        let mut is_merged = false;
        if let LogicalPlan::Filter(filter) = &mut plan {
            // DataFusion would merge the filters and push the result in one step.
            while let LogicalPlan::Filter(earlier) = filter.input.as_ref() {
                let mut all = split_conjunction_owned(earlier.predicate.clone());
                let mut later = split_conjunction_owned(std::mem::take(&mut filter.predicate));
                later.retain(|condition| !all.contains(condition));
                all.extend(later);
                filter.predicate = conjunction(all).unwrap_or_default();
                filter.input = Arc::clone(&earlier.input);
                is_merged = true;
            }
            if can_fail(&filter.predicate) && keeps_conditions(filter)? {
                let (fallible, safe) = partition(std::mem::take(&mut filter.predicate));
                filter.predicate = fallible.unwrap_or_default();
                if let Some(safe) = safe {
                    filter.input = Arc::new(LogicalPlan::Filter(Filter::try_new(safe, Arc::clone(&filter.input))?));
                }
                return Ok(Transformed::yes(plan));
            }
        }

        let mut held = None;
        if let Some(join) = top_join(&mut plan)
            && join.filter.as_ref().is_some_and(can_fail)
            && !computes_fallible(&LogicalPlan::Join(join.clone()))?
        {
            (held, join.filter) = join.filter.take().map(partition).unwrap_or_default();
        }
        let mut pushed = PushDownFilter::new().rewrite(plan, config)?;
        if let Some(held) = held {
            let Some(join) = top_join(&mut pushed.data) else { return internal_err!("filter pushdown moved a join") };
            join.filter = conjunction(join.filter.take().into_iter().chain([held]));
        }
        pushed.transformed |= is_merged;
        Ok(pushed)
    }
}

/// Splits a condition into the conjuncts that can fail and those that cannot.
fn partition(condition: Expr) -> (Option<Expr>, Option<Expr>) {
    let (fallible, safe): (Vec<_>, Vec<_>) = split_conjunction_owned(condition).into_iter().partition(can_fail);
    (conjunction(fallible), conjunction(safe))
}

/// Whether some conditions may stay in or above the filter's input, so that those that can fail must stay too.
fn keeps_conditions(filter: &Filter) -> Result<bool> {
    Ok(match filter.input.as_ref() {
        LogicalPlan::Aggregate(_) | LogicalPlan::Window(_) | LogicalPlan::Unnest(_) | LogicalPlan::Extension(_) => true,
        LogicalPlan::Join(_) => !computes_fallible(&filter.input)?,
        // A correlated subquery reads its outer row through volatile functions.
        LogicalPlan::TableScan(_) => filter.predicate.is_volatile(),
        _ => false,
    })
}

/// Whether a join key or a derived column can fail. Any condition may be its guard, so all move down, as in MySQL.
fn computes_fallible(plan: &LogicalPlan) -> Result<bool> {
    plan.exists(|node| {
        Ok(match node {
            LogicalPlan::Join(join) => join.on.iter().any(|(left, right)| can_fail(left) || can_fail(right)),
            LogicalPlan::Projection(projection) => projection.expr.iter().any(can_fail),
            _ => false,
        })
    })
}

/// The join that `plan` is or filters.
fn top_join(plan: &mut LogicalPlan) -> Option<&mut Join> {
    match plan {
        LogicalPlan::Join(join) => Some(join),
        LogicalPlan::Filter(filter) => top_join(Arc::make_mut(&mut filter.input)),
        _ => None,
    }
}
