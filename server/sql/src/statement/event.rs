//! Parser for `RECORD EVENT 'text' [KIND 'kind'] [ON TYPE type | ON NODE 'type/id'] [CHANGE KEY 'text']`.

use unum_dialect::syntax::cursor::Cursor;
use unum_proto::model::NodeName;
use unum_proto::stored::RecordEvent;

use super::{Command, change_key};
use crate::Error;

pub(super) fn parse(statement: &mut Cursor<'_>) -> Result<Command, Error> {
    let message = statement.text("the event's text in quotes")?;
    let kind = if statement.take("KIND") { statement.text("a kind, such as 'deploy'")? } else { "note".into() };
    let mut event = RecordEvent { kind, message, ..RecordEvent::default() };
    if statement.take("ON") {
        if statement.take("TYPE") {
            event.node_type = node_type(statement)?;
        } else if statement.take("NODE") {
            event.target = statement.text("a node, such as 'mysql/db_1'")?;
            if event.target.is_empty() {
                return Err(Error::Invalid("the node name is empty; specify type/id, or omit ON NODE".into()));
            }
        } else {
            return statement.expected("NODE or TYPE");
        }
    }
    let change_key = statement.take("CHANGE").then(|| change_key::parse(statement)).transpose()?;
    statement.end("end of statement, or KIND, ON and CHANGE KEY in this order")?;
    Ok(Command::RecordEvent { event, change_key })
}

/// Parses what follows `ON TYPE`.
pub(super) fn node_type(statement: &mut Cursor<'_>) -> Result<String, Error> {
    let name = statement.lowercase_name("a node type")?;
    name.parse::<NodeName>().map_err(|invalid| Error::Invalid(invalid.to_string()))?;
    Ok(name)
}
