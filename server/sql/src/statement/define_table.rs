//! Parser for `CREATE TABLE`, `ALTER TABLE` and `DROP TABLE` on an operator table.

use sqlparser::tokenizer::Token;
use unum_catalog::tables::operator::encode_default;
use unum_dialect::functions::zone::Zone;
use unum_dialect::syntax::Tokens;
use unum_dialect::syntax::cursor::Cursor;
use unum_dialect::value::stored::store;
use unum_dialect::variables::Context;
use unum_proto::model::{CLUSTER_PREFIX, RESERVED_TABLES, TableName};
use unum_proto::stored::define_table::Kind;
use unum_proto::stored::{ColumnType, DropOperatorTable, OperatorColumn, OperatorTable};

use super::change_key;
use super::view::is_next;
use super::write::{list, name, peek_literal, table_name};
use crate::Error;
use crate::hints::IF_FOR_DATABASE;

/// MySQL's limit for VARCHAR in utf8mb4.
const VARCHAR_CHARS_MAX: u64 = 16_383;
const VARBINARY_BYTES_MAX: u64 = 65_535;
const TIME_DIGITS_MAX: u64 = 6;

const TYPES: [(&str, ColumnType); 14] = [
    ("BOOLEAN", ColumnType::Boolean),
    ("BOOL", ColumnType::Boolean),
    ("TINYINT", ColumnType::Tinyint),
    ("SMALLINT", ColumnType::Smallint),
    ("INT", ColumnType::Int),
    ("INTEGER", ColumnType::Int),
    ("BIGINT", ColumnType::Bigint),
    ("DOUBLE", ColumnType::Double),
    ("VARCHAR", ColumnType::Varchar),
    ("TEXT", ColumnType::Text),
    ("VARBINARY", ColumnType::Varbinary),
    ("BLOB", ColumnType::Blob),
    ("DATETIME", ColumnType::Datetime),
    ("TIMESTAMP", ColumnType::Timestamp),
];

/// The words that start a definition of an index or a constraint, or a part of a column's.
const UNSUPPORTED: [&str; 9] =
    ["AUTO_INCREMENT", "CHECK", "FOREIGN", "FULLTEXT", "GENERATED", "INDEX", "KEY", "REFERENCES", "UNIQUE"];

/// A statement that creates, alters or drops an operator table.
#[derive(Debug)]
pub struct TableDefinition {
    pub table: TableName,
    pub kind: Kind,
    /// Whether it has `IF EXISTS` or `IF NOT EXISTS`.
    pub is_conditional: bool,
    /// The statement's `CHANGE KEY`.
    pub change_key: Option<String>,
}

/// Parses a statement from its first word on. Returns `None` if it alters or drops another kind of table.
pub(super) fn parse(tokens: &Tokens, context: &Context<'_>) -> Result<Option<TableDefinition>, Error> {
    let statement = &mut Cursor::new(tokens.in_lower_case());
    let verb = statement.lowercase_name("a statement")?;
    statement.skip(1);
    let mut is_conditional = match verb.as_str() {
        "create" => condition(statement, &["NOT", "EXISTS"])?,
        "drop" => condition(statement, &["EXISTS"])?,
        _ => false,
    };
    let Some(table) = table_name(statement, context)? else {
        if verb != "create" {
            return Ok(None);
        }
        return Err(Error::Invalid(format!(
            "an operator table is in schema unum, and its name has 1 to 64 letters, digits and underscores; it cannot \
             start with a digit or {CLUSTER_PREFIX}, or be one of {}; {IF_FOR_DATABASE}",
            RESERVED_TABLES.join(", ")
        )));
    };

    let kind = match verb.as_str() {
        "create" => Kind::Create(create(statement, context)?),
        "drop" => Kind::Drop(DropOperatorTable {}),
        _ if statement.take("ADD") => {
            statement.take("COLUMN");
            is_conditional = condition(statement, &["NOT", "EXISTS"])?;
            match column(statement, context)? {
                (column, false) => Kind::AddColumn(column),
                (_, true) => return Err(Error::Invalid("the primary key of a table cannot be changed".into())),
            }
        }
        _ if statement.take("DROP") => {
            statement.take("COLUMN");
            is_conditional = condition(statement, &["EXISTS"])?;
            Kind::DropColumn(name(statement, "a column")?)
        }
        _ => {
            return Err(Error::Invalid(format!(
                "ALTER TABLE can only add a column to an operator table, or drop one; to alter a pushed table, name it \
                 {CLUSTER_PREFIX}{table}; {IF_FOR_DATABASE}"
            )));
        }
    };
    Ok(Some(TableDefinition { table, kind, is_conditional, change_key: change_key::at_end(statement)? }))
}

/// Parses an optional `IF` and the `words` after it.
fn condition(statement: &mut Cursor<'_>, words: &[&str]) -> Result<bool, Error> {
    let has_condition = statement.take("IF");
    if has_condition && !words.iter().all(|word| statement.take(word)) {
        return statement.expected(&format!("IF {}", words.join(" ")));
    }
    Ok(has_condition)
}

