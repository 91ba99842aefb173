//! Finds the columns that have one value per group although they are not group keys.
//!
//! As under MySQL's `ONLY_FULL_GROUP_BY`, a column is determined if WHERE or ON equates it with a constant, a group key
//! or another determined column. The search continues into derived tables and CTEs.

use std::collections::HashSet;
use std::ops::ControlFlow;

use sqlparser::ast::{
    Cte, Expr, GroupByExpr, JoinConstraint, JoinOperator, Query, Select, SelectItem, SelectItemQualifiedWildcardKind,
    SetExpr, TableFactor, TableWithJoins, Visitor,
};
use unum_dialect::expr::{plain_args, text};
use unum_dialect::functions::collation::COLLATE;
use unum_dialect::operator::{Binary, Operator};
use unum_dialect::syntax::visit::{Visit, visit_expressions};

use super::Catalog;
use super::grouping::is_volatile;
use super::walk::{alias_of, function_name, is_window, item_expr, item_name, lower, own_tables};

/// The maximum number of SELECTs that one search examines. Further derived tables determine nothing.
const SELECTS_MAX: usize = 16;

/// A column in the FROM clause of one of the examined SELECTs.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Column {
    select: usize,
    table: String,
    name: String,
}

/// Rows that agree in the columns `on` also agree in `column`.
struct Dependency {
    column: Column,
    on: Vec<Column>,
}

/// The determined columns of a SELECT.
pub(super) struct Determined {
    source: Source,
    columns: HashSet<Column>,
}

impl Determined {
    /// `keys` are the group keys, and `ctes` all CTEs of the statement.
    pub(super) fn new(select: &Select, keys: &[Expr], ctes: &[Cte], catalog: &Catalog<'_>) -> Self {
        let (source, mut open) = Search { catalog, ctes, selects: 0 }.select(select);
        let mut columns: HashSet<Column> = keys.iter().filter_map(|key| source.column(&without_collate(key))).collect();
        loop {
            let before = open.len();
            open.retain(|dependency| {
                let holds = dependency.on.iter().all(|column| columns.contains(column));
                columns.extend(holds.then(|| dependency.column.clone()));
                !holds
            });
            if open.len() == before {
                return Self { source, columns };
            }
        }
    }

    pub(super) fn contains(&self, expr: &Expr) -> bool {
        self.source.column(expr).is_some_and(|column| self.columns.contains(&column))
    }
}

/// Copies all CTEs of a statement.
pub(super) fn ctes(query: &Query) -> Vec<Cte> {
    struct Ctes(Vec<Cte>);

    impl Visitor for Ctes {
        type Break = ();

        fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
            self.0.extend(query.with.iter().flat_map(|with| &with.cte_tables).cloned());
            ControlFlow::Continue(())
        }
    }

    let mut ctes = Ctes(Vec::new());
    let _: ControlFlow<()> = query.visit(&mut ctes);
    ctes.0
}

/// The group keys of a SELECT. `None` for a ROLLUP, whose totals break all dependencies.
pub(super) fn plain_keys(select: &Select) -> Option<&[Expr]> {
    let GroupByExpr::Expressions(keys, modifiers) = &select.group_by else { return None };
    (modifiers.is_empty() && !keys.iter().any(|key| matches!(key, Expr::Rollup(_)))).then_some(keys.as_slice())
}

/// The FROM clause of one SELECT.
struct Source {
    number: usize,
    tables: Vec<String>,
    /// The tables whose NULL rows from an outer join cannot satisfy WHERE.
    required: Vec<String>,
}

impl Source {
    /// `None` unless `expr` is a column of these tables. The columns of an enclosing query are constants.
    fn column(&self, expr: &Expr) -> Option<Column> {
        let Expr::CompoundIdentifier(parts) = expr else { return None };
        let [.., table, name] = parts.as_slice() else { return None };
        let column = Column { select: self.number, table: lower(table), name: lower(name) };
        self.tables.contains(&column.table).then_some(column)
    }

    /// The columns that determine the value of `expr`. `None` if it is volatile, has an unresolved name, or has a part
    /// that is `excluded`.
    fn inputs(&self, expr: &Expr, excluded: &dyn Fn(&Expr) -> bool) -> Option<Vec<Column>> {
        let mut columns = Vec::new();
        let visited = visit_expressions(expr, |part| {
            columns.extend(self.column(part));
            match matches!(part, Expr::Identifier(_)) || is_volatile(part) || excluded(part) {
                true => ControlFlow::Break(()),
                false => ControlFlow::Continue(()),
            }
        });
        visited.is_continue().then_some(columns)
    }

