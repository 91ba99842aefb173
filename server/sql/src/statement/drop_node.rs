//! Parser for `DROP NODE [IF EXISTS] 'type/id'` and `DROP REPLICA id`.

use sqlparser::tokenizer::Token;
use unum_catalog::change::CatalogChange;
use unum_dialect::syntax::cursor::Cursor;
use unum_dialect::variables::Context;
use unum_proto::model::Change;

use crate::Error;

/// Parses the rest of DROP NODE.
pub(super) fn node(statement: &mut Cursor<'_>, _: &Context<'_>) -> Result<CatalogChange, Error> {
    let if_exists = statement.take("IF");
    if if_exists && !statement.take("EXISTS") {
        return statement.expected("EXISTS");
    }
    Ok(CatalogChange::DropNode { node: named(statement)?, if_exists })
}

/// Parses a node reference: `id` or `type/id`.
pub(super) fn named(statement: &mut Cursor<'_>) -> Result<String, Error> {
    let word = match &statement.peek().token {
        Token::Word(word) => word.value.clone(),
        _ => return statement.text("a node, such as 'tikv/tikv_1' or 'tikv_1'"),
    };
    statement.skip(1);
    Ok(word)
}

/// Parses the ID of the replica to remove.
pub(super) fn replica(statement: &mut Cursor<'_>) -> Result<Change, Error> {
    let id = statement.number("a replica ID (see SELECT * FROM replicas)")?;
    Ok(Change::RemoveMember { id: id.into(), force: false })
}
