//! Copies the keys of a named window into those that extend it, as in `OVER (w ROWS 1 PRECEDING)`.
//!
//! DataFusion ignores the name, and would compute the frame over unordered rows.

use std::ops::ControlFlow;

use sqlparser::ast::{
    Expr, Function, NamedWindowDefinition, NamedWindowExpr, Query, Select, VisitorMut, WindowSpec, WindowType,
};

use crate::Error;
use crate::syntax::visit::VisitMut;

/// The maximum number of copies of named window definitions. The value is MySQL's limit for the windows of one SELECT.
const WINDOWS_MAX: usize = 127;

/// Resolves the windows in a SELECT's list and WINDOW clause.
pub(crate) fn inherit(select: &mut Select) -> ControlFlow<Error> {
    let named = select.named_window.clone();
    let mut resolver = Resolver { named: &named, depth: 0, copies: 0 };
    for definition in &mut select.named_window {
        if let NamedWindowExpr::WindowSpec(window) = &mut definition.1 {
            resolver.resolve(window)?;
        }
    }
    select.projection.visit(&mut resolver)
}

/// Resolves the windows in a query's ORDER BY clause.
pub(crate) fn inherit_in_order_by(query: &mut Query) -> ControlFlow<Error> {
    let named = query.body.as_select().map_or(&[][..], |select| &select.named_window);
    query.order_by.visit(&mut Resolver { named, depth: 0, copies: 0 })
}

struct Resolver<'a> {
    named: &'a [NamedWindowDefinition],
    /// The number of enclosing subqueries, which have their own windows.
    depth: usize,
    copies: usize,
}

impl Resolver<'_> {
    fn resolve(&mut self, window: &mut WindowSpec) -> ControlFlow<Error> {
        while let Some(name) = window.window_name.take() {
            let refuse = |why: &str| ControlFlow::Break(Error::Invalid(format!("cannot extend window {name}: {why}")));
            let found = self.named.iter().find(|named| named.0.value.eq_ignore_ascii_case(&name.value));
            let Some(NamedWindowDefinition(_, NamedWindowExpr::WindowSpec(base))) = found else {
                return refuse("it is not defined; add it to the WINDOW clause");
            };
            self.copies += 1;
            if self.copies > WINDOWS_MAX {
                return refuse(&format!("the SELECT has a cycle or over {WINDOWS_MAX} such references; remove some"));
            }
            // Unlike MySQL, released versions accept a window that repeats its base's keys.
            if window.partition_by == base.partition_by {
                window.partition_by.clear();
            }
            if window.order_by == base.order_by {
                window.order_by.clear();
            }
            let is_reordered = !window.order_by.is_empty() && !base.order_by.is_empty();
            if base.window_frame.is_some() || !window.partition_by.is_empty() || is_reordered {
                return refuse("only ORDER BY and a frame can be added, and only to a window that lacks them");
            }
            let mut base = base.clone();
            // Inheriting copies the base window, so reject subqueries in it: their copies would multiply at each
            // nesting level.
            if base.visit(&mut FindSubquery).is_break() {
                return refuse("it has a subquery; compute the key in a derived table");
            }
            (window.window_name, window.partition_by) = (base.window_name, base.partition_by);
            window.order_by.extend(base.order_by);
        }
        ControlFlow::Continue(())
    }
}

impl VisitorMut for Resolver<'_> {
    type Break = Error;

    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
        self.depth += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        match expr {
            Expr::Function(Function { over: Some(WindowType::WindowSpec(window)), .. }) if self.depth == 0 => {
                self.resolve(window)
            }
            _ => ControlFlow::Continue(()),
        }
    }
}

struct FindSubquery;

impl VisitorMut for FindSubquery {
    type Break = ();

    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        ControlFlow::Break(())
    }
}
