//! Parser for `KILL [TIDB] [QUERY | CONNECTION] id [ON NODE 'type/id' [CHANGE KEY 'text']]`.

use sqlparser::tokenizer::Token;
use unum_dialect::syntax::cursor::Cursor;

use super::{Command, change_key, drop_node};
use crate::Error;

/// A statement that kills a session of a monitored database.
#[derive(Debug)]
#[non_exhaustive]
pub struct KillSession {
    /// The node's type and ID, or its ID alone.
    pub node: String,
    /// The session's `id` in `cluster_processlist`.
    pub session_id: u64,
    /// Whether to cancel only the running statement.
    pub query_only: bool,
    /// The statement's `CHANGE KEY`.
    pub change_key: Option<String>,
}

/// Parses what follows `KILL`.
pub(super) fn parse(statement: &mut Cursor<'_>) -> Result<Command, Error> {
    statement.take("TIDB");
    let query_only = !statement.take("CONNECTION") && statement.take("QUERY");
    let id = id(statement)?;
    if !statement.take("ON") {
        statement.end("end of statement or ON NODE 'type/id'")?;
        return Ok(Command::Kill { id: id.into(), connection: !query_only });
    }
    if !statement.take("NODE") {
        return statement.expected("NODE");
    }
    let node = drop_node::named(statement)?;
    let change_key = statement.take("CHANGE").then(|| change_key::parse(statement)).transpose()?;
    statement.end("end of statement or CHANGE KEY 'text'")?;
    Ok(Command::KillSession(KillSession { node, session_id: id, query_only, change_key }))
}

/// Parses the ID to kill. Accepts a quoted number, because some drivers bind every parameter as a string.
fn id(statement: &mut Cursor<'_>) -> Result<u64, Error> {
    if let Token::SingleQuotedString(text) = &statement.peek().token
        && let Ok(id) = text.parse()
    {
        statement.skip(1);
        return Ok(id);
    }
    statement.number("an ID from cluster_processlist")
}
