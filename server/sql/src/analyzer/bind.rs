//! Resolves names to table columns and select-list aliases, by MySQL's rules.
//!
//! | Where the name is | Search order |
//! |---|---|
//! | A whole ORDER BY key | Select list, then tables |
//! | HAVING, outside of aggregates and subqueries | GROUP BY columns, then select list, then tables |
//! | Elsewhere in GROUP BY, HAVING or ORDER BY | Tables, then select list |
//! | A subquery in the select list | Tables, then the preceding select-list items |
//! | Any other clause | Tables |
//!
//! Enclosing queries are searched last. A column becomes `table.column`, and an alias becomes a position or a copy of
//! its expression. Unknown and ambiguous columns are left for DataFusion to report.

use std::ops::ControlFlow;

use sqlparser::ast::{
    Distinct, Expr, GroupByExpr, GroupByWithModifier, Ident, ObjectName, OrderByExpr, Query, Select, SelectItem,
    SelectItemQualifiedWildcardKind, SetExpr, VisitorMut, WildcardAdditionalOptions,
};
use unum_dialect::error_messages::RENAMED;
use unum_dialect::expr::{null, number, object_name, operator};
use unum_dialect::operator::Operator;
use unum_dialect::query_rewrites::select::name;
use unum_dialect::syntax::visit::{VisitMut, visit_expressions};

use super::scope::{Column, Found, Output, Scope, renamed};
use super::walk::{
    Step, column_name, contains, flow, function_name, group_keys, is_column_of, is_window, item_expr, item_name, lower,
    position, sort_keys, walk,
};
use super::{Catalog, Columns};
use crate::statement::ColumnNames;
use crate::{Error, ErrorKind, Named};

/// The maximum number of expression nodes that alias expansion may produce in one statement.
const EXPANDED_NODES_MAX: usize = 100_000;

/// A CTE that a query can refer to.
#[derive(Clone)]
pub(super) struct VisibleCte {
    pub name: String,
    /// Its name for DataFusion, which does not let one hide another.
    pub unique: String,
    pub columns: Option<Columns>,
}

/// Binds the names of one statement.
pub(super) struct Binder<'a> {
    pub(super) catalog: &'a Catalog<'a>,
    /// The visible CTEs, innermost last.
    pub(super) ctes: Vec<VisibleCte>,
    /// The alias and schema of each table in the current and enclosing FROM clauses.
    pub(super) tables: Vec<(String, Option<String>)>,
    /// Innermost last.
    scopes: Vec<Scope>,
    expanded_nodes: usize,
}

/// The search order for names outside of aggregates and subqueries.
#[derive(Debug, Clone, Copy)]
enum Search<'a> {
    TablesFirst,
    AliasesFirst,
    Having { group_keys: &'a [Expr] },
}

impl<'a> Binder<'a> {
    pub(super) fn new(catalog: &'a Catalog<'a>) -> Self {
        Self { catalog, ctes: Vec::new(), tables: Vec::new(), scopes: Vec::new(), expanded_nodes: 0 }
    }

    /// Binds a query and returns its result columns, if they are known. Only the outermost query has `names`.
    pub(super) fn query(&mut self, query: &mut Query, names: Option<&ColumnNames>) -> Result<Option<Columns>, Error> {
        let visible = self.ctes.len();
        if let Some(with) = &mut query.with {
            for cte in &mut with.cte_tables {
                let (typed, before) = (lower(&cte.alias.name), self.ctes.len());
                let mut unique = typed.clone();
                // Duplicates within one WITH stay, so that DataFusion reports them.
                while self.ctes[..visible].iter().any(|outer| outer.unique == unique) {
                    unique.push(RENAMED);
                }
                if unique != typed {
                    cte.alias.name = name(&unique);
                }
                let own = VisibleCte { name: typed, unique, columns: None };
                if with.recursive {
                    self.ctes.push(own.clone());
                }
                let columns = renamed(self.query(&mut cte.query, None)?, Some(&cte.alias));
                self.ctes.truncate(before);
                self.ctes.push(VisibleCte { columns, ..own });
            }
        }
        let columns = self.body(&mut query.body, sort_keys(&mut query.order_by), names)?;
        self.ctes.truncate(visible);
        Ok(columns)
    }

