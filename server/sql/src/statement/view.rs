//! Parsers for `CREATE VIEW`, `DROP VIEW` and stored view definitions.

use sqlparser::ast::{Expr, LimitClause, Statement as Ast, Value};
use sqlparser::tokenizer::{Token, Whitespace};
use unum_catalog::tables::views::DEFINITION_BYTES_MAX;
use unum_dialect::syntax::Tokens;
use unum_dialect::syntax::cursor::Cursor;
use unum_dialect::syntax::is_word;
use unum_dialect::syntax::names::{DEFAULT_SCHEMA, last_part, schema_of};
use unum_dialect::variables::Context;
use unum_proto::model::TableName;
use unum_proto::stored::DropViews;

use super::Select;
use crate::{Error, ErrorKind};

/// A statement that changes views.
#[derive(Debug)]
pub enum ViewChange {
    /// `CREATE VIEW`.
    Create(NewView),
    /// `DROP VIEW`.
    Drop(DropViews),
}

/// A view as `CREATE VIEW` describes it.
#[derive(Debug)]
#[non_exhaustive]
pub struct NewView {
    pub name: TableName,
    pub(crate) or_replace: bool,
    /// The names in the view's explicit column list, or empty if it has no such list.
    pub(crate) columns: Vec<String>,
    pub(crate) definition: String,
}

/// Parses a statement that starts with `CREATE`. Returns `None` if it creates something other than a view.
pub(super) fn create(tokens: &Tokens, context: &Context<'_>) -> Result<Option<ViewChange>, Error> {
    let mut statement = Cursor::new(tokens.all().to_vec());
    statement.skip(1);
    let or_replace = statement.take("OR") && statement.take("REPLACE");
    if statement.take("ALGORITHM") {
        let is_known = statement.take_token(&Token::Eq)
            && ["UNDEFINED", "MERGE", "TEMPTABLE"].iter().any(|algorithm| statement.take(algorithm));
        if !is_known {
            return statement.expected("= UNDEFINED, MERGE or TEMPTABLE");
        }
    }
    let has_definer = statement.take("DEFINER");
    // Skip the DEFINER account, which has no effect with SQL SECURITY INVOKER.
    while has_definer && !is_next(&statement, &["SQL", "VIEW"]) && statement.peek().token != Token::EOF {
        statement.skip(1);
    }
    let is_invoker = match statement.take("SQL") && statement.take("SECURITY") {
        true if statement.take("DEFINER") => false,
        true if statement.take("INVOKER") => true,
        true => return statement.expected("INVOKER"),
        false => !has_definer,
    };
    if !statement.take("VIEW") {
        return Ok(None);
    }
    if !is_invoker {
        let why = "views run with the reader's privileges, not the definer's; specify SQL SECURITY INVOKER";
        return Err(Error::Invalid(why.into()));
    }
    if is_next(&statement, &["IF"]) {
        return statement.expected("a view name (use CREATE OR REPLACE VIEW instead of IF NOT EXISTS)");
    }
    let name = name(&mut statement, context)?;
    let name = name.parse::<TableName>().map_err(|invalid| Error::Invalid(invalid.to_string()))?;
    let columns = column_list(&mut statement)?;
    if !statement.take("AS") {
        return statement.expected("AS and a SELECT");
    }
    if matches!(statement.peek().token, Token::EOF | Token::SemiColon) {
        return statement.expected("a SELECT");
    }
    let definition = definition(&mut statement, "view")?;
    Ok(Some(ViewChange::Create(NewView { name, or_replace, columns, definition })))
}

/// Parses what follows `DROP VIEW`.
pub(super) fn drop(statement: &mut Cursor<'_>, context: &Context<'_>) -> Result<ViewChange, Error> {
    let if_exists = statement.take("IF");
    if if_exists && !statement.take("EXISTS") {
        return statement.expected("EXISTS");
    }
    let mut names = vec![name(statement, context)?];
    while statement.take_token(&Token::Comma) {
        names.push(name(statement, context)?);
    }
    // MySQL ignores both.
    let _ = statement.take("RESTRICT") || statement.take("CASCADE");
    statement.end("end of statement or another view")?;
    Ok(ViewChange::Drop(DropViews { names, if_exists }))
}

pub(super) fn is_next(statement: &Cursor<'_>, keywords: &[&str]) -> bool {
    is_word(&statement.peek().token, keywords)
}

