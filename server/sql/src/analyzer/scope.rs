//! The names that are visible in one SELECT.

use sqlparser::ast::{Expr, Ident, TableAlias};
use unum_dialect::query_rewrites::select::name;

use super::Columns;
use super::walk::{column_name, lower};

/// A column of a table or a join.
#[derive(Debug, Clone)]
pub(super) struct Column {
    pub name: String,
    /// The qualified column reference. For a USING column of a full join, the first non-NULL value of the left and
    /// right columns.
    pub expr: Expr,
    pub is_provenance: bool,
}

/// A table in a FROM clause.
#[derive(Debug)]
pub(super) struct Table {
    /// The name that the statement uses.
    pub name: String,
    /// `None` for a derived table or CTE.
    pub schema: Option<String>,
    /// The name that DataFusion sees, which no table of an enclosing query has.
    pub alias: String,
    /// `None` if they are unknown, as for a recursive CTE within its own definition.
    pub columns: Option<Vec<Column>>,
}

/// A result column.
#[derive(Debug, Clone)]
pub(super) struct Output {
    pub name: String,
    pub expr: Expr,
    /// Counted from 1. `None` after a wildcard whose columns are unknown.
    pub position: Option<usize>,
    pub is_provenance: bool,
}

/// The names of one SELECT.
#[derive(Debug, Default)]
pub(super) struct Scope {
    pub tables: Vec<Table>,
    /// The columns that an unqualified name can refer to. A USING column is listed once.
    pub columns: Vec<Column>,
    /// Whether there are also columns that are not listed. DataFusion resolves those.
    pub is_incomplete: bool,
    /// Whether there is a NATURAL or USING join.
    pub shares_columns: bool,
    /// The select list. It is empty until the clauses that can refer to it are bound.
    pub outputs: Vec<Output>,
    /// While the select list is bound, the aliases so far. Only its subqueries can refer to them.
    pub earlier_aliases: Vec<(String, Expr)>,
}

/// The result of looking up a name.
#[derive(Debug)]
pub(super) enum Found<T> {
    One(T),
    Several,
    None,
}

/// `table.column`.
pub(super) fn qualified(table: &str, column: &str) -> Expr {
    Expr::CompoundIdentifier(vec![name(table), name(column)])
}

impl Scope {
    /// Adds the tables of `other`, as a cross join does.
    pub(super) fn extend(&mut self, other: Self) {
        self.tables.extend(other.tables);
        self.columns.extend(other.columns);
        self.is_incomplete |= other.is_incomplete;
        self.shares_columns |= other.shares_columns;
    }

    /// The column that an unqualified name refers to.
    pub(super) fn column(&self, name: &Ident) -> Found<Expr> {
        let wanted = lower(name);
        let mut matches = self.columns.iter().filter(|column| column.name == wanted);
        match (matches.next(), matches.next()) {
            (Some(column), None) => Found::One(spelled(column.expr.clone(), name)),
            (Some(_), Some(_)) => Found::Several,
            (None, _) => Found::None,
        }
    }

    /// The column that `[schema.]table.column` refers to.
    pub(super) fn qualified_column(&self, parts: &[Ident]) -> Option<Expr> {
        let (schema, table, column) = match parts {
            [table, column] => (None, lower(table), column),
            [schema, table, column] => (Some(lower(schema)), lower(table), column),
            _ => return None,
        };
        let wanted = lower(column);
        let has_column = |table: &&Table| {
            table.columns.as_ref().is_none_or(|columns| columns.iter().any(|column| column.name == wanted))
        };
        let is_named = |candidate: &&Table| candidate.name == table && (schema.is_none() || candidate.schema == schema);
        let table = self.tables.iter().filter(is_named).find(has_column)?;
        Some(spelled(qualified(&table.alias, &wanted), column))
    }

    /// The result column of this name. As in MySQL, a computed one takes precedence over a plain column.
    pub(super) fn output(&self, name: &Ident) -> Found<&Output> {
        let wanted = lower(name);
        let matches = || self.outputs.iter().filter(|output| output.name == wanted);
        if let Some(computed) = matches().find(|output| column_name(&output.expr).is_none()) {
            return Found::One(computed);
        }
        match matches().next() {
            Some(first) if matches().all(|output| output.expr == first.expr) => Found::One(first),
            Some(_) => Found::Several,
            None => Found::None,
        }
    }
}

/// Copies the source span of the identifier `typed` to `column`, for error messages. Also copies the name, folded to
/// ASCII lowercase as DataFusion does.
fn spelled(mut column: Expr, typed: &Ident) -> Expr {
    if let Expr::CompoundIdentifier(parts) = &mut column
        && let Some(last) = parts.last_mut()
    {
        last.value = typed.value.to_ascii_lowercase();
        last.span = typed.span;
    }
    column
}

/// Applies the column list of `AS t(a, b)`.
pub(super) fn renamed(columns: Option<Columns>, alias: Option<&TableAlias>) -> Option<Columns> {
    match alias.filter(|alias| !alias.columns.is_empty()) {
        Some(alias) => Some(alias.columns.iter().map(|column| (lower(&column.name), false)).collect()),
        None => columns,
    }
}