fn create(statement: &mut Cursor<'_>, context: &Context<'_>) -> Result<OperatorTable, Error> {
    if statement.peek().token != Token::LParen {
        return statement.expected("columns in parentheses; to copy rows, run INSERT … SELECT afterward");
    }
    let (mut table, mut keys) = (OperatorTable::default(), Vec::new());
    list(statement, |statement| {
        if statement.take("CONSTRAINT") && !is_next(statement, &["PRIMARY"]) {
            name(statement, "the constraint's name")?;
        }
        if take_primary_key(statement)? {
            keys.push(list(statement, |statement| name(statement, "a column"))?);
            return Ok(());
        }
        let (column, is_key) = column(statement, context)?;
        keys.extend(is_key.then(|| vec![column.name.clone()]));
        table.columns.push(column);
        Ok(())
    })?;

    if keys.len() > 1 {
        return Err(Error::Invalid(
            "a table has only one primary key; write PRIMARY KEY (a, b) for two columns".into(),
        ));
    }
    table.key = keys.pop().unwrap_or_default();
    table.columns.iter_mut().for_each(|column| column.is_not_null |= table.key.contains(&column.name));

    loop {
        statement.take("DEFAULT");
        if statement.take("COMMENT") {
            statement.take_token(&Token::Eq);
            table.comment = statement.text("a comment")?;
        } else if statement.take("ENGINE") {
            statement.take_token(&Token::Eq);
            statement.lowercase_name("an engine")?;
        } else if !take_character_set(statement)? {
            return Ok(table);
        }
    }
}

fn take_primary_key(statement: &mut Cursor<'_>) -> Result<bool, Error> {
    let is_key = statement.take("PRIMARY");
    if is_key && !statement.take("KEY") {
        return statement.expected("KEY");
    }
    Ok(is_key)
}

/// Takes a character set or a collation, which must be the one that all tables have.
fn take_character_set(statement: &mut Cursor<'_>) -> Result<bool, Error> {
    if !(statement.take("COLLATE")
        || statement.take("CHARSET")
        || (statement.take("CHARACTER") && statement.take("SET")))
    {
        return Ok(false);
    }
    statement.take_token(&Token::Eq);
    let name = statement.lowercase_name("a character set or collation")?;
    if !["utf8mb4", "utf8mb4_bin", "utf8mb4_0900_bin"].contains(&name.as_str()) {
        return Err(Error::Invalid(format!("{name} is not supported; text is utf8mb4, and is compared by its bytes")));
    }
    Ok(true)
}

fn refuse_unsupported(statement: &Cursor<'_>) -> Result<(), Error> {
    if is_next(statement, &UNSUPPORTED) {
        return Err(Error::Invalid(format!(
            "{} is not supported: an operator table has a primary key, NOT NULL and constant defaults; put a column of \
             that name in backticks; {IF_FOR_DATABASE}",
            statement.peek().token.to_string().to_uppercase()
        )));
    }
    Ok(())
}

/// Parses a column's definition. Also returns whether it is the primary key.
fn column(statement: &mut Cursor<'_>, context: &Context<'_>) -> Result<(OperatorColumn, bool), Error> {
    refuse_unsupported(statement)?;
    let mut column = OperatorColumn { name: name(statement, "a column")?, ..OperatorColumn::default() };
    column_type(statement, &mut column)?;

    let (mut is_key, mut default) = (false, None);
    loop {
        if statement.take("NOT") {
            column.is_not_null = statement.take("NULL");
            if !column.is_not_null {
                return statement.expected("NULL");
            }
        } else if statement.take("DEFAULT") {
            let Some((value, count)) = peek_literal(statement) else {
                return statement.expected("a constant; pass a value such as NOW() in each INSERT instead");
            };
            statement.skip(count);
            default = Some(value);
        } else if statement.take("COMMENT") {
            column.comment = statement.text("a comment")?;
        } else if take_primary_key(statement)? {
            is_key = true;
        } else if !statement.take("NULL") && !take_character_set(statement)? {
            break;
        }
    }
    refuse_unsupported(statement)?;

    if let Some(value) = default {
        column.default_value = encode_default(&store(&value, &column, Zone::of_session(context.session()))?);
    }
    Ok((column, is_key))
}

fn column_type(statement: &mut Cursor<'_>, column: &mut OperatorColumn) -> Result<(), Error> {
    let Some((_, mut of)) = TYPES.into_iter().find(|(word, _)| statement.take(word)) else {
        return statement.expected(
            "a type: BOOLEAN, TINYINT, SMALLINT, INT, BIGINT, DOUBLE, VARCHAR(n), TEXT, VARBINARY(n), BLOB, DATETIME or \
             TIMESTAMP",
        );
    };
    match of {
        ColumnType::Tinyint | ColumnType::Smallint | ColumnType::Int | ColumnType::Bigint => {
            // The number is only a display width, except in MySQL's spelling of BOOLEAN.
            let width = length(statement, u8::MAX.into())?;
            column.is_unsigned = statement.take("UNSIGNED");
            if of == ColumnType::Tinyint && width == Some(1) && !column.is_unsigned {
                of = ColumnType::Boolean;
            }
        }
        ColumnType::Varchar | ColumnType::Varbinary => {
            let max = if of == ColumnType::Varchar { VARCHAR_CHARS_MAX } else { VARBINARY_BYTES_MAX };
            let Some(length) = length(statement, max)? else { return statement.expected("a length in parentheses") };
            column.length = length;
        }
        ColumnType::Datetime | ColumnType::Timestamp => {
            column.length = length(statement, TIME_DIGITS_MAX)?.unwrap_or(0)
        }
        ColumnType::Double => drop(statement.take("PRECISION")),
        ColumnType::Boolean | ColumnType::Text | ColumnType::Blob | ColumnType::Unspecified => {}
    }
    column.set_column_type(of);
    Ok(())
}

/// Parses an optional number in parentheses.
fn length(statement: &mut Cursor<'_>, max: u64) -> Result<Option<u32>, Error> {
    if !statement.take_token(&Token::LParen) {
        return Ok(None);
    }
    let length = statement.number("a number")?;
    if length > max {
        return Err(Error::Invalid(format!("the length {length} is out of range for this type; the limit is {max}")));
    }
    if !statement.take_token(&Token::RParen) {
        return statement.expected("a closing parenthesis");
    }
    Ok(Some(length as u32))
}
