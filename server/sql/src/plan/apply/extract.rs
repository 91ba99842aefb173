//! Extracts subqueries from a plan's expressions into Apply nodes, and `JSON_TABLE` from its join.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::common::{Column, DFSchema, DFSchemaRef, Result, plan_err};
use datafusion::logical_expr::expr::InSubquery;
use datafusion::logical_expr::utils::{conjunction, split_conjunction_owned};
use datafusion::logical_expr::{
    Expr, Filter, Join, JoinType, LogicalPlan, LogicalPlanBuilder, Operator, Projection, Subquery,
};
use unum_dialect::fallible::can_fail;
use unum_dialect::functions::zone::Zone;

use super::deferred;
use super::node::{Apply, Kind, RowSubquery};
use super::outer::Replace;
use super::slots::Slots;
use crate::plan::json_table;

/// Whether the plan contains an `Apply` node.
pub(crate) fn has_any(plan: &LogicalPlan) -> bool {
    plan.exists(|plan| Ok(as_apply(plan).is_some())).unwrap_or(true)
}

fn as_apply(plan: &LogicalPlan) -> Option<&Apply> {
    let LogicalPlan::Extension(extension) = plan else { return None };
    extension.node.as_any().downcast_ref()
}

/// The subqueries of an `Apply` node, which DataFusion's traversals do not visit.
pub(crate) fn subqueries(node: &LogicalPlan) -> impl Iterator<Item = &LogicalPlan> {
    as_apply(node).into_iter().flat_map(|apply| &apply.subqueries).map(|subquery| &subquery.plan)
}

/// Moves subqueries into `Apply` nodes, except for predicates that DataFusion can turn into joins.
pub(crate) fn extract(plan: LogicalPlan, zone: Zone) -> Result<LogicalPlan> {
    Extraction { count: 0, zone }.plan(plan)
}

pub(super) struct Extraction {
    /// Counter for generated column names.
    pub count: usize,
    /// The session's time zone.
    zone: Zone,
}

impl Extraction {
    fn plan(&mut self, plan: LogicalPlan) -> Result<LogicalPlan> {
        let mut plan = plan.map_children(|child| self.plan(child).map(Transformed::yes))?.data;
        if let LogicalPlan::Join(join) = &mut plan
            && let Some(document) = json_table::take_document(join)
        {
            return self.json_table(join.clone(), document);
        }
        if !has_subquery(&plan)? {
            return Ok(plan);
        }
        match plan {
            LogicalPlan::Filter(filter) => self.filter(filter),
            LogicalPlan::Join(join) if join.join_type == JoinType::Inner => self.join(join),
            LogicalPlan::Join(join) => self.outer_join(join),
            other => self.any(other),
        }
    }

    /// Keeps the predicates that DataFusion can turn into joins, and extracts subqueries from the others.
    fn filter(&mut self, filter: Filter) -> Result<LogicalPlan> {
        let columns = Arc::clone(filter.input.schema());
        let (mut kept, mut rest) = (Vec::new(), Vec::new());
        for condition in split_conjunction_owned(filter.predicate) {
            // An earlier subquery may guard this condition.
            if !rest.is_empty() && can_fail(&condition) && !is_join_key(&condition) {
                rest.push(condition);
                continue;
            }
            match self.plain(condition)? {
                (condition, true) => kept.push(condition),
                (condition, false) => rest.push(condition),
            }
        }
        let mut input = filter.input;
        if let Some(condition) = conjunction(kept) {
            input = Arc::new(LogicalPlan::Filter(Filter::try_new(condition, input)?));
        }
        let Some(condition) = conjunction(rest) else { return Ok(Arc::unwrap_or_clone(input)) };
        let mut subqueries = Vec::new();
        let condition = self.expr(condition, &columns, &mut subqueries)?;
        let asked = Arc::new(over(input, subqueries)?);
        let filtered = LogicalPlan::Filter(Filter::try_new(condition, asked)?);
        without_answers(filtered, &columns)
    }

    /// Returns the predicate and whether DataFusion can turn it into a join. If so, extracts its nested subqueries.
    fn plain(&mut self, condition: Expr) -> Result<(Expr, bool)> {
        Ok(match condition {
            Expr::Exists(mut exists) if is_joinable(&exists.subquery) => {
                exists.subquery = self.within(exists.subquery)?;
                (Expr::Exists(exists), true)
            }
            Expr::Not(inner) => match *inner {
                Expr::Exists(mut exists) if is_joinable(&exists.subquery) => {
                    exists.subquery = self.within(exists.subquery)?;
                    exists.negated = !exists.negated;
                    (Expr::Exists(exists), true)
                }
                other => (Expr::Not(Box::new(other)), false),
            },
            Expr::InSubquery(InSubquery { expr, subquery, negated: false })
                if is_joinable(&subquery) && !has_subquery_in(&expr)? =>
            {
                let subquery = self.within(subquery)?;
                (Expr::InSubquery(InSubquery { expr, subquery, negated: false }), true)
            }
            other => {
                let plain = !has_subquery_in(&other)?;
                (other, plain)
            }
        })
    }

