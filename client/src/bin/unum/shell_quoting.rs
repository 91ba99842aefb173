//! Recognizes a statement that the user's shell probably changed before `unum sql -e` received it.

/// Advice to print after `sql` has failed.
pub(crate) fn advice(sql: &str) -> Option<&'static str> {
    let sql = sql.to_ascii_uppercase();
    let lacks_name =
        |before: &&str| [" =", " LIKE ", " FROM ", ","].iter().any(|after| sql.contains(&format!("{before} {after}")));
    if !sql.contains('`') && ["SELECT", "WHERE", " AND", " BY", ","].iter().any(lacks_name) {
        return Some("a name is missing; the shell runs `name` as a command inside double quotes, so write \\`name\\`");
    }
    let (_, conditions) = sql.split_once(" WHERE ").filter(|_| !sql.contains(['\'', '"']))?;
    let mut operands = conditions.split('=').skip(1).filter_map(|rest| rest.split_whitespace().next());
    let is_bare_word = |word: &str| {
        word.starts_with(char::is_alphabetic)
            && !word.contains(['.', '('])
            && !matches!(word, "TRUE" | "FALSE" | "NULL")
    };
    operands
        .any(is_bare_word)
        .then_some("the shell removes nested single quotes; if you typed some, write -e \"… = 'text'\"")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_is_given_only_where_the_shell_may_have_removed_text() {
        for (sql, expected) in [
            ("SELECT value FROM t WHERE  = 'a'", Some("a name is missing")),
            ("select id, , value from t", Some("a name is missing")),
            ("SELECT 1 FROM t WHERE id = shop", Some("the shell removes nested single quotes")),
            ("SELECT 1 FROM t WHERE id = shop AND a = 'b'", None),
            ("SELECT a, b FROM t, u WHERE a = 1 AND b = u.b AND c = NOW() AND d = TRUE", None),
        ] {
            assert_eq!(advice(sql).and_then(|text| text.split(';').next()), expected, "{sql}");
        }
    }
}
