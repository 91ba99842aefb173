//! Parser for the tables that `mysql -t` and `psql` draw.

use unum_proto::model::Invalid;
use unum_proto::model::limits::COLUMNS_MAX;

use crate::parsers::error::at;
use crate::parsers::sheet::{Cell, Sheet};

/// Whether the text starts with a border, or with a header above a rule.
pub(in crate::parsers) fn is_boxed(text: &str) -> bool {
    let mut lines = text.lines().filter(|line| !line.trim().is_empty());
    let (first, second) = (lines.next().unwrap_or_default(), lines.next().unwrap_or_default().trim());
    // psql pads its header. Without padding or bars, `---` is a value in a one-column CSV file.
    let is_drawn = first.contains('|') || (first.starts_with(' ') && second.bytes().all(|byte| byte == b'-'));
    is_border(first.trim()) || (is_drawn && is_rule(second))
}

fn is_border(line: &str) -> bool {
    line.starts_with("+-") && is_rule(line)
}

fn is_rule(line: &str) -> bool {
    line.contains("--") && line.chars().all(|c| matches!(c, '+' | '-' | '|' | ':' | ' '))
}

pub(super) fn read(text: &str, sheet: &mut Sheet) -> Result<(), Invalid> {
    let mut lines = (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty());
    let first = lines.next();
    let has_borders = first.is_some_and(|(_, line)| is_border(line.trim()));
    // This consumes either the header or the rule below it.
    let second = lines.next();
    let (header_line, header) = if has_borders { second } else { first }
        .ok_or_else(|| Invalid::new("the table is empty", "start with a header line of column names"))?;
    let has_sides = header.trim().starts_with('|');
    for name in cells(header, has_sides) {
        sheet.add_column(header_line, name)?;
    }
    for (line, text) in lines.filter(|(_, line)| !(has_borders && is_border(line.trim()))) {
        let cells = cells(text, has_sides);
        if cells.len() != sheet.columns.len() {
            let what = format!("the row has {} cells, but the header has {}", cells.len(), sheet.columns.len());
            return Err(at(line, what, "use CSV if values contain |"));
        }
        sheet.add_row(line, cells.into_iter().map(|cell| Cell::untyped(cell).filter(|_| cell != "NULL")))?;
    }
    Ok(())
}

fn cells(line: &str, has_sides: bool) -> Vec<&str> {
    let inner =
        if has_sides { line.trim().strip_prefix('|').and_then(|rest| rest.strip_suffix('|')) } else { Some(line) };
    inner.into_iter().flat_map(|inner| inner.split('|')).take(COLUMNS_MAX + 1).map(str::trim).collect()
}
