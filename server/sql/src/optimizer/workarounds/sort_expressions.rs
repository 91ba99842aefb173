//! Projects predicates used as sort keys, in windows and ORDER BY, into columns of the sort's input.
//!
//! DataFusion computes an expression's value range to check an ordering. This fails for a comparison with an operand
//! whose range is untyped, such as a function call or CASE. The ordering is then never satisfied, and the final sanity
//! check rejects the plan. Sorting by a plain column avoids this.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{Column, Result};
use datafusion::logical_expr::expr::WindowFunction;
use datafusion::logical_expr::{Expr, LogicalPlan, Projection, Sort, Window};

/// Replaces sort keys that contain predicates with precomputed columns.
pub(crate) fn rewrite(plan: LogicalPlan) -> Result<LogicalPlan> {
    let mut made = 0;
    let named = plan.transform_up_with_subqueries(|plan| match plan {
        LogicalPlan::Window(Window { input, window_expr, .. }) => {
            let mut keys = Keys { named: Vec::new(), made: &mut made };
            let exprs = window_expr.into_iter().map(|expr| keys.of_window(expr)).collect::<Result<Vec<_>>>()?;
            let input = keys.append_columns(input)?;
            Ok(Transformed::yes(LogicalPlan::Window(Window::try_new(exprs, input)?)))
        }
        LogicalPlan::Sort(Sort { expr, input, fetch }) => {
            let mut keys = Keys { named: Vec::new(), made: &mut made };
            let sorted = expr.into_iter().map(|mut sort| {
                sort.expr = keys.named(sort.expr)?;
                Ok(sort)
            });
            let sorted = sorted.collect::<Result<Vec<_>>>()?;
            let shown: Vec<Expr> = input.schema().columns().into_iter().map(Expr::Column).collect();
            let has_keys = !keys.named.is_empty();
            let sort = LogicalPlan::Sort(Sort { expr: sorted, input: keys.append_columns(input)?, fetch });
            Ok(match has_keys {
                true => Transformed::yes(LogicalPlan::Projection(Projection::try_new(shown, Arc::new(sort))?)),
                false => Transformed::no(sort),
            })
        }
        other => Ok(Transformed::no(other)),
    });
    named.map(|named| named.data)
}

/// The sort keys extracted from one operator, with their generated column names.
struct Keys<'a> {
    named: Vec<(Expr, String)>,
    /// A plan-wide counter that keeps generated names unique.
    made: &'a mut usize,
}

impl Keys<'_> {
    fn of_window(&mut self, expr: Expr) -> Result<Expr> {
        let was = expr.schema_name().to_string();
        let replaced = |expr: Expr| {
            let Expr::WindowFunction(window) = expr else { return Ok(Transformed::no(expr)) };
            let WindowFunction { fun, mut params } = *window;
            params.partition_by = params.partition_by.into_iter().map(|key| self.named(key)).collect::<Result<_>>()?;
            for sort in &mut params.order_by {
                sort.expr = self.named(sort.expr.clone())?;
            }
            Ok(Transformed::yes(Expr::WindowFunction(Box::new(WindowFunction { fun, params }))))
        };
        let replaced = expr.transform_up(replaced)?.data;
        let is_named = replaced.schema_name().to_string() == was;
        // Parent operators refer to the expression by its original name.
        Ok(if is_named { replaced } else { replaced.alias(was) })
    }

    /// Replaces `key` with a generated column if it contains a predicate.
    fn named(&mut self, key: Expr) -> Result<Expr> {
        if !key.exists(|part| Ok(matches!(part, Expr::BinaryExpr(_) | Expr::Not(_) | Expr::Between(_))))? {
            return Ok(key);
        }
        if let Some((_, name)) = self.named.iter().find(|(known, _)| *known == key) {
            return Ok(Expr::Column(Column::from_name(name)));
        }
        let name = format!("#key_{}", self.made);
        *self.made += 1;
        self.named.push((key, name.clone()));
        Ok(Expr::Column(Column::from_name(name)))
    }

    /// Appends the generated columns to `input`.
    fn append_columns(self, input: Arc<LogicalPlan>) -> Result<Arc<LogicalPlan>> {
        if self.named.is_empty() {
            return Ok(input);
        }
        let columns = input.schema().columns().into_iter().map(Expr::Column);
        let keys = self.named.into_iter().map(|(key, name)| key.alias(name));
        Projection::try_new(columns.chain(keys).collect(), input)
            .map(|beside| Arc::new(LogicalPlan::Projection(beside)))
    }
}
