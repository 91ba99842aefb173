//! Parser for `INSERT`, `REPLACE`, `UPDATE` and `DELETE` on an operator table.
//!
//! Expressions stay tokens, from which [`crate::write`] builds the queries that evaluate them.

use sqlparser::tokenizer::{Token, TokenWithSpan};
use unum_dialect::syntax::cursor::Cursor;
use unum_dialect::syntax::names::{DEFAULT_SCHEMA, last_part, schema_of};
use unum_dialect::syntax::{Tokens, is_word};
use unum_dialect::value::Value;
use unum_dialect::value::stored::leading_literal;
use unum_dialect::variables::Context;
use unum_proto::model::TableName;

use super::change_key;
use super::view::is_next;
use crate::Error;
use crate::tables::target::incoming_name;

/// A part of a statement.
pub(crate) type Fragment = Vec<TokenWithSpan>;

/// A statement that changes the rows of an operator table.
#[derive(Debug)]
pub struct Write {
    pub table: TableName,
    /// The statement's `CHANGE KEY`.
    pub change_key: Option<String>,
    /// Whether it may read a table other than the rows that it changes.
    pub has_query: bool,
    /// The statement's text, without tokens.
    pub(crate) text: Tokens,
    pub(crate) kind: Kind,
}

#[derive(Debug)]
pub(crate) enum Kind {
    Insert {
        /// The columns that the rows have, or `None` for all.
        columns: Option<Vec<String>>,
        rows: NewRows,
        on_duplicate: OnDuplicate,
    },
    Update(Vec<Assignment>, Selection),
    Delete(Selection),
}

#[derive(Debug)]
pub(crate) enum NewRows {
    Values(Vec<Vec<Operand>>),
    Select(Fragment),
}

/// What an inserted row does to a stored one with the same key.
#[derive(Debug)]
pub(crate) enum OnDuplicate {
    Fail,
    Ignore,
    Replace,
    Update(Vec<Assignment>),
    /// All stored rows are deleted first.
    Overwrite,
}

