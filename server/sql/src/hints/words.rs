//! A failed statement as uppercase words and symbols, for matching patterns.

use sqlparser::tokenizer::{Token, TokenWithSpan};
use unum_proto::syntax_error;

/// The maximum number of characters kept per word. Truncating longer words bounds the cost of a comparison.
const WORD_CHARS_MAX: usize = 64;

/// A statement as a list of words, for pattern matching. Literals and quoted names are replaced by `<string>`,
/// `<number>` and `<name>`.
pub(super) struct Words {
    pub all: Vec<String>,
    /// The index of the word at which parsing failed, or the number of words.
    pub failed_at: usize,
}

impl Words {
    pub(super) fn new(tokens: &[TokenWithSpan], error: &str) -> Self {
        let position = syntax_error::position(error, None).map(|(line, column)| (u64::from(line), u64::from(column)));
        let mut words = Self { all: Vec::new(), failed_at: 0 };
        for TokenWithSpan { token, span } in tokens {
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
            words.failed_at += usize::from(position.is_none_or(|at| (span.start.line, span.start.column) < at));
        }
        words
    }

    /// The word at `index`, or `<end>`.
    pub(super) fn get(&self, index: usize) -> &str {
        self.all.get(index).map_or("<end>", String::as_str)
    }

    /// Whether `pattern` starts at `index`. Its words are separated by spaces and alternatives by `|`.
    pub(super) fn matches(&self, index: usize, pattern: &str) -> bool {
        let matches = |(at, part): (usize, &str)| part.split('|').any(|word| word == self.get(at));
        (index..).zip(pattern.split(' ')).all(matches)
    }
}

/// Whether `typed` is one edit away from `keyword`.
pub(super) fn is_typo(typed: &str, keyword: &str) -> bool {
    typed.len() > 2 && strsim::osa_distance(typed, keyword) == 1
}
