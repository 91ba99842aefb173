//! Traversal and inspection of expressions.

use std::ops::ControlFlow;

use sqlparser::ast::{
    Expr, GroupByExpr, Ident, OrderBy, OrderByExpr, OrderByKind, Query, Select, SelectItem, TableFactor, Value,
    ValueWithSpan, Visitor, VisitorMut,
};
use unum_dialect::syntax::visit::{Visit, VisitMut};

use crate::Error;

/// Whether a walk continues into the operands of an expression.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    Descend,
    Skip,
}

/// Visits expressions top-down. The callback's second argument is whether the expression is inside a subquery.
pub(super) fn walk(tree: &mut impl VisitMut, visit: impl FnMut(&mut Expr, bool) -> Step) {
    struct Walk<F> {
        visit: F,
        subqueries: usize,
        /// Nesting depth below a skipped expression.
        skipped: usize,
    }

    impl<F: FnMut(&mut Expr, bool) -> Step> VisitorMut for Walk<F> {
        type Break = ();

        fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
            self.subqueries += 1;
            ControlFlow::Continue(())
        }

        fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
            self.subqueries -= 1;
            ControlFlow::Continue(())
        }

        fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
            if self.skipped > 0 || (self.visit)(expr, self.subqueries > 0) == Step::Skip {
                self.skipped += 1;
            }
            ControlFlow::Continue(())
        }

        fn post_visit_expr(&mut self, _: &mut Expr) -> ControlFlow<()> {
            self.skipped = self.skipped.saturating_sub(1);
            ControlFlow::Continue(())
        }
    }

    let _: ControlFlow<()> = tree.visit(&mut Walk { visit, subqueries: 0, skipped: 0 });
}

/// Whether an expression outside of subqueries satisfies `matches`.
pub(super) fn contains(tree: &mut impl VisitMut, matches: impl Fn(&Expr) -> bool) -> bool {
    let mut found = false;
    walk(tree, |expr, in_subquery| {
        found |= !in_subquery && matches(expr);
        Step::Descend
    });
    found
}

/// The names of all tables in the FROM clauses inside `tree`.
pub(super) fn declared_tables(tree: &impl Visit) -> Vec<String> {
    struct Tables(Vec<String>);

    impl Visitor for Tables {
        type Break = ();

        fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<()> {
            self.0.extend(alias_of(factor));
            ControlFlow::Continue(())
        }
    }

    let mut tables = Tables(Vec::new());
    let _: ControlFlow<()> = tree.visit(&mut tables);
    tables.0
}

/// The names of the tables in a SELECT's own FROM clause.
pub(super) fn own_tables(select: &Select) -> Vec<String> {
    let mut pending: Vec<_> = select.from.iter().collect();
    let mut tables = Vec::new();
    while let Some(table) = pending.pop() {
        for factor in std::iter::once(&table.relation).chain(table.joins.iter().map(|join| &join.relation)) {
            tables.extend(alias_of(factor));
            if let TableFactor::NestedJoin { table_with_joins, alias: None } = factor {
                pending.push(table_with_joins);
            }
        }
    }
    tables
}

/// The lowercase name by which a query refers to a table.
pub(super) fn alias_of(factor: &TableFactor) -> Option<String> {
    match factor {
        TableFactor::Table { alias: Some(alias), .. }
        | TableFactor::Derived { alias: Some(alias), .. }
        | TableFactor::JsonTable { alias: Some(alias), .. }
        | TableFactor::NestedJoin { alias: Some(alias), .. } => Some(lower(&alias.name)),
        TableFactor::Table { name, .. } => name.0.last().and_then(|part| part.as_ident()).map(lower),
        _ => None,
    }
}

/// A name in the form in which names are compared.
pub(super) fn lower(name: &Ident) -> String {
    name.value.to_lowercase()
}

/// Whether `expr` is a qualified column of one of `tables`.
pub(super) fn is_column_of(expr: &Expr, tables: &[String]) -> bool {
    matches!(expr, Expr::CompoundIdentifier(parts) if matches!(&parts[..], [.., table, _] if tables.contains(&lower(table))))
}

/// The name of the column that `expr` is.
pub(super) fn column_name(expr: &Expr) -> Option<&Ident> {
    match expr {
        Expr::Identifier(name) => Some(name),
        Expr::CompoundIdentifier(parts) => parts.last(),
        _ => None,
    }
}

/// The name of the function that `expr` calls.
pub(super) fn function_name(expr: &Expr) -> Option<&str> {
    let Expr::Function(function) = expr else { return None };
    Some(&function.name.0.last()?.as_ident()?.value)
}

/// Whether `expr` is a window function call.
pub(super) fn is_window(expr: &Expr) -> bool {
    matches!(expr, Expr::Function(function) if function.over.is_some())
}

/// The select-list position that a GROUP BY or ORDER BY key specifies, counted from 1.
pub(super) fn position(key: &Expr) -> Option<usize> {
    match key {
        Expr::Value(ValueWithSpan { value: Value::Number(digits, _), .. }) => digits.parse().ok(),
        _ => None,
    }
}

/// The expression of a select-list item; `None` for a wildcard.
pub(super) fn item_expr(item: &SelectItem) -> Option<&Expr> {
    match item {
        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => Some(expr),
        _ => None,
    }
}

/// The alias of a select-list item, or else the name of the column that it is.
pub(super) fn item_name(item: &SelectItem) -> Option<&Ident> {
    match item {
        SelectItem::ExprWithAlias { alias, .. } => Some(alias),
        SelectItem::UnnamedExpr(expr) => column_name(expr),
        _ => None,
    }
}

/// The keys of a GROUP BY clause.
pub(super) fn group_keys(group_by: &GroupByExpr) -> &[Expr] {
    match group_by {
        GroupByExpr::Expressions(keys, _) => keys,
        GroupByExpr::All(_) => &[],
    }
}

/// The keys of an ORDER BY clause.
pub(super) fn sort_keys(order_by: &mut Option<OrderBy>) -> &mut [OrderByExpr] {
    match order_by {
        Some(OrderBy { kind: OrderByKind::Expressions(keys), .. }) => keys,
        _ => &mut [],
    }
}

/// Ends a visit at the first error.
pub(super) fn flow(result: Result<(), Error>) -> ControlFlow<Error> {
    result.map_or_else(ControlFlow::Break, ControlFlow::Continue)
}