/// The value of a column.
#[derive(Debug)]
pub(crate) enum Operand {
    Default,
    Literal(Value<'static>),
    Expression(Fragment),
}

#[derive(Debug)]
pub(crate) struct Assignment {
    pub(crate) column: String,
    pub(crate) value: Operand,
}

/// The rows that an `UPDATE` or `DELETE` concerns.
#[derive(Debug, Default)]
pub(crate) struct Selection {
    /// The name by which expressions refer to the table.
    pub(crate) alias: String,
    pub(crate) condition: Option<Fragment>,
    /// Expressions, each with whether it is descending.
    pub(crate) order: Vec<(Fragment, bool)>,
    pub(crate) limit: Option<u64>,
}

/// The words that can follow a value.
const CLAUSES: [&str; 7] = ["AS", "CHANGE", "LIMIT", "ON", "ORDER", "SET", "WHERE"];

/// Parses a name. Returns `None` if no operator table can have it.
pub(super) fn table_name(statement: &mut Cursor<'_>, context: &Context<'_>) -> Result<Option<TableName>, Error> {
    if !matches!(statement.peek().token, Token::Word(_)) {
        return Ok(None);
    }
    let name = statement.name()?;
    if name.0.len() > 2 || schema_of(&name, context.session()) != DEFAULT_SCHEMA {
        return Ok(None);
    }
    Ok(last_part(&name)?.parse().ok())
}

/// Parses a statement from its first word on. Returns `None` unless it can be for an operator table.
pub(super) fn parse(tokens: &Tokens, context: &Context<'_>) -> Result<Option<Write>, Error> {
    let statement = &mut Cursor::new(tokens.in_lower_case());
    let verb = statement.lowercase_name("a statement")?;
    let on_duplicate = match verb.as_str() {
        "replace" => Some(OnDuplicate::Replace),
        "insert" if statement.take("IGNORE") => Some(OnDuplicate::Ignore),
        "insert" if statement.take("OVERWRITE") => Some(OnDuplicate::Overwrite),
        "insert" => Some(OnDuplicate::Fail),
        _ => None,
    };
    if on_duplicate.is_some() {
        statement.take("INTO");
    } else if verb == "delete" && !statement.take("FROM") {
        return statement.expected("FROM and one table");
    }
    let Some(table) = table_name(statement, context)? else { return Ok(None) };

    let kind = match on_duplicate {
        Some(on_duplicate) => insert(statement, &table, on_duplicate)?,
        None if verb == "delete" => {
            let alias = alias(statement, &table)?;
            Kind::Delete(selection(statement, alias)?)
        }
        None => {
            let alias = alias(statement, &table)?;
            if !statement.take("SET") {
                return statement.expected("SET; to read other tables, use a subquery");
            }
            let assignments = assignments(statement, &alias)?;
            check_order(&assignments)?;
            Kind::Update(assignments, selection(statement, alias)?)
        }
    };

    let sources = tokens.all().iter().filter(|token| is_word(&token.token, &["FROM", "TABLE"])).count();
    let has_query = sources > usize::from(verb == "delete");
    Ok(Some(Write {
        table,
        change_key: change_key::at_end(statement)?,
        has_query,
        text: tokens.with_tokens(Vec::new()),
        kind,
    }))
}

fn insert(statement: &mut Cursor<'_>, table: &TableName, mut on_duplicate: OnDuplicate) -> Result<Kind, Error> {
    let mut columns = None;
    if statement.peek().token == Token::LParen && !starts_query(statement) {
        columns = Some(list(statement, |statement| column(statement, table.as_str()))?);
    }

    let rows = if statement.take("VALUES") || statement.take("VALUE") {
        NewRows::Values(separated(statement, |statement| list(statement, operand))?)
    } else if columns.is_none() && statement.take("SET") {
        let (names, row) =
            assignments(statement, table.as_str())?.into_iter().map(|set| (set.column, set.value)).unzip();
        columns = Some(names);
        NewRows::Values(vec![row])
    } else if starts_query(statement) {
        NewRows::Select(query(statement))
    } else {
        return statement.expected("VALUES, SET or SELECT");
    };

    let row_alias = statement.take("AS").then(|| statement.lowercase_name("a name for the new row")).transpose()?;
    if matches!(on_duplicate, OnDuplicate::Fail) && statement.take("ON") {
        if !["DUPLICATE", "KEY", "UPDATE"].iter().all(|word| statement.take(word)) {
            return statement.expected("ON DUPLICATE KEY UPDATE");
        }
        let mut assignments = assignments(statement, table.as_str())?;
        for Assignment { value, .. } in &mut assignments {
            if let Operand::Expression(expression) = value {
                *expression = with_incoming_names(expression, row_alias.as_deref(), columns.as_deref());
            }
        }
        check_order(&assignments)?;
        on_duplicate = OnDuplicate::Update(assignments);
    }
    Ok(Kind::Insert { columns, rows, on_duplicate })
}

fn starts_query(statement: &Cursor<'_>) -> bool {
    let first = (0..).map(|count| &statement.peek_ahead(count).token).find(|token| **token != Token::LParen);
    first.is_some_and(|token| is_word(token, &["SELECT", "WITH"]))
}

/// Takes a query. It is parsed when it runs, because it may have `AS OF` clauses.
fn query(statement: &mut Cursor<'_>) -> Fragment {
    let start = statement.position();
    loop {
        let [first, second] = [0, 1].map(|count| &statement.peek_ahead(count).token);
        let starts_clause = |one: &str, other: &str| is_word(first, &[one]) && is_word(second, &[other]);
        if matches!(first, Token::EOF | Token::SemiColon)
            || starts_clause("ON", "DUPLICATE")
            || starts_clause("CHANGE", "KEY")
        {
            return statement.tokens_since(start);
        }
        statement.skip(1);
    }
}

/// Parses one or more items with commas between them.
pub(super) fn separated<T>(
    statement: &mut Cursor<'_>,
    mut item: impl FnMut(&mut Cursor<'_>) -> Result<T, Error>,
) -> Result<Vec<T>, Error> {
    let mut items = vec![item(statement)?];
    while statement.take_token(&Token::Comma) {
        items.push(item(statement)?);
    }
    Ok(items)
}

/// Parses a list in parentheses, which may be empty.
pub(super) fn list<T>(
    statement: &mut Cursor<'_>,
    item: impl FnMut(&mut Cursor<'_>) -> Result<T, Error>,
) -> Result<Vec<T>, Error> {
    if !statement.take_token(&Token::LParen) {
        return statement.expected("a list in parentheses");
    }
    let items = if statement.peek().token == Token::RParen { Vec::new() } else { separated(statement, item)? };
    if !statement.take_token(&Token::RParen) {
        return statement.expected("a comma or a closing parenthesis");
    }
    Ok(items)
}

/// Parses a column's name, which `table` may qualify.
fn column(statement: &mut Cursor<'_>, table: &str) -> Result<String, Error> {
    if statement.peek_ahead(1).token == Token::Period {
        if !matches!(&statement.peek().token, Token::Word(word) if word.value.eq_ignore_ascii_case(table)) {
            return statement.expected(&format!("a column of {table}"));
        }
        statement.skip(2);
    }
    name(statement, "a column")
}

/// Parses an identifier, in lowercase.
pub(super) fn name(statement: &mut Cursor<'_>, what: &str) -> Result<String, Error> {
    if !matches!(statement.peek().token, Token::Word(_)) {
        return statement.expected(what);
    }
    statement.lowercase_name(what)
}

/// The constant at the cursor, and the number of its tokens.
pub(super) fn peek_literal(statement: &Cursor<'_>) -> Option<(Value<'static>, usize)> {
    leading_literal(&[0, 1, 2, 3].map(|count| &statement.peek_ahead(count).token))
}

fn operand(statement: &mut Cursor<'_>) -> Result<Operand, Error> {
    let ends_after = |count: usize| {
        let next = &statement.peek_ahead(count).token;
        matches!(next, Token::Comma | Token::RParen | Token::SemiColon | Token::EOF) || is_word(next, &CLAUSES)
    };
    let (operand, count) = match peek_literal(statement) {
        Some((value, count)) if ends_after(count) => (Operand::Literal(value), count),
        _ if is_next(statement, &["DEFAULT"]) && ends_after(1) => (Operand::Default, 1),
        _ => return expression(statement).map(Operand::Expression),
    };
    statement.skip(count);
    Ok(operand)
}

fn expression(statement: &mut Cursor<'_>) -> Result<Fragment, Error> {
    let start = statement.position();
    statement.condition()?;
    Ok(statement.tokens_since(start))
}

fn assignments(statement: &mut Cursor<'_>, table: &str) -> Result<Vec<Assignment>, Error> {
    separated(statement, |statement| {
        let column = column(statement, table)?;
        if !statement.take_token(&Token::Eq) {
            return statement.expected("= and a value");
        }
        Ok(Assignment { column, value: operand(statement)? })
    })
}

/// Refuses an expression that names a column which the statement has already assigned. MySQL would read the new value,
/// and other databases the old one.
fn check_order(assignments: &[Assignment]) -> Result<(), Error> {
    for (at, Assignment { column, value }) in assignments.iter().enumerate() {
        let Operand::Expression(expression) = value else { continue };
        for (position, token) in expression.iter().enumerate() {
            let Token::Word(word) = &token.token else { continue };
            let is_call = expression.get(position + 1).is_some_and(|next| next.token == Token::LParen);
            let earlier = assignments[..at].iter().find(|earlier| word.value.eq_ignore_ascii_case(&earlier.column));
            if let Some(Assignment { column: earlier, .. }) = earlier.filter(|_| !is_call) {
                return Err(Error::Invalid(format!(
                    "the value of {column} reads {earlier} after the statement has assigned it, which could mean its old \
                     or its new value; assign {column} first to read the old one"
                )));
            }
        }
    }
    Ok(())
}

/// Replaces `VALUES(c)` and `alias.c` by the column that has the inserted row's value. The alias has only the listed columns.
fn with_incoming_names(mut expression: &[TokenWithSpan], alias: Option<&str>, listed: Option<&[String]>) -> Fragment {
    let is_listed = |column: &str| listed.is_none_or(|listed| listed.contains(&column.to_lowercase()));
    let is_alias = |token: &Token| matches!(token, Token::Word(word) if alias.is_some_and(|alias| word.value.eq_ignore_ascii_case(alias)));
    let mut replaced = Vec::new();
    while let Some(first) = expression.first() {
        let next: Vec<&Token> = expression.iter().take(4).map(|token| &token.token).collect();
        let (column, count) = match next[..] {
            [values, Token::LParen, Token::Word(column), Token::RParen] if is_word(values, &["VALUES", "VALUE"]) => {
                (Some(column), 4)
            }
            [row, Token::Period, Token::Word(column), ..] if is_alias(row) && is_listed(&column.value) => {
                (Some(column), 3)
            }
            _ => (None, 1),
        };
        let incoming = column.map(|column| Token::make_word(&incoming_name(&column.value.to_lowercase()), Some('`')));
        replaced.push(TokenWithSpan { token: incoming.unwrap_or_else(|| first.token.clone()), span: first.span });
        expression = &expression[count..];
    }
    replaced
}

fn alias(statement: &mut Cursor<'_>, table: &TableName) -> Result<String, Error> {
    const NO_ALIASES: [&str; 7] = ["CROSS", "INNER", "JOIN", "LEFT", "RETURNING", "RIGHT", "USING"];
    let is_bare = matches!(statement.peek().token, Token::Word(_))
        && !is_next(statement, &CLAUSES)
        && !is_next(statement, &NO_ALIASES);
    if is_bare || statement.take("AS") { name(statement, "an alias") } else { Ok(table.to_string()) }
}

fn selection(statement: &mut Cursor<'_>, alias: String) -> Result<Selection, Error> {
    let condition = statement.take("WHERE").then(|| expression(statement)).transpose()?;
    let mut order = Vec::new();
    if statement.take("ORDER") {
        if !statement.take("BY") {
            return statement.expected("BY");
        }
        order = separated(statement, |statement| {
            // The query that selects the rows would read a number as the position of one of its own columns.
            let is_number =
                |token: &TokenWithSpan| matches!(token.token, Token::Number(..) | Token::LParen | Token::RParen);
            let key = expression(statement)?;
            if key.iter().all(is_number) {
                return Err(Error::Invalid("a write cannot be ordered by a position; name the column".into()));
            }
            Ok((key, !statement.take("ASC") && statement.take("DESC")))
        })?;
    }
    let limit = statement.take("LIMIT").then(|| statement.number("a number of rows")).transpose()?;
    Ok(Selection { alias, condition, order, limit })
}
