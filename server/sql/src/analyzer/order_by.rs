//! Rewrites bound ORDER BY keys into the forms that DataFusion can plan.
//!
//! DataFusion sorts the result of the select list, and adds the missing columns to it. That fails after DISTINCT, and
//! when a result column has the name of an added one, as in `SELECT LEFT(q, 2) AS q … ORDER BY LENGTH(t.q)`.

use sqlparser::ast::{Distinct, Expr, OrderBy, OrderByExpr, Select, SelectItem, SetExpr, WindowType};
use unum_dialect::error_messages::SORT_KEY_NOT_SELECTED;
use unum_dialect::expr::number;
use unum_dialect::query_rewrites::select::{QUERY, column_name, empty_select, name, query_of, select_from};

use super::Catalog;
use super::scope::qualified;
use super::split::keep_names;
use super::walk::{
    self, Step, group_keys, is_column_of, is_window, item_expr, item_name, lower, own_tables, position, sort_keys, walk,
};
use crate::{Error, ErrorKind};

/// Rewrites the ORDER BY clause of one SELECT.
pub(super) fn rewrite(select: &mut Select, order_by: &mut Option<OrderBy>, catalog: &Catalog<'_>) -> Result<(), Error> {
    let keys = sort_keys(order_by);
    let has_wildcard = select.projection.iter().any(|item| item_expr(item).is_none());
    for key in keys.iter_mut().filter(|key| !matches!(key.expr, Expr::Value(_))) {
        if let Some(at) = select.projection.iter().map_while(item_expr).position(|item| *item == key.expr) {
            key.expr = number(&(at + 1).to_string());
        }
    }
    if keys.iter().all(|key| position(&key.expr).is_some()) {
        return Ok(());
    }
    let is_distinct = select.distinct == Some(Distinct::Distinct);
    let tables = own_tables(select);
    let mut reused = keys.to_vec();
    let (mut is_unselected, mut conflicts) = (false, false);
    for key in &mut reused {
        reuse_results(&mut key.expr, select, catalog);
        walk(&mut key.expr, |expr, _| {
            let is_selected = || select.projection.iter().any(|item| item_expr(item) == Some(&*expr));
            if is_column_of(expr, &tables) {
                let column = walk::column_name(expr).map(lower);
                let hides = |item: &SelectItem| item_name(item).map(lower) == column && item_expr(item) != Some(&*expr);
                conflicts |= select.projection.iter().any(hides);
                is_unselected |= !is_selected();
            }
            // DataFusion resolves named windows only in the select list.
            conflicts |= matches!(expr, Expr::Function(call) if matches!(call.over, Some(WindowType::NamedWindow(_))));
            Step::Descend
        });
    }
    if is_distinct && is_unselected && !has_wildcard {
        return Err(Error::Wrong(ErrorKind::Undistinct, SORT_KEY_NOT_SELECTED.to_owned()));
    }
    if conflicts && select.distinct.is_none() && !has_wildcard {
        return sort_outside(select, keys);
    }
    keys.swap_with_slice(&mut reused);
    Ok(())
}

/// Replaces the parts of a key that the select list computes with their aliases.
fn reuse_results(key: &mut Expr, select: &mut Select, catalog: &Catalog<'_>) {
    walk(key, |expr, in_subquery| {
        if in_subquery || matches!(expr, Expr::Value(_)) {
            return Step::Skip;
        }
        let Some(at) = select.projection.iter().position(|item| item_expr(item) == Some(&*expr)) else {
            // Skip aggregates and window functions, where aliases are not visible, and group keys, which must still
            // match their GROUP BY expression.
            let is_opaque = catalog.aggregates(expr)
                || is_window(expr)
                || (select.distinct.is_none() && group_keys(&select.group_by).contains(expr));
            return if is_opaque { Step::Skip } else { Step::Descend };
        };
        let item = &mut select.projection[at];
        if item_name(item).is_none() {
            *item = SelectItem::ExprWithAlias { expr: expr.clone(), alias: name(&column_name(at)) };
        }
        if let SelectItem::ExprWithAlias { alias, .. } = item {
            *expr = Expr::Identifier(alias.clone());
        }
        Step::Skip
    });
}

/// Computes the keys as extra columns of a derived table, and sorts the query over it.
fn sort_outside(select: &mut Select, keys: &mut [OrderByExpr]) -> Result<(), Error> {
    keep_names(select)?;
    let mut inner = std::mem::replace(select, empty_select());
    let column = |at: usize| qualified(QUERY, &column_name(at));
    let mut items = Vec::new();
    for (at, item) in inner.projection.iter_mut().enumerate() {
        items.push(match item {
            SelectItem::ExprWithAlias { alias, .. } => {
                SelectItem::ExprWithAlias { expr: column(at), alias: std::mem::replace(alias, name(&column_name(at))) }
            }
            _ => SelectItem::UnnamedExpr(column(at)),
        });
    }
    for key in keys.iter_mut().filter(|key| position(&key.expr).is_none()) {
        let expr = std::mem::replace(&mut key.expr, column(inner.projection.len()));
        inner.projection.push(SelectItem::UnnamedExpr(expr));
    }
    let columns = inner.projection.len();
    *select = select_from(items, query_of(SetExpr::Select(Box::new(inner))), columns);
    Ok(())
}
