//! Parser for aligned columns, as printed by `ps`, `df`, `kubectl`, `docker` and many other commands.
//!
//! Each row is read by the positions of the header's titles, and also by the order of its words, since a long value
//! shifts the rest of its row. Input for which the two readings stay in doubt is refused. Lines before and after the
//! table are skipped and reported.

mod cells;
mod table;
#[cfg(test)]
mod tests;
mod titles;
mod words;

use std::borrow::Cow;
use std::hash::{DefaultHasher, Hash, Hasher};

use unum_proto::model::Invalid;

use self::table::Table;
use self::words::Width;
use super::comments::Comments;
use super::options::{EmptyRows, Options};
use super::sheet::{Cell, Sheet};

/// A line of the text, with its number.
type Line<'a> = (u64, &'a str);

/// Lines that may surround the table without counting toward the row limit.
const SURROUNDING_LINES_MAX: usize = 1000;

pub(super) fn read(text: &str, options: &Options, sheet: &mut Sheet) -> Result<(), Invalid> {
    // `ss` prints these two column names without a space between them.
    let text = match text.contains("Address:PortProcess") {
        true => Cow::Owned(text.replacen("Address:PortProcess", "Address:Port Process", 1)),
        false => Cow::Borrowed(text),
    };
    // Web pages and chat tools keep text aligned with non-breaking spaces. A single one in a value is left alone.
    let has_nbsp_padding = text.trim_start().lines().next().is_some_and(|header| header.contains('\u{a0}'))
        || ["\u{a0}\u{a0}", "\u{a0} ", " \u{a0}"].iter().any(|padding| text.contains(padding));
    let text = if has_nbsp_padding { Cow::Owned(text.replace('\u{a0}', " ")) } else { text };
    // Finding the table needs all lines, so the row limit is checked first.
    let mut all: Vec<Line<'_>> = Vec::new();
    let mut filled = 0usize;
    for (number, line) in (1..).zip(text.lines().map(str::trim_end)) {
        filled += usize::from(!line.is_empty());
        sheet.check_rows(number, filled.saturating_sub(SURROUNDING_LINES_MAX))?;
        let is_first_blank = all.last().is_some_and(|(_, last)| !last.is_empty());
        if !line.is_empty() || (is_first_blank && options.empty_rows != Some(EmptyRows::Skip)) {
            all.push((number, line));
        }
    }
    let profile = profile(&all);
    let lines = profile.as_ref().unwrap_or(&all);
    let table = if text.is_ascii() { Table::find(lines, Width::Characters) } else { with_either_width(lines) }?;
    let Table { header: (header, _), body, .. } = table;
    let left_out = filled.saturating_sub(1 + usize::from(table.has_rule) + body.len());
    if left_out > 0 {
        let note = format!("using line {header} as the header; skipped {left_out} lines outside the table");
        sheet.report.notes.push(note);
    }
    let mut comments = Comments::default();
    body.iter().for_each(|(number, line)| comments.add_row(*number, line));
    comments.report("remove it if it is one", &mut sheet.report);
    if table.titles().count() > 1 && !body.is_empty() && body.iter().all(|(_, line)| is_unsplit(line)) {
        sheet.report.warn(
            header,
            "the format does not match, because no row splits into this header's columns; specify --delimiter, or \
             for NAME:VALUE lines, --pattern '^(?<name>[^:]+):(?<value>.*)'",
        );
    }
    table.titles().try_for_each(|title| sheet.add_column(header, title))?;
    sheet.report.dialect(format!("header on line {header}"));
    table.read(|line, cells| sheet.add_row(line, cells.into_iter().map(Cell::untyped)))
}

/// Some programs pad by the width on a screen, and others by characters. The readings must not differ.
fn with_either_width<'a>(lines: &'a [Line<'a>]) -> Result<Table<'a>, Invalid> {
    let read = |width| {
        let (table, mut hasher) = (Table::find(lines, width)?, DefaultHasher::new());
        table.titles().for_each(|title| title.hash(&mut hasher));
        table.read(|_, cells| {
            cells.hash(&mut hasher);
            Ok(())
        })?;
        Ok((table, hasher.finish()))
    };
    match (read(Width::Screen), read(Width::Characters)) {
        (Ok((_, first)), Ok((_, second))) if first != second => {
            Err(Invalid::new("the cells depend on the width of wide characters", "use delimited input, such as CSV"))
        }
        (Ok((table, _)), _) | (_, Ok((table, _))) => Ok(table),
        (Err(error), Err(_)) => Err(error),
    }
}

/// Whether a line is one word that contains another format's separator.
fn is_unsplit(line: &str) -> bool {
    line.split_whitespace().count() == 1 && line.contains([':', '=', ',', ';', '|'])
}

/// Extracts the profile table of a pt-query-digest report, without the `#` prefixes.
fn profile<'a>(lines: &[Line<'a>]) -> Option<Vec<Line<'a>>> {
    let start = lines.iter().position(|(_, line)| *line == "# Profile")? + 1;
    let rest = lines[start..]
        .iter()
        .map_while(|(number, line)| Some((*number, line.strip_prefix("# ").or(line.strip_prefix('#'))?)));
    Some(rest.collect())
}
