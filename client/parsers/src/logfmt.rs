//! Parser for logfmt (`level=info msg="two words" ok`), one row per line. A key without a value is true.

use unum_proto::model::Invalid;
use unum_proto::model::limits::COLUMNS_MAX;

use super::comments::Comments;
use super::error::at;
use super::sheet::{Cell, Kind, Sheet};

pub(super) fn read(text: &str, sheet: &mut Sheet) -> Result<(), Invalid> {
    let mut comments = Comments::default();
    for (line, text) in (1..).zip(text.lines()) {
        if text.trim().is_empty() {
            continue;
        }
        comments.add_row(line, text);
        let pairs =
            pairs(text).ok_or_else(|| at(line, "unterminated quoted value", "close the quote on the same line"))?;
        let cell = |value: Option<String>| match value {
            Some(value) => Cell::untyped(value),
            None => Some(Cell::new(Kind::Boolean, "true")),
        };
        // For a repeated key, the last value wins.
        let mut members: Vec<(String, Option<Cell<'_>>)> = Vec::new();
        for (name, value) in pairs {
            members.retain(|(other, _)| !other.eq_ignore_ascii_case(&name));
            members.push((name, cell(value)));
            if members.len() > COLUMNS_MAX {
                break;
            }
        }
        sheet.add_members(line, members)?;
    }
    comments.report("remove it if it is one", &mut sheet.report);
    Ok(())
}

/// Whether most words of the line are `key=value` pairs.
pub(super) fn is_logfmt(line: &str) -> bool {
    let Some(pairs) = pairs(line) else { return false };
    let valued = pairs.iter().filter(|(_, value)| value.is_some()).count();
    let is_name =
        |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || "_-./@".contains(c)) && !name.is_empty();
    valued > 0 && valued * 2 > pairs.len() && pairs.iter().all(|(name, _)| is_name(name))
}

/// Parses a line into key-value pairs. Returns `None` if a quote is unterminated.
fn pairs(line: &str) -> Option<Vec<(String, Option<String>)>> {
    let mut pairs = Vec::new();
    let mut rest = line.trim_start();
    while !rest.is_empty() {
        let end = rest.find(|c: char| c == '=' || c.is_whitespace()).unwrap_or(rest.len());
        let (name, behind) = rest.split_at(end);
        let Some(value) = behind.strip_prefix('=') else {
            pairs.push((name.to_owned(), None));
            rest = behind.trim_start();
            continue;
        };
        let (value, behind) = match value.strip_prefix('"') {
            Some(quoted) => {
                let mut text = String::new();
                let mut chars = quoted.char_indices();
                let end = loop {
                    match chars.next()? {
                        (at, '"') => break at + 1,
                        (_, '\\') => match chars.next()?.1 {
                            'n' => text.push('\n'),
                            't' => text.push('\t'),
                            other => text.push(other),
                        },
                        (_, c) => text.push(c),
                    }
                };
                (text, &quoted[end..])
            }
            None => {
                let end = value.find(char::is_whitespace).unwrap_or(value.len());
                (value[..end].to_owned(), &value[end..])
            }
        };
        pairs.push((name.to_owned(), Some(value)));
        rest = behind.trim_start();
    }
    Some(pairs)
}
