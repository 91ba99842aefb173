//! Remedies for syntax errors in a SELECT.

use super::words::{Words, is_typo};

const KEYWORDS: [&str; 12] =
    ["SELECT", "FROM", "WHERE", "GROUP", "HAVING", "ORDER", "LIMIT", "JOIN", "DISTINCT", "BETWEEN", "LIKE", "DESC"];

/// Suggests a misspelled keyword, or shows the syntax of a query.
pub(super) fn remedy(words: &Words) -> String {
    let at = words.failed_at;
    // A misspelled keyword is often read as an alias, so parsing fails one word later.
    let mut suspects = [words.get(at), words.get(at.saturating_sub(1))].into_iter();
    if let Some(keyword) = suspects.find_map(|word| KEYWORDS.into_iter().find(|keyword| is_typo(word, keyword))) {
        return format!("did you mean {keyword}?");
    }
    "write a query as SELECT a, b FROM t WHERE condition (Unum uses MySQL's syntax, see docs/reference/SQL.md)".into()
}
