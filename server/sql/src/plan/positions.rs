//! Finds the position of a column or call in a statement, for error messages.

use std::cmp::Reverse;
use std::collections::HashSet;
use std::convert::Infallible;
use std::ops::ControlFlow;

use datafusion::common::Column;
use sqlparser::ast::{Expr, Ident, Query, Select, Statement as Ast, TableFactor, Visitor};
use sqlparser::tokenizer::Location;
use unum_dialect::error_messages::RENAMED;
use unum_dialect::syntax::visit::{Visit, visit_expressions};

/// A position as ` at line 1, column 8`, or an empty string.
fn place(at: Option<Location>) -> String {
    at.map_or_else(String::new, |at| format!(" at line {}, column {}", at.line, at.column))
}

/// The position of `ident`, if it is `name` and not generated.
fn position(ident: &Ident, name: &str) -> Option<Location> {
    Some(ident.span.start).filter(|at| at.line > 0 && ident.value.eq_ignore_ascii_case(name))
}

/// The name or alias of a column's table, as the statement has it.
fn table_of(column: &Column) -> Option<String> {
    Some(column.relation.as_ref()?.table().replace(RENAMED, ""))
}

pub(super) fn place_of_call(statement: &Ast, name: &str) -> String {
    let of_call = |expr: &Expr| match expr {
        Expr::Function(call) => position(call.name.0.last()?.as_ident()?, name),
        _ => None,
    };
    let found =
        visit_expressions(statement, |expr| of_call(expr).map_or(ControlFlow::Continue(()), ControlFlow::Break));
    place(found.break_value())
}

/// The position of a failed column reference. The same name can be valid elsewhere in the statement, so this prefers a
/// reference with the same qualifier, and then one in a SELECT that reads a table of the `valid` columns.
pub(super) fn place_of_column(statement: &Ast, field: &Column, valid: &[Column]) -> String {
    struct References<'a> {
        field: &'a Column,
        tables: HashSet<String>,
        /// Whether the current SELECT of each enclosing query reads one of `tables`.
        in_scope: Vec<bool>,
        found: Vec<(bool, bool, Reverse<Location>)>,
    }

    impl Visitor for References<'_> {
        type Break = Infallible;

        fn pre_visit_query(&mut self, _: &Query) -> ControlFlow<Infallible> {
            self.in_scope.push(false);
            ControlFlow::Continue(())
        }

        fn post_visit_query(&mut self, _: &Query) -> ControlFlow<Infallible> {
            self.in_scope.pop();
            ControlFlow::Continue(())
        }

        fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<Infallible> {
            let mut names = select.from.iter().filter_map(|from| match &from.relation {
                TableFactor::Table { name, alias: None, .. } => name.0.last()?.as_ident(),
                TableFactor::Table { alias, .. } | TableFactor::Derived { alias, .. } => Some(&alias.as_ref()?.name),
                _ => None,
            });
            self.in_scope.pop();
            self.in_scope.push(names.any(|name| self.tables.contains(&name.value.to_lowercase())));
            ControlFlow::Continue(())
        }

        fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<Infallible> {
            let (table, name) = match expr {
                Expr::Identifier(name) => (None, name),
                Expr::CompoundIdentifier(parts) if let [.., table, name] = &parts[..] => (Some(table), name),
                _ => return ControlFlow::Continue(()),
            };
            if let Some(at) = position(name, &self.field.name) {
                let has_qualifier = table.map(|table| table.value.to_lowercase()) == table_of(self.field);
                self.found.push((has_qualifier, self.in_scope.last() == Some(&true), Reverse(at)));
            }
            ControlFlow::Continue(())
        }
    }

    let tables = valid.iter().filter_map(table_of).collect();
    let mut references = References { field, tables, in_scope: Vec::new(), found: Vec::new() };
    let ControlFlow::Continue(()) = statement.visit(&mut references);
    place(references.found.into_iter().max().map(|(.., Reverse(at))| at))
}
