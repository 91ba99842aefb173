//! Tokenizes a statement and parses it into an AST.
//!
//! Identifiers are case-insensitive, as in MySQL. Backtick-quoted ones are lowercased here, unquoted ones by the
//! planner.

use sqlparser::ast::Statement as Ast;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer, Whitespace};
use unum_common::text::hex;
use unum_proto::model::Value;

use super::complexity::{self, NESTING_MAX};
use super::dialect::UnumDialect;
use super::digest::Digest;
use super::fingerprint::{Fingerprint, Template};
use super::{items, spelling};
use crate::Error;

/// A tokenized statement.
#[derive(Debug, Clone)]
pub struct Tokens {
    sql: String,
    tokens: Vec<TokenWithSpan>,
    bound: Option<Bound>,
}

/// Extra state of a statement with bound parameters.
#[derive(Debug, Clone)]
struct Bound {
    /// The tokens before binding, which make the digest independent of the bound values.
    typed: Vec<TokenWithSpan>,
    /// The positions of bound values that are not single-token literals. The same tokens written inline have a
    /// different digest, so they must also get a different fingerprint.
    marks: String,
}

impl Tokens {
    /// Tokenizes a statement and enforces the token and operator limits.
    pub fn parse(sql: &str) -> Result<Self, Error> {
        let tokens = Tokenizer::new(&UnumDialect, sql).tokenize_with_location().map_err(ParserError::from)?;
        complexity::check_tokens(&tokens)?;
        Ok(Self { sql: sql.to_owned(), tokens, bound: None })
    }

    /// Replaces each `?` with a literal token (four tokens for a negative number). Values are never tokenized as SQL,
    /// and later stages see no parameters.
    pub fn bind(mut self, values: &[Value]) -> Result<Self, Error> {
        let wanted = self.tokens.iter().filter(|token| is_open(token)).count();
        if wanted != values.len() {
            let given = values.len();
            return Err(Error::Invalid(format!(
                "the statement has {wanted} parameters (?) but {given} values were supplied; bind one value \
                 per parameter (over HTTP, in the array \"params\"), and write each parameter as an unquoted ?"
            )));
        }
        if wanted == 0 {
            return Ok(self);
        }
        let mut values = values.iter();
        let (mut bound, mut marks, mut words) = (Vec::with_capacity(self.tokens.len()), String::new(), 0);
        for token in &self.tokens {
            let Some(value) = is_open(token).then(|| values.next()).flatten() else {
                words += usize::from(!matches!(token.token, Token::Whitespace(_)));
                bound.push(token.clone());
                continue;
            };
            let literal = literal(value)?;
            if !matches!(literal[..], [Token::Number(..) | Token::SingleQuotedString(_) | Token::HexStringLiteral(_)]) {
                marks.push_str(&format!("\u{3}{words}"));
            }
            words += literal.len();
            bound.extend(literal.into_iter().map(|literal| TokenWithSpan { token: literal, span: token.span }));
        }
        self.bound = Some(Bound { typed: std::mem::replace(&mut self.tokens, bound), marks });
        Ok(self)
    }

    /// The human-readable normalized form, shared by statements that differ only in their values.
    pub fn digest(&self) -> Digest {
        let typed = self.bound.as_ref().map_or(&self.tokens, |bound| &bound.typed);
        Digest::new(typed.iter().map(|token| &token.token))
    }

    /// The same statement text with other tokens, which keep their positions in it.
    pub fn with_tokens(&self, tokens: Vec<TokenWithSpan>) -> Self {
        Self { sql: self.sql.clone(), tokens, bound: None }
    }

    /// All tokens, including whitespace and comments.
    pub fn all(&self) -> &[TokenWithSpan] {
        &self.tokens
    }

    /// Whether the input consists only of comments. As in MySQL, that is a valid no-op statement.
    pub fn is_comment(&self) -> bool {
        let is_said = |token: &Token| {
            matches!(token, Token::Whitespace(Whitespace::SingleLineComment { .. } | Whitespace::MultiLineComment(_)))
        };
        self.tokens.iter().all(|token| matches!(token.token, Token::Whitespace(_) | Token::EOF | Token::SemiColon))
            && self.tokens.iter().any(|token| is_said(&token.token))
    }

    /// The plan cache fingerprint in `schema`, or `None` if the statement is too long to cache.
    pub fn fingerprint(&self, schema: &str) -> Option<Fingerprint> {
        // Plans contain column names, which depend on the exact text of the select list.
        let mut marks = self.items().join("\u{4}");
        marks.push_str(self.bound.as_ref().map_or("", |bound| &bound.marks));
        Fingerprint::new(&self.tokens, schema, &marks)
    }

