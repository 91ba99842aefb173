//! USE and SET, which produce an updated session.
//!
//! ```sql
//! SET [SESSION] name = value, @name := value, NAMES utf8mb4 [COLLATE c], …
//! SET CHARACTER SET utf8mb4
//! SET [SESSION] TRANSACTION ISOLATION LEVEL … | READ ONLY | READ WRITE
//! ```
//!
//! A value is a literal, a bare word, DEFAULT, or an expression, which is evaluated as in a SELECT.

use std::ops::ControlFlow;

use arrow::array::RecordBatch;
use sqlparser::ast::{Expr, Ident, SelectItem, SetExpr, Statement as Ast, UnaryOperator, Use, Value};
use sqlparser::tokenizer::{Token, TokenWithSpan};
use unum_dialect::syntax::complexity;
use unum_dialect::syntax::cursor::Cursor;
use unum_dialect::syntax::names::{known_schema, last_part, variable_name};
use unum_dialect::syntax::visit::visit_relations;
use unum_dialect::variables;
use unum_dialect::variables::{Context, READ_ONLY, Setting};
use unum_proto::model::SqlSession;

use super::column_names::ColumnNames;
use super::select::Select;
use super::transaction;
use crate::values::Column;
use crate::{Error, values};

/// Accepted character set names. Text is always UTF-8.
const CHARACTERS: [&str; 6] = ["utf8mb4", "utf8mb3", "utf8", "ascii", "binary", "default"];

/// The session update that a statement requests.
#[derive(Debug)]
pub struct NewSession {
    /// The session with all literal assignments applied.
    pub session: SqlSession,
    /// Assignments whose expressions still need evaluation.
    pub evaluated: Option<Evaluated>,
}

/// The variables that SET assigns from expressions, and a SELECT that evaluates one column for each.
#[derive(Debug)]
pub struct Evaluated {
    names: Vec<String>,
    select: Select,
    /// Whether any expression contains a subquery.
    pub reads_tables: bool,
}

/// The assignments of a SET statement parsed so far.
struct Assignments<'a, 'b> {
    context: &'a Context<'b>,
    session: SqlSession,
    evaluated: Vec<(String, Expr)>,
}

/// The session after USE.
pub(super) fn use_schema(target: &Use, context: &Context<'_>) -> Result<SqlSession, Error> {
    let name = match target {
        Use::Object(name) | Use::Database(name) | Use::Schema(name) => last_part(name)?,
        other => return Err(Error::Invalid(format!("{other} is not supported; the syntax is USE schema_name"))),
    };
    Ok(SqlSession { schema: known_schema(name)?, ..context.session().clone() })
}

/// The session after SET.
pub(super) fn parse(tokens: Vec<TokenWithSpan>, context: &Context<'_>) -> Result<NewSession, Error> {
    let mut statement = Cursor::new(tokens);
    statement.skip(1);
    let mut set = Assignments { context, session: context.session().clone(), evaluated: Vec::new() };
    loop {
        set.take(&mut statement)?;
        if !statement.take_token(&Token::Comma) {
            break;
        }
    }
    statement.end("end of statement or another variable")?;
    set.finish()
}

/// `DO expression, …`, as a SET that evaluates the expressions and assigns none of them.
pub(super) fn parse_do(tokens: Vec<TokenWithSpan>, context: &Context<'_>) -> Result<NewSession, Error> {
    let mut statement = Cursor::new(tokens);
    statement.skip(1);
    let mut evaluated = vec![(String::new(), statement.condition()?)];
    while statement.take_token(&Token::Comma) {
        evaluated.push((String::new(), statement.condition()?));
    }
    statement.end("end of statement or another expression")?;
    let mut unchanged = Assignments { context, session: context.session().clone(), evaluated }.finish()?;
    unchanged.evaluated.iter_mut().for_each(|evaluated| evaluated.names.clear());
    Ok(unchanged)
}

