//! Translates SHOW and DESC, as declared in `kinds`, into SELECTs over `information_schema`.
//!
//! User input is inserted into the SELECT's AST, never into its SQL text.

pub(super) mod count;
mod kinds;
pub(super) mod slow;

use std::ops::ControlFlow;

use sqlparser::ast::{BinaryOperator, Expr, Ident, ObjectName, SetExpr, Statement as Ast, TableFactor};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::TokenWithSpan;
use sqlparser::tokenizer::Tokenizer;
use unum_dialect::syntax::cursor::Cursor;
use unum_dialect::syntax::dialect::UnumDialect;
use unum_dialect::syntax::names::{
    DEFAULT_SCHEMA, current_schema, known_schema, last_part, listed_name, listed_schema, schema_of,
};
use unum_dialect::syntax::visit::visit_relations_mut;
use unum_dialect::variables::Context;
use unum_dialect::{expr, rewrite};

pub(super) use self::kinds::*;
use super::account;
use super::column_names::ColumnNames;
use super::select::Select;
use crate::Error;

/// The parsed arguments and filter of a SHOW statement.
#[derive(Debug, Default)]
struct Choice {
    schema: Option<String>,
    table: Option<ObjectName>,
    account: Option<String>,
    /// The predicate from LIKE or WHERE.
    filter: Option<Expr>,
    /// The LIKE pattern.
    pattern: Option<String>,
    /// Whether the filter came from WHERE, and can therefore be an arbitrary expression.
    is_condition: bool,
}

/// Rewrites a SHOW statement as a SELECT, skipping its first `words` keywords.
pub(super) fn parse(
    show: &Show,
    tokens: Vec<TokenWithSpan>,
    words: usize,
    context: &Context<'_>,
) -> Result<Select, Error> {
    let mut cursor = Cursor::new(tokens);
    cursor.skip(words);
    let mut choice = Choice::default();
    match show.takes {
        ShowArgument::Nothing => {}
        ShowArgument::Table => choice.table = Some(cursor.name()?),
        ShowArgument::Schema => {
            choice.schema = Some(match from(&mut cursor)? {
                Some(schema) => known_schema(last_part(&schema)?)?,
                None => current_schema(context.session()).to_owned(),
            });
        }
        ShowArgument::Database => {
            if cursor.take("IF") && !(cursor.take("NOT") && cursor.take("EXISTS")) {
                return cursor.expected("NOT EXISTS");
            }
            // Dump tools issue this statement first.
            choice.schema = Some(listed_schema(last_part(&cursor.name()?)?)?);
        }
        ShowArgument::Account => {
            let account = if cursor.take("FOR") { Some(account::account(&mut cursor, context)?) } else { None };
            choice.account = Some(account.map_or_else(|| context.user().to_owned(), |name| name.to_string()));
        }
        ShowArgument::FromTable => {
            let Some(mut table) = from(&mut cursor)? else { return cursor.expected("FROM and a table") };
            if let Some(schema) = from(&mut cursor)? {
                table.0.splice(0..table.0.len() - 1, schema.0);
            }
            choice.table = Some(table);
        }
    }
    let like_column = heading(show.like, choice.named());
    if cursor.take("LIKE") {
        let pattern = cursor.text("a pattern in quotes")?;
        (choice.filter, choice.pattern) = (Some(like(&like_column, &pattern)), Some(pattern));
    } else if cursor.take("WHERE") {
        let mut condition = cursor.condition()?;
        rewrite::to_datafusion(&mut condition, context)?;
        expr::to_condition(&mut condition);
        (choice.filter, choice.is_condition) = (Some(condition), true);
    }
    cursor.end("end of statement, LIKE 'pattern' or WHERE condition")?;
    let if_view = match (show.takes, &choice.table) {
        (ShowArgument::Table, Some(name)) if schema_of(name, context.session()) == DEFAULT_SCHEMA => {
            let name = last_part(name)?;
            // This query does not select from the view, so `SHOW CREATE` also works for an invalid view.
            let of_view =
                Choice { schema: Some(DEFAULT_SCHEMA.into()), filter: Some(is("view", &name)), ..Choice::default() };
            Some((name, Box::new(select(&CREATE_VIEW, of_view, context)?)))
        }
        _ => None,
    };
    Ok(Select { if_view, ..select(show, choice, context)? })
}

/// The columns of a table, or those whose names are LIKE a pattern.
pub(super) fn columns(table: ObjectName, pattern: Option<&str>, context: &Context<'_>) -> Result<Select, Error> {
    let mut choice = Choice { table: Some(table), ..Choice::default() };
    choice.filter = pattern.map(|pattern| like(&heading(COLUMNS.like, choice.named()), pattern));
    select(&COLUMNS, choice, context)
}

fn from(cursor: &mut Cursor<'_>) -> Result<Option<ObjectName>, Error> {
    match cursor.take("FROM") || cursor.take("IN") {
        true => cursor.name().map(Some),
        false => Ok(None),
    }
}

impl Choice {
    /// The replacement for `{named}` in column headings.
    fn named(&self) -> &str {
        self.schema.as_deref().or(self.account.as_deref()).unwrap_or_default()
    }
}

