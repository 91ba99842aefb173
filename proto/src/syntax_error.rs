//! Reads the position from an error of the sqlparser crate, which has it only in its text.

/// The line and column of a syntax error. One at the end of the statement may have them only with its `sql`.
pub fn position(message: &str, sql: Option<&str>) -> Option<(u32, u32)> {
    if let Some(sql) = sql.filter(|_| message.contains("found: EOF")) {
        let (line, column) = (sql.lines().count(), sql.lines().last()?.chars().count() + 1);
        return Some((line.try_into().ok()?, column.try_into().ok()?));
    }
    let (line, rest) = message.rsplit_once("Line: ")?.1.split_once(", Column: ")?;
    Some((line.parse().ok()?, rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn position_is_the_parsers_or_the_end_of_the_statement() {
        assert_eq!(position("syntax error: found: t at Line: 2, Column: 7; usage: …", None), Some((2, 7)));
        assert_eq!(position("syntax error: Expected: an ID, found: EOF", Some("\nKILL")), Some((2, 5)));
        assert_eq!(position("syntax error: Expected: an ID, found: EOF", None), None);
    }
}
