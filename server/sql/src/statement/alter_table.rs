//! Parser for `ALTER TABLE cluster_t`: its columns, its key and counters, and its reservation.

use sqlparser::tokenizer::Token;
use unum_catalog::change::CatalogChange;
use unum_dialect::syntax::cursor::Cursor;
use unum_dialect::syntax::names::last_part;
use unum_dialect::variables::Context;
use unum_proto::model::{CLUSTER_PREFIX, ColumnName, DataType, TableName};
use unum_proto::schemas::is_built_in;
use unum_proto::stored::change::Kind;
use unum_proto::stored::{ReserveTable, SetTableKeys, TableKeys};

use super::drop_table::pushed_table;
use super::{Command, change_key};
use crate::Error;

/// A statement that changes a table's key or reservation.
#[derive(Debug)]
#[non_exhaustive]
pub struct OptionsChange {
    pub change: Kind,
    /// Whether a reservation may delete rows.
    pub force: bool,
    pub change_key: Option<String>,
}

/// Parses the rest of ALTER TABLE.
pub(super) fn parse(statement: &mut Cursor<'_>, context: &Context<'_>) -> Result<Command, Error> {
    let table = pushed_table(statement, context, "altered")?;
    let Some(change) = options_change(statement, &table)? else {
        let change = column_change(statement, table)?;
        return Ok(Command::Change { change, change_key: change_key::at_end(statement)?, force: false });
    };
    if is_built_in(table.as_str()) {
        return Err(Error::Invalid(format!("{CLUSTER_PREFIX}{table} is a built-in table, which has no options")));
    }
    let force = matches!(change, Kind::ReserveTable(_)) && statement.take("FORCE");
    Ok(Command::TableOptions(OptionsChange { change, force, change_key: change_key::at_end(statement)? }))
}

fn options_change(statement: &mut Cursor<'_>, table: &TableName) -> Result<Option<Kind>, Error> {
    let table = table.to_string();
    if statement.take("UNRESERVE") {
        return Ok(Some(Kind::ReserveTable(ReserveTable { table, node_types: Vec::new() })));
    }
    if statement.take("RESERVE") {
        if !statement.take("FOR") {
            return statement.expected("FOR and node types");
        }
        let mut node_types = vec![statement.lowercase_name("a node type")?];
        while statement.take_token(&Token::Comma) {
            node_types.push(statement.lowercase_name("a node type")?);
        }
        return Ok(Some(Kind::ReserveTable(ReserveTable { table, node_types })));
    }
    if !statement.take("SET") {
        return Ok(None);
    }
    if !statement.take("KEY") {
        return statement.expected("KEY (columns), or KEY () if each node has one row");
    }
    if statement.take("DEFAULT") {
        return Ok(Some(Kind::SetTableKeys(SetTableKeys { table, keys: None })));
    }
    let key = columns(statement)?;
    let counters = if statement.take("COUNTERS") { columns(statement)? } else { Vec::new() };
    Ok(Some(Kind::SetTableKeys(SetTableKeys { table, keys: Some(TableKeys { key, counters }) })))
}

fn column_change(statement: &mut Cursor<'_>, table: TableName) -> Result<CatalogChange, Error> {
    if statement.take("DROP") {
        statement.take("COLUMN");
        let if_exists = statement.take("IF");
        if if_exists && !statement.take("EXISTS") {
            return statement.expected("EXISTS");
        }
        return Ok(CatalogChange::DropColumn { table, column: column(statement)?, if_exists });
    }
    if statement.take("MODIFY") {
        statement.take("COLUMN");
        let column = column(statement)?;
        return Ok(CatalogChange::SetType { table, column, data_type: data_type(statement)? });
    }
    statement.expected("DROP COLUMN c, MODIFY c type, SET KEY, RESERVE FOR or UNRESERVE")
}

/// Parses a list in parentheses, which may be empty.
fn columns(statement: &mut Cursor<'_>) -> Result<Vec<String>, Error> {
    if !statement.take_token(&Token::LParen) {
        return statement.expected("columns in parentheses");
    }
    let mut names = Vec::new();
    while !statement.take_token(&Token::RParen) {
        if !names.is_empty() && !statement.take_token(&Token::Comma) {
            return statement.expected("a comma or a closing parenthesis");
        }
        names.push(column(statement)?.to_string());
    }
    Ok(names)
}

fn column(statement: &mut Cursor<'_>) -> Result<ColumnName, Error> {
    let name = last_part(&statement.name()?)?;
    name.to_lowercase().parse().map_err(|invalid: unum_proto::model::Invalid| Error::Invalid(invalid.to_string()))
}

fn data_type(statement: &mut Cursor<'_>) -> Result<DataType, Error> {
    const TYPES: [(&str, DataType); 7] = [
        ("BOOLEAN", DataType::Bool),
        ("BOOL", DataType::Bool),
        ("BIGINT", DataType::Int64),
        ("DOUBLE", DataType::Float64),
        ("TEXT", DataType::Text),
        ("BLOB", DataType::Bytes),
        ("TIMESTAMP", DataType::Timestamp),
    ];
    let Some((_, of)) = TYPES.into_iter().find(|(word, _)| statement.take(word)) else {
        return statement.expected("a type: BOOLEAN, BIGINT, BIGINT UNSIGNED, DOUBLE, TEXT, BLOB or TIMESTAMP");
    };
    let is_unsigned = of == DataType::Int64 && statement.take("UNSIGNED");
    Ok(if is_unsigned { DataType::UInt64 } else { of })
}
