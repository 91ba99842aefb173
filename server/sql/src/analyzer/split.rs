//! Splits a SELECT in two: a derived table that computes some of its expressions, and a query over that table.

use sqlparser::ast::{Expr, OrderBy, Select, SelectItem, SetExpr, TableFactor};
use unum_dialect::expr::{null, number};
use unum_dialect::query_rewrites::select::{empty_select, name, query_of, select_from};

use super::scope::qualified;
use super::walk::{Step, item_expr, item_name, lower, sort_keys, walk};
use crate::Error;

/// The derived table under construction.
#[derive(Debug)]
pub(super) struct Split {
    alias: String,
    values: Vec<Expr>,
}

impl Split {
    /// `splits` counts the splits of the statement, so that each table has its own name.
    pub(super) fn new(splits: &mut usize) -> Self {
        *splits += 1;
        Self { alias: format!("#split{splits}"), values: Vec::new() }
    }

    /// Adds a column to the derived table and returns a reference to it.
    pub(super) fn add(&mut self, value: Expr) -> Expr {
        self.values.push(value);
        qualified(&self.alias, &value_name(self.values.len() - 1))
    }

    /// Replaces `expr` with a column of the derived table that computes it.
    pub(super) fn push_down(&mut self, expr: &mut Expr) -> Step {
        *expr = match self.values.iter().position(|value| value == expr) {
            Some(at) => qualified(&self.alias, &value_name(at)),
            None => self.add(std::mem::replace(expr, null())),
        };
        Step::Skip
    }

    /// Moves the FROM, WHERE and GROUP BY clauses of `select` into the derived table.
    pub(super) fn finish(mut self, select: &mut Select) {
        if self.values.is_empty() {
            self.values.push(number("1"));
        }
        let mut inner = empty_select();
        let item = |(at, expr)| SelectItem::ExprWithAlias { expr, alias: name(&value_name(at)) };
        inner.projection = self.values.into_iter().enumerate().map(item).collect();
        std::mem::swap(&mut inner.from, &mut select.from);
        std::mem::swap(&mut inner.selection, &mut select.selection);
        std::mem::swap(&mut inner.group_by, &mut select.group_by);
        select.from = select_from(Vec::new(), query_of(SetExpr::Select(Box::new(inner))), 0).from;
        if let TableFactor::Derived { alias: Some(alias), .. } = &mut select.from[0].relation {
            alias.name = name(&self.alias);
        }
    }
}

fn value_name(at: usize) -> String {
    format!("#value{}", at + 1)
}

/// Gives plain columns in the select list an alias, so that they keep their names when they are replaced.
pub(super) fn keep_names(select: &mut Select) -> Result<(), Error> {
    let mut taken = Vec::new();
    for item in &mut select.projection {
        let Some(expr) = item_expr(item).cloned() else {
            return Err(Error::Invalid("* is not supported in this query; list the columns by name".to_owned()));
        };
        if let Some(alias) = item_name(item).filter(|alias| !taken.contains(&lower(alias))).cloned() {
            taken.push(lower(&alias));
            *item = SelectItem::ExprWithAlias { expr, alias };
        }
    }
    Ok(())
}

/// Walks the clauses that are evaluated after grouping: the select list, HAVING, WINDOW and ORDER BY.
pub(super) fn walk_results(
    select: &mut Select,
    order_by: &mut Option<OrderBy>,
    mut visit: impl FnMut(&mut Expr, bool) -> Step,
) {
    walk(&mut select.projection, &mut visit);
    walk(&mut select.having, &mut visit);
    walk(&mut select.named_window, &mut visit);
    sort_keys(order_by).iter_mut().for_each(|key| walk(&mut key.expr, &mut visit));
}
