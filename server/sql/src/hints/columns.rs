//! Finds an unknown column outside its scope: behind a select list that omits it, in JSON, or in another table.

use std::collections::HashMap;
use std::ops::ControlFlow;

use datafusion::common::Column;
use sqlparser::ast::{
    Expr, GroupByExpr, Ident, ObjectName, Query, SelectItem, SetExpr, Statement as Ast, TableFactor, Visitor,
};
use unum_catalog::Table;
use unum_proto::model::CLUSTER_PREFIX;
use unum_proto::model::ValueRef;

use crate::ReadContext;
use crate::error_messages::RENAMED;
use crate::mysql::operator::Operator;
use crate::syntax::names::{DEFAULT_SCHEMA, last_part, schema_of};
use crate::syntax::visit::{Visit, visit_expressions, visit_relations};
use crate::tables::read_context::Source;

const LISTED_TABLES_MAX: usize = 3;
const SEARCHED_DOCUMENTS_MAX: usize = 8;
const DOCUMENT_BYTES_MAX: usize = 4096;
pub(super) const LISTED_COLUMNS_MAX: usize = 16;

/// The maximum number of rows in a table that is searched for a similar value.
pub(super) const SEARCHED_ROWS_MAX: usize = 20_000;

pub(crate) const SORTED_UNION: &str = "ORDER BY after UNION, EXCEPT or INTERSECT sees only the result's columns, as \
    the first SELECT names them: sort by one of those, or add the column to every SELECT";

fn stop_if(found: bool) -> ControlFlow<()> {
    if found { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
}

fn any_query(node: &impl Visit, test: impl Fn(&Query) -> bool) -> bool {
    struct Queries<F>(F);

    impl<F: Fn(&Query) -> bool> Visitor for Queries<F> {
        type Break = ();

        fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
            stop_if(self.0(query))
        }
    }

    node.visit(&mut Queries(test)).is_break()
}

/// Whether the user wrote the name. Generated names have no position.
fn is_typed(name: &Ident) -> bool {
    name.span.start.line > 0
}

/// Whether a select list has an alias with this name.
pub(crate) fn is_alias(node: &impl Visit, name: &str) -> bool {
    let is_it = |alias: &Ident| is_typed(alias) && alias.value.eq_ignore_ascii_case(name);
    any_query(node, |query| {
        let mut items = query.body.as_select().into_iter().flat_map(|select| &select.projection);
        items.any(|item| matches!(item, SelectItem::ExprWithAlias { alias, .. } if is_it(alias)))
    })
}

/// Whether a GROUP BY names the alias of an expression over `column`, but a table has a column of that name too.
pub(crate) fn groups_by_shadowed_alias(view: &ReadContext, statement: &Ast, column: &str) -> bool {
    let is_column = |expr: &Expr| {
        let name = match expr {
            Expr::Identifier(name) => Some(name),
            Expr::CompoundIdentifier(parts) => parts.last(),
            _ => None,
        };
        stop_if(name.is_some_and(|name| name.value.eq_ignore_ascii_case(column)))
    };
    any_query(statement, |query| {
        let Some(select) = query.body.as_select() else { return false };
        let GroupByExpr::Expressions(keys, _) = &select.group_by else { return false };
        let is_key = |alias: &Ident| {
            let alias = alias.value.to_lowercase();
            let shadows = |input: &ObjectName| {
                let schema = schema_of(input, &view.session);
                stop_if(last_part(input).is_ok_and(|table| view.column_names(&schema, &table).contains(&alias)))
            };
            alias != column
                && keys.iter().any(|key| matches!(key, Expr::Identifier(key) if key.value.eq_ignore_ascii_case(&alias)))
                && visit_relations(&select.from, shadows).is_break()
        };
        select.projection.iter().any(|item| {
            matches!(item, SelectItem::ExprWithAlias { expr, alias }
                if is_key(alias) && visit_expressions(expr, is_column).is_break())
        })
    })
}