    fn within(&mut self, subquery: Subquery) -> Result<Subquery> {
        let plan = self.plan(Arc::unwrap_or_clone(subquery.subquery))?;
        Ok(Subquery { subquery: Arc::new(plan), ..subquery })
    }

    /// Treats an inner join's condition as a filter on the joined rows.
    fn join(&mut self, join: Join) -> Result<LogicalPlan> {
        let filter = join.filter.clone();
        let plain = LogicalPlan::Join(Join { filter: None, ..join });
        match filter {
            Some(condition) => self.filter(Filter::try_new(condition, Arc::new(plain))?),
            None => Ok(plain),
        }
    }

    fn json_table(&mut self, mut join: Join, document: Expr) -> Result<LogicalPlan> {
        let shape = Arc::clone(&join.schema);
        if let Some(own) = document.column_refs().into_iter().find(|column| !join.left.schema().has_column(column)) {
            return plan_err!("JSON_TABLE cannot read its own column {}; use a column of a preceding table", own.name);
        }
        let mut subqueries = Vec::new();
        let document = self.expr(document, join.left.schema(), &mut subqueries)?;
        join.left = Arc::new(over(join.left, subqueries)?);
        let zone = self.zone;
        let rows = |join| json_table::replace_join(join, document, zone);
        let plan = match join.filter.take() {
            None => rows(join)?,
            Some(condition) if join.join_type == JoinType::Inner => {
                self.filter(Filter::try_new(condition, Arc::new(rows(join)?))?)?
            }
            Some(condition) => {
                let mut subqueries = Vec::new();
                let condition = self.expr(condition, &shape, &mut subqueries)?;
                self.matching_pairs(join, rows, subqueries, condition)?
            }
        };
        without_answers(plan, &shape)
    }

    /// Extracts subqueries from any single-input operator.
    fn any(&mut self, plan: LogicalPlan) -> Result<LogicalPlan> {
        let inputs = plan.inputs();
        let [input] = inputs.as_slice() else {
            return plan_err!("subqueries are not supported in this position; move the subquery into a derived table");
        };
        let shape = Arc::clone(plan.schema());
        let keeps_columns = matches!(plan, LogicalPlan::Sort(_) | LogicalPlan::Limit(_));
        let input = match plan {
            LogicalPlan::Sort(_) => Arc::new(with_referenced_columns((*input).clone(), &plan.expressions())?),
            _ => Arc::new((*input).clone()),
        };
        let columns = Arc::clone(input.schema());
        let mut subqueries = Vec::new();
        let exprs = plan
            .expressions()
            .into_iter()
            .map(|expr| {
                let name = expr.qualified_name();
                let replaced = self.expr(expr, &columns, &mut subqueries)?;
                Ok(match replaced.qualified_name() == name || keeps_columns {
                    true => replaced,
                    false => replaced.alias_qualified(name.0, name.1),
                })
            })
            .collect::<Result<Vec<_>>>()?;
        let asked = over(input, subqueries)?;
        let made = plan.with_new_exprs(exprs, vec![asked])?;
        if keeps_columns { without_answers(made, &shape) } else { Ok(made) }
    }

    /// Replaces the subqueries in `expr` with references to their result columns.
    pub(super) fn expr(
        &mut self,
        expr: Expr,
        columns: &DFSchemaRef,
        subqueries: &mut Vec<RowSubquery>,
    ) -> Result<Expr> {
        let replaced = expr.transform_down(|expr| {
            let (subquery, kind) = match expr {
                Expr::ScalarSubquery(subquery) => (subquery, Kind::Scalar),
                Expr::Exists(exists) => {
                    let column = self.ask(exists.subquery, Kind::Exists, columns, subqueries)?;
                    let answer = if exists.negated { Expr::Not(Box::new(column)) } else { column };
                    return Ok(Transformed::new(answer, true, TreeNodeRecursion::Jump));
                }
                Expr::InSubquery(InSubquery { expr, subquery, negated }) => {
                    let value = self.expr(*expr, columns, subqueries)?;
                    (subquery, Kind::In { value, negated })
                }
                other => return Ok(Transformed::no(other)),
            };
            let column = self.ask(subquery, kind, columns, subqueries)?;
            Ok(Transformed::new(column, true, TreeNodeRecursion::Jump))
        });
        replaced.map(|replaced| replaced.data)
    }

    fn ask(
        &mut self,
        subquery: Subquery,
        kind: Kind,
        columns: &DFSchemaRef,
        subqueries: &mut Vec<RowSubquery>,
    ) -> Result<Expr> {
        let plan = self.plan(Arc::unwrap_or_clone(subquery.subquery))?;
        let slots = Arc::new(Slots::default());
        let plan = Replace { schema: columns, slots: &slots, between: Vec::new() }.plan(plan)?;
        self.count += 1;
        let name = format!("#subquery_{}", self.count);
        subqueries.push(RowSubquery { plan, kind, name: name.clone(), slots });
        Ok(deferred::read(&name))
    }
}

