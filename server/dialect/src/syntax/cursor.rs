//! A token cursor for Unum's own statement grammars. Names and predicates are delegated to sqlparser.

use sqlparser::ast::{Expr, ObjectName, Statement as Ast};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer};

use super::complexity::NESTING_MAX;
use super::dialect::UnumDialect;
use super::spelling;
use crate::Error;

/// A cursor over a statement's tokens that skips comments and whitespace.
pub struct Cursor<'a>(Parser<'a>);

impl Cursor<'_> {
    pub fn new(tokens: Vec<TokenWithSpan>) -> Self {
        let tokens = spelling::known(tokens);
        Self(Parser::new(&UnumDialect).with_recursion_limit(NESTING_MAX).with_tokens_with_locations(tokens))
    }

    /// Tokenizes `sql` and starts at its first token.
    pub fn of(sql: &str) -> Result<Self, Error> {
        let tokens = Tokenizer::new(&UnumDialect, sql).tokenize_with_location().map_err(ParserError::from)?;
        Ok(Self::new(tokens))
    }

    /// Skips `count` tokens.
    pub fn skip(&mut self, count: usize) {
        (0..count).for_each(|_| self.0.advance_token());
    }

    /// Takes all remaining tokens, including white space and comments.
    pub fn rest(&mut self) -> Vec<Token> {
        std::iter::from_fn(|| self.0.next_token_no_skip().map(|token| token.token.clone())).collect()
    }

    /// The number of tokens passed, including white space and comments.
    pub fn position(&self) -> usize {
        self.0.index()
    }

    /// The tokens from a `position` up to the cursor, without white space and comments.
    pub fn tokens_since(&self, position: usize) -> Vec<TokenWithSpan> {
        let tokens = (position..self.position()).map(|index| self.0.token_at(index));
        tokens.filter(|token| !matches!(token.token, Token::Whitespace(_) | Token::EOF)).cloned().collect()
    }

    /// The next token.
    pub fn peek(&self) -> &TokenWithSpan {
        self.0.peek_token_ref()
    }

    /// The token `count` places after the next one.
    pub fn peek_ahead(&self, count: usize) -> &TokenWithSpan {
        self.0.peek_nth_token_ref(count)
    }

    /// Takes a word or a string, in lowercase.
    pub fn lowercase_name(&mut self, what: &str) -> Result<String, Error> {
        let Token::Word(word) = self.peek().token.clone() else {
            return Ok(self.text(what)?.to_lowercase());
        };
        self.skip(1);
        Ok(word.value.to_lowercase())
    }

    /// The most recently consumed token.
    pub fn last(&self) -> &TokenWithSpan {
        self.0.get_current_token()
    }

    /// Consumes `token` if it is next.
    pub fn take_token(&mut self, token: &Token) -> bool {
        self.0.consume_token(token)
    }

    /// Parses a possibly qualified name.
    pub fn name(&mut self) -> Result<ObjectName, Error> {
        Ok(self.0.parse_object_name(false)?)
    }

    /// Parses an expression.
    pub fn condition(&mut self) -> Result<Expr, Error> {
        Ok(self.0.parse_expr()?)
    }

    /// Parses a statement with sqlparser.
    pub fn statement(&mut self) -> Result<Ast, Error> {
        Ok(self.0.parse_statement()?)
    }

    /// Parses a quoted string. `what` describes it in the error.
    pub fn text(&mut self, what: &str) -> Result<String, Error> {
        match self.peek().token.clone() {
            Token::SingleQuotedString(text) | Token::DoubleQuotedString(text) => {
                self.skip(1);
                Ok(text)
            }
            _ => self.expected(what),
        }
    }

    /// Like `text`, but the error does not show what was found.
    pub fn secret(&mut self, what: &str) -> Result<String, Error> {
        self.text(what).map_err(|_| ParserError::ParserError(format!("Expected: {what}")).into())
    }

    /// Expects the end of the input, after an optional semicolon.
    pub fn end(&mut self, what: &str) -> Result<(), Error> {
        let _ = self.take_token(&Token::SemiColon);
        match self.peek().token {
            Token::EOF => Ok(()),
            _ => self.expected(what),
        }
    }

    /// Returns a syntax error saying that `what` was expected at the next token.
    pub fn expected<T>(&self, what: &str) -> Result<T, Error> {
        self.syntax_error(&format!("Expected: {what}, found: {}", self.peek()))
    }

    /// Like `expected`, but does not show the next token, which can be a secret.
    pub fn expected_redacted<T>(&self, what: &str) -> Result<T, Error> {
        self.syntax_error(&format!("Expected: {what}"))
    }

    fn syntax_error<T>(&self, message: &str) -> Result<T, Error> {
        let found = self.peek();
        let at = match found.span.start.line {
            0 => " at the end".to_owned(),
            line => format!(" at Line: {line}, Column: {}", found.span.start.column),
        };
        Err(Error::from(ParserError::ParserError(format!("{message}{at}"))))
    }

    /// Consumes `word` if it is next and unquoted, ignoring case.
    pub fn take(&mut self, word: &str) -> bool {
        let is_next = matches!(
            &self.peek().token,
            Token::Word(next) if next.quote_style.is_none() && next.value.eq_ignore_ascii_case(word)
        );
        if is_next {
            self.skip(1);
        }
        is_next
    }

    /// Parses an unsigned integer. `what` describes it in the error.
    pub fn number(&mut self, what: &str) -> Result<u64, Error> {
        match &self.peek().token {
            Token::Number(number, _) => match number.parse() {
                Ok(number) => {
                    self.skip(1);
                    Ok(number)
                }
                Err(_) => self.expected(what),
            },
            _ => self.expected(what),
        }
    }
}