    /// The dependencies among the rows that satisfy a condition.
    fn equalities(&self, condition: &Expr) -> Vec<Dependency> {
        let dependency = |column: &Expr, value: &Expr| {
            let on = self.inputs(value, &is_subquery)?;
            (on.is_empty() || self.column(value).is_some()).then_some(Dependency { column: self.column(column)?, on })
        };
        let equalities = comparisons(condition).into_iter().filter(|(op, ..)| *op == sign(Binary::Equal));
        equalities
            .flat_map(|(_, left, right)| [dependency(&left, &right), dependency(&right, &left)])
            .flatten()
            .collect()
    }

    /// Adapts the dependencies of one input of an outer join, and adds those of its condition. They hold only among
    /// rows that all have a partner or all have none, which depends on the other input's columns in the condition.
    fn outer_join(&self, condition: &Expr, padded: &[String], mut own: Vec<Dependency>) -> Vec<Dependency> {
        let equalities = self.equalities(condition).into_iter();
        if padded.iter().any(|table| self.required.contains(table)) {
            own.extend(equalities);
            return own;
        }
        let Some(mut deciding) = self.inputs(condition, &|_| false) else { return Vec::new() };
        deciding.retain(|column| !padded.contains(&column.table));
        own.extend(equalities.filter(|dependency| padded.contains(&dependency.column.table)));
        own.iter_mut().for_each(|dependency| dependency.on.extend_from_slice(&deciding));
        own
    }
}

struct Search<'a> {
    catalog: &'a Catalog<'a>,
    ctes: &'a [Cte],
    selects: usize,
}

impl<'a> Search<'a> {
    /// The dependencies among the rows that pass FROM and WHERE.
    fn select(&mut self, select: &Select) -> (Source, Vec<Dependency>) {
        self.selects += 1;
        let mut source = Source { number: self.selects, tables: own_tables(select), required: Vec::new() };
        let strict = select.selection.iter().flat_map(comparisons).filter(|(op, ..)| *op != sign(Binary::Same));
        let compared = strict.flat_map(|(_, left, right)| [source.column(&left), source.column(&right)]);
        source.required = compared.flatten().map(|column| column.table).collect();
        let mut found: Vec<Dependency> = select.selection.iter().flat_map(|filter| source.equalities(filter)).collect();
        for table in &select.from {
            found.extend(self.joins(table, &source).1);
        }
        (source, found)
    }

    /// The tables of a join and the dependencies among its rows.
    fn joins(&mut self, table: &TableWithJoins, source: &Source) -> (Vec<String>, Vec<Dependency>) {
        use JoinConstraint::On;
        use JoinOperator::{CrossJoin, Inner, Join, Left, LeftOuter, Right, RightOuter};
        let (mut tables, mut found) = self.factor(&table.relation, source);
        for join in &table.joins {
            let (joined, mut own) = self.factor(&join.relation, source);
            match &join.join_operator {
                Join(On(on)) | Inner(On(on)) | CrossJoin(On(on)) => own.extend(source.equalities(on)),
                Join(_) | Inner(_) | CrossJoin(_) => {}
                Left(On(on)) | LeftOuter(On(on)) => own = source.outer_join(on, &joined, own),
                Right(On(on)) | RightOuter(On(on)) => found = source.outer_join(on, &tables, found),
                _ => (found, own) = (Vec::new(), Vec::new()),
            }
            tables.extend(joined);
            found.extend(own);
        }
        (tables, found)
    }

    fn factor(&mut self, factor: &TableFactor, source: &Source) -> (Vec<String>, Vec<Dependency>) {
        if let TableFactor::NestedJoin { table_with_joins, alias: None } = factor {
            return self.joins(table_with_joins, source);
        }
        let Some(table) = alias_of(factor) else { return (Vec::new(), Vec::new()) };
        let result = |name: &str| Column { select: source.number, table: table.clone(), name: name.to_owned() };
        let found = self.query_of(factor).and_then(|query| self.derived(query, &result));
        (vec![table], found.unwrap_or_default())
    }

