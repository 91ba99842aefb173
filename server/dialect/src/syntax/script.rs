//! Splits multi-statement text, and counts and binds `?` placeholders.

use sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer};
use unum_proto::model::Value;

use super::Tokens;
use super::dialect::UnumDialect;
use super::offsets::ByteOffsets;
use super::tokens::is_open;
use crate::Error;

/// Splits a script into its non-empty statements. Text that cannot be tokenized is returned whole, so that preparing it
/// reports the error.
pub fn statements(text: &str) -> Vec<&str> {
    if !text.contains(';') {
        return vec![text];
    }
    let Ok(tokens) = Tokenizer::new(&UnumDialect, text).tokenize_with_location() else { return vec![text] };
    let mut places = ByteOffsets::new(text);
    let (mut statements, mut from, mut is_empty) = (Vec::new(), 0, true);
    for TokenWithSpan { token, span } in tokens {
        match token {
            Token::SemiColon => {
                let end = places.find(span.start);
                // Positions in an executable comment are relative to its start, so do not split the text.
                if !text[end..].starts_with(';') {
                    return vec![text];
                }
                if !is_empty {
                    statements.push(&text[from..end]);
                }
                (from, is_empty) = (end + 1, true);
            }
            Token::Whitespace(_) | Token::EOF => {}
            _ => is_empty = false,
        }
    }
    if !is_empty || statements.is_empty() {
        statements.push(&text[from.min(text.len())..]);
    }
    statements
}

/// Counts the `?` placeholders in a statement.
pub fn parameters(sql: &str) -> Result<usize, Error> {
    Ok(Tokens::parse(sql)?.all().iter().filter(|token| is_open(token)).count())
}

/// A value bound to a `?` placeholder.
#[derive(Debug, Clone, PartialEq)]
pub enum Bound {
    /// A value that the request protocol can represent.
    Value(Value),
    /// A SQL literal of a type that requests cannot carry. It contains only digits, punctuation and a type keyword.
    Literal(String),
}

impl Bound {
    /// The size in bytes.
    pub fn bytes(&self) -> usize {
        match self {
            Self::Value(value) => value.bytes(),
            Self::Literal(literal) => literal.len(),
        }
    }

    /// Converts to a request value. A literal becomes its SQL text.
    fn into_value(self) -> Value {
        match self {
            Self::Value(value) => value,
            Self::Literal(literal) => Value::Text(literal),
        }
    }

    /// Creates a decimal literal, or a string value if `text` is not a valid number.
    pub fn decimal(text: String) -> Self {
        let digits = text.strip_prefix('-').unwrap_or(&text);
        let is_number = digits.starts_with(|c: char| c.is_ascii_digit())
            && digits.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.')
            && digits.matches('.').count() <= 1;
        match is_number {
            true if text.starts_with('-') => Self::Literal(format!("({text})")),
            // The literal is exact with or without a decimal point.
            true => Self::Literal(text),
            false => Self::Value(Value::Text(text)),
        }
    }

    /// Creates a `DATE`, `TIME` or `TIMESTAMP` literal. Zero dates and text with unexpected characters become strings.
    pub fn moment(kind: &str, text: String) -> Self {
        let is_plain = text.bytes().all(|byte| byte.is_ascii_digit() || b" -:.".contains(&byte));
        // MySQL's zero dates are not valid literals.
        match is_plain && !text.contains("-00") {
            true => Self::Literal(format!("{kind} '{text}'")),
            false => Self::Value(Value::Text(text)),
        }
    }
}

/// Substitutes the bound literals for their placeholders. Returns the SQL and the values still to be bound.
///
/// # Errors
/// If the text cannot be tokenized, or a `?` is in an executable comment.
pub fn with_literals(sql: &str, bound: Vec<Bound>) -> Result<(String, Vec<Value>), Error> {
    if !bound.iter().any(|one| matches!(one, Bound::Literal(_))) {
        return Ok((sql.to_owned(), bound.into_iter().map(Bound::into_value).collect()));
    }
    let tokens = Tokens::parse(sql)?;
    let (mut places, mut written, mut from, mut values) = (ByteOffsets::new(sql), String::new(), 0, Vec::new());
    let mut bound = bound.into_iter();
    for token in tokens.all().iter().filter(|token| is_open(token)) {
        match bound.next() {
            Some(Bound::Literal(literal)) => {
                let at = places.find(token.span.start);
                if !sql[at..].starts_with('?') {
                    let why = "a parameter of this type cannot be bound inside an executable comment; move it out \
                         of the comment";
                    return Err(Error::Invalid(why.to_owned()));
                }
                written.push_str(&sql[from..at]);
                // Add spaces, because a `?` may be adjacent to a word.
                written.push_str(&format!(" {literal} "));
                from = at + 1;
            }
            Some(Bound::Value(value)) => values.push(value),
            // Missing values are reported when the statement is prepared.
            None => break,
        }
    }
    written.push_str(&sql[from..]);
    // Keep surplus values, so that preparing the statement reports them.
    values.extend(bound.map(Bound::into_value));
    Ok((written, values))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_split_at_semicolons_outside_quotes_and_comments() {
        for (text, expected) in [
            ("SELECT 1", vec!["SELECT 1"]),
            ("SELECT 1;", vec!["SELECT 1"]),
            (
                ";; SELECT 'ä;' ;\n-- x;y\nSELECT 'a\nb;' AS `;`; /* ; */",
                vec![" SELECT 'ä;' ", "\n-- x;y\nSELECT 'a\nb;' AS `;`"],
            ),
            (" ; ", vec![" "]),
            ("SELECT 'open; ", vec!["SELECT 'open; "]),
            ("/*!éééé;é*/", vec!["/*!éééé;é*/"]),
        ] {
            assert_eq!(statements(text), expected, "{text}");
        }
        assert_eq!(parameters("SELECT ?, '?' -- ?\n + ?").unwrap(), 2);
    }

    #[test]
    fn decimal_and_temporal_parameters_are_inlined_as_literals() {
        let bound = vec![
            Bound::decimal("-1.50".into()),
            Bound::Value(Value::Int64(7)),
            Bound::moment("DATE", "2024-02-29".into()),
            Bound::decimal("1e5; DROP".into()),
        ];
        let (sql, values) = with_literals("SELECT 'ä?', ?, ? -- ?\n, ?, ?", bound).unwrap();
        assert_eq!(sql, "SELECT 'ä?',  (-1.50) , ? -- ?\n,  DATE '2024-02-29' , ?");
        assert_eq!(values, [Value::Int64(7), Value::Text("1e5; DROP".into())]);
        assert_eq!(Bound::moment("DATE", "0000-00-00".into()), Bound::Value(Value::Text("0000-00-00".into())));
        assert!(with_literals("SELECT /*!ä ? */", vec![Bound::decimal("1".into())]).is_err());
    }
}
