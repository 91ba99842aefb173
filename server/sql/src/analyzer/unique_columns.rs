//! Makes the names of a statement's result columns unique.
//!
//! `SELECT 1, 1`, `SELECT *, id` and `SELECT id, n.Id` are legal in MySQL, but DataFusion rejects duplicate names. The
//! client sees the original names, from [`ColumnNames`].

use std::collections::{HashMap, HashSet};
use std::ops::ControlFlow;

use sqlparser::ast::{Expr, Ident, Query, SelectItem, SetExpr, TableFactor, VisitorMut};
use unum_dialect::error_messages::RENAMED;
use unum_dialect::query_rewrites::select::{column_name, name};
use unum_dialect::syntax::visit::VisitMut;

use super::walk::{Step, item_expr, item_name, lower, sort_keys, walk};
use crate::statement::ColumnNames;

/// The new aliases of renamed columns, by their lowercase original names.
type Renamed = HashMap<String, Ident>;

/// Renames duplicate result columns of the outermost query, and of inner ones whose own names are not used.
pub(super) fn rename(query: &mut Query, names: &ColumnNames) {
    let _: ControlFlow<()> = query.visit(&mut UnusedNames);
    in_query(query, names);
}

/// Finds the queries that have a column list, and the later operands of set operations.
struct UnusedNames;

impl VisitorMut for UnusedNames {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        for cte in query.with.iter_mut().flat_map(|with| &mut with.cte_tables) {
            if !cte.alias.columns.is_empty() {
                in_query(&mut cte.query, &ColumnNames::default());
            }
        }
        let mut body = query.body.as_mut();
        while let SetExpr::SetOperation { left, right, .. } = body {
            in_body(right, &ColumnNames::default());
            body = left;
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::Derived { subquery, alias: Some(alias), .. } = factor
            && !alias.columns.is_empty()
        {
            in_query(subquery, &ColumnNames::default());
        }
        ControlFlow::Continue(())
    }
}

fn in_query(query: &mut Query, names: &ColumnNames) -> Renamed {
    let renamed = in_body(&mut query.body, names);
    // The ORDER BY clause of a plain SELECT is already bound.
    if !matches!(*query.body, SetExpr::Select(_)) {
        for key in sort_keys(&mut query.order_by) {
            walk(&mut key.expr, |expr, in_subquery| {
                if let (Expr::Identifier(column), false) = (expr, in_subquery)
                    && let Some(alias) = renamed.get(&lower(column))
                {
                    *column = alias.clone();
                }
                Step::Descend
            });
        }
    }
    renamed
}

fn in_body(body: &mut SetExpr, names: &ColumnNames) -> Renamed {
    let items = match body {
        SetExpr::Select(select) => &mut select.projection,
        SetExpr::Query(query) => return in_query(query, names),
        SetExpr::SetOperation { left, right, .. } => {
            in_body(right, &ColumnNames::default());
            return in_body(left, names);
        }
        _ => return Renamed::new(),
    };
    let count = items.len();
    // Any name can collide with a column of a wildcard.
    let has_wildcard = items.iter().any(|item| item_expr(item).is_none());
    let named: HashSet<String> = items.iter().filter_map(item_name).map(lower).collect();
    let (mut seen, mut renamed) = (HashSet::new(), Renamed::new());
    for (at, item) in items.iter_mut().enumerate() {
        let Some(expr) = item_expr(item) else { continue };
        let (alias, original) = match item_name(item).map(lower) {
            Some(own) => {
                let is_first = seen.insert(own.clone());
                if is_first && !has_wildcard {
                    continue;
                }
                let is_alias = matches!(item, SelectItem::ExprWithAlias { .. });
                (format!("{own}{RENAMED}{at}"), (is_first && is_alias).then_some(own))
            }
            None if count == 1 => continue,
            None => {
                // ORDER BY can refer to an expression by its text in backticks.
                let typed = (!has_wildcard && !matches!(expr, Expr::Value(_))).then(|| names.get(at, count));
                (column_name(at), typed.flatten().map(str::to_lowercase).filter(|typed| !named.contains(typed)))
            }
        };
        if let Some(original) = original {
            renamed.entry(original).or_insert_with(|| name(&alias));
        }
        *item = SelectItem::ExprWithAlias { expr: expr.clone(), alias: name(&alias) };
    }
    renamed
}