/// Stacks one `Apply` per subquery on `input`, so that later subqueries can use earlier results.
pub(super) fn over(input: Arc<LogicalPlan>, subqueries: Vec<RowSubquery>) -> Result<LogicalPlan> {
    let mut plan = Arc::unwrap_or_clone(input);
    for asked in subqueries {
        plan = Apply::new(plan, vec![asked])?.into_plan();
    }
    Ok(plan)
}

/// Extends a projection with the columns that ORDER BY subqueries reference.
fn with_referenced_columns(input: LogicalPlan, exprs: &[Expr]) -> Result<LogicalPlan> {
    let LogicalPlan::Projection(projection) = &input else { return Ok(input) };
    let mut wanted: Vec<Column> = Vec::new();
    for expr in exprs {
        expr.apply(|part| {
            let subquery = match part {
                Expr::ScalarSubquery(subquery) => subquery,
                Expr::Exists(exists) => &exists.subquery,
                Expr::InSubquery(within) => &within.subquery,
                _ => return Ok(TreeNodeRecursion::Continue),
            };
            for outer in &subquery.outer_ref_columns {
                if let Expr::OuterReferenceColumn(_, column) = outer
                    && input.schema().index_of_column(column).is_err()
                    && projection.input.schema().index_of_column(column).is_ok()
                    && !wanted.contains(column)
                {
                    wanted.push(column.clone());
                }
            }
            Ok(TreeNodeRecursion::Continue)
        })?;
    }
    if wanted.is_empty() {
        return Ok(input);
    }
    let exprs = projection.expr.iter().cloned().chain(wanted.into_iter().map(Expr::Column)).collect();
    Ok(LogicalPlan::Projection(Projection::try_new(exprs, Arc::clone(&projection.input))?))
}

/// Projects the original `columns`, dropping the subquery results.
pub(super) fn without_answers(plan: LogicalPlan, columns: &DFSchema) -> Result<LogicalPlan> {
    let exprs: Vec<Expr> =
        columns.iter().map(|(qualifier, field)| Expr::Column(Column::from((qualifier, field)))).collect();
    match exprs.is_empty() {
        true => LogicalPlanBuilder::from(plan).project(exprs)?.build(),
        false => Ok(LogicalPlan::Projection(Projection::try_new(exprs, Arc::new(plan))?)),
    }
}

/// Whether a condition equates values of different tables. Evaluating it later would need their cross product.
fn is_join_key(condition: &Expr) -> bool {
    let Expr::BinaryExpr(binary) = condition else { return false };
    let left = binary.left.column_refs();
    let differs = |right: &Column| left.iter().any(|left| left.relation != right.relation);
    binary.op == Operator::Eq && binary.right.column_refs().into_iter().any(differs)
}

fn has_subquery(plan: &LogicalPlan) -> Result<bool> {
    let mut has = false;
    plan.apply_expressions(|expr| {
        has |= has_subquery_in(expr)?;
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(has)
}

fn has_subquery_in(expr: &Expr) -> Result<bool> {
    expr.exists(|expr| Ok(matches!(expr, Expr::ScalarSubquery(_) | Expr::Exists(_) | Expr::InSubquery(_))))
}

/// Whether DataFusion can decorrelate the subquery: all outer references must be in equalities in its top-level WHERE.
fn is_joinable(subquery: &Subquery) -> bool {
    let mut plan = subquery.subquery.as_ref();
    loop {
        match plan {
            LogicalPlan::Projection(projection) if !projection.expr.iter().any(has_outer_reference) => {
                plan = &projection.input
            }
            LogicalPlan::SubqueryAlias(alias) => plan = &alias.input,
            LogicalPlan::Filter(filter) => {
                let equal = |condition: &Expr| match condition {
                    Expr::BinaryExpr(binary) if binary.op == Operator::Eq && has_outer_reference(condition) => {
                        let column = |expr: &Expr| matches!(expr, Expr::Column(_) | Expr::OuterReferenceColumn(..));
                        column(&binary.left) && column(&binary.right)
                    }
                    other => !has_outer_reference(other),
                };
                let conditions = split_conjunction_owned(filter.predicate.clone());
                let plain = conditions.iter().all(equal) && !has_subquery(plan).unwrap_or(true);
                return plain && !has_outer_reference_in(&filter.input);
            }
            other => return !has_outer_reference_in(other),
        }
    }
}

fn has_outer_reference(expr: &Expr) -> bool {
    expr.exists(|expr| Ok(matches!(expr, Expr::OuterReferenceColumn(..)))).unwrap_or(true)
}

fn has_outer_reference_in(plan: &LogicalPlan) -> bool {
    let mut asks = false;
    let looked = plan.apply_with_subqueries(|node| {
        node.apply_expressions(|expr| {
            asks |= has_outer_reference(expr);
            Ok(TreeNodeRecursion::Continue)
        })
    });
    asks || looked.is_err()
}