    /// Returns a reusable fingerprint template if the statement has parameters and each is bound to a single token.
    pub fn template(&self, fingerprint: &Fingerprint) -> Option<Template> {
        let bound = self.bound.as_ref().filter(|bound| bound.marks.is_empty())?;
        let parameters: Vec<_> =
            bound.typed.iter().filter(|token| is_open(token)).map(|token| token.span.start).collect();
        Some(Template::new(fingerprint, &parameters))
    }

    /// Parses a single statement, preserving the case of identifiers.
    pub fn tree(&self) -> Result<Ast, Error> {
        self.parse_one(self.tokens.clone())
    }

    /// Like `tree`, but lowercases backtick-quoted identifiers. Returns `None` if there are none.
    pub fn tree_in_lower_case(&self) -> Option<Result<Ast, Error>> {
        self.tokens.iter().any(is_quoted_name).then(|| self.parse_one(self.in_lower_case()))
    }

    /// All tokens, with backtick-quoted identifiers in lowercase.
    pub fn in_lower_case(&self) -> Vec<TokenWithSpan> {
        self.tokens.iter().cloned().map(in_lower_case).collect()
    }

    /// The source text of each item of the first SELECT.
    pub fn items(&self) -> Vec<&str> {
        items::typed(&self.sql, &self.tokens)
    }

    fn parse_one(&self, tokens: Vec<TokenWithSpan>) -> Result<Ast, Error> {
        let tokens = spelling::known(tokens);
        let mut parser = Parser::new(&UnumDialect).with_recursion_limit(NESTING_MAX).with_tokens_with_locations(tokens);
        let mut statements = parser.parse_statements().map_err(|e| with_position(e, &self.sql))?;
        match statements.len() {
            1 => Ok(statements.remove(0)),
            0 => Err(Error::Empty),
            count => Err(Error::Invalid(format!("the request has {count} statements; send one at a time"))),
        }
    }
}

/// Whether the token is a `?` placeholder.
pub(crate) fn is_open(token: &TokenWithSpan) -> bool {
    matches!(&token.token, Token::Placeholder(sign) if sign == "?")
}

/// A value as a literal.
fn literal(value: &Value) -> Result<Vec<Token>, Error> {
    let number = |digits: String, negative: bool| match negative {
        false => vec![Token::Number(digits, false)],
        true => vec![Token::LParen, Token::Minus, Token::Number(digits, false), Token::RParen],
    };
    Ok(match value {
        Value::Null => vec![Token::make_keyword("NULL")],
        Value::Bool(truth) => vec![Token::make_keyword(if *truth { "TRUE" } else { "FALSE" })],
        Value::Int64(value) => number(value.unsigned_abs().to_string(), *value < 0),
        Value::UInt64(value) => number(value.to_string(), false),
        // The exponent keeps the literal a DOUBLE. As a DECIMAL, it would give quotients with few fractional digits.
        Value::Float64(value) if value.is_finite() => number(format!("{:e}", value.abs()), value.is_sign_negative()),
        Value::Float64(value) => {
            return Err(Error::Invalid(format!(
                "{value} cannot be bound to a parameter; bind NULL or a finite number"
            )));
        }
        Value::Text(text) => vec![Token::SingleQuotedString(text.clone())],
        Value::Bytes(bytes) => vec![Token::HexStringLiteral(hex(bytes))],
        Value::Timestamp(us) => {
            let time = chrono::DateTime::from_timestamp_micros(*us).ok_or_else(|| {
                Error::Invalid(format!(
                    "timestamp {us} (microseconds) is out of range; bind a time between the years -262143 and 262142"
                ))
            })?;
            let text = time.format("%Y-%m-%d %H:%M:%S%.6f").to_string();
            vec![Token::make_keyword("TIMESTAMP"), Token::SingleQuotedString(text)]
        }
    })
}

fn is_quoted_name(token: &TokenWithSpan) -> bool {
    matches!(&token.token, Token::Word(word) if word.quote_style.is_some())
}

fn in_lower_case(mut token: TokenWithSpan) -> TokenWithSpan {
    if let Token::Word(word) = &mut token.token
        && word.quote_style.is_some()
    {
        word.value = word.value.to_lowercase();
    }
    token
}

/// Adds the end-of-input position to errors about a missing token, for which the parser reports no position.
fn with_position(error: ParserError, sql: &str) -> ParserError {
    match error {
        ParserError::ParserError(what) if !what.contains("at Line: ") => {
            let line = sql.lines().count().max(1);
            let column = sql.lines().last().map_or(0, |line| line.chars().count()) + 1;
            ParserError::ParserError(format!("{what} at Line: {line}, Column: {column}"))
        }
        other => other,
    }
}

/// Whether a token is one of these words, in any case and without quotes.
pub fn is_word(token: &Token, words: &[&str]) -> bool {
    matches!(token, Token::Word(word)
        if word.quote_style.is_none() && words.iter().any(|wanted| word.value.eq_ignore_ascii_case(wanted)))
}
