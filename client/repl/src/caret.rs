//! Shows where in a statement a syntax error is.

use unum_host::terminal::is_command;
use unum_sdk::Error;

use crate::secrets::may_contain_secret;

/// Characters shown on each side of the error, so that the line does not wrap.
const CONTEXT_CHARS: usize = 34;

/// Appends the failing line and a caret to a syntax error, unless the statement may contain a secret.
pub(crate) fn add(error: Error, sql: &str) -> Error {
    match &error {
        Error::Refused(message) if message.starts_with("syntax error") && !may_contain_secret(sql) => {
            excerpt(message, sql).map(|excerpt| Error::Refused(format!("{message}\n{excerpt}"))).unwrap_or(error)
        }
        _ => error,
    }
}

/// The line and column, both starting at 1.
fn position(message: &str, sql: &str) -> Option<(usize, usize)> {
    if message.contains("found: EOF") {
        return Some((sql.lines().count(), sql.lines().last()?.chars().count() + 1));
    }
    let (line, rest) = message.rsplit_once("Line: ")?.1.split_once(", Column: ")?;
    Some((line.parse().ok()?, rest.split(';').next()?.parse().ok()?))
}

fn excerpt(message: &str, sql: &str) -> Option<String> {
    let (number, column) = position(message, sql)?;
    let line = sql.lines().nth(number.checked_sub(1)?)?;
    let line: Vec<char> = line.chars().map(|c| if is_command(c) { ' ' } else { c }).collect();
    let (before, after) = line.split_at_checked(column.checked_sub(1)?)?;
    let ellipsis = |side: &[char]| if side.len() > CONTEXT_CHARS { "…" } else { "" };
    let start: String = before[before.len().saturating_sub(CONTEXT_CHARS)..].iter().collect();
    let start = format!("LINE {number}: {}{start}", ellipsis(before));
    let end: String = after.iter().take(CONTEXT_CHARS).collect();
    // The table layout knows which characters take two terminal cells.
    let width = *comfy_table::Table::new().add_row([&start]).column_max_content_widths().first()?;
    Some(format!("{start}{end}{}\n{}^", ellipsis(after), " ".repeat(width.into())))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn added(sql: &str, position: &str) -> String {
        let error = add(Error::Refused(format!("syntax error: {position}; a remedy")), sql).to_string();
        error.split_once('\n').map_or("", |(_, excerpt)| excerpt).to_owned()
    }

    #[test]
    fn caret_is_under_the_reported_character() {
        assert_eq!(added("SELECT 1\r\n\tFORM t", "Line: 2, Column: 7"), "LINE 2:  FORM t\n              ^");
        assert_eq!(added("SELECT '日本' )", "Line: 1, Column: 13"), "LINE 1: SELECT '日本' )\n                      ^");
        assert_eq!(added("KILL", "found: EOF at the end"), "LINE 1: KILL\n            ^");
        let long = added(&format!("{0}){0}", "x ".repeat(500)), "Line: 1, Column: 1001");
        let (line, caret) = long.split_once('\n').unwrap();
        assert_eq!((line.chars().nth(caret.len() - 1), line.chars().count()), (Some(')'), 78));
    }

    #[test]
    fn secrets_and_invalid_positions_show_no_excerpt() {
        assert_eq!(added("CREATE USER u WITH PASSWORD 'hunter2'", "Line: 1, Column: 15"), "");
        for position in ["Line: 0, Column: 1", "Line: 1, Column: 0", "Line: 2, Column: 1", "Line: 1, Column: 9", ""] {
            assert_eq!(added("SELEC", position), "", "{position}");
        }
    }
}
