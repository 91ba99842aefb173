//! A failed statement as uppercase words and symbols, for matching patterns.

use sqlparser::tokenizer::{Token, TokenWithSpan};

/// The maximum number of characters kept per word. Truncating longer words bounds the cost of a comparison.
const WORD_CHARS_MAX: usize = 64;

/// A statement as a list of words, for pattern matching. Literals and quoted names are replaced by `<string>`,
/// `<number>` and `<name>`.
pub(super) struct Words<'a> {
    pub all: Vec<String>,
    /// The token of each word.
    tokens: Vec<&'a TokenWithSpan>,
    /// The index of the word at which parsing failed, or the number of words.
    pub failed_at: usize,
}

impl<'a> Words<'a> {
    pub(super) fn new(tokens: &'a [TokenWithSpan], error: &str) -> Self {
        let position = error.rsplit_once("Line: ").and_then(|(_, position)| {
            let (line, column) = position.split_once(", Column: ")?;
            Some((line.parse::<u64>().ok()?, column.parse::<u64>().ok()?))
        });
        let mut words = Self { all: Vec::new(), tokens: Vec::new(), failed_at: 0 };
        for spanned @ TokenWithSpan { token, span } in tokens {
            words.all.push(match token {
                Token::Whitespace(_) | Token::SemiColon | Token::EOF => continue,
                Token::Word(word) if word.quote_style.is_some() => "<name>".to_owned(),
                Token::Word(word) => format!("{:.WORD_CHARS_MAX$}", word.value).to_uppercase(),
                Token::Number(..) => "<number>".to_owned(),
                other => match other.to_string() {
                    symbol if symbol.len() <= 3 && !symbol.contains(['\'', '"']) => symbol,
                    _ => "<string>".to_owned(),
                },
            });
            words.tokens.push(spanned);
            words.failed_at += usize::from(position.is_none_or(|at| (span.start.line, span.start.column) < at));
        }
        words
    }

    /// The word at `index`, or `<end>`.
    pub(super) fn get(&self, index: usize) -> &str {
        self.all.get(index).map_or("<end>", String::as_str)
    }

    /// The string literal at `index`. It can be a secret, so do not show it.
    pub(super) fn string(&self, index: usize) -> Option<&str> {
        match &self.tokens.get(index)?.token {
            Token::SingleQuotedString(text) | Token::DoubleQuotedString(text) => Some(text),
            _ => None,
        }
    }

    /// The identifier or string at `index`, as typed. Show it only if it is the name of an object.
    pub(super) fn name(&self, index: usize) -> Option<&str> {
        match &self.tokens.get(index)?.token {
            Token::Word(word) => Some(&word.value),
            _ => self.string(index),
        }
    }

    pub(super) fn number(&self, index: usize) -> Option<f64> {
        match &self.tokens.get(index)?.token {
            Token::Number(digits, _) => digits.parse().ok(),
            _ => None,
        }
    }

    /// Whether the word at `index` follows the previous one without whitespace.
    pub(super) fn is_attached(&self, index: usize) -> bool {
        index > 0 && self.tokens.get(index).is_some_and(|word| word.span.start == self.tokens[index - 1].span.end)
    }

    /// Whether `pattern` starts before the word at which parsing failed.
    pub(super) fn has_passed(&self, pattern: &str) -> bool {
        (0..self.failed_at).any(|index| self.matches(index, pattern))
    }

    /// Whether `pattern` starts at `index`. Its words are separated by spaces and alternatives by `|`. `_` is any word.
    pub(super) fn matches(&self, index: usize, pattern: &str) -> bool {
        let matches = |(at, part): (usize, &str)| part == "_" || part.split('|').any(|word| word == self.get(at));
        (index..).zip(pattern.split(' ')).all(matches)
    }

    /// Whether `pattern` includes the word at which parsing failed, or ends just before it.
    pub(super) fn failed_in(&self, pattern: &str) -> bool {
        let first = self.failed_at.saturating_sub(pattern.split(' ').count());
        (first..=self.failed_at).any(|index| self.matches(index, pattern))
    }
}

/// Whether `typed` is one edit away from `keyword`.
pub(super) fn is_typo(typed: &str, keyword: &str) -> bool {
    typed.len() > 2 && strsim::osa_distance(typed, keyword) == 1
}
