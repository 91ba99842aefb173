//! Comparisons of quotients around the operators that round them: GROUP BY, DISTINCT, UNION and window functions.

use std::sync::Arc;

use arrow::datatypes::FieldRef;
use datafusion::common::{Column, DFSchema, ExprSchema, Result};
use datafusion::logical_expr::{Distinct, Expr, Filter, LogicalPlan};

use super::Lowering;
use super::convert::plain;
use super::types::type_of;
use crate::types::Type;

fn has_hidden_digits(field: &FieldRef) -> bool {
    let own = Type::from(field.data_type());
    own.plain() != own
}

/// Whether lowering has rounded a column of a node.
pub(super) fn were_rounded(before: &DFSchema, after: &DFSchema) -> bool {
    before
        .fields()
        .iter()
        .zip(after.fields())
        .any(|(before, after)| has_hidden_digits(before) && !has_hidden_digits(after))
}

/// Whether the condition of a filter or join reads a quotient from its input.
pub(super) fn are_compared_by(plan: &LogicalPlan) -> bool {
    let condition = match plan {
        LogicalPlan::Filter(filter) => Some(&filter.predicate),
        LogicalPlan::Join(join) => join.filter.as_ref(),
        _ => None,
    };
    let is_quotient = |column: &Column| plan.schema().field_from_column(column).is_ok_and(has_hidden_digits);
    condition.into_iter().flat_map(Expr::column_refs).any(is_quotient)
}

/// Moves a filter below a derived table's DISTINCT if that would round a quotient. MySQL does the same.
pub(super) fn filter_first(plan: LogicalPlan) -> Result<LogicalPlan> {
    if let LogicalPlan::Filter(filter) = &plan
        && are_compared_by(&plan)
        && !filter.predicate.is_volatile()
        && let Some(rows) = without_distinct(&filter.input)?
    {
        let filter = Filter::try_new(filter.predicate.clone(), Arc::new(rows))?;
        return Ok(LogicalPlan::Distinct(Distinct::All(Arc::new(LogicalPlan::Filter(filter)))));
    }
    Ok(plan)
}

/// `None` unless `plan` is a DISTINCT, possibly with other names.
fn without_distinct(plan: &LogicalPlan) -> Result<Option<LogicalPlan>> {
    let input = match plan {
        LogicalPlan::Distinct(Distinct::All(rows)) => return Ok(Some(LogicalPlan::clone(rows))),
        LogicalPlan::SubqueryAlias(alias) => &alias.input,
        LogicalPlan::Projection(projection) => {
            let read =
                |expr: &Expr| projection.input.schema().maybe_index_of_column(expr.clone().unalias().try_as_col()?);
            if !projection.expr.iter().map(read).eq((0..projection.input.schema().fields().len()).map(Some)) {
                return Ok(None);
            }
            &projection.input
        }
        _ => return Ok(None),
    };
    without_distinct(input)?.map(|rows| plan.with_new_exprs(plan.expressions(), vec![rows])).transpose()
}

impl Lowering {
    /// Rounds a quotient that is compared with a rounded one, so that `r = MAX(r) OVER ()` finds its row.
    pub(super) fn equally_rounded(&self, left: (Expr, &DFSchema), right: (Expr, &DFSchema)) -> Result<(Expr, Expr)> {
        let is_copy =
            |(copy, of_copy): &(Expr, &DFSchema), (quotient, of_quotient): &(Expr, &DFSchema)| -> Result<bool> {
                Ok(matches!(copy, Expr::Column(_) | Expr::OuterReferenceColumn(..) | Expr::ScalarSubquery(_))
                    && type_of(copy, of_copy)? == type_of(quotient, of_quotient)?.plain())
            };
        if self.has_rounded_quotients && (is_copy(&left, &right)? || is_copy(&right, &left)?) {
            return Ok((plain(left.0, left.1)?, plain(right.0, right.1)?));
        }
        Ok((left.0, right.0))
    }
}
