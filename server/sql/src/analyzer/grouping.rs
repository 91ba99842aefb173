//! Rewrites the forms of grouping that DataFusion lacks: `WITH ROLLUP` on arbitrary keys, aggregates that a subquery
//! computes for an enclosing query, columns that equalities determine, and HAVING without aggregation.

use sqlparser::ast::{
    Cte, Expr, GroupByExpr, GroupByWithModifier, OrderBy, OrderByExpr, OrderByKind, OrderByOptions, Select, SelectItem,
    SetExpr, TableFactor,
};
use unum_dialect::error_messages::ungrouped;
use unum_dialect::expr::{call, condition, joined, number, operate};
use unum_dialect::operator::{Binary, Operator};
use unum_dialect::query_rewrites::select::call_star;

use super::Catalog;
use super::dependencies::{Determined, plain_keys};
use super::quantified::is_quantified;
use super::split::{Split, keep_names, walk_results};
use super::walk::{
    Step, column_name, contains, declared_tables, function_name, group_keys, is_column_of, is_window, item_expr,
    own_tables, walk,
};
use crate::{Error, ErrorKind};

/// Whether `expr` is a call whose result or effect differs when it is evaluated twice.
pub(super) fn is_volatile(expr: &Expr) -> bool {
    matches!(function_name(expr), Some("random" | "sleep" | "uuid"))
}

/// Drops the ORDER BY clause of an aggregation without GROUP BY, whose keys need not be grouped because it has one row.
pub(super) fn drop_needless_order(select: &mut Select, order_by: &mut Option<OrderBy>, catalog: &Catalog<'_>) {
    if order_by.is_none() || plain_keys(select) != Some(&[]) {
        return;
    }
    let tables = own_tables(select);
    // An unknown name stays, so that DataFusion reports it.
    if contains(&mut select.projection, |expr| catalog.aggregates(expr))
        && contains(order_by, |expr| is_column_of(expr, &tables))
        && !contains(order_by, |expr| column_name(expr).is_some() && !is_column_of(expr, &tables))
    {
        *order_by = None;
    }
}

/// Aggregates the ungrouped columns that have only one value per group. DataFusion rejects those that remain.
pub(super) fn aggregate_determined(
    select: &mut Select,
    order_by: &mut Option<OrderBy>,
    ctes: &[Cte],
    catalog: &Catalog<'_>,
) {
    let Some(keys) = plain_keys(select).map(<[Expr]>::to_vec) else { return };
    let owner = Owner::new(select, order_by, catalog);
    let (mut is_aggregated, mut has_ungrouped) = (!keys.is_empty(), false);
    walk_results(select, order_by, |expr, in_subquery| {
        let is_aggregate = owner.owns_aggregate(expr, in_subquery);
        is_aggregated |= is_aggregate;
        if is_aggregate || keys.contains(expr) {
            return Step::Skip;
        }
        has_ungrouped |= is_column_of(expr, &owner.tables);
        Step::Descend
    });
    if !is_aggregated || !has_ungrouped {
        return;
    }
    let determined = Determined::new(select, &keys, ctes, catalog);
    for item in &mut select.projection {
        if let SelectItem::UnnamedExpr(expr) = item
            && determined.contains(expr)
            && !keys.contains(expr)
            && let Some(alias) = column_name(expr).cloned()
        {
            *item = SelectItem::ExprWithAlias { expr: expr.clone(), alias };
        }
    }
    walk_results(select, order_by, |expr, in_subquery| {
        if owner.owns_aggregate(expr, in_subquery) || keys.contains(expr) {
            return Step::Skip;
        }
        if !determined.contains(expr) {
            return Step::Descend;
        }
        // In a subquery, ANY_VALUE would belong to the subquery.
        *expr = call(if in_subquery { "min" } else { "first_value" }, vec![expr.clone()]);
        Step::Skip
    });
}

