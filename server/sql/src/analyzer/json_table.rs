//! Moves the document of each `JSON_TABLE` into a join condition, where it can read the preceding tables.
//!
//! `t, JSON_TABLE(t.doc, …) j` becomes `t JOIN JSON_TABLE(NULL, …) j ON #json_table(t.doc)`. DataFusion plans that as
//! an ordinary join, which `plan::json_table` then replaces.

use std::ops::ControlFlow;

use sqlparser::ast::{
    Join, JoinConstraint, JoinOperator, ObjectName, Query, Select, SelectItem, SelectItemQualifiedWildcardKind,
    SetExpr, TableAlias, TableFactor, TableWithJoins, VisitorMut, WildcardAdditionalOptions,
};
use unum_dialect::expr::{call, constraint, null, number, operator};
use unum_dialect::operator::Operator;
use unum_dialect::query_rewrites::select::{empty_select, query_of, select_from};
use unum_dialect::syntax::visit::VisitMut;

/// The function that holds the document.
pub(crate) const DOCUMENT: &str = "#json_table";

/// Rewrites a query whose names are bound.
pub(super) fn rewrite(query: &mut Query) {
    let _: ControlFlow<()> = query.visit(&mut Documents);
}

struct Documents;

impl VisitorMut for Documents {
    type Break = ();

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        let has_json_table = |table: &TableWithJoins| {
            is_json_table(&table.relation) || table.joins.iter().any(|join| is_json_table(&join.relation))
        };
        if let Some(last) = select.from.iter().rposition(has_json_table) {
            let joins: Vec<Join> = select.from.drain(1..=last).flat_map(as_joins).collect();
            select.from[0].joins.extend(joins);
        }
        select.from.iter_mut().for_each(in_joins);
        ControlFlow::Continue(())
    }
}

fn is_json_table(factor: &TableFactor) -> bool {
    matches!(factor, TableFactor::JsonTable { .. })
}

/// Whether each row of the join comes from a row of its left input.
fn follows_left(join: &Join) -> bool {
    use JoinOperator::{CrossJoin, Inner, Join, Left, LeftOuter};
    matches!(join.join_operator, CrossJoin(_) | Inner(_) | Join(_) | Left(_) | LeftOuter(_))
}

fn cross_join(relation: TableFactor) -> Join {
    Join { relation, global: false, join_operator: JoinOperator::CrossJoin(JoinConstraint::None) }
}

/// The joins that are equivalent to a comma and `table`.
fn as_joins(table: TableWithJoins) -> Vec<Join> {
    if table.joins.iter().all(follows_left) {
        return std::iter::once(cross_join(table.relation)).chain(table.joins).collect();
    }
    vec![cross_join(TableFactor::NestedJoin { table_with_joins: Box::new(table), alias: None })]
}

fn in_joins(table: &mut TableWithJoins) {
    in_factor(&mut table.relation);
    for join in &mut table.joins {
        if is_json_table(&join.relation) && follows_left(join) {
            move_document(join);
        } else {
            in_factor(&mut join.relation);
        }
    }
}

/// Rewrites a table that cannot read the preceding ones. A `JSON_TABLE` is joined with a single row.
fn in_factor(factor: &mut TableFactor) {
    match factor {
        TableFactor::NestedJoin { table_with_joins, .. } => in_joins(table_with_joins),
        TableFactor::JsonTable { alias: Some(alias), .. } => {
            let alias = TableAlias { columns: Vec::new(), ..alias.clone() };
            let mut join = cross_join(factor.clone());
            move_document(&mut join);
            let one_row = Select { projection: vec![SelectItem::UnnamedExpr(number("1"))], ..empty_select() };
            let columns = SelectItem::QualifiedWildcard(
                SelectItemQualifiedWildcardKind::ObjectName(ObjectName::from(vec![alias.name.clone()])),
                WildcardAdditionalOptions::default(),
            );
            let mut select = select_from(vec![columns], query_of(SetExpr::Select(Box::new(one_row))), 1);
            select.from[0].joins.push(join);
            let subquery = Box::new(query_of(SetExpr::Select(Box::new(select))));
            *factor = TableFactor::Derived { lateral: false, subquery, alias: Some(alias), sample: None };
        }
        _ => {}
    }
}

fn move_document(join: &mut Join) {
    let TableFactor::JsonTable { json_expr, .. } = &mut join.relation else { return };
    let mut condition = call(DOCUMENT, vec![std::mem::replace(json_expr, null())]);
    if let Some(JoinConstraint::On(own)) = constraint(&mut join.join_operator) {
        condition = operator(Operator::And, vec![condition, std::mem::replace(own, null())]);
    }
    join.join_operator = match join.join_operator {
        JoinOperator::Left(_) | JoinOperator::LeftOuter(_) => JoinOperator::Left(JoinConstraint::On(condition)),
        _ => JoinOperator::Inner(JoinConstraint::On(condition)),
    };
}
