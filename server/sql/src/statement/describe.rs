//! `DESCRIBE t`: lists a table's columns, optionally filtered by a LIKE pattern. `DESCRIBE statement` means EXPLAIN.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};
use unum_dialect::syntax::cursor::Cursor;
use unum_dialect::variables::Context;

use super::select::Select;
use super::show;
use crate::Error;

/// Keywords that indicate a statement to explain, as opposed to a table name.
const EXPLAINED: [Keyword; 10] = [
    Keyword::ANALYZE,
    Keyword::DELETE,
    Keyword::EXTENDED,
    Keyword::FORMAT,
    Keyword::INSERT,
    Keyword::REPLACE,
    Keyword::SELECT,
    Keyword::UPDATE,
    Keyword::VERBOSE,
    Keyword::WITH,
];

/// Rewrites `DESCRIBE table` as a SELECT, skipping `words` keywords. Returns `None` if the target is a statement.
pub(super) fn parse(tokens: Vec<TokenWithSpan>, words: usize, context: &Context<'_>) -> Result<Option<Select>, Error> {
    let mut statement = Cursor::new(tokens);
    statement.skip(words);
    match &statement.peek().token {
        Token::Word(word) if word.quote_style.is_none() && EXPLAINED.contains(&word.keyword) => return Ok(None),
        Token::LParen => return Ok(None),
        _ => {}
    }
    let table = statement.name()?;
    let pattern = match &statement.peek().token {
        Token::Word(column) => Some(column.value.clone()),
        Token::SingleQuotedString(pattern) | Token::DoubleQuotedString(pattern) => Some(pattern.clone()),
        _ => None,
    };
    statement.skip(pattern.iter().len());
    statement.end("end of statement or a column")?;
    show::columns(table, pattern.as_deref(), context).map(Some)
}
