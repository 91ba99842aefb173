//! Name resolution, and the rewrites that depend on it. They run on the AST before DataFusion plans it.
//!
//! MySQL and DataFusion disagree on when a name refers to a select-list alias and when to a column. `bind` therefore
//! resolves every name by MySQL's rules. Afterwards each column is qualified, and no table hides a table of an enclosing
//! query, so the later passes can compare and move expressions without tracking scopes.

mod alias_conflicts;
mod any_value;
mod bind;
mod dependencies;
mod distinct_rows;
mod from;
mod grouping;
mod json_table;
mod order_by;
mod quantified;
mod recursion;
mod scope;
mod split;
mod unique_columns;
mod walk;

use std::ops::ControlFlow;

pub(crate) use json_table::DOCUMENT;
use sqlparser::ast::{Cte, Expr, ObjectName, OrderBy, Query, SetExpr, Statement as Ast, VisitorMut};
use unum_dialect::syntax::visit::VisitMut;

use crate::Error;
use crate::statement::ColumnNames;

/// The lowercase column names of a table, each with whether the catalog adds it (a provenance column).
pub(crate) type Columns = Vec<(String, bool)>;

/// The tables and functions that a statement can refer to.
pub(crate) struct Catalog<'a> {
    /// The session's default schema.
    pub schema: &'a str,
    /// Returns `None` for an unknown table.
    pub columns_of: &'a dyn Fn(&ObjectName) -> Option<Columns>,
    /// Whether a lowercase name is that of an aggregate function.
    pub is_aggregate: &'a dyn Fn(&str) -> bool,
}

impl Catalog<'_> {
    /// Whether `expr` is an aggregate call. One with an OVER clause is a window function instead.
    fn aggregates(&self, expr: &Expr) -> bool {
        !walk::is_window(expr) && walk::function_name(expr).is_some_and(self.is_aggregate)
    }
}

/// Rewrites a query so that DataFusion reads it as MySQL does. `names` are the names of its result columns.
pub(crate) fn analyze(statement: &mut Ast, names: &ColumnNames, catalog: &Catalog<'_>) -> Result<(), Error> {
    let query = match statement {
        Ast::Query(query) => query,
        Ast::Explain { statement, .. } => return analyze(statement, names, catalog),
        _ => return Ok(()),
    };
    any_value::resolve(query, catalog);
    bind::Binder::new(catalog).query(query, Some(names))?;
    unique_columns::rename(query, names);
    let ctes = dependencies::ctes(query);
    if let ControlFlow::Break(error) = query.visit(&mut Clauses { catalog, ctes, splits: 0 }) {
        return Err(error);
    }
    quantified::rewrite(query)?;
    recursion::rewrite(query);
    json_table::rewrite(query);
    alias_conflicts::rename(query, catalog);
    Ok(())
}

/// Rewrites the GROUP BY, HAVING and ORDER BY clauses of each SELECT, outermost first: a query must claim its
/// aggregates from a subquery before the subquery is examined.
struct Clauses<'a> {
    catalog: &'a Catalog<'a>,
    ctes: Vec<Cte>,
    /// Numbers the generated derived tables.
    splits: usize,
}

impl Clauses<'_> {
    fn body(&mut self, body: &mut SetExpr, order_by: &mut Option<OrderBy>) -> Result<(), Error> {
        match body {
            SetExpr::Select(select) => {
                grouping::drop_needless_order(select, order_by, self.catalog);
                grouping::aggregate_determined(select, order_by, &self.ctes, self.catalog);
                grouping::rewrite(select, order_by, self.catalog, &mut self.splits)?;
                order_by::rewrite(select, order_by, self.catalog)
            }
            SetExpr::SetOperation { left, right, .. } => {
                self.body(left, &mut None)?;
                self.body(right, &mut None)
            }
            _ => Ok(()),
        }
    }
}

impl VisitorMut for Clauses<'_> {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        walk::flow(self.body(&mut query.body, &mut query.order_by))
    }
}