impl Assignments<'_, '_> {
    fn take(&mut self, statement: &mut Cursor<'_>) -> Result<(), Error> {
        if statement.take("NAMES") {
            return self.characters(statement, &["client", "connection", "results"]);
        }
        if (statement.take("CHARACTER") && statement.take("SET")) || statement.take("CHARSET") {
            return self.characters(statement, &["client", "results"]);
        }
        for scope in ["GLOBAL", "PERSIST", "PERSIST_ONLY"] {
            if statement.take(scope) {
                return Err(refused_scope(scope));
            }
        }
        let is_session = statement.take("SESSION") || statement.take("LOCAL");
        if statement.take("TRANSACTION") {
            self.transaction(statement, is_session)?;
            while statement.take_token(&Token::Comma) {
                self.transaction(statement, is_session)?;
            }
            return Ok(());
        }
        let name = name(statement)?;
        if !(statement.take_token(&Token::Eq) || statement.take_token(&Token::Assignment)) {
            return statement.expected("= and a value");
        }
        if !name.starts_with('@') && statement.take("DEFAULT") {
            let first = variables::first(&name, self.context)?;
            return self.set(name, first);
        }
        let value = statement.condition()?;
        match literal(&value, self.context)? {
            Some(value) => self.set(name, value),
            None => {
                self.evaluated.push((name, value));
                Ok(())
            }
        }
    }

    fn set(&mut self, name: String, value: Setting) -> Result<(), Error> {
        let value = variables::kept(&name, value)?;
        self.session.variables.insert(name, value);
        Ok(())
    }

    /// Records a UTF-8-compatible character set in the variables `of`. The actual encoding is always UTF-8.
    fn characters(&mut self, statement: &mut Cursor<'_>, of: &[&str]) -> Result<(), Error> {
        let characters = word(statement, "a character set")?.to_lowercase();
        if !CHARACTERS.contains(&characters.as_str()) {
            return Err(Error::Invalid(format!("character set {characters} is not supported; use utf8mb4")));
        }
        let characters = if characters == "default" { CHARACTERS[0].to_owned() } else { characters };
        for of in of {
            self.set(format!("character_set_{of}"), Setting::Text(characters.clone()))?;
        }
        if statement.take("COLLATE") {
            let collation = word(statement, "a collation")?;
            self.set(variables::COLLATION_CONNECTION.to_owned(), Setting::Text(collation.to_lowercase()))?;
        } else {
            self.session.variables.remove(variables::COLLATION_CONNECTION);
        }
        Ok(())
    }

    /// Records a transaction characteristic of the session, or of its next transaction.
    fn transaction(&mut self, statement: &mut Cursor<'_>, is_session: bool) -> Result<(), Error> {
        let (names, value) = if statement.take("ISOLATION") && statement.take("LEVEL") {
            let first = word(statement, "an isolation level")?.to_uppercase();
            let level = match first.as_str() {
                "SERIALIZABLE" => first,
                "READ" | "REPEATABLE" => {
                    format!("{first}-{}", word(statement, "COMMITTED, UNCOMMITTED or READ")?.to_uppercase())
                }
                _ => return statement.expected("a valid isolation level after ISOLATION LEVEL"),
            };
            (["transaction_isolation", "tx_isolation"], Setting::Text(level))
        } else if statement.take("READ") {
            let is_read_only = statement.take("ONLY");
            if !is_read_only && !statement.take("WRITE") {
                return statement.expected("ONLY or WRITE");
            }
            if !is_session {
                transaction::set_read_only(&mut self.session, is_read_only);
            }
            ([READ_ONLY, "tx_read_only"], Setting::Number(u8::from(is_read_only).to_string()))
        } else {
            return statement.expected("ISOLATION LEVEL, READ ONLY or READ WRITE");
        };
        if is_session {
            names.into_iter().try_for_each(|name| self.set(name.to_owned(), value.clone()))?;
        }
        Ok(())
    }

    fn finish(self) -> Result<NewSession, Error> {
        let Self { context, session, evaluated } = self;
        let session = checked(session)?;
        if evaluated.is_empty() {
            return Ok(NewSession { session, evaluated: None });
        }
        let (names, values): (Vec<_>, Vec<_>) = evaluated.into_iter().unzip();
        let item = |(at, expr): (usize, Expr)| SelectItem::ExprWithAlias { expr, alias: Ident::new(format!("v{at}")) };
        let mut statement = Cursor::of("SELECT 1")?.statement()?;
        if let Ast::Query(query) = &mut statement
            && let SetExpr::Select(select) = query.body.as_mut()
        {
            select.projection = values.into_iter().enumerate().map(item).collect();
        }
        complexity::check_reads(&statement)?;
        let reads_tables = visit_relations(&statement, |_| ControlFlow::Break(())).is_break();
        let select = Select::new(statement, ColumnNames::default(), context)?;
        Ok(NewSession { session, evaluated: Some(Evaluated { names, select, reads_tables }) })
    }
}