/// Rewrites one SELECT. `splits` counts the generated derived tables of the statement.
pub(super) fn rewrite(
    select: &mut Select,
    order_by: &mut Option<OrderBy>,
    catalog: &Catalog<'_>,
    splits: &mut usize,
) -> Result<(), Error> {
    let mut rollup_keys = Vec::new();
    if let GroupByExpr::Expressions(keys, modifiers) = &mut select.group_by
        && modifiers.as_slice() == [GroupByWithModifier::Rollup]
    {
        modifiers.clear();
        let keys = std::mem::take(keys);
        rollup_keys = rollup(select, order_by, keys, catalog, Split::new(splits))?;
    }
    let keys = [group_keys(&select.group_by), &rollup_keys].concat();
    let owner = Owner::new(select, order_by, catalog);
    let (mut is_aggregated, mut needs_split, mut has_quantified) = (!keys.is_empty(), false, false);
    walk_results(select, order_by, |expr, in_subquery| {
        if owner.owns_aggregate(expr, in_subquery) {
            is_aggregated = true;
            needs_split |= in_subquery;
            return Step::Skip;
        }
        if keys.contains(expr) {
            return Step::Skip;
        }
        has_quantified |= !in_subquery && is_quantified(expr);
        // Subqueries and window functions add projections that would refer to a ROLLUP's internal grouping column,
        // which DataFusion removes.
        needs_split |= !rollup_keys.is_empty() && (in_subquery || is_window(expr));
        Step::Descend
    });
    // The left operand of `SUM(n) > ALL (…)` is about to move into the subquery.
    if needs_split || (is_aggregated && has_quantified) {
        return compute_first(select, order_by, &keys, &owner, Split::new(splits));
    }
    if is_aggregated || select.having.is_none() {
        return Ok(());
    }
    // HAVING without aggregation filters rows. It must see the same value as the select list.
    if contains(&mut select.having, |expr| is_window(expr) || is_volatile(expr)) {
        let items: Vec<Expr> = select.projection.iter().filter_map(item_expr).cloned().collect();
        let windows = std::mem::take(&mut select.named_window);
        compute_first(select, order_by, &items, &owner, Split::new(splits))?;
        if let TableFactor::Derived { subquery, .. } = &mut select.from[0].relation
            && let SetExpr::Select(inner) = subquery.body.as_mut()
        {
            inner.named_window = windows;
        }
    } else if let Some(having) = select.having.take() {
        // IS TRUE keeps `plan::parameterize` away from literals that were copied from the select list.
        select.selection = Some(and(select.selection.take(), Expr::IsTrue(Box::new(having))));
    }
    Ok(())
}

fn and(left: Option<Expr>, right: Expr) -> Expr {
    match left {
        Some(left) => joined(left, Operator::And, right),
        None => right,
    }
}

/// Decides which columns and aggregates belong to a SELECT.
struct Owner<'a> {
    catalog: &'a Catalog<'a>,
    tables: Vec<String>,
    /// The tables of its subqueries.
    inner_tables: Vec<String>,
}

impl<'a> Owner<'a> {
    fn new(select: &Select, order_by: &Option<OrderBy>, catalog: &'a Catalog<'a>) -> Self {
        let inner = [declared_tables(&select.projection), declared_tables(&select.having), declared_tables(order_by)];
        Self { catalog, tables: own_tables(select), inner_tables: inner.concat() }
    }

    /// Whether `expr` is a column of this query's tables. Outside subqueries, an unknown identifier is treated as one,
    /// so that DataFusion's unknown-column error refers to the original tables.
    fn owns_column(&self, expr: &Expr, in_subquery: bool) -> bool {
        is_column_of(expr, &self.tables) || (!in_subquery && matches!(expr, Expr::Identifier(_)))
    }

    /// An aggregate belongs to the innermost query whose columns it reads, as in `SELECT (SELECT SUM(t.n)) FROM t`.
    fn owns_aggregate(&self, expr: &mut Expr, in_subquery: bool) -> bool {
        let is_aggregate = self.catalog.aggregates(expr);
        if !is_aggregate || !in_subquery {
            return is_aggregate;
        }
        // This is ANY_VALUE, which is not an aggregate in MySQL.
        if function_name(expr) == Some("first_value") {
            return false;
        }
        let local = declared_tables(expr);
        let (mut reads_own, mut reads_inner) = (false, false);
        walk(expr, |part, _| {
            reads_own |= is_column_of(part, &self.tables);
            reads_inner |= matches!(part, Expr::Identifier(_))
                || (is_column_of(part, &self.inner_tables) && !is_column_of(part, &local));
            Step::Descend
        });
        reads_own && !reads_inner
    }
}

