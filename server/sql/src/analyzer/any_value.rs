//! Resolves `ANY_VALUE`, which picks a value in a query that aggregates, and has no effect in any other.

use std::ops::ControlFlow;

use sqlparser::ast::{Expr, OrderBy, Query, SetExpr, VisitorMut};
use unum_dialect::call_rewrites::ANY_VALUE;
use unum_dialect::expr::{call, plain_args};
use unum_dialect::syntax::visit::VisitMut;

use super::Catalog;
use super::split::walk_results;
use super::walk::{Step, contains, function_name, group_keys, walk};

pub(super) fn resolve(query: &mut Query, catalog: &Catalog<'_>) {
    let _: ControlFlow<()> = query.visit(&mut Aggregations(catalog));
    walk(query, |expr, _| {
        if let Some(value) = argument(expr) {
            *expr = Expr::Nested(Box::new(value));
        }
        Step::Descend
    });
}

fn argument(expr: &Expr) -> Option<Expr> {
    match expr {
        Expr::Function(function) if function_name(expr) == Some(ANY_VALUE) => plain_args(function)?.pop(),
        _ => None,
    }
}

/// Turns the calls in the results of an aggregation into aggregates.
struct Aggregations<'a>(&'a Catalog<'a>);

impl Aggregations<'_> {
    fn body(&self, body: &mut SetExpr, order_by: &mut Option<OrderBy>) {
        let is_aggregate = |expr: &Expr| self.0.aggregates(expr);
        let select = match body {
            SetExpr::Select(select) => select,
            SetExpr::SetOperation { left, right, .. } => {
                self.body(left, &mut None);
                return self.body(right, &mut None);
            }
            _ => return,
        };
        let mut aggregates = !group_keys(&select.group_by).is_empty();
        walk_results(select, order_by, |expr, in_subquery| {
            aggregates |= !in_subquery && is_aggregate(expr);
            Step::Descend
        });
        walk_results(select, order_by, |expr, in_subquery| {
            if !aggregates || in_subquery || is_aggregate(expr) {
                return Step::Skip;
            }
            let Some(mut value) = argument(expr) else { return Step::Descend };
            if contains(&mut value, is_aggregate) {
                return Step::Descend;
            }
            *expr = call("first_value", vec![value]);
            Step::Skip
        });
    }
}

impl VisitorMut for Aggregations<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        self.body(&mut query.body, &mut query.order_by);
        ControlFlow::Continue(())
    }
}