    fn body(
        &mut self,
        body: &mut SetExpr,
        order: &mut [OrderByExpr],
        names: Option<&ColumnNames>,
    ) -> Result<Option<Columns>, Error> {
        let columns = match body {
            SetExpr::Select(select) => return self.select(select, order, names),
            SetExpr::Query(query) => self.query(query, names)?,
            SetExpr::SetOperation { left, right, .. } => {
                let columns = self.body(left, &mut [], names)?;
                self.body(right, &mut [], None)?;
                columns
            }
            _ => None,
        };
        // These keys can only refer to result columns, which DataFusion resolves.
        let result = Scope { is_incomplete: true, ..Scope::default() };
        self.within(result, |binder| order.iter_mut().try_for_each(|key| binder.bind(&mut key.expr)))?;
        Ok(columns)
    }

    fn select(
        &mut self,
        select: &mut Select,
        order: &mut [OrderByExpr],
        names: Option<&ColumnNames>,
    ) -> Result<Option<Columns>, Error> {
        select.distinct.take_if(|distinct| *distinct == Distinct::All);
        let enclosing = self.tables.len();
        let scope = self.from(&mut select.from)?;
        let scope = self.within(scope, |binder| {
            binder.bind(&mut select.selection)?;
            binder.bind(&mut select.named_window)?;
            let outputs = binder.select_list(select, !order.is_empty(), names)?;
            binder.scope_mut().outputs = outputs;
            binder.scope_mut().earlier_aliases.clear();
            binder.group_by(select)?;
            let search = Search::Having { group_keys: group_keys(&select.group_by) };
            binder.bind_with(&mut select.having, search)?;
            order.iter_mut().try_for_each(|key| binder.sort_key(&mut key.expr, select))
        })?;
        self.tables.truncate(enclosing);
        let is_known = !scope.is_incomplete || select.projection.iter().all(|item| item_expr(item).is_some());
        Ok(is_known.then(|| scope.outputs.into_iter().map(|output| (output.name, output.is_provenance)).collect()))
    }

    /// Runs `bind` with `scope` as the innermost scope, and returns the scope.
    pub(super) fn within(
        &mut self,
        scope: Scope,
        bind: impl FnOnce(&mut Self) -> Result<(), Error>,
    ) -> Result<Scope, Error> {
        self.scopes.push(scope);
        bind(self)?;
        Ok(self.scopes.pop().unwrap_or_default())
    }

    fn scope(&self) -> &Scope {
        self.scopes.last().expect("expressions are bound within a scope")
    }

    fn scope_mut(&mut self) -> &mut Scope {
        self.scopes.last_mut().expect("expressions are bound within a scope")
    }

