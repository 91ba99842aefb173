//! Shows where in a statement a syntax error is.

use unum_host::terminal::is_command;
use unum_sdk::Error;

use crate::secrets::may_contain_secret;

/// Characters shown on each side of the error, so that the line does not wrap.
const CONTEXT_CHARS: usize = 34;

/// Appends the failing line and a caret to a syntax error, unless the statement may contain a secret.
pub(crate) fn add(failure: Error, sql: &str) -> Error {
    match failure.diagnostic().position.and_then(|position| excerpt(position, sql)) {
        Some(excerpt) => Error::Refused(format!("{failure}\n{excerpt}")),
        None => failure,
    }
}

fn excerpt((number, column): (u32, u32), sql: &str) -> Option<String> {
    if may_contain_secret(sql) {
        return None;
    }
    let (number, column) = (usize::try_from(number).ok()?, usize::try_from(column).ok()?);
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

    fn added(sql: &str, position: (u32, u32)) -> String {
        excerpt(position, sql).unwrap_or_default()
    }

    #[test]
    fn caret_is_under_the_reported_character() {
        assert_eq!(added("SELECT 1\r\n\tFORM t", (2, 7)), "LINE 2:  FORM t\n              ^");
        assert_eq!(added("SELECT '日本' )", (1, 13)), "LINE 1: SELECT '日本' )\n                      ^");
        assert_eq!(added("KILL", (1, 5)), "LINE 1: KILL\n            ^");
        let long = added(&format!("{0}){0}", "x ".repeat(500)), (1, 1001));
        let (line, caret) = long.split_once('\n').unwrap();
        assert_eq!((line.chars().nth(caret.len() - 1), line.chars().count()), (Some(')'), 78));
    }

    #[test]
    fn secrets_and_invalid_positions_show_no_excerpt() {
        assert_eq!(added("CREATE USER u WITH PASSWORD 'hunter2'", (1, 15)), "");
        for position in [(0, 1), (1, 0), (2, 1), (1, 9)] {
            assert_eq!(added("SELEC", position), "", "{position:?}");
        }
    }
}
