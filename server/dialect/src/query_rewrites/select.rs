//! Builders for generated SELECTs over a derived table with internal column names (`#1`, `#2`, …).

use sqlparser::ast::{
    Expr, Function, FunctionArguments, GroupByExpr, Ident, Query, Select, SelectItem, SetExpr, TableAlias,
    TableAliasColumnDef, TableFactor, TableWithJoins,
};

use crate::expr::{call, null};

/// The alias of a subquery that is wrapped as a derived table.
pub const QUERY: &str = "#query";

/// Builds a backtick-quoted identifier for an internal name.
pub fn name(text: &str) -> Ident {
    Ident::with_quote('`', text)
}

pub fn column_name(position: usize) -> String {
    format!("#{}", position + 1)
}

/// Builds `SELECT items FROM (query)`, naming the query's columns `#1`, `#2` and so on.
pub fn select_from(items: Vec<SelectItem>, mut query: Query, columns: usize) -> Select {
    if columns > 0 {
        name_items(&mut query.body);
    }
    let column = |position: usize| TableAliasColumnDef { name: name(&column_name(position)), data_type: None };
    let alias = TableAlias { explicit: true, name: name(QUERY), columns: (0..columns).map(column).collect(), at: None };
    let relation = TableFactor::Derived { lateral: false, subquery: Box::new(query), alias: Some(alias), sample: None };
    let mut select = empty_select();
    select.projection = items;
    select.from = vec![TableWithJoins { relation, joins: Vec::new() }];
    select
}

/// Aliases the unnamed select items, because a derived table's column names must be unique.
fn name_items(body: &mut SetExpr) {
    match body {
        SetExpr::Select(select) => {
            for (position, item) in select.projection.iter_mut().enumerate() {
                if let SelectItem::UnnamedExpr(expr) = item {
                    let expr = std::mem::replace(expr, null());
                    *item = SelectItem::ExprWithAlias { expr, alias: name(&format!("#item_{position}")) };
                }
            }
        }
        SetExpr::SetOperation { left, right, .. } => {
            name_items(left);
            name_items(right);
        }
        SetExpr::Query(query) => name_items(&mut query.body),
        _ => {}
    }
}

pub fn empty_select() -> Select {
    Select {
        select_token: sqlparser::ast::helpers::attached_token::AttachedToken::empty(),
        optimizer_hints: Vec::new(),
        distinct: None,
        select_modifiers: None,
        top: None,
        top_before_distinct: false,
        projection: Vec::new(),
        exclude: None,
        into: None,
        from: Vec::new(),
        lateral_views: Vec::new(),
        prewhere: None,
        selection: None,
        connect_by: Vec::new(),
        group_by: GroupByExpr::Expressions(Vec::new(), Vec::new()),
        cluster_by: Vec::new(),
        distribute_by: Vec::new(),
        sort_by: Vec::new(),
        having: None,
        named_window: Vec::new(),
        qualify: None,
        window_before_qualify: false,
        value_table_mode: None,
        flavor: sqlparser::ast::SelectFlavor::Standard,
    }
}

/// Wraps `body` in a query with no other clauses.
pub fn query_of(body: SetExpr) -> Query {
    Query {
        with: None,
        body: Box::new(body),
        order_by: None,
        limit_clause: None,
        fetch: None,
        locks: Vec::new(),
        for_clause: None,
        settings: None,
        format_clause: None,
        pipe_operators: Vec::new(),
    }
}

/// Builds `function(*)`, such as `COUNT(*)`.
pub fn call_star(function: &str) -> Expr {
    let mut made = call(function, Vec::new());
    if let Expr::Function(Function { args: FunctionArguments::List(list), .. }) = &mut made {
        list.args.push(sqlparser::ast::FunctionArg::Unnamed(sqlparser::ast::FunctionArgExpr::Wildcard));
    }
    made
}

/// The output column names, with `None` for items that are neither aliased nor plain columns.
pub(crate) fn output_names(body: &SetExpr) -> Vec<Option<Ident>> {
    match body {
        SetExpr::Select(select) => select
            .projection
            .iter()
            .map(|item| match item {
                SelectItem::ExprWithAlias { alias, .. } => Some(alias.clone()),
                SelectItem::UnnamedExpr(Expr::Identifier(name)) => Some(name.clone()),
                SelectItem::UnnamedExpr(Expr::CompoundIdentifier(parts)) => parts.last().cloned(),
                _ => None,
            })
            .collect(),
        SetExpr::Query(query) => output_names(&query.body),
        SetExpr::SetOperation { left, .. } => output_names(left),
        _ => Vec::new(),
    }
}
