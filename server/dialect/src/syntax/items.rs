//! The exact source text of select-list items, which names result columns that have no other name.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Location, Token, TokenWithSpan};

use super::offsets::ByteOffsets;

/// Keywords allowed between SELECT and the select list.
const MODIFIERS: [&str; 11] = [
    "ALL",
    "DISTINCT",
    "DISTINCTROW",
    "HIGH_PRIORITY",
    "SQL_BIG_RESULT",
    "SQL_BUFFER_RESULT",
    "SQL_CACHE",
    "SQL_CALC_FOUND_ROWS",
    "SQL_NO_CACHE",
    "SQL_SMALL_RESULT",
    "STRAIGHT_JOIN",
];

/// Keywords that end the select list.
const ENDS: [Keyword; 13] = [
    Keyword::EXCEPT,
    Keyword::FOR,
    Keyword::FROM,
    Keyword::GROUP,
    Keyword::HAVING,
    Keyword::INTERSECT,
    Keyword::INTO,
    Keyword::LIMIT,
    Keyword::LOCK,
    Keyword::ORDER,
    Keyword::UNION,
    Keyword::WHERE,
    Keyword::WINDOW,
];

/// Returns the source text of each item of the first unparenthesized SELECT, or an empty list if there is none.
pub(super) fn typed<'a>(sql: &'a str, tokens: &[TokenWithSpan]) -> Vec<&'a str> {
    let mut depth = 0_usize;
    let mut tokens = tokens.iter().filter(|token| !matches!(token.token, Token::Whitespace(_))).filter(|token| {
        let before = depth;
        match token.token {
            Token::LParen => depth += 1,
            Token::RParen => depth = depth.saturating_sub(1),
            _ => {}
        }
        // A parenthesis belongs to the enclosing level.
        before == 0 || depth == 0
    });
    if !tokens.by_ref().any(|token| keyword(token) == Some(Keyword::SELECT)) {
        return Vec::new();
    }
    let is_modifier = |token: &TokenWithSpan| match &token.token {
        Token::Word(word) => word.quote_style.is_none() && MODIFIERS.contains(&word.value.to_uppercase().as_str()),
        _ => false,
    };
    let mut items: Vec<Option<(Location, Location)>> = vec![None];
    let mut is_part = false;
    for token in tokens.skip_while(|token| is_modifier(token)) {
        // `t.limit` is a column.
        let was_part = std::mem::replace(&mut is_part, token.token == Token::Period);
        match &token.token {
            Token::Comma => items.push(None),
            Token::SemiColon | Token::EOF => break,
            _ if !was_part && keyword(token).is_some_and(|keyword| ENDS.contains(&keyword)) => break,
            _ => {
                if let Some(item) = items.last_mut() {
                    *item = Some((item.map_or(token.span.start, |(start, _)| start), token.span.end));
                }
            }
        }
    }
    let Some(places) = items.into_iter().collect::<Option<Vec<_>>>() else { return Vec::new() };
    let mut found = ByteOffsets::new(sql);
    // Positions in an executable comment are relative to its start, so the range may be invalid.
    let items = places.into_iter().map(|(start, end)| sql.get(found.find(start)..found.find(end)));
    items.collect::<Option<_>>().unwrap_or_default()
}

fn keyword(token: &TokenWithSpan) -> Option<Keyword> {
    match &token.token {
        Token::Word(word) if word.quote_style.is_none() => Some(word.keyword),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use sqlparser::tokenizer::Tokenizer;

    use super::*;
    use crate::syntax::dialect::UnumDialect;

    #[test]
    fn select_items_preserve_their_source_text() {
        for (sql, expected) in [
            ("SELECT DISTINCT MAX( n )+1, b AS c\n , 'ä, b' FROM t", vec!["MAX( n )+1", "b AS c", "'ä, b'"]),
            ("WITH a AS (SELECT 1, 2) SELECT count(distinct a,b)", vec!["count(distinct a,b)"]),
            ("SELECT (SELECT 1, 2 FROM t) , 0x41 UNION SELECT 3", vec!["(SELECT 1, 2 FROM t)", "0x41"]),
            ("SELECT t.limit+1, 2 LIMIT 1", vec!["t.limit+1", "2"]),
            ("(SELECT 1+1)", vec![]),
            ("SELECT", vec![]),
        ] {
            let tokens = Tokenizer::new(&UnumDialect, sql).tokenize_with_location().expect("tokens");
            assert_eq!(typed(sql, &tokens), expected, "{sql}");
        }
    }
}
