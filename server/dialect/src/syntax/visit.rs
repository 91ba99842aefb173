//! Traversal of syntax trees. Use these traits and functions instead of sqlparser's.
//!
//! sqlparser compiles its walk of some 500 node types again for each type of visitor and for each closure. Here every
//! visitor is called through a trait object, so the walk is compiled twice: for shared and for mutable trees.

use std::ops::ControlFlow;

use sqlparser::ast::{
    self, Expr, ObjectName, Query, Select, Statement, TableFactor, ValueWithSpan, Visitor, VisitorMut,
};
use sqlparser::ast::{GroupByExpr, Ident, OrderBy, OrderByExpr};

/// A tree that a [`Visitor`] can inspect.
pub trait Visit {
    fn visit<V: Visitor>(&self, visitor: &mut V) -> ControlFlow<V::Break>;
}

/// A tree that a [`VisitorMut`] can change.
pub trait VisitMut {
    fn visit<V: VisitorMut>(&mut self, visitor: &mut V) -> ControlFlow<V::Break>;
}

impl<T: ast::Visit> Visit for T {
    #[expect(clippy::disallowed_methods, reason = "the visitor's type is erased")]
    fn visit<V: Visitor>(&self, visitor: &mut V) -> ControlFlow<V::Break> {
        let mut typed = Typed { visitor, flow: ControlFlow::Continue(()) };
        let _: ControlFlow<()> = ast::Visit::visit(self, &mut Erased(&mut typed));
        typed.flow
    }
}

impl<T: ast::VisitMut> VisitMut for T {
    #[expect(clippy::disallowed_methods, reason = "the visitor's type is erased")]
    fn visit<V: VisitorMut>(&mut self, visitor: &mut V) -> ControlFlow<V::Break> {
        let mut typed = Typed { visitor, flow: ControlFlow::Continue(()) };
        let _: ControlFlow<()> = ast::VisitMut::visit(self, &mut ErasedMut(&mut typed));
        typed.flow
    }
}

/// Keeps the value with which a visitor stopped, because its type cannot pass through the trait object.
struct Typed<'a, V, B> {
    visitor: &'a mut V,
    flow: ControlFlow<B>,
}

struct Erased<'a>(&'a mut dyn Visitor<Break = ()>);

struct ErasedMut<'a>(&'a mut dyn VisitorMut<Break = ()>);

/// Implements a visitor trait for `Typed` and for its erased form. It must list every method of the trait.
macro_rules! forward {
    ($visitor:ident, $erased:ident, &$($mutable:ident)?) => {
        forward! {
            @each $visitor, $erased,
            &$($mutable)? Statement: pre_visit_statement, post_visit_statement;
            &$($mutable)? Query: pre_visit_query, post_visit_query;
            &$($mutable)? Select: pre_visit_select, post_visit_select;
            &$($mutable)? TableFactor: pre_visit_table_factor, post_visit_table_factor;
            &$($mutable)? ObjectName: pre_visit_relation, post_visit_relation;
            &$($mutable)? Expr: pre_visit_expr, post_visit_expr;
            &$($mutable)? ValueWithSpan: pre_visit_value, post_visit_value;
            &$($mutable)? Ident: pre_visit_ident, post_visit_ident;
            &$($mutable)? OrderBy: pre_visit_order_by, post_visit_order_by;
            &$($mutable)? OrderByExpr: pre_visit_order_by_expr, post_visit_order_by_expr;
            &$($mutable)? GroupByExpr: pre_visit_group_by, post_visit_group_by;
        }
    };
    (@each $visitor:ident, $erased:ident, $($node:ty: $($method:ident),+;)+) => {
        impl<V: $visitor> $visitor for Typed<'_, V, V::Break> {
            type Break = ();

            $($(fn $method(&mut self, node: $node) -> ControlFlow<()> {
                self.visitor.$method(node).map_break(|value| self.flow = ControlFlow::Break(value))
            })+)+
        }

        #[deny(clippy::missing_trait_methods)]
        impl $visitor for $erased<'_> {
            type Break = ();

            $($(fn $method(&mut self, node: $node) -> ControlFlow<()> {
                self.0.$method(node)
            })+)+
        }
    };
}

forward!(Visitor, Erased, &);
forward!(VisitorMut, ErasedMut, &mut);

/// Defines a function that passes each node of one type to a closure.
macro_rules! visit_each {
    ($(#[$doc:meta])* $name:ident($tree:ty), $visitor:ident::$method:ident($node:ty)) => {
        $(#[$doc])*
        pub fn $name<B>(tree: $tree, each: impl FnMut($node) -> ControlFlow<B>) -> ControlFlow<B> {
            struct Each<F>(F);

            impl<B, F: FnMut($node) -> ControlFlow<B>> $visitor for Each<F> {
                type Break = B;

                fn $method(&mut self, node: $node) -> ControlFlow<B> {
                    self.0(node)
                }
            }

            tree.visit(&mut Each(each))
        }
    };
}

visit_each! {
    /// Visits each expression before its operands.
    visit_expressions(&impl Visit), Visitor::pre_visit_expr(&Expr)
}

visit_each! {
    /// Visits each expression after its operands.
    visit_expressions_mut(&mut impl VisitMut), VisitorMut::post_visit_expr(&mut Expr)
}

visit_each! {
    /// Visits each table name.
    visit_relations(&impl Visit), Visitor::pre_visit_relation(&ObjectName)
}

visit_each! {
    /// Visits each table name.
    visit_relations_mut(&mut impl VisitMut), VisitorMut::post_visit_relation(&mut ObjectName)
}