    fn select_list(
        &mut self,
        select: &mut Select,
        is_sorted: bool,
        names: Option<&ColumnNames>,
    ) -> Result<Vec<Output>, Error> {
        let has_aliases = select.projection.iter().any(|item| matches!(item, SelectItem::ExprWithAlias { .. }));
        // Later passes may move such a SELECT into a derived table, for which they need every result column.
        let expands = self.scope().shares_columns
            || select.having.is_some()
            || !group_keys(&select.group_by).is_empty()
            || (is_sorted && has_aliases);
        let count = select.projection.len();
        let names = names.filter(|_| select.projection.iter().all(|item| item_expr(item).is_some()));
        let (mut outputs, mut has_positions) = (Vec::new(), true);
        for mut item in std::mem::take(&mut select.projection) {
            let mut add = |name: String, expr: Expr, is_provenance: bool| {
                let position = has_positions.then_some(outputs.len() + 1);
                outputs.push(Output { name, expr, position, is_provenance });
            };
            let own_name = item_name(&item).cloned();
            if let SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } = &mut item {
                self.bind(expr)?;
                self.scope_mut().earlier_aliases.extend(own_name.as_ref().map(|name| (lower(name), expr.clone())));
                // An unaliased expression can be referred to by its text, in backticks.
                let typed = names.filter(|_| !matches!(expr, Expr::Value(_)));
                let typed = typed.and_then(|names| names.get(select.projection.len(), count)).map(str::to_lowercase);
                add(own_name.as_ref().map(lower).or(typed).unwrap_or_default(), expr.clone(), false);
                select.projection.push(match (item, own_name) {
                    (SelectItem::UnnamedExpr(expr), Some(alias)) => named_item(expr, alias),
                    (item, _) => item,
                });
                continue;
            }
            let Some(columns) = self.wildcard(&mut item) else {
                has_positions = false;
                self.scope_mut().is_incomplete = true;
                select.projection.push(item);
                continue;
            };
            for column in columns {
                add(column.name.clone(), column.expr.clone(), column.is_provenance);
                select.projection.extend(expands.then(|| named_item(column.expr, name(&column.name))));
            }
            select.projection.extend((!expands).then_some(item));
        }
        Ok(outputs)
    }

    /// The columns of `*` or `table.*`, if they are known.
    pub(super) fn wildcard(&self, item: &mut SelectItem) -> Option<Vec<Column>> {
        let scope = self.scope();
        let (columns, options) = match item {
            SelectItem::Wildcard(_) if scope.is_incomplete || scope.tables.is_empty() => return None,
            SelectItem::Wildcard(options) => {
                let is_shown = |column: &&Column| !(scope.shares_columns && column.is_provenance);
                (scope.columns.iter().filter(is_shown).cloned().collect(), options)
            }
            SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(qualifier), options) => {
                let wanted = lower(qualifier.0.last()?.as_ident()?);
                let table = scope.tables.iter().find(|table| table.name == wanted)?;
                *qualifier = ObjectName::from(vec![name(&table.alias)]);
                (table.columns.clone()?, options)
            }
            _ => return None,
        };
        (*options == WildcardAdditionalOptions::default()).then_some(columns)
    }

    /// Replaces aliases and positions in GROUP BY with their expressions.
    fn group_by(&mut self, select: &mut Select) -> Result<(), Error> {
        let GroupByExpr::Expressions(keys, modifiers) = &mut select.group_by else { return Ok(()) };
        if let [Expr::Rollup(levels)] = keys.as_slice()
            && levels.iter().all(|level| level.len() == 1)
        {
            *keys = levels.concat();
            modifiers.push(GroupByWithModifier::Rollup);
        }
        let is_rollup = !modifiers.is_empty();
        let mut rolled_up: Vec<Output> = Vec::new();
        for key in keys {
            unnest(key);
            let scope = self.scope();
            let output = match (&*key, position(key)) {
                (_, Some(at)) => scope.outputs.iter().find(|output| output.position == Some(at)),
                (Expr::Identifier(name), _) => match (scope.column(name), scope.output(name)) {
                    (Found::Several | Found::None, Found::One(output)) => Some(output),
                    _ => None,
                },
                _ => None,
            };
            // MySQL rolls up two equal result columns separately, but later passes cannot tell them apart.
            if let Some(output) = output.filter(|_| is_rollup) {
                if rolled_up.iter().any(|other| other.expr == output.expr && other.position != output.position) {
                    let why = "WITH ROLLUP cannot group by two result columns with the same expression; list it once";
                    return Err(Error::Invalid(why.to_owned()));
                }
                rolled_up.push(output.clone());
            }
            match (output.cloned(), position(key)) {
                // A bare number would be read as a position. Under ROLLUP the result column must be the same
                // expression as the key, to become NULL in totals.
                (Some(Output { expr: constant @ Expr::Value(_), position, .. }), _) => {
                    *key = operator(Operator::Coalesce, vec![constant]);
                    if let (Some(at), true) = (position, is_rollup)
                        && let Some(SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. }) =
                            select.projection.get_mut(at - 1)
                    {
                        expr.clone_from(key);
                        self.scope_mut().outputs[at - 1].expr.clone_from(key);
                    }
                }
                (Some(output), _) => *key = self.expand(output.expr)?,
                (None, Some(at)) if is_rollup => {
                    let why = format!("GROUP BY {at} is not a position in the select list; name the column instead");
                    return Err(Error::Unknown(Named::Column, why));
                }
                (None, _) => self.bind(key)?,
            }
            if contains(key, |part| self.catalog.aggregates(part) || is_window(part)) {
                let why = "cannot group by an aggregate or window function; list only the other columns in GROUP BY, \
                           or compute it in a derived table";
                return Err(Error::Invalid(why.to_owned()));
            }
        }
        Ok(())
    }

    fn sort_key(&mut self, key: &mut Expr, select: &Select) -> Result<(), Error> {
        unnest(key);
        if let Expr::Identifier(name) = &*key {
            match self.scope().output(name) {
                Found::One(Output { position: Some(at), .. }) => {
                    *key = number(&at.to_string());
                    return Ok(());
                }
                Found::One(output) => {
                    *key = operator(Operator::Coalesce, vec![self.expand(output.expr.clone())?]);
                    return Ok(());
                }
                Found::Several => return Err(ambiguous(name, "ORDER BY")),
                Found::None => {}
            }
        }
        let has_subquery =
            contains(key, |part| matches!(part, Expr::Subquery(_) | Expr::Exists { .. } | Expr::InSubquery { .. }));
        // Binding a subquery twice would take time exponential in the nesting depth.
        let retry = (!has_subquery).then(|| key.clone());
        self.bind(key)?;
        // MySQL rejects `SELECT SUM(n) AS n … GROUP BY g ORDER BY -n`, because the column n is not grouped. Only the
        // alias can be meant, so Unum accepts it.
        if let Some(mut retry) = retry
            && !self.is_computable(key, select)
        {
            self.bind_with(&mut retry, Search::AliasesFirst)?;
            *key = retry;
        }
        Ok(())
    }

    /// Whether the columns of a sort key still exist after grouping and DISTINCT.
    fn is_computable(&mut self, key: &mut Expr, select: &Select) -> bool {
        let catalog = self.catalog;
        let scope = self.scope_mut();
        let keys = group_keys(&select.group_by);
        let is_distinct = select.distinct.is_some();
        let aggregates = |output: &mut Output| contains(&mut output.expr, |part| catalog.aggregates(part));
        if !is_distinct && keys.is_empty() && !scope.outputs.iter_mut().any(aggregates) {
            return true;
        }
        let tables: Vec<String> = scope.tables.iter().map(|table| table.alias.clone()).collect();
        let mut is_computable = true;
        walk(key, |part, _| {
            let is_selected = scope.outputs.iter().any(|output| output.expr == *part);
            if is_selected || (!is_distinct && (keys.contains(part) || catalog.aggregates(part))) {
                return Step::Skip;
            }
            is_computable &= !is_column_of(part, &tables);
            Step::Descend
        });
        is_computable
    }

    /// Binds the expressions in `tree`, preferring columns to aliases.
    pub(super) fn bind(&mut self, tree: &mut impl VisitMut) -> Result<(), Error> {
        self.bind_with(tree, Search::TablesFirst)
    }

    fn bind_with(&mut self, tree: &mut impl VisitMut, search: Search<'_>) -> Result<(), Error> {
        let visited = tree.visit(&mut Names { binder: self, search, subqueries: 0, aggregates: 0 });
        visited.break_value().map_or(Ok(()), Err)
    }

    /// The expression that a column reference stands for; `None` leaves it to DataFusion.
    fn resolve(&mut self, reference: &Expr, search: Search<'_>) -> Result<Option<Expr>, Error> {
        if let Expr::Identifier(name) = reference {
            if let Search::Having { group_keys } = search {
                let is_named = |key: &&Expr| column_name(key).is_some_and(|column| lower(column) == lower(name));
                let mut grouped = group_keys.iter().filter(is_named);
                if let Some(first) = grouped.next() {
                    return match grouped.all(|other| other == first) {
                        true => Ok(Some(first.clone())),
                        false => Err(ambiguous(name, "HAVING")),
                    };
                }
            }
            match (search, self.scope().output(name)) {
                (Search::Having { .. }, Found::Several) => return Err(ambiguous(name, "HAVING")),
                (Search::Having { .. } | Search::AliasesFirst, Found::One(output)) => {
                    return self.expand(output.expr.clone()).map(Some);
                }
                _ => {}
            }
        }
        for (depth, scope) in self.scopes.iter().rev().enumerate() {
            let found = match reference {
                Expr::Identifier(name) => match (scope.column(name), scope.output(name)) {
                    (Found::One(column), _) => Some(column),
                    (_, Found::One(output)) => return self.aliased(output.expr.clone(), depth),
                    (Found::None, _) if !scope.is_incomplete => {
                        match scope.earlier_aliases.iter().find(|(alias, _)| depth > 0 && *alias == lower(name)) {
                            Some((_, aliased)) => return self.aliased(aliased.clone(), depth),
                            None => None,
                        }
                    }
                    _ => return Ok(None),
                },
                Expr::CompoundIdentifier(parts) => scope.qualified_column(parts),
                _ => None,
            };
            let Some(column) = found else { continue };
            if let (Search::Having { group_keys: [] }, 0, false) = (search, depth, scope.is_incomplete)
                && !scope.outputs.iter().any(|output| output.expr == column)
            {
                let why = format!("unknown column {reference} in HAVING; select it, or move the condition to WHERE");
                return Err(Error::Unknown(Named::Column, why));
            }
            return Ok(Some(column));
        }
        Ok(None)
    }

    /// The expression for an alias of the query that is `depth` levels further out.
    fn aliased(&mut self, mut expr: Expr, depth: usize) -> Result<Option<Expr>, Error> {
        // Copied into a subquery, COUNT(*) would count the subquery's rows.
        if depth > 0 && contains(&mut expr, |part| self.catalog.aggregates(part) || is_window(part)) {
            return Ok(None);
        }
        self.expand(expr).map(Some)
    }

    /// Counts a copy of an aliased expression against the statement's limit.
    pub(super) fn expand(&mut self, expr: Expr) -> Result<Expr, Error> {
        let _: ControlFlow<()> = visit_expressions(&expr, |_| {
            self.expanded_nodes += 1;
            ControlFlow::Continue(())
        });
        match self.expanded_nodes <= EXPANDED_NODES_MAX {
            true => Ok(expr),
            false => Err(Error::Invalid(format!(
                "references to select-list aliases expand to more than {EXPANDED_NODES_MAX} terms; compute the aliased \
                 expressions in a derived table"
            ))),
        }
    }
}

