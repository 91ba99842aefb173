//! Parser for `RESET CONFIG ALL | type | 'node' key`, which clears a setting's desired value.

use sqlparser::tokenizer::Token;
use unum_catalog::change::{CatalogChange, Nodes};
use unum_dialect::syntax::cursor::Cursor;
use unum_dialect::variables::Context;

use crate::Error;

/// Parses the rest of RESET CONFIG.
pub(super) fn parse(statement: &mut Cursor<'_>, _: &Context<'_>) -> Result<CatalogChange, Error> {
    let nodes = match statement.peek().token.clone() {
        Token::SingleQuotedString(name) | Token::DoubleQuotedString(name) => Nodes::Named(name),
        Token::Word(word) if word.quote_style.is_none() && word.value.eq_ignore_ascii_case("all") => Nodes::All,
        Token::Word(word) => Nodes::OfType(word.value),
        _ => return statement.expected("ALL, a node type, or a quoted node ID"),
    };
    statement.skip(1);
    let mut key = String::new();
    loop {
        match &statement.peek().token {
            // Only a CHANGE KEY clause may follow the key.
            Token::Word(word) if !key.is_empty() && !key.ends_with(['.', '-', '/']) => {
                return match word.value.eq_ignore_ascii_case("change") {
                    true => Ok(CatalogChange::ForgetSetting { nodes, key }),
                    false => statement.expected("end of statement or CHANGE KEY 'text'"),
                };
            }
            Token::Word(word) => key.push_str(&word.value),
            Token::SingleQuotedString(text) | Token::DoubleQuotedString(text) => key.push_str(text),
            Token::Number(number, _) => key.push_str(number),
            Token::Period => key.push('.'),
            Token::Minus => key.push('-'),
            Token::Div => key.push('/'),
            _ if key.is_empty() => {
                return statement.expected("both a target (ALL, a node type or a quoted node ID) and a config key");
            }
            _ => return Ok(CatalogChange::ForgetSetting { nodes, key }),
        }
        statement.skip(1);
    }
}
