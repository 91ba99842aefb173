//! Renames table aliases when one conflicts with a column name, so that `v.k` is not read as field `k` of a column `v`.
//!
//! DataFusion resolves a name in a subquery against outer columns first. Aliases that match no column are unambiguous.

use std::ops::ControlFlow;

use sqlparser::ast::{
    Expr, Ident, ObjectName, ObjectNamePart, Query, Select, SelectItem, SelectItemQualifiedWildcardKind, TableAlias,
    TableFactor, VisitorMut,
};
use unum_dialect::error_messages::RENAMED;
use unum_dialect::json_table::column_names;
use unum_dialect::syntax::visit::VisitMut;

use super::Catalog;
use super::walk::{alias_of, lower};

/// Renames all tables if any of them has the same name as a column.
pub(super) fn rename(query: &mut Query, catalog: &Catalog<'_>) {
    if tables_are_called_as_columns(query, catalog) {
        let _: ControlFlow<()> = query.visit(&mut Renames);
    }
}

/// Whether a query with subqueries uses the same name for a table and a column.
fn tables_are_called_as_columns(query: &mut Query, catalog: &Catalog<'_>) -> bool {
    #[derive(Default)]
    struct Names {
        tables: Vec<ObjectName>,
        called: Vec<String>,
        columns: Vec<String>,
        queries: usize,
    }

    impl VisitorMut for Names {
        type Break = ();

        fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
            self.queries += 1;
            ControlFlow::Continue(())
        }

        fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
            self.called.extend(alias_of(factor));
            match factor {
                TableFactor::Table { name, .. } => self.tables.push(name.clone()),
                TableFactor::JsonTable { columns, .. } => {
                    self.columns.extend(column_names(columns).into_iter().map(lower))
                }
                _ => {}
            }
            ControlFlow::Continue(())
        }

        fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
            for item in &select.projection {
                if let SelectItem::ExprWithAlias { alias, .. } = item {
                    self.columns.push(lower(alias));
                }
            }
            ControlFlow::Continue(())
        }
    }

    let mut names = Names::default();
    let _ = query.visit(&mut names);
    // Without subqueries, DataFusion resolves table names before column names.
    if names.queries < 2 {
        return false;
    }
    let of_tables = names.tables.iter().filter_map(catalog.columns_of).flatten().map(|(name, _)| name);
    names.columns.extend(of_tables);
    names.called.iter().any(|called| names.columns.contains(called))
}

/// Renames every table and all references to it.
struct Renames;

impl Renames {
    fn name(&self, name: &mut Ident) {
        name.value = format!("{}{RENAMED}", name.value.to_lowercase());
        name.quote_style = Some('`');
    }
}

impl VisitorMut for Renames {
    type Break = ();

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        match factor {
            TableFactor::Table { alias: Some(alias), .. }
            | TableFactor::Derived { alias: Some(alias), .. }
            | TableFactor::JsonTable { alias: Some(alias), .. } => {
                self.name(&mut alias.name);
            }
            TableFactor::Table { name, alias, .. } => {
                if let Some(last) = name.0.last().and_then(|part| part.as_ident()) {
                    let mut called = last.clone();
                    self.name(&mut called);
                    *alias = Some(TableAlias { explicit: true, name: called, columns: Vec::new(), at: None });
                }
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        for item in &mut select.projection {
            if let SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), _) = item
                && let Some(last) = name.0.pop()
                && let Some(last) = last.as_ident()
            {
                let mut called = last.clone();
                self.name(&mut called);
                *name = ObjectName(vec![ObjectNamePart::Identifier(called)]);
            }
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Expr::CompoundIdentifier(parts) = expr
            && parts.len() >= 2
        {
            let mut both = parts.split_off(parts.len() - 2);
            self.name(&mut both[0]);
            *parts = both;
        }
        ControlFlow::Continue(())
    }
}