/// Binds the names in an expression, and normalizes its spelling so that equal expressions compare equal.
struct Names<'a, 'b> {
    binder: &'a mut Binder<'b>,
    search: Search<'a>,
    subqueries: usize,
    aggregates: usize,
}

impl Names<'_, '_> {
    /// The arguments of GROUPING are group keys, not input rows.
    fn reads_rows(&self, expr: &Expr) -> bool {
        self.binder.catalog.aggregates(expr) && function_name(expr) != Some("grouping")
    }
}

impl VisitorMut for Names<'_, '_> {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        self.subqueries += 1;
        flow(if self.subqueries == 1 { self.binder.query(query, None).map(drop) } else { Ok(()) })
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
        self.subqueries -= 1;
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        if self.subqueries == 0 {
            unnest(expr);
            if let Expr::Function(function) = expr
                && let [only] = function.name.0.as_slice()
                && let Some(only) = only.as_ident()
            {
                function.name = object_name(&lower(only));
            }
            self.aggregates += usize::from(self.reads_rows(expr));
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        if self.subqueries > 0 {
            return ControlFlow::Continue(());
        }
        self.aggregates -= usize::from(self.reads_rows(expr));
        if column_name(expr).is_none() {
            return flow(self.binder.distinct_rows(expr));
        }
        let search = if self.aggregates > 0 { Search::TablesFirst } else { self.search };
        flow(self.binder.resolve(expr, search).map(|resolved| {
            if let Some(resolved) = resolved {
                *expr = resolved;
            }
        }))
    }
}

/// A select-list item whose result column is called `alias`.
fn named_item(expr: Expr, alias: Ident) -> SelectItem {
    match column_name(&expr) {
        Some(column) if lower(column) == lower(&alias) => SelectItem::UnnamedExpr(expr),
        _ => SelectItem::ExprWithAlias { expr, alias },
    }
}

/// Removes enclosing parentheses.
fn unnest(expr: &mut Expr) {
    while let Expr::Nested(inner) = expr {
        *expr = std::mem::replace(inner.as_mut(), null());
    }
}

fn ambiguous(name: &Ident, clause: &str) -> Error {
    let name = &name.value;
    Error::Wrong(ErrorKind::Ambiguous, format!("column {name} in {clause} is ambiguous; qualify it as table.{name}"))
}