/// Whether a GROUP BY key is a conjunction.
pub(crate) fn groups_by_conjunction(statement: &Ast) -> bool {
    let is_conjunction = |key: &Expr| match key {
        Expr::Function(call) => last_part(&call.name).is_ok_and(|name| name == Operator::And.name()),
        _ => false,
    };
    any_query(statement, |query| {
        let group_by = query.body.as_select().map(|select| &select.group_by);
        matches!(group_by, Some(GroupByExpr::Expressions(keys, _)) if keys.iter().any(is_conjunction))
    })
}

/// Whether `field` belongs to a table that a comma separates from the JOIN whose columns are `valid`.
pub(crate) fn is_outside_join(statement: &Ast, field: &Column, valid: &[Column]) -> bool {
    let Some(table) = table_of(field) else { return false };
    let name = |relation: &TableFactor| match relation {
        TableFactor::Table { name, alias: None, .. } => last_part(name).ok(),
        TableFactor::Table { alias, .. } | TableFactor::Derived { alias, .. } => {
            Some(alias.as_ref()?.name.value.to_lowercase())
        }
        _ => None,
    };
    let is_visible = |table: &String| valid.iter().any(|column| table_of(column).as_ref() == Some(table));
    !is_visible(&table)
        && any_query(statement, |query| {
            let from = query.body.as_select().into_iter().flat_map(|select| &select.from);
            let mut later = from.skip_while(|from| name(&from.relation).as_ref() != Some(&table)).skip(1);
            later.any(|from| !from.joins.is_empty() && name(&from.relation).as_ref().is_some_and(is_visible))
        })
}

pub(super) fn available_columns(valid: &[Column]) -> String {
    let mut names: Vec<&str> = Vec::new();
    for column in valid {
        if names.len() == LISTED_COLUMNS_MAX {
            names.push("… (DESCRIBE lists all)");
            break;
        }
        if !names.contains(&column.name.as_str()) {
            names.push(&column.name);
        }
    }
    format!("use one of the columns {}", names.join(", "))
}

/// The strings in a column, unless the table is too large to search.
pub(super) fn strings<'a>(table: &'a Table, column: &str) -> Option<impl Iterator<Item = &'a str> + use<'a>> {
    let position = table.schema.position(column).filter(|_| table.rows() <= SEARCHED_ROWS_MAX)?;
    let rows = table.snapshots.values().flat_map(|snapshot| snapshot.rows.refs());
    Some(rows.filter_map(move |row| match row.value(position) {
        ValueRef::Text(text) => Some(text),
        _ => None,
    }))
}

/// The remedy if the first rows of the statement's first table have a JSON member with this name.
pub(crate) fn json_member(view: &ReadContext, statement: &Ast, name: &str) -> Option<String> {
    let has_member = |text: &str| {
        text.len() <= DOCUMENT_BYTES_MAX && text.parse::<serde_json::Value>().is_ok_and(|json| json.get(name).is_some())
    };
    let search = |input: &ObjectName| {
        let (schema, name) = (schema_of(input, &view.session), last_part(input).ok()?);
        view.may_read(&schema, &name).ok()?;
        let Source::Cluster(table) = view.source(&schema, &name)? else { return None };
        view.column_names(&schema, &name).into_iter().find(|column| {
            strings(table, column).is_some_and(|texts| texts.take(SEARCHED_DOCUMENTS_MAX).any(has_member))
        })
    };
    // One table bounds the cost of the search.
    let column = visit_relations(statement, |input| ControlFlow::Break(search(input))).break_value()??;
    Some(format!("it is a member of the JSON in {column}: write {column} ->> '$.\"{name}\"'"))
}

/// Whether the ORDER BY of a set operation uses this name.
pub(crate) fn sorts_union(statement: &Ast, name: &str) -> bool {
    let is_name = |expr: &Expr| stop_if(matches!(expr, Expr::Identifier(own) if own.value.eq_ignore_ascii_case(name)));
    any_query(statement, |query| {
        matches!(*query.body, SetExpr::SetOperation { .. }) && visit_expressions(&query.order_by, is_name).is_break()
    })
}

