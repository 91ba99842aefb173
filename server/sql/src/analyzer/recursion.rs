//! Keeps the LIMIT of a union under `WITH RECURSIVE`, where DataFusion reads only the union itself.

use std::ops::ControlFlow;

use sqlparser::ast::{
    Cte, ObjectName, Query, Select, SelectItem, SetExpr, TableFactor, TableWithJoins, Visitor, VisitorMut,
    WildcardAdditionalOptions, With,
};
use unum_dialect::query_rewrites::select::{empty_select, query_of};
use unum_dialect::syntax::visit::{Visit, VisitMut};

use super::walk::lower;

pub(super) fn rewrite(query: &mut Query) {
    let _: ControlFlow<()> = query.visit(&mut Limits);
}

struct Limits;

impl VisitorMut for Limits {
    type Break = ();

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        let Some(With { recursive: true, cte_tables, with_token }) = &mut query.with else {
            return ControlFlow::Continue(());
        };
        for cte in cte_tables {
            if cte.query.limit_clause.is_none() || !matches!(*cte.query.body, SetExpr::SetOperation { .. }) {
                continue;
            }
            *cte.query = match self_reference(cte) {
                None => query_of(SetExpr::Query(cte.query.clone())),
                // The limit reads an inner CTE of the same name, and ends its recursion.
                Some(relation) => {
                    let limit_clause = cte.query.limit_clause.take();
                    let with = With { with_token: with_token.clone(), recursive: true, cte_tables: vec![cte.clone()] };
                    let select = Select {
                        projection: vec![SelectItem::Wildcard(WildcardAdditionalOptions::default())],
                        from: vec![TableWithJoins { relation, joins: Vec::new() }],
                        ..empty_select()
                    };
                    Query { with: Some(with), limit_clause, ..query_of(SetExpr::Select(Box::new(select))) }
                }
            };
        }
        ControlFlow::Continue(())
    }
}

/// The table by which a CTE reads itself.
fn self_reference(cte: &Cte) -> Option<TableFactor> {
    struct Find(String);

    impl Visitor for Find {
        type Break = TableFactor;

        fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<TableFactor> {
            if let TableFactor::Table { name: ObjectName(parts), .. } = factor
                && let [only] = parts.as_slice()
                && only.as_ident().is_some_and(|name| lower(name) == self.0)
            {
                return ControlFlow::Break(factor.clone());
            }
            ControlFlow::Continue(())
        }
    }

    Visit::visit(&cte.query, &mut Find(lower(&cte.alias.name))).break_value()
}
