//! Rewrites MySQL tokens that sqlparser cannot parse into equivalents that it can.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan, Word};

/// Rewrites MySQL syntax that sqlparser lacks into equivalent tokens that it accepts.
pub(super) fn known(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let mut known: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    // The last three keywords, ignoring whitespace, for matching multi-word clauses.
    let mut words = [Keyword::NoKeyword; 3];
    for mut token in tokens {
        let keyword = match &token.token {
            Token::Whitespace(_) => {
                known.push(token);
                continue;
            }
            Token::Word(word) if word.quote_style.is_none() => word.keyword,
            _ => Keyword::NoKeyword,
        };
        let is_word = |text: &str| matches!(&token.token, Token::Word(word) if word.quote_style.is_none() && word.value.eq_ignore_ascii_case(text));
        if words == [Keyword::LOCK, Keyword::IN, Keyword::SHARE] && is_word("mode") {
            // Drop `LOCK IN SHARE MODE`. Like `FOR SHARE`, it has no effect.
            let lock = known.iter().rposition(|token| is_keyword(token, Keyword::LOCK)).unwrap_or(known.len());
            known.truncate(lock);
            words = [Keyword::NoKeyword; 3];
            continue;
        }
        // MySQL has no SELECT TOP, so `top` is a column name here.
        let is_column = keyword == Keyword::TOP && matches!(words[2], Keyword::SELECT | Keyword::DISTINCT);
        token.token = match token.token {
            Token::SingleQuotedByteStringLiteral(digits) => {
                bits(&digits).unwrap_or(Token::SingleQuotedByteStringLiteral(digits))
            }
            Token::NationalStringLiteral(text) => Token::SingleQuotedString(text),
            Token::Word(word) if word.quote_style.is_none() && word.value.starts_with("0b") => {
                bits(&word.value[2..]).unwrap_or(Token::Word(word))
            }
            Token::Word(word) if is_column => {
                Token::Word(Word { quote_style: Some('`'), keyword: Keyword::NoKeyword, ..word })
            }
            other => other,
        };
        words = [words[1], words[2], keyword];
        known.push(token);
    }
    known
}

fn is_keyword(token: &TokenWithSpan, keyword: Keyword) -> bool {
    matches!(&token.token, Token::Word(word) if word.keyword == keyword)
}

/// Converts a bit literal such as `b'1010'` to `x'0a'`. Returns `None` for non-binary digits.
fn bits(digits: &str) -> Option<Token> {
    if digits.bytes().any(|digit| !matches!(digit, b'0' | b'1')) {
        return None;
    }
    let missing = (8 - digits.len() % 8) % 8;
    let digits = format!("{}{digits}", "0".repeat(missing));
    let nibble = |bits: &[u8]| bits.iter().fold(0, |value, bit| 2 * value + u32::from(bit - b'0'));
    let hex = digits.as_bytes().chunks(4).filter_map(|bits| char::from_digit(nibble(bits), 16)).collect();
    Some(Token::HexStringLiteral(hex))
}

#[cfg(test)]
mod tests {
    use sqlparser::parser::Parser;
    use sqlparser::tokenizer::Tokenizer;

    use super::*;
    use crate::syntax::dialect::UnumDialect;

    #[test]
    fn mysql_specific_syntax_is_normalized() {
        for (sql, expected) in [
            ("SELECT b'1', B'101000001', 0b101, b''", "SELECT X'01', X'0141', X'05', X''"),
            ("SELECT N'abc', n'ä'", "SELECT 'abc', 'ä'"),
            ("SELECT a FROM t lock in share mode", "SELECT a FROM t"),
            ("SELECT top, n end, t.n view FROM t format", "SELECT `top`, n AS end, t.n AS view FROM t format"),
        ] {
            let tokens = Tokenizer::new(&UnumDialect, sql).tokenize_with_location().expect("tokens");
            let mut parser = Parser::new(&UnumDialect).with_tokens_with_locations(known(tokens));
            let parsed = parser.parse_statement().expect(sql).to_string();
            assert_eq!(parsed, expected);
        }
    }
}
