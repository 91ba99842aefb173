//! A statement that returns rows: a SELECT, or a SHOW or DESC rewritten into one.

use std::collections::{HashMap, HashSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use sqlparser::ast::{
    Expr, Ident, OrderBy, OrderByKind, Query, SelectItem, SetExpr, Statement as Ast, VisitMut, VisitorMut,
};

use super::column_names::ColumnNames;
use crate::Error;
use crate::mysql::{expr, rewrite};
use crate::syntax::{Digest, Fingerprint};
use crate::variables::Context;

/// A statement that is answered with rows, in DataFusion's dialect.
#[derive(Debug)]
pub struct Select {
    pub(crate) statement: Ast,
    pub(crate) column_names: ColumnNames,
    pub(crate) kind: ResultKind,
    /// Whether it shows the replica that answers, which is little and is what one looks at when nothing else works.
    pub(crate) is_status: bool,
    /// What its plan is kept under, if the text alone says what it is.
    pub(crate) kept_under: Option<KeptUnder>,
    /// The statement to run instead if a view has this name: `SHOW CREATE` has other columns for a view.
    pub(crate) if_view: Option<(String, Box<Select>)>,
}

/// What a plan is kept under, and what the statements that find it there have in common for people.
#[derive(Debug)]
pub struct KeptUnder {
    pub(crate) fingerprint: Fingerprint,
    pub(crate) digest: Arc<Digest>,
}

/// What the reader of a result is told of it besides its rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResultKind {
    /// The rows are those of nodes: which of them are up.
    NodeRows,
    /// The rows are about tables, columns or the group: nothing, whoever is up.
    Metadata,
    /// The rows are the warnings of the statement before, which stay as they are.
    Warnings,
}

impl Select {
    /// A SELECT as it was typed, in DataFusion's dialect and with a name of its own for each column.
    pub(super) fn new(mut statement: Ast, column_names: ColumnNames, context: &Context<'_>) -> Result<Self, Error> {
        rewrite::to_datafusion(&mut statement, context)?;
        make_columns_unique(&mut statement, &column_names);
        Ok(Self {
            statement,
            column_names,
            kind: ResultKind::NodeRows,
            is_status: false,
            kept_under: None,
            if_view: None,
        })
    }
}

/// `SELECT 1, 1`, `SELECT *, id` and `SELECT id, n.Id` are legal in MySQL, and columns of one name are not in DataFusion:
/// the later ones get one of their own. Nobody sees it, for [`ColumnNames`] has what was typed.
fn make_columns_unique(statement: &mut Ast, column_names: &ColumnNames) {
    match statement {
        Ast::Query(query) => {
            let renamed = make_unique_in(&mut query.body, column_names);
            if let Some(OrderBy { kind: OrderByKind::Expressions(by), .. }) = &mut query.order_by {
                by.iter_mut().for_each(|order| renamed.put_into(&mut order.expr));
            }
        }
        Ast::Explain { statement, .. } => make_columns_unique(statement, column_names),
        _ => {}
    }
}

/// Names that rows may be ordered by, in lower case, and what those columns are called now.
#[derive(Default)]
struct Renamed(HashMap<String, Ident>);

impl Renamed {
    fn put_into(&self, order: &mut Expr) {
        /// Queries inside have names of their own.
        struct Puts<'a>(&'a Renamed, usize);

        impl VisitorMut for Puts<'_> {
            type Break = ();

            fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
                self.1 += 1;
                ControlFlow::Continue(())
            }

            fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
                self.1 -= 1;
                ControlFlow::Continue(())
            }

            fn post_visit_expr(&mut self, part: &mut Expr) -> ControlFlow<()> {
                if let (Expr::Identifier(name), 0) = (part, self.1)
                    && let Some(now) = self.0.0.get(&name.value.to_lowercase())
                {
                    *name = now.clone();
                }
                ControlFlow::Continue(())
            }
        }

        let _: ControlFlow<()> = order.visit(&mut Puts(self, 0));
    }
}

fn make_unique_in(body: &mut SetExpr, column_names: &ColumnNames) -> Renamed {
    let select = match body {
        SetExpr::Select(select) => select,
        SetExpr::Query(query) => return make_unique_in(&mut query.body, column_names),
        SetExpr::SetOperation { left, right, .. } => {
            make_unique_in(right, &ColumnNames::default());
            return make_unique_in(left, column_names);
        }
        _ => return Renamed::default(),
    };
    let several = select.projection.len() > 1;
    let wildcard = select.projection.iter().any(|item| matches!(name_of(item), Named::Many));
    let of_columns: HashSet<String> = select
        .projection
        .iter()
        .filter_map(|item| match name_of(item) {
            Named::Column(name) | Named::Alias(name) => Some(name),
            Named::No | Named::Many => None,
        })
        .collect();
    let (mut names, mut renamed) = (HashSet::new(), Renamed::default());
    let count = select.projection.len();
    for (position, item) in select.projection.iter_mut().enumerate() {
        let (again, called) = match name_of(item) {
            Named::Column(name) => (!names.insert(name) || wildcard, None),
            // Beside a `*`, whose columns are not known yet, it may be one of several.
            Named::Alias(name) if names.insert(name.clone()) => (wildcard, Some(name)),
            Named::Alias(_) => (true, None),
            // Backticks may have it as it was typed, but for a text: that is called as a column may be.
            Named::No if several && !wildcard && !matches!(item, SelectItem::UnnamedExpr(Expr::Value(_))) => {
                let typed = column_names.get(position, count).map(str::to_lowercase);
                (true, typed.filter(|typed| !of_columns.contains(typed)))
            }
            Named::No => (several, None),
            Named::Many => (false, None),
        };
        if !again {
            continue;
        }
        if let SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } = item {
            let alias = Ident::with_quote('`', format!("#{}", position + 1));
            if let Some(called) = called {
                renamed.0.entry(called).or_insert_with(|| alias.clone());
            }
            *item = SelectItem::ExprWithAlias { expr: std::mem::replace(expr, expr::null()), alias };
        }
    }
    renamed
}

/// The name of what one item of a SELECT makes, in lower case.
enum Named {
    Column(String),
    Alias(String),
    No,
    /// A `*`.
    Many,
}

fn name_of(item: &SelectItem) -> Named {
    match item {
        SelectItem::UnnamedExpr(Expr::Identifier(name)) => Named::Column(name.value.to_lowercase()),
        SelectItem::UnnamedExpr(Expr::CompoundIdentifier(parts)) => {
            Named::Column(parts.last().map(|part| part.value.to_lowercase()).unwrap_or_default())
        }
        SelectItem::UnnamedExpr(_) => Named::No,
        SelectItem::ExprWithAlias { alias, .. } => Named::Alias(alias.value.to_lowercase()),
        _ => Named::Many,
    }
}
