//! Parser for `CHANGE KEY 'text'`, the idempotency key that distinguishes a retry from a new statement.

use sqlparser::tokenizer::Token;
use unum_dialect::syntax::cursor::Cursor;
use unum_proto::model::limits::CHANGE_KEY_CHARS_MAX;

use crate::Error;

/// Parses `KEY 'text'` after the CHANGE keyword.
pub(super) fn parse(statement: &mut Cursor<'_>) -> Result<String, Error> {
    if !statement.take("KEY") {
        return statement.expected("KEY and a string");
    }
    match statement.peek().token.clone() {
        Token::SingleQuotedString(key) if (1..=CHANGE_KEY_CHARS_MAX).contains(&key.chars().count()) => {
            statement.skip(1);
            Ok(key)
        }
        _ => statement.expected(&format!("a string of 1 to {CHANGE_KEY_CHARS_MAX} characters")),
    }
}

/// Parses the end of a statement, with its optional `CHANGE KEY`.
pub(super) fn at_end(statement: &mut Cursor<'_>) -> Result<Option<String>, Error> {
    let change_key = statement.take("CHANGE").then(|| parse(statement)).transpose()?;
    statement.end("end of statement or CHANGE KEY 'text'")?;
    Ok(change_key)
}
