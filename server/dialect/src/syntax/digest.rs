//! Statement digests: a normalized text and its hash, shared by statements that differ only in their literals.

use sqlparser::tokenizer::{Token, Tokenizer};
use xxhash_rust::xxh3::xxh3_128;

use super::dialect::UnumDialect;

/// Normalized text is truncated to this length.
const TEXT_BYTES_MAX: usize = 1024;

/// A normalised statement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Digest {
    /// 32 hexadecimal digits: XXH3-128 of the whole normalised text.
    pub id: String,
    /// The statement in lowercase, with literals as `?` and literal lists as `...`, truncated to 1 KiB.
    pub text: String,
}

impl Digest {
    /// Computes the digest of a tokenized statement.
    pub(super) fn new<'a>(tokens: impl Iterator<Item = &'a Token>) -> Self {
        let mut words: Vec<String> = Vec::new();
        for token in tokens {
            let word = match token {
                Token::Whitespace(_) | Token::SemiColon | Token::EOF => continue,
                Token::Number(..)
                | Token::Placeholder(_)
                | Token::SingleQuotedString(_)
                | Token::DoubleQuotedString(_)
                | Token::NationalStringLiteral(_)
                | Token::HexStringLiteral(_) => "?".to_owned(),
                Token::Word(word) => word.value.to_lowercase(),
                other => other.to_string(),
            };
            words.push(word);
            collapse_list(&mut words);
        }
        let mut text = words.join(" ");
        let id = format!("{:032x}", xxh3_128(text.as_bytes()));
        text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
        Self { id, text }
    }

    /// Computes the digest of `sql`. All input that cannot be tokenized shares one digest.
    pub fn of(sql: &str) -> Self {
        match Tokenizer::new(&UnumDialect, sql).tokenize() {
            Ok(tokens) => Self::new(tokens.iter()),
            Err(_) => Self::not_understood(),
        }
    }

    /// The digest shared by all unparsable statements. It omits their text, which might contain secrets.
    pub fn not_understood() -> Self {
        let text = "(does not parse)".to_owned();
        Self { id: format!("{:032x}", xxh3_128(text.as_bytes())), text }
    }
}

/// Collapses a trailing `? , ?` or `... , ?` to `...`, so that the length of a list does not affect the digest.
fn collapse_list(words: &mut Vec<String>) {
    let length = words.len();
    if length >= 3
        && words[length - 1] == "?"
        && words[length - 2] == ","
        && ["?", "..."].contains(&words[length - 3].as_str())
    {
        words.truncate(length - 3);
        words.push("...".to_owned());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statements_that_differ_in_values_only_have_one_digest() {
        for (sql, expected) in [
            ("SELECT * FROM `Nodes` WHERE id = 'a' -- x", "select * from nodes where id = ?"),
            ("select *\nfrom nodes where id=\"b\";", "select * from nodes where id = ?"),
            ("SELECT 1 FROM t WHERE a IN (1, 2,3)", "select ? from t where a in ( ... )"),
            ("SELECT 1 FROM t WHERE a IN (1, 2)", "select ? from t where a in ( ... )"),
            ("SELECT 'open", "(does not parse)"),
        ] {
            assert_eq!(Digest::of(sql).text, expected, "{sql}");
        }
        assert_eq!(Digest::of("SELECT 1").id, Digest::of("select   22").id);
        assert_eq!(Digest::of("SELECT 1").id, Digest::of("SELECT ?").id);
        assert_ne!(Digest::of("SELECT 1").id, Digest::of("select a").id);
        assert!(Digest::of(&format!("SELECT {}", "ü,".repeat(4000))).text.len() <= TEXT_BYTES_MAX);
    }
}