/// Computes the aggregates, columns and `values` of a SELECT in a derived table, which HAVING then filters.
fn compute_first(
    select: &mut Select,
    order_by: &mut Option<OrderBy>,
    values: &[Expr],
    owner: &Owner<'_>,
    mut split: Split,
) -> Result<(), Error> {
    keep_names(select)?;
    walk_results(select, order_by, |expr, in_subquery| {
        let is_value = !in_subquery && !matches!(expr, Expr::Value(_)) && values.contains(expr);
        match is_value || owner.owns_column(expr, in_subquery) || owner.owns_aggregate(expr, in_subquery) {
            true => split.push_down(expr),
            false => Step::Descend,
        }
    });
    split.finish(select);
    select.selection = select.having.take();
    Ok(())
}

/// Computes the keys of a ROLLUP in a derived table, because DataFusion can only roll up distinct plain columns.
/// Returns the new keys.
fn rollup(
    select: &mut Select,
    order_by: &mut Option<OrderBy>,
    keys: Vec<Expr>,
    catalog: &Catalog<'_>,
    mut split: Split,
) -> Result<Vec<Expr>, Error> {
    keep_names(select)?;
    let owner = Owner::new(select, order_by, catalog);
    let columns: Vec<Expr> = keys.iter().map(|key| split.add(key.clone())).collect();
    let mut ungrouped_column = None;
    walk_results(select, order_by, |expr, in_subquery| {
        if owner.owns_aggregate(expr, in_subquery) && function_name(expr) != Some("grouping") {
            walk(expr, |part, is_nested| match owner.owns_column(part, in_subquery || is_nested) {
                true => {
                    // It must not share the column of a key, whose values a collation can replace with equal ones.
                    *part = Expr::Nested(Box::new(part.clone()));
                    split.push_down(part)
                }
                false => Step::Descend,
            });
            return Step::Skip;
        }
        let is_column = owner.owns_column(expr, in_subquery);
        if (is_column || !(in_subquery || matches!(expr, Expr::Value(_)))) && keys.contains(expr) {
            return split.push_down(expr);
        }
        match expr {
            Expr::CompoundIdentifier(parts) if is_column => {
                let parts: Vec<&str> = parts.iter().map(|part| part.value.as_str()).collect();
                ungrouped_column.get_or_insert(parts.join("."));
                Step::Skip
            }
            _ if is_column => split.push_down(expr),
            _ => Step::Descend,
        }
    });
    if let Some(column) = ungrouped_column {
        return Err(Error::Wrong(ErrorKind::Ungrouped, ungrouped(&column)));
    }
    split.finish(select);
    let levels = columns.iter().map(|column| vec![column.clone()]).collect();
    select.group_by = GroupByExpr::Expressions(vec![Expr::Rollup(levels)], Vec::new());
    // MySQL returns no total for empty input.
    let has_rows = condition(operate(call_star("count"), Binary::Greater, number("0")));
    select.having = Some(and(select.having.take(), has_rows));
    if order_by.is_none() && select.distinct.is_none() {
        *order_by = Some(totals_last(&columns));
    }
    Ok(columns)
}

/// The default order of a ROLLUP: each total follows the rows that it summarizes.
fn totals_last(keys: &[Expr]) -> OrderBy {
    let ascending = |expr| OrderByExpr { expr, options: OrderByOptions::default(), with_fill: None };
    let level = |key: &Expr| [ascending(call("grouping", vec![key.clone()])), ascending(key.clone())];
    OrderBy { kind: OrderByKind::Expressions(keys.iter().flat_map(level).collect()), interpolate: None }
}