fn name(statement: &mut Cursor<'_>, context: &Context<'_>) -> Result<String, Error> {
    let name = statement.name()?;
    let (schema, view) = (schema_of(&name, context.session()), last_part(&name)?);
    if schema != DEFAULT_SCHEMA || name.0.len() > 2 {
        return Err(Error::Invalid(format!(
            "{name} is not in schema {DEFAULT_SCHEMA}, which contains all views; use {DEFAULT_SCHEMA}.{view}"
        )));
    }
    TableName::of_record(&view).map_err(|invalid| Error::Invalid(invalid.to_string()))?;
    Ok(view)
}

fn column_list(statement: &mut Cursor<'_>) -> Result<Vec<String>, Error> {
    let mut columns = Vec::new();
    let mut has_more = statement.take_token(&Token::LParen);
    while has_more {
        let Token::Word(column) = &statement.peek().token else { return statement.expected("a column name") };
        columns.push(column.value.clone());
        statement.skip(1);
        has_more = statement.take_token(&Token::Comma);
        if !has_more && !statement.take_token(&Token::RParen) {
            return statement.expected(", or )");
        }
    }
    Ok(columns)
}

/// The rest of the statement as text, without comments. `owner` is "view" or "rule".
///
/// The text is rebuilt from the tokens, because they may come from an executable comment or a bound parameter.
pub(super) fn definition(statement: &mut Cursor<'_>, owner: &str) -> Result<String, Error> {
    let tokens = statement.rest();
    let is_end = |token: &Token| matches!(token, Token::SemiColon | Token::Whitespace(_) | Token::EOF);
    let tokens = &tokens[..tokens.iter().rposition(|token| !is_end(token)).map_or(0, |last| last + 1)];
    let mut text = String::new();
    for token in tokens {
        match token {
            Token::Word(word) if word.quote_style.is_some() => text += &quoted_name(&word.value),
            Token::Word(word) if word.value.starts_with('@') => return Err(variable(token, owner)),
            Token::Placeholder(_) | Token::AtSign => return Err(variable(token, owner)),
            Token::SingleQuotedString(value) | Token::DoubleQuotedString(value) => text += &quoted_text(value),
            Token::Whitespace(Whitespace::SingleLineComment { .. }) => {}
            Token::Whitespace(Whitespace::MultiLineComment(_)) => text.push(' '),
            other => text += &other.to_string(),
        }
    }
    let text = text.trim();
    if text.len() > DEFINITION_BYTES_MAX {
        let bytes = text.len();
        return Err(Error::TooLarge(format!(
            "the {owner}'s SELECT has {bytes} bytes, but the limit is {DEFINITION_BYTES_MAX}; split it into several views"
        )));
    }
    if significant(Tokens::parse(text)?.all().iter().map(|token| &token.token)) != significant(tokens.iter()) {
        let why = format!(
            "the {owner}'s SELECT cannot be stored as written; remove executable comments and prefixed strings"
        );
        return Err(Error::Invalid(why));
    }
    Ok(text.to_owned())
}

/// The tokens that determine a statement's meaning.
fn significant<'a>(tokens: impl Iterator<Item = &'a Token>) -> Vec<Token> {
    let significant = |token: &Token| match token {
        Token::Whitespace(_) | Token::EOF => None,
        Token::DoubleQuotedString(value) => Some(Token::SingleQuotedString(value.clone())),
        other => Some(other.clone()),
    };
    tokens.filter_map(significant).collect()
}

fn variable(token: &Token, owner: &str) -> Error {
    Error::Wrong(
        ErrorKind::ViewVariable,
        format!("a {owner} cannot contain a variable ({token}); use its value instead"),
    )
}

/// An identifier in backticks.
pub(crate) fn quoted_name(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// A string literal.
pub(crate) fn quoted_text(value: &str) -> String {
    format!("'{}'", value.replace('\\', "\\\\").replace('\'', "''"))
}

/// Parses a view's definition.
pub(crate) fn select(tokens: &Tokens, context: &Context<'_>) -> Result<Select, Error> {
    let (mut statement, column_names) = super::tree(tokens)?;
    let Ast::Query(query) = &mut statement else {
        return Err(Error::Syntax("a view must be defined by a SELECT".into()));
    };
    // As in MySQL, a plain SELECT from the view keeps the view's order. DataFusion drops an inner sort without a limit.
    if query.order_by.is_some() && query.limit_clause.is_none() && query.fetch.is_none() {
        let limit = Some(Expr::Value(Value::Number(u64::MAX.to_string(), false).into()));
        query.limit_clause = Some(LimitClause::LimitOffset { limit, offset: None, limit_by: Vec::new() });
    }
    Select::new(statement, column_names, context)
}