    /// The query of a derived table or CTE, unless its columns are renamed or its name depends on the scope.
    fn query_of<'b>(&self, factor: &'b TableFactor) -> Option<&'b Query>
    where
        'a: 'b,
    {
        let (query, alias) = match factor {
            TableFactor::Derived { subquery, alias, .. } => (subquery, alias),
            TableFactor::Table { name, alias, .. } if (self.catalog.columns_of)(name).is_none() => {
                let (ctes, wanted): (&'a [Cte], _) = (self.ctes, lower(name.0.last()?.as_ident()?));
                let mut named = ctes.iter().filter(|cte| lower(&cte.alias.name) == wanted);
                let cte = named.next().filter(|cte| cte.alias.columns.is_empty() && named.next().is_none())?;
                (&cte.query, alias)
            }
            _ => return None,
        };
        alias.as_ref().is_none_or(|alias| alias.columns.is_empty()).then_some(&**query)
    }

    /// The dependencies within a query, and between its tables and its `result` columns.
    fn derived(&mut self, query: &Query, result: &dyn Fn(&str) -> Column) -> Option<Vec<Dependency>> {
        let SetExpr::Select(select) = query.body.as_ref() else { return None };
        let keys = plain_keys(select).filter(|_| self.selects < SELECTS_MAX)?;
        let (source, mut found) = self.select(select);
        let keys: Option<Vec<Column>> = keys.iter().map(|key| source.column(key)).collect();
        let keys = keys.filter(|keys| !keys.is_empty());
        let mentioned = found.iter().flat_map(|dependency| dependency.on.iter().chain([&dependency.column]));
        let mentioned: HashSet<Column> = mentioned.filter(|column| column.select == source.number).cloned().collect();
        let reads_other_rows = |part: &Expr| is_subquery(part) || is_window(part) || self.catalog.aggregates(part);
        for item in &select.projection {
            if let (Some(expr), Some(name)) = (item_expr(item), item_name(item)) {
                let column = result(&lower(name));
                let inputs = [source.inputs(expr, &reads_other_rows), keys.clone()].into_iter().flatten();
                found.extend(inputs.map(|on| Dependency { column: column.clone(), on }));
                found.extend(source.column(expr).map(|own| Dependency { column: own, on: vec![column] }));
            }
            for own in mentioned.iter().filter(|column| expands_to(item, column)) {
                found.push(Dependency { column: result(&own.name), on: vec![own.clone()] });
                found.push(Dependency { column: own.clone(), on: vec![result(&own.name)] });
            }
        }
        Some(found)
    }
}

/// Whether `item` is a wildcard that includes `column`.
fn expands_to(item: &SelectItem, column: &Column) -> bool {
    match item {
        SelectItem::Wildcard(_) => true,
        SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), _) => {
            name.0.last().and_then(|table| table.as_ident()).is_some_and(|table| lower(table) == column.table)
        }
        _ => false,
    }
}

/// The binary operations that must all be true for a condition to be true: each operator's code and its operands.
fn comparisons(condition: &Expr) -> Vec<(Expr, Expr, Expr)> {
    let Expr::Function(function) = condition else { return Vec::new() };
    let is = |operator: Operator| function_name(condition) == Some(operator.name());
    match plain_args(function).unwrap_or_default().as_slice() {
        parts if is(Operator::Truth) || is(Operator::And) => parts.iter().flat_map(comparisons).collect(),
        [op, left, right] if is(Operator::Chain) => vec![(op.clone(), left.clone(), right.clone())],
        [value, only] if is(Operator::InList) => vec![(sign(Binary::Equal), value.clone(), only.clone())],
        _ => Vec::new(),
    }
}

/// `GROUP BY a COLLATE c` determines `a` up to the collation's equality.
fn without_collate(key: &Expr) -> Expr {
    let operands = match key {
        Expr::Function(function) if function_name(key) == Some(COLLATE.name) => plain_args(function),
        _ => None,
    };
    operands.into_iter().flatten().next().unwrap_or_else(|| key.clone())
}

fn sign(op: Binary) -> Expr {
    text(&op.sign().to_string())
}

fn is_subquery(expr: &Expr) -> bool {
    matches!(expr, Expr::Subquery(_) | Expr::Exists { .. } | Expr::InSubquery { .. })
}