/// Assigns the evaluated values in `rows` to the variables `names`.
pub fn with_values(mut session: SqlSession, names: &[String], rows: &[RecordBatch]) -> Result<SqlSession, Error> {
    let Some(row) = rows.iter().find(|batch| batch.num_rows() > 0) else {
        return Err(Error::Internal("evaluating the SET expressions returned no row".into()));
    };
    for (name, array) in names.iter().zip(row.columns()) {
        let array = values::canonical(array)?;
        let value = Column::new(&array, false)?.get(0);
        if matches!(&value, values::Value::Bytes(bytes) if std::str::from_utf8(bytes).is_err()) {
            return Err(Error::Invalid(format!(
                "cannot set {name} to a binary value that is not valid UTF-8; convert it with HEX()"
            )));
        }
        let text = value.to_text().map(std::borrow::Cow::into_owned);
        let value = match text {
            None => Setting::Null,
            Some(text) if value.is_textual() || text.parse::<f64>().is_err() => Setting::Text(text),
            Some(number) => Setting::Number(number),
        };
        session.variables.insert(name.clone(), variables::kept(name, value)?);
    }
    checked(session)
}

impl Evaluated {
    /// Returns the variable names in column order, and the query that evaluates them.
    pub fn into_parts(self) -> (Vec<String>, Select) {
        (self.names, self.select)
    }
}

/// Rejects an oversized session now, instead of failing the next request.
fn checked(session: SqlSession) -> Result<SqlSession, Error> {
    SqlSession::new(session.schema, session.variables, session.warnings).map_err(|e| Error::Invalid(e.to_string()))
}

fn refused_scope(scope: &str) -> Error {
    Error::Invalid(format!(
        "SET {scope} is not supported; use SET CONFIG type key = value for a type such as mysql or unum (SHOW CONFIG \
         lists the keys), or SET SESSION to change a session variable"
    ))
}

/// `name`, `@@session.name`, `@name`, `` @`name` ``.
fn name(statement: &mut Cursor<'_>) -> Result<String, Error> {
    // A quoted user variable.
    if statement.take_token(&Token::AtSign) {
        return variable_name(&format!("@{}", statement.name()?));
    }
    let typed = statement.name()?.to_string();
    if let Some((scope @ ("@@global" | "@@persist" | "@@persist_only"), _)) = typed.to_lowercase().split_once('.') {
        return Err(refused_scope(&scope[2..].to_uppercase()));
    }
    variable_name(&typed)
}

/// A word, bare or in quotes.
fn word(statement: &mut Cursor<'_>, what: &str) -> Result<String, Error> {
    match &statement.peek().token {
        Token::Word(word) => {
            let word = word.value.clone();
            statement.skip(1);
            Ok(word)
        }
        _ => statement.text(what),
    }
}

/// Resolves a literal, bare word or variable. Returns `None` for an expression that needs evaluation.
fn literal(value: &Expr, context: &Context<'_>) -> Result<Option<Setting>, Error> {
    Ok(Some(match value {
        Expr::Value(value) => match &value.value {
            Value::Number(number, _) => Setting::Number(number.clone()),
            Value::SingleQuotedString(text) | Value::DoubleQuotedString(text) => Setting::Text(text.clone()),
            Value::Boolean(truth) => Setting::Number(u8::from(*truth).to_string()),
            Value::Null => Setting::Null,
            _ => return Ok(None),
        },
        Expr::UnaryOp { op: UnaryOperator::Minus, expr } => match literal(expr, context)? {
            Some(Setting::Number(number)) => Setting::Number(format!("-{number}")),
            _ => return Ok(None),
        },
        Expr::Identifier(word) if word.value.starts_with('@') => variables::get(&variable_name(&word.value)?, context)?,
        // A bare word is a text value, as in `SET autocommit = ON`.
        Expr::Identifier(word) => Setting::Text(word.value.clone()),
        _ => return Ok(None),
    }))
}
