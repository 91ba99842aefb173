//! Versions of the SQL dialect. A stored view or rule keeps the meaning with which it was created.

use sqlparser::tokenizer::Token;
use unum_proto::model::FeatureLevel;

/// The rules by which a SELECT is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    /// Tables include the nodes that no longer run, and some words have [another meaning](Self::original_meaning).
    Original,
    Current,
}

impl Dialect {
    /// The dialect of a stored definition.
    pub fn of(number: u32) -> Self {
        if number == 0 { Self::Original } else { Self::Current }
    }

    /// The number to store with a new definition. Replicas below level 6 would drop it.
    pub fn number_at(level: FeatureLevel) -> u32 {
        u32::from(level >= FeatureLevel::V6)
    }

    /// What a function or operator does in the original dialect, if that differs from the current one.
    pub fn original_meaning(token: &Token) -> Option<&'static str> {
        match token {
            Token::StringConcat => Some("its || may join conditions as text"),
            Token::Word(word) => match word.value.to_lowercase().as_str() {
                "any_value" => Some("its ANY_VALUE always aggregates"),
                "found_rows" => Some("its FOUND_ROWS() is 0"),
                "row_count" => Some("its ROW_COUNT() is 0"),
                _ => None,
            },
            _ => None,
        }
    }
}
