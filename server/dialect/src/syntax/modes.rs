//! The `sql_mode` session variable.
//!
//! `ANSI_QUOTES` and `NO_BACKSLASH_ESCAPES` change the meaning of quotes and backslashes, and clients escape
//! accordingly. Incoming SQL is therefore tokenized in the session's mode and rewritten in the default syntax, so that
//! later stages are independent of the mode. The other accepted modes concern unsupported features or match the default
//! behavior.

use std::any::TypeId;
use std::borrow::Cow;

use sqlparser::dialect::Dialect;
use sqlparser::parser::ParserError;
use sqlparser::tokenizer::Whitespace;
use sqlparser::tokenizer::{Token, Tokenizer, Word};
use unum_proto::model::SqlSession;

use super::dialect::UnumDialect;
use crate::Error;

pub const SQL_MODE: &str = "sql_mode";

/// This mode is always on.
pub(crate) const PIPES_AS_CONCAT: &str = "PIPES_AS_CONCAT";
const ANSI_QUOTES: &str = "ANSI_QUOTES";
const NO_BACKSLASH_ESCAPES: &str = "NO_BACKSLASH_ESCAPES";

/// Combination modes and their expansions.
const COMBINED: [(&str, &[&str]); 2] = [
    ("ANSI", &["REAL_AS_FLOAT", PIPES_AS_CONCAT, ANSI_QUOTES, "IGNORE_SPACE", "ONLY_FULL_GROUP_BY", "ANSI"]),
    (
        "TRADITIONAL",
        &[
            "STRICT_TRANS_TABLES",
            "STRICT_ALL_TABLES",
            "NO_ZERO_IN_DATE",
            "NO_ZERO_DATE",
            "ERROR_FOR_DIVISION_BY_ZERO",
            "TRADITIONAL",
            "NO_ENGINE_SUBSTITUTION",
        ],
    ),
];

/// The accepted individual modes. Unimplemented modes that would affect results are excluded.
#[rustfmt::skip]
const SINGLE: [&str; 20] = [
    ANSI_QUOTES, NO_BACKSLASH_ESCAPES, "ERROR_FOR_DIVISION_BY_ZERO", "IGNORE_SPACE", "NO_AUTO_CREATE_USER", "NO_AUTO_VALUE_ON_ZERO",
    "NO_DIR_IN_CREATE", "NO_ENGINE_SUBSTITUTION", "NO_FIELD_OPTIONS", "NO_KEY_OPTIONS", "NO_TABLE_OPTIONS", "NO_ZERO_DATE",
    "NO_ZERO_IN_DATE", "ONLY_FULL_GROUP_BY", "PAD_CHAR_TO_FULL_LENGTH", PIPES_AS_CONCAT, "REAL_AS_FLOAT", "SIMULTANEOUS_ASSIGNMENT",
    "STRICT_ALL_TABLES", "STRICT_TRANS_TABLES",
];

/// Normalizes a `sql_mode` value by expanding combination modes and removing duplicates.
///
/// # Errors
/// If a mode is unsupported. The message lists the accepted modes.
pub(crate) fn kept(value: &str) -> Result<String, String> {
    let mut modes: Vec<&str> = Vec::new();
    for word in value.split(',').map(str::trim).filter(|word| !word.is_empty() && *word != "0") {
        let is = |known: &str| known.eq_ignore_ascii_case(word);
        let stands_for = match COMBINED.iter().find(|(name, _)| is(name)) {
            Some((_, modes)) => *modes,
            None => SINGLE.iter().position(|name| is(name)).map_or(&[][..], |at| &SINGLE[at..=at]),
        };
        if stands_for.is_empty() {
            let combined = COMBINED.map(|(name, _)| name).join(", ");
            return Err(format!("expected one of {}, {combined}, but found {word}", SINGLE.join(", ")));
        }
        let new = stands_for.iter().filter(|mode| !modes.contains(mode)).collect::<Vec<_>>();
        modes.extend(new);
    }
    if !modes.contains(&PIPES_AS_CONCAT) {
        modes.push(PIPES_AS_CONCAT);
    }
    Ok(modes.join(","))
}

fn is_set(session: &SqlSession, mode: &str) -> bool {
    session.variables.get(SQL_MODE).is_some_and(|modes| modes.split(',').any(|set| set == mode))
}

/// Whether the session has `NO_BACKSLASH_ESCAPES` set.
pub fn has_no_escapes(session: &SqlSession) -> bool {
    is_set(session, NO_BACKSLASH_ESCAPES)
}

