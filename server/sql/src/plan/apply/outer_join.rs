//! Extracts subqueries from the condition of an outer join.
//!
//! The condition cannot become a filter on the joined rows, as that of an inner join does, because a row without a
//! match must remain.

use std::sync::Arc;

use datafusion::common::{Column, Result, not_impl_err};
use datafusion::functions_window::expr_fn::row_number;
use datafusion::logical_expr::expr::Case;
use datafusion::logical_expr::utils::{conjunction, split_conjunction_owned};
use datafusion::logical_expr::{Expr, ExprFunctionExt, Filter, Join, JoinType, LogicalPlan, Projection, Window, lit};

use super::extract::{Extraction, over, without_answers};
use super::node::{Kind, RowSubquery};

impl Extraction {
    /// Evaluates each subquery on the one input whose columns it reads, or else on the joined pairs of rows.
    pub(super) fn outer_join(&mut self, mut join: Join) -> Result<LogicalPlan> {
        let shape = Arc::clone(&join.schema);
        let both = Arc::new(join.left.schema().join(join.right.schema())?);
        let (mut subqueries, mut of_pairs) = (Vec::new(), Vec::new());
        let condition = self.expr(join.filter.take().unwrap_or_else(|| lit(true)), &both, &mut subqueries)?;
        for subquery in subqueries {
            if reads_only(&subquery, &join.left) {
                join.left = Arc::new(over(join.left, vec![subquery])?);
            } else if reads_only(&subquery, &join.right) {
                join.right = Arc::new(over(join.right, vec![subquery])?);
            } else {
                of_pairs.push(subquery);
            }
        }
        let needs_pair = |column: &Column| of_pairs.iter().any(|subquery| subquery.name == column.name);
        let (late, early): (Vec<Expr>, Vec<Expr>) = split_conjunction_owned(condition)
            .into_iter()
            .partition(|part| part.column_refs().into_iter().any(needs_pair));
        join.filter = Some(conjunction(early).unwrap_or_else(|| lit(true)));
        match conjunction(late) {
            Some(condition) => {
                let pairs = |join| LogicalPlan::Join(join).recompute_schema();
                self.matching_pairs(join, pairs, of_pairs, condition).and_then(|plan| without_answers(plan, &shape))
            }
            None => without_answers(LogicalPlan::Join(join).recompute_schema()?, &shape),
        }
    }

    /// Keeps the `pairs` of `join` that satisfy `condition`. A preserved row that has no such pair keeps one of the
    /// others, with NULL in place of its partner.
    pub(super) fn matching_pairs(
        &mut self,
        mut join: Join,
        pairs: impl FnOnce(Join) -> Result<LogicalPlan>,
        subqueries: Vec<RowSubquery>,
        condition: Expr,
    ) -> Result<LogicalPlan> {
        let (preserved, padded) = match join.join_type {
            JoinType::Left => (&mut join.left, Arc::clone(join.right.schema())),
            JoinType::Right => (&mut join.right, Arc::clone(join.left.schema())),
            other => return not_impl_err!("a subquery in the condition of a {other} join cannot read both tables"),
        };
        self.count += 1;
        let [row, matches, rank] = ["row", "matches", "rank"].map(|name| format!("#{name}_{}", self.count));
        let column = |name: &str| Expr::Column(Column::from_name(name));
        *preserved = with_window(Arc::clone(preserved), row_number().alias(&row))?;

        let pairs = over(Arc::new(pairs(join)?), subqueries)?;
        let columns = pairs.schema().columns().into_iter().map(Expr::Column);
        let exprs = columns.chain([condition.is_true().alias(&matches)]).collect();
        let pairs = Arc::new(LogicalPlan::Projection(Projection::try_new(exprs, Arc::new(pairs))?));

        let matches_first = vec![column(&matches).sort(false, false)];
        let ranking = row_number().partition_by(vec![column(&row)]).order_by(matches_first).build()?;
        let is_kept = column(&matches).or(column(&rank).eq(lit(1_u64)));
        let kept = LogicalPlan::Filter(Filter::try_new(is_kept, with_window(pairs, ranking.alias(&rank))?)?);

        let result = |own: Column| {
            if !padded.has_column(&own) {
                return Expr::Column(own);
            }
            let branch = (Box::new(column(&matches)), Box::new(Expr::Column(own.clone())));
            Expr::Case(Case::new(None, vec![branch], None)).alias_qualified(own.relation, own.name)
        };
        let exprs = kept.schema().columns().into_iter().map(result).collect();
        Projection::try_new(exprs, Arc::new(kept)).map(LogicalPlan::Projection)
    }
}

/// Whether `input` has all the outer columns that a subquery needs.
fn reads_only(subquery: &RowSubquery, input: &LogicalPlan) -> bool {
    let mut columns = subquery.slots.columns();
    if let Kind::In { value, .. } = &subquery.kind {
        columns.extend(value.column_refs().into_iter().cloned());
    }
    columns.iter().all(|column| input.schema().has_column(column))
}

fn with_window(input: Arc<LogicalPlan>, call: Expr) -> Result<Arc<LogicalPlan>> {
    Ok(Arc::new(LogicalPlan::Window(Window::try_new(vec![call], input)?)))
}
