//! Finds the `?` placeholders that stand for integers.
//!
//! JavaScript drivers bind every number as a DOUBLE. MySQL derives a parameter's type from its context, so `LIMIT ?`
//! receives an integer while `1 / ?` divides by a DOUBLE.

use sqlparser::tokenizer::Token;

use super::tokens::is_open;
use super::{Tokens, is_word};
use crate::Error;

/// Functions that require an integer constant, each with the zero-based position of that argument.
const COUNT_ARGUMENTS: [(&str, usize); 7] =
    [("ntile", 0), ("lag", 1), ("lead", 1), ("nth_value", 1), ("round", 1), ("truncate", 1), ("now", 0)];

/// For each `?` of a statement, whether a DOUBLE without a fraction should be bound as an integer.
///
/// # Errors
/// When the statement cannot be tokenized.
pub fn integer_parameters(sql: &str) -> Result<Vec<bool>, Error> {
    let tokens = Tokens::parse(sql)?;
    let tokens: Vec<_> = tokens.all().iter().filter(|token| !matches!(token.token, Token::Whitespace(_))).collect();
    let token = |at: Option<usize>| at.and_then(|at| tokens.get(at)).map_or(&Token::EOF, |token| &token.token);
    let is_query = *token(Some(0)) == Token::LParen
        || is_word(token(Some(0)), &["select", "with", "explain", "do"])
        || matches!(token(Some(1)), Token::Word(name) if name.value.starts_with('@') && !name.value.starts_with("@@"));
    // The token before each open parenthesis, and the number of commas since.
    let mut calls: Vec<(&Token, usize)> = Vec::new();
    let mut integers = Vec::new();
    for (at, current) in tokens.iter().enumerate() {
        let (before, after) = (token(at.checked_sub(1)), token(Some(at + 1)));
        match (&current.token, calls.last_mut()) {
            (Token::LParen, _) => calls.push((before, 0)),
            (Token::RParen, _) => calls.truncate(calls.len().saturating_sub(1)),
            (Token::Comma, Some((_, commas))) => *commas += 1,
            _ => {}
        }
        if !is_open(current) {
            continue;
        }
        let is_count = is_word(before, &["limit", "offset", "interval"])
            || (*before == Token::Comma && is_word(token(at.checked_sub(3)), &["limit"]))
            || is_word(after, &["preceding", "following"]);
        let is_count_argument = calls.last().is_some_and(|(function, commas)| {
            COUNT_ARGUMENTS.iter().any(|(name, position)| is_word(function, &[name]) && position == commas)
        });
        // In a plain comparison, an integer gives the same result as the DOUBLE, and lets statements with different
        // values share a cached plan.
        let is_compared = matches!(before, Token::Eq | Token::Neq | Token::Lt | Token::LtEq | Token::Gt | Token::GtEq)
            && !is_word(token(Some(0)), &["set"])
            && (matches!(after, Token::EOF | Token::SemiColon | Token::RParen)
                || is_word(after, &["and", "or", "group", "order", "limit"]));
        integers.push(!is_query || is_count || is_count_argument || is_compared);
    }
    Ok(integers)
}