/// The name or alias of a column's table, as the statement has it.
pub(crate) fn table_of(column: &Column) -> Option<String> {
    Some(column.relation.as_ref()?.table().replace(RENAMED, ""))
}

/// The remedy if a CTE, subquery or view in scope could select the column, but does not.
pub(crate) fn unselected(view: &ReadContext, statement: &Ast, field: &Column, valid: &[Column]) -> Option<String> {
    let is_searched = |column: &&Column| field.relation.is_none() || table_of(column) == table_of(field);
    let scope: Vec<Column> = valid.iter().filter(is_searched).cloned().collect();
    if scope.iter().any(|column| column.name == field.name) {
        return None;
    }
    let mut sources = Sources { view, column: &field.name, remedies: HashMap::new() };
    let ControlFlow::Continue(()) = statement.visit(&mut sources);
    let remedy = scope.iter().find_map(|column| sources.remedies.get(&table_of(column)?))?;
    Some(format!("{remedy}, or {}", available_columns(&scope)))
}

/// Collects a remedy for each CTE, subquery and view whose input has `column`, by name and alias.
struct Sources<'a> {
    view: &'a ReadContext,
    column: &'a str,
    remedies: HashMap<String, String>,
}

impl Sources<'_> {
    fn has_column(&self, schema: &str, table: &str) -> bool {
        self.view.column_names(schema, table).iter().any(|own| own == self.column)
    }

    fn add_query(&mut self, noun: &str, name: &Ident, query: &Query) {
        let provides = |input: &ObjectName| {
            stop_if(last_part(input).is_ok_and(|table| {
                self.remedies.contains_key(&table) || self.has_column(&schema_of(input, &self.view.session), &table)
            }))
        };
        if is_typed(name) && (is_alias(query, self.column) || visit_relations(query, provides).is_break()) {
            let name = name.value.to_lowercase();
            let remedy = format!("{noun} {name} does not select it: add {} to the select list of {name}", self.column);
            self.remedies.insert(name, remedy);
        }
    }

    fn view_remedy(&self, schema: &str, name: &str) -> Option<String> {
        let definition = self.view.stored_view(schema, name).filter(|own| self.view.may_see_view(own).is_ok())?;
        let input = definition.reads.iter().find(|read| self.has_column(&read.schema, &read.table))?;
        Some(format!(
            "view {name} does not select it: read {}.{}, add it with CREATE OR REPLACE VIEW",
            input.schema, input.table
        ))
    }
}

impl Visitor for Sources<'_> {
    type Break = std::convert::Infallible;

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<Self::Break> {
        for cte in query.with.iter().flat_map(|with| &with.cte_tables) {
            self.add_query("CTE", &cte.alias.name, &cte.query);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<Self::Break> {
        match factor {
            TableFactor::Derived { subquery, alias: Some(alias), .. } => {
                self.add_query("subquery", &alias.name, subquery)
            }
            TableFactor::Table { name, alias, .. } if let Ok(table) = last_part(name) => {
                let of_view = || self.view_remedy(&schema_of(name, &self.view.session), &table);
                if let Some(remedy) = self.remedies.get(&table).cloned().or_else(of_view) {
                    self.remedies.insert(alias.as_ref().map_or(table, |alias| alias.name.value.to_lowercase()), remedy);
                }
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

/// Names the tables with rows per node in which the reader can see this column.
pub(super) fn in_other_tables(view: &ReadContext, name: &str) -> Option<String> {
    let has_column = |table: &str| view.column_names(DEFAULT_SCHEMA, table).iter().any(|own| own == name);
    if has_column("nodes") {
        return Some(format!("{name} is in nodes: join that table on node_type and nodes.id = node_id"));
    }
    let mut tables = view.table_names(DEFAULT_SCHEMA)?;
    tables.retain(|table| table.starts_with(CLUSTER_PREFIX) && has_column(table));
    // A name that many tables have says nothing about the intent.
    (1..=LISTED_TABLES_MAX)
        .contains(&tables.len())
        .then(|| format!("{name} is in {}: read it there, or join on the node's type and ID", tables.join(" and ")))
}
