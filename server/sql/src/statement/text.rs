//! Statement text for the process list, slow query log and statement summaries, with possible secrets redacted.

use sqlparser::tokenizer::{Token, Tokenizer, Whitespace};
use unum_dialect::syntax::Digest;
use unum_dialect::syntax::dialect::UnumDialect;
use unum_proto::model::secrets::{is_secret, is_secret_value};

/// Statement text for the process list, slow log and summaries. It starts as [`StatementText::Unclassified`], which is
/// hidden, because secrets can be detected only after parsing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum StatementText {
    /// The statement has not been parsed, or parsing failed.
    #[default]
    Unclassified,
    /// The original text.
    Text(String),
    /// The text with its values masked, because they may contain a secret.
    Masked(String),
}

impl StatementText {
    /// The placeholder for hidden text.
    pub const HIDDEN: &str = "(not shown: it was not parsed)";

    /// The text to display, or a placeholder if the statement is unclassified.
    pub fn shown(&self) -> &str {
        match self {
            Self::Unclassified => Self::HIDDEN,
            Self::Text(text) | Self::Masked(text) => text,
        }
    }

    /// Whether error messages may quote parts of the statement.
    pub fn may_be_quoted(&self) -> bool {
        matches!(self, Self::Text(text) if !has_secret(text))
    }

    /// Returns the digest text, which has no literals, if the statement may contain a secret.
    pub fn masked(&self, digest: &Digest) -> Option<String> {
        matches!(self, Self::Text(text) if has_secret(text)).then(|| digest.text.clone())
    }
}

/// Detects likely secrets: a literal or comment that looks like one, or any literal together with a sensitive name.
fn has_secret(sql: &str) -> bool {
    let Ok(tokens) = Tokenizer::new(&UnumDialect, sql).tokenize() else { return true };
    let (mut names, mut texts) = (false, false);
    for token in &tokens {
        match token {
            Token::Word(word) => names |= !word.value.eq_ignore_ascii_case("key") && is_secret(&word.value),
            Token::SingleQuotedString(text)
            | Token::DoubleQuotedString(text)
            | Token::NationalStringLiteral(text)
            | Token::HexStringLiteral(text) => {
                texts = true;
                if is_secret_value(text) {
                    return true;
                }
            }
            Token::Whitespace(
                Whitespace::SingleLineComment { comment, .. } | Whitespace::MultiLineComment(comment),
            ) if is_secret_value(comment) => return true,
            _ => {}
        }
    }
    names && texts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statements_with_possible_secrets_are_masked() {
        for (sql, masked) in [
            ("SELECT * FROM cluster_users WHERE password = 'hunter2'", true),
            ("SET @api_token = 'abc'", true),
            ("SELECT 'postgres://app:hunter2@db/x'", true),
            ("SELECT 1 /* mysql://root:hunter2@db */", true),
            ("SELECT password FROM cluster_users", false),
            ("SELECT value FROM config WHERE `key` = 'log.level'", false),
            ("SELECT * FROM cluster_load WHERE node_id = 'tikv_1' -- why", false),
        ] {
            let (text, digest) = (StatementText::Text(sql.to_owned()), Digest::of(sql));
            let shown = text.masked(&digest);
            assert_eq!(shown.is_some(), masked, "{sql}");
            assert!(shown.is_none_or(|shown| !shown.contains("hunter2") && !shown.contains("abc")), "{sql}");
        }
    }
}
