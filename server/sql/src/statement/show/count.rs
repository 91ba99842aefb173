//! `SHOW COUNT(*) WARNINGS` and `SHOW COUNT(*) ERRORS`.

use sqlparser::tokenizer::{Token, TokenWithSpan};
use unum_dialect::syntax::cursor::Cursor;
use unum_dialect::variables::Context;

use super::parse_text;
use crate::Error;
use crate::statement::column_names::ColumnNames;
use crate::statement::select::{ResultKind, Select};

/// Returns `None` for any other statement.
pub(in crate::statement) fn parse(tokens: Vec<TokenWithSpan>, context: &Context<'_>) -> Result<Option<Select>, Error> {
    let mut cursor = Cursor::new(tokens);
    let is_count = cursor.take("SHOW")
        && cursor.take("COUNT")
        && [Token::LParen, Token::Mul, Token::RParen].iter().all(|token| cursor.take_token(token));
    let (heading, count) = if is_count && cursor.take("WARNINGS") {
        ("@@session.warning_count", context.session().warnings.len())
    } else if is_count && cursor.take("ERRORS") {
        // A session does not keep errors.
        ("@@session.error_count", 0)
    } else {
        return Ok(None);
    };
    cursor.end("end of statement")?;
    let select = Select::uncached(parse_text(&format!("SELECT {count}"))?, ColumnNames::all([heading]));
    Ok(Some(Select { kind: ResultKind::Warnings, is_status: true, ..select }))
}