/// Rewrites one or more statements from the session's quoting and escaping modes to the default syntax.
///
/// # Errors
/// If tokenizing fails. Falling back to the default modes could change the meaning.
pub fn plain<'a>(text: &'a str, session: &SqlSession) -> Result<Cow<'a, str>, Error> {
    let meant = SessionDialect { ansi: is_set(session, ANSI_QUOTES), no_escapes: has_no_escapes(session) };
    if !meant.ansi && !meant.no_escapes {
        return Ok(Cow::Borrowed(text));
    }
    let tokens = Tokenizer::new(&meant, text).with_unescape(false).tokenize().map_err(ParserError::from)?;
    let mut written = String::with_capacity(text.len() + text.len() / 8);
    let mut before = None;
    for token in tokens {
        let token = match token {
            Token::Word(Word { value, quote_style: Some('"'), keyword }) => {
                let value = value.replace("\"\"", "\"").replace('`', "``");
                Token::Word(Word { value, quote_style: Some('`'), keyword })
            }
            Token::SingleQuotedString(text) if meant.no_escapes => Token::SingleQuotedString(doubled(&text)),
            Token::DoubleQuotedString(text) if meant.no_escapes => Token::DoubleQuotedString(doubled(&text)),
            Token::NationalStringLiteral(text) if meant.no_escapes => Token::NationalStringLiteral(doubled(&text)),
            other => other,
        };
        // Keep adjacent words separate, including at the boundary of an executable comment.
        if matches!((&before, &token), (Some(Token::Word(_) | Token::Number(..)), Token::Word(_) | Token::Number(..))) {
            written.push(' ');
        }
        match &token {
            // Its `Display` adds a line end, although that is the next token.
            Token::Whitespace(Whitespace::SingleLineComment { prefix, comment }) => {
                written.extend([prefix.as_str(), comment])
            }
            other => written.push_str(&other.to_string()),
        }
        before = Some(token);
    }
    Ok(Cow::Owned(written))
}

fn doubled(text: &str) -> String {
    text.replace('\\', "\\\\")
}

/// The dialect for a session's SQL modes, used only for tokenizing.
#[derive(Debug)]
struct SessionDialect {
    /// `"a"` is an identifier.
    ansi: bool,
    /// `\` is an ordinary character.
    no_escapes: bool,
}

/// Delegates methods to the default dialect.
macro_rules! as_everywhere {
    ($($name:ident),* $(,)?) => {
        $(fn $name(&self) -> bool {
            UnumDialect.$name()
        })*
    };
}

impl Dialect for SessionDialect {
    fn dialect(&self) -> TypeId {
        UnumDialect.dialect()
    }

    // The options that sqlparser's tokenizer consults.
    as_everywhere!(
        ignores_wildcard_escapes,
        requires_single_line_comment_whitespace,
        supports_dollar_as_money_prefix,
        supports_dollar_placeholder,
        supports_geometric_types,
        supports_multiline_comment_hints,
        supports_nested_comments,
        supports_numeric_literal_underscores,
        supports_numeric_prefix,
        supports_pipe_operator,
        supports_quote_delimited_string,
        supports_string_escape_constant,
        supports_triple_quoted_string,
        supports_unicode_string_literal,
    );

    fn supports_string_literal_backslash_escape(&self) -> bool {
        !self.no_escapes
    }

    fn is_identifier_start(&self, ch: char) -> bool {
        UnumDialect.is_identifier_start(ch)
    }

    fn is_identifier_part(&self, ch: char) -> bool {
        UnumDialect.is_identifier_part(ch)
    }

    fn is_custom_operator_part(&self, ch: char) -> bool {
        UnumDialect.is_custom_operator_part(ch)
    }

    fn is_delimited_identifier_start(&self, ch: char) -> bool {
        (self.ansi && ch == '"') || UnumDialect.is_delimited_identifier_start(ch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn session(modes: &str) -> SqlSession {
        let set = [(SQL_MODE.to_owned(), kept(modes).expect("legal modes"))];
        SqlSession { variables: set.into_iter().collect(), ..SqlSession::default() }
    }

    #[test]
    fn quotes_and_escapes_follow_the_session_sql_mode() {
        let no_escapes = "NO_BACKSLASH_ESCAPES";
        for (modes, typed, read) in [
            ("", r#"SELECT "a\"", 'b'"#, r#"SELECT "a\"", 'b'"#),
            (no_escapes, r"SELECT '\', '''', N'\'", r"SELECT '\\', '''', N'\\'"),
            (no_escapes, r"SELECT '\'' OR 1=1 -- '", r"SELECT '\\'' OR 1=1 -- '"),
            (
                no_escapes,
                r"SELECT /*!40001 a */* FROM t WHERE a='\' AND b=' OR 1 -- '",
                r"SELECT  a * FROM t WHERE a='\\' AND b=' OR 1 -- '",
            ),
            (no_escapes, r"/*Module: Bob's*/ SELECT '\'", r"/*Module: Bob's*/ SELECT '\\'"),
            (no_escapes, "SELECT a --- it's\n, '\\'", "SELECT a --- it's\n, '\\\\'"),
            ("ANSI", r#"SELECT "a""b`c\", '"\'' FROM "t" -- "x""#, r#"SELECT `a"b``c\`, '"\'' FROM `t` -- "x""#),
            ("ansi_quotes", "SELECT \"a\"`b`, 1/*!+1*/ FROM/*!t*/", "SELECT `a` `b`, 1+1 FROM t"),
        ] {
            assert_eq!(plain(typed, &session(modes)).unwrap(), read, "{modes}");
        }
        for open in ["SELECT 'a", "DROP TABLE \"ab", "SELECT /* "] {
            assert!(plain(open, &session("ANSI_QUOTES")).is_err(), "{open}");
        }
    }

    #[test]
    fn unsupported_sql_modes_are_rejected() {
        assert_eq!(kept("strict_all_tables, STRICT_ALL_TABLES,0").unwrap(), "STRICT_ALL_TABLES,PIPES_AS_CONCAT");
        assert!(kept("TRADITIONAL").unwrap().starts_with("STRICT_TRANS_TABLES,"));
        for other in ["NOPE", "HIGH_NOT_PRECEDENCE", "TRADITIONAL,ORACLE"] {
            assert!(kept(other).is_err(), "{other}");
        }
    }
}