fn heading(name: &str, named: &str) -> String {
    name.replace("{named}", named)
}

fn select(show: &Show, choice: Choice, context: &Context<'_>) -> Result<Select, Error> {
    let headings: Vec<String> = show.columns.iter().map(|(name, _)| heading(name, choice.named())).collect();
    // As in MySQL, SHOW TABLES includes the LIKE pattern in its heading.
    let pattern = choice.pattern.as_deref().filter(|_| show.like == TABLES_LIKE.like);
    let of_pattern = pattern.map_or_else(String::new, |pattern| format!(" ({pattern})"));
    let names: Vec<String> = show
        .columns
        .iter()
        .zip(&headings)
        .map(
            |((name, _), heading)| {
                if *name == TABLES_LIKE.like { format!("{heading}{of_pattern}") } else { heading.clone() }
            },
        )
        .collect();
    let Choice { schema, table, account, filter, is_condition, .. } = choice;
    let aliases: Vec<String> =
        headings.iter().map(|name| format!("`{}`", name.to_lowercase().replace('`', "``"))).collect();
    let sources = show.columns.iter().zip(&aliases).map(|((_, source), alias)| format!("{source} AS {alias}"));
    let mut statement = parse_text(&format!(
        "SELECT {} FROM (SELECT {}, {} AS `#order` FROM {}) AS shown ORDER BY `#order`",
        aliases.join(", "),
        sources.collect::<Vec<_>>().join(", "),
        show.order,
        show.from,
    ))?;
    let of_table = table.map(|table| about(&table, context)).transpose()?;
    let of_schema = schema.map(|schema| is("table_schema", &schema));
    let condition = of_table.or(of_schema).or_else(|| account.map(|account| is("grantee", &account)));
    put_conditions(&mut statement, condition, filter)?;
    let is_status = show.is_status && !is_condition;
    Ok(Select { kind: show.kind, is_status, ..Select::uncached(statement, ColumnNames::all(names)) })
}

/// Builds a predicate for the rows that describe `table`. It includes an empty SELECT from the table, so that the
/// statement fails if the table does not exist.
fn about(table: &ObjectName, context: &Context<'_>) -> Result<Expr, Error> {
    let name = last_part(table)?;
    let schema = schema_of(table, context.session());
    let name = if schema == DEFAULT_SCHEMA { listed_name(&name) } else { &name };
    let mut nothing = parse_text("SELECT 1 FROM shown WHERE false")?;
    put_table(&mut nothing, "shown", table);
    let Ast::Query(subquery) = nothing else {
        return Err(Error::Internal("the rewritten SHOW statement is not a query".into()));
    };
    let none = Expr::Exists { subquery, negated: true };
    Ok(and(and(is("table_schema", &schema), is("table_name", name)), none))
}

fn put_table(statement: &mut Ast, placeholder: &str, table: &ObjectName) {
    let _: ControlFlow<()> = visit_relations_mut(statement, |relation| {
        if relation.to_string() == placeholder {
            relation.clone_from(table);
        }
        ControlFlow::Continue(())
    });
}

fn and(left: Expr, right: Expr) -> Expr {
    Expr::BinaryOp { left: Box::new(left), op: BinaryOperator::And, right: Box::new(right) }
}

fn is(column: &str, value: &str) -> Expr {
    let column = Expr::Identifier(Ident::new(column));
    Expr::BinaryOp { left: Box::new(column), op: BinaryOperator::Eq, right: Box::new(expr::text(value)) }
}

/// Sets the WHERE clauses of the inner and outer SELECT.
fn put_conditions(statement: &mut Ast, inner: Option<Expr>, outer: Option<Expr>) -> Result<(), Error> {
    let no_select = || Error::Internal("the rewritten SHOW statement has an unexpected structure".into());
    let Ast::Query(query) = statement else { return Err(no_select()) };
    let SetExpr::Select(select) = query.body.as_mut() else { return Err(no_select()) };
    select.selection = outer;
    let Some(TableFactor::Derived { subquery, .. }) = select.from.first_mut().map(|from| &mut from.relation) else {
        return Err(no_select());
    };
    let SetExpr::Select(select) = subquery.body.as_mut() else { return Err(no_select()) };
    select.selection = inner;
    Ok(())
}

fn like(column: &str, pattern: &str) -> Expr {
    Expr::ILike {
        negated: false,
        any: false,
        expr: Box::new(Expr::Identifier(Ident::with_quote('`', column.to_lowercase()))),
        pattern: Box::new(expr::text(pattern)),
        escape_char: None,
    }
}

/// Parses generated SQL without positions, which errors would report as positions in the user's statement.
fn parse_text(sql: &str) -> Result<Ast, Error> {
    let tokens = Tokenizer::new(&UnumDialect, sql).tokenize().map_err(ParserError::from);
    tokens
        .and_then(|tokens| Parser::new(&UnumDialect).with_tokens(tokens).parse_statement())
        .map_err(|e| Error::Internal(format!("failed to parse the rewritten statement {sql}: {e}")))
}
