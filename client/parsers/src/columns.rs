//! Parser for whitespace-separated columns, as printed by `ps`, `df`, `ss`, `kubectl`, `docker`, `lsblk` and
//! `smartctl`.
//!
//! The header line and multi-word column names are inferred from the data rows. Columns are either aligned with their
//! headers and separated by two spaces (kubectl, docker, tiup), or single words with the last column taking the rest of
//! the line (ps, df). Missing fields are located by alignment with the header. Lines before and after the table are
//! skipped and reported.

use std::borrow::Cow;

use unum_proto::model::Invalid;

use super::comments::Comments;
use super::error::{at, quoted};
use super::options::{EmptyRows, Options};
use super::report::Report;
use super::sheet::{Cell, Sheet};

/// Known column names that contain a space.
const NAMES: [&str; 6] =
    ["Mounted on", "Local Address:Port", "Peer Address:Port", "Local Address", "Foreign Address", "Response time"];

/// The maximum number of lines that are tried as the header.
const HEADERS_MAX: usize = 100;

/// A column name and its character range in the header.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Column {
    name: String,
    from: usize,
    to: usize,
}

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
    let lines = profile(&all).unwrap_or_else(|| all.clone());
    let Table { header, rule, body } =
        table(&lines).ok_or_else(|| Invalid::new("no header line found in the input", super::misread::REMEDY))?;
    let used = 1 + usize::from(rule.is_some()) + body.len();
    let left_out = all.iter().filter(|(_, line)| !line.trim().is_empty()).count().saturating_sub(used);
    if left_out > 0 {
        let note = format!("using line {} as the header; skipped {left_out} lines outside the table", header.0);
        sheet.report.notes.push(note);
    }
    check_surroundings(&lines, header, &body, &mut sheet.report);
    let by_rule = rule.and_then(|rule| ruled(rule, header.1, &body));
    let (columns, cut): (Vec<Column>, Cut) = match by_rule.or_else(|| aligned(header.1, &body)) {
        Some(columns) => (columns, split_by_position),
        None => (words_of(header.1), split_by_words),
    };
    if columns.len() > 1 && !body.is_empty() && body.iter().all(|(_, line)| is_unsplit(line)) {
        sheet.report.warn(
            header.0,
            "the format does not match, because no row splits into this header's columns; specify --delimiter, or \
             for NAME:VALUE lines, --pattern '^(?<name>[^:]+):(?<value>.*)'",
        );
    }
    for column in &columns {
        sheet.add_column(header.0, &column.name)?;
    }
    sheet.report.dialect(format!("header on line {}", header.0));
    let mut add = |(line, cells): (u64, Vec<String>)| sheet.add_row(line, cells.into_iter().map(Cell::untyped));
    // A row is added only when the next one starts, because it can continue on the next line.
    let mut pending: Option<(u64, Vec<String>)> = None;
    for (number, line) in body {
        let cells = cut(line, &columns).ok_or_else(|| {
            let what = format!("{} is not aligned with the header", quoted(line));
            at(number, what, "use delimited input, for example with --format csv")
        })?;
        let filled: Vec<usize> = (0..cells.len()).filter(|at| !cells[*at].is_empty()).collect();
        match (filled.as_slice(), &mut pending) {
            // A lone cell in the last column continues the previous row, as with a second mount point.
            ([only], Some((_, before))) if columns.len() > 2 && *only + 1 == columns.len() => {
                before[*only].extend(["\n", &cells[*only]]);
            }
            ([_], _) if columns.len() > 2 => {
                let what = format!("{} is an incomplete row", quoted(line));
                return Err(at(number, what, "print each row on one line, as df -P does"));
            }
            _ => pending.replace((number, cells)).map_or(Ok(()), &mut add)?,
        }
    }
    pending.map_or(Ok(()), add)
}

/// Whether a line is one word that contains another format's separator.
fn is_unsplit(line: &str) -> bool {
    line.split_whitespace().count() == 1 && line.contains([':', '=', ',', ';', '|'])
}

/// Warns about comments inside the table, and refuses to drop rows that a blank or short line has cut off.
fn check_surroundings(lines: &[Line<'_>], header: Line<'_>, body: &[Line<'_>], report: &mut Report) {
    let mut comments = Comments::default();
    for (number, line) in body {
        comments.add_row(*number, line);
    }
    comments.report("remove it if it is one", report);
    let words = |line: &str| line.split_whitespace().count();
    let Some(least) = body.iter().map(|(_, line)| words(line)).min() else { return };
    let end = body.last().unwrap_or(&header).0;
    let mut after = lines.iter().filter(|(number, line)| *number > end && !line.is_empty()).take(2);
    if let Some((number, line)) = after.find(|(_, line)| words(line) >= least && !is_total(line) && !is_rule(line)) {
        let what = format!("{} looks like a row, but the table ends on line {end}", quoted(line));
        report.refuse(*number, what, "pass --empty-rows skip to read past blank lines, or remove the other lines");
    }
}

type Cut = fn(&str, &[Column]) -> Option<Vec<String>>;

/// A line of nothing but `---` or `===`.
fn is_rule(line: &str) -> bool {
    !line.trim().is_empty() && line.chars().all(|c| matches!(c, '-' | '─' | '=' | '+' | ' '))
}

/// Extracts the profile table of a pt-query-digest report, without the `#` prefixes.
fn profile<'a>(lines: &[Line<'a>]) -> Option<Vec<Line<'a>>> {
    let start = lines.iter().position(|(_, line)| *line == "# Profile")? + 1;
    let rest = lines[start..]
        .iter()
        .map_while(|(number, line)| Some((*number, line.strip_prefix("# ").or(line.strip_prefix('#'))?)));
    Some(rest.collect())
}

/// Where a table is in a text.
struct Table<'a> {
    header: Line<'a>,
    /// The line below the header that has nothing but `---` or `===`.
    rule: Option<&'a str>,
    body: Vec<Line<'a>>,
}

/// Finds the header and its rows. The header is the line above a rule, or else a line of names that fits all lines up
/// to the next blank one.
fn table<'a>(lines: &[Line<'a>]) -> Option<Table<'a>> {
    let below = |at: usize| -> Vec<Line<'a>> {
        lines[at + 1..].iter().take_while(|(_, line)| !line.trim().is_empty()).copied().collect()
    };
    let is_below_names = |rule: &usize| {
        let names = words_of(lines[rule - 1].1).len();
        names > 1 || (names == 1 && *rule == 1)
    };
    let rule = lines.iter().position(|(_, line)| is_rule(line)).filter(|rule| *rule > 0).filter(is_below_names);
    if let Some(rule) = rule {
        let names = words_of(lines[rule - 1].1).len();
        let fits = |(_, line): &Line<'_>| line.split_whitespace().count() >= names.min(2);
        let body = below(rule).into_iter().take_while(|line| fits(line) && !is_total(line.1)).collect();
        return Some(Table { header: lines[rule - 1], rule: Some(lines[rule].1), body });
    }
    let is_header = |at: &usize| {
        let names = words_of(lines[*at].1);
        !names.is_empty() && names.iter().all(|column| is_name(&column.name))
    };
    // A candidate header must fit all lines up to the next blank one.
    let fitting = |at: usize| {
        let body = below(at);
        let least = least_words(&words_of(lines[at].1), lines[at].1);
        let fits = !body.is_empty() && body.iter().all(|(_, line)| line.split_whitespace().count() >= least);
        fits.then(|| Table { header: lines[at], rule: None, body })
    };
    let found = (0..lines.len()).filter(is_header).take(HEADERS_MAX).find_map(fitting);
    // A lone header is an empty table.
    let mut some = lines.iter().filter(|(_, line)| !line.trim().is_empty());
    let alone = || {
        some.next().filter(|_| some.next().is_none()).map(|line| Table { header: *line, rule: None, body: Vec::new() })
    };
    found.or_else(alone)
}

/// Whether `word` can be a column name: not a number, a rule, or a word with trailing punctuation.
fn is_name(word: &str) -> bool {
    let is_number = word.chars().all(|c| c.is_ascii_digit() || matches!(c, '.' | ':' | '-' | '%'))
        && word.contains(|c: char| c.is_ascii_digit());
    !is_number && !word.ends_with([':', ',', ';']) && !word.chars().all(|c| matches!(c, '=' | '-' | '+'))
}

/// Derives the columns from the segments of the rule. Text after the last segment has no column name.
fn ruled(rule: &str, header: &str, body: &[Line<'_>]) -> Option<Vec<Column>> {
    let spans: Vec<(usize, usize)> =
        pieces(rule, 1).into_iter().map(|(from, piece)| (from, from + piece.chars().count())).collect();
    let is_blank = |line: &str, at: usize| line.chars().nth(at).is_none_or(|c| c == ' ');
    let fits =
        |line: &str| spans.iter().all(|(from, to)| (*from == 0 || is_blank(line, from - 1)) && is_blank(line, *to));
    if spans.len() < 2 || !body.iter().all(|(_, line)| fits(line)) || !fits(header) {
        return None;
    }
    let slice =
        |from: usize, to: usize| header.chars().skip(from).take(to - from).collect::<String>().trim().to_owned();
    let mut columns: Vec<Column> =
        spans.iter().map(|(from, to)| Column { name: slice(*from, *to), from: *from, to: *to }).collect();
    let end = spans.last().map_or(0, |(_, to)| *to);
    if body.iter().any(|(_, line)| line.chars().count() > end) {
        let name = slice(end, header.chars().count().max(end));
        let name = if name.is_empty() { "item".to_owned() } else { name };
        columns.push(Column { name, from: end + 1, to: end + 1 });
    }
    Some(columns)
}

/// Whether a line is a summary below a table, such as `Total nodes: 5`.
fn is_total(line: &str) -> bool {
    line.starts_with("Total ")
}

/// The minimum word count of a row. Trailing cells may be missing, and a two-word name may have a one-word value.
fn least_words(names: &[Column], header: &str) -> usize {
    let parted = split_header(header).len();
    if parted > 1 { parted.min(names.len()).saturating_sub(2).max(1) } else { names.len().saturating_sub(1).max(1) }
}

/// Splits a header into words, keeping the known multi-word names together.
fn words_of(header: &str) -> Vec<Column> {
    let mut words: Vec<Column> = Vec::new();
    for (from, word) in pieces(header, 1) {
        let to = from + word.chars().count();
        let joined = words.last().map(|last| (format!("{} {word}", last.name), last.to + 1 == from));
        match (words.last_mut(), joined) {
            (Some(last), Some((name, true))) if NAMES.contains(&name.as_str()) => (last.name, last.to) = (name, to),
            _ => words.push(Column { name: word, from, to }),
        }
    }
    words
}

/// Splits a header at gaps of two or more spaces.
fn split_header(header: &str) -> Vec<Column> {
    let column = |(from, name): (usize, String)| Column { from, to: from + name.chars().count(), name };
    pieces(header, 2).into_iter().map(column).collect()
}

/// Splits at tabs and at runs of at least `blanks` spaces. Returns each piece with its character offset.
fn pieces(line: &str, blanks: usize) -> Vec<(usize, String)> {
    let mut found: Vec<(usize, String)> = Vec::new();
    let mut gap = usize::MAX;
    for (at, c) in line.chars().enumerate() {
        match c {
            ' ' | '\t' => gap = if c == '\t' { usize::MAX } else { gap.saturating_add(1) },
            c => {
                match found.last_mut() {
                    Some((_, piece)) if gap < blanks => piece.extend(std::iter::repeat_n(' ', gap).chain([c])),
                    _ => found.push((at, c.to_string())),
                }
                gap = 0;
            }
        }
    }
    found
}

/// The columns of a left-aligned table, in which every row has a gap before each column.
fn aligned(header: &str, body: &[Line<'_>]) -> Option<Vec<Column>> {
    let columns = split_header(header);
    let has_gap = |line: &str| {
        let chars: Vec<char> = line.chars().collect();
        columns.iter().skip(1).all(|column| {
            let blank = |at: usize| chars.get(at).is_none_or(|c| *c == ' ');
            (column.from < 1 || blank(column.from - 1)) && (column.from < 2 || blank(column.from - 2)) && {
                // The cell must start at the column or be empty.
                let next = columns.iter().find(|next| next.from > column.from).map_or(chars.len(), |next| next.from);
                !blank(column.from) || (column.from..next.min(chars.len())).all(blank)
            }
        })
    };
    // A column-sized gap within a cell means that a multi-word name is really several columns.
    let is_whole =
        |line: &str| {
            let cells = split_by_position(line, &columns).unwrap_or_default();
            cells.iter().zip(&columns).enumerate().all(|(at, (cell, column))| {
                !cell.contains("  ") || (at + 1 == columns.len() && !column.name.contains(' '))
            })
        };
    let fits = |line: &str| has_gap(line) && is_whole(line);
    (columns.len() > 1 && !body.is_empty() && body.iter().all(|(_, line)| fits(line))).then_some(columns)
}

fn split_by_position(line: &str, columns: &[Column]) -> Option<Vec<String>> {
    let chars: Vec<char> = line.chars().collect();
    let cell = |(at, column): (usize, &Column)| {
        let end = columns.get(at + 1).map_or(chars.len(), |next| next.from).min(chars.len());
        let text: String = chars.get(column.from..end).unwrap_or_default().iter().collect();
        text.trim().to_owned()
    };
    Some(columns.iter().enumerate().map(cell).collect())
}

fn split_by_words(line: &str, columns: &[Column]) -> Option<Vec<String>> {
    let line = &without_branches(line);
    let words = pieces(line, 1);
    // Extra words form one value only if they start under the last name, or further right after long values.
    let begins_too_early =
        words.get(columns.len().checked_sub(1)?).is_some_and(|(from, _)| from + 2 < columns[columns.len() - 1].from);
    if words.len() > columns.len() && begins_too_early {
        return None;
    }
    let mut cells = vec![String::new(); columns.len()];
    let (last, count) = (columns.len() - 1, words.len());
    let rest = |from: usize| -> String { line.chars().skip(from).collect::<String>().trim().to_owned() };
    if count >= columns.len() || count + 1 == columns.len() && !ends_at_last(&words, columns) {
        for (at, (from, word)) in words.into_iter().enumerate() {
            match at.cmp(&last) {
                std::cmp::Ordering::Less => cells[at] = word,
                std::cmp::Ordering::Equal => cells[at] = rest(from),
                std::cmp::Ordering::Greater => break,
            }
        }
    } else {
        // With fewer words than columns, assign each word to the nearest column.
        let mut next = 0;
        for (at, (from, word)) in words.iter().enumerate() {
            let to = from + word.chars().count();
            let left = count - at - 1;
            // Leave enough columns for the remaining words.
            let most = last.saturating_sub(left.min(last));
            let below = (next..=most.max(next)).min_by_key(|number| distance(columns.get(*number), *from, to))?;
            cells.get_mut(below)?.clone_from(word);
            next = below + 1;
        }
    }
    Some(cells)
}

/// Removes leading tree branches, as drawn by `lsblk`, without shifting the other columns.
fn without_branches(line: &str) -> String {
    let mut rest = line;
    while let Some(next) = ["|-", "`-", "| "]
        .iter()
        .find_map(|branch| rest.strip_prefix(branch))
        .or_else(|| rest.strip_prefix(['├', '└', '│', '─', ' ']))
    {
        rest = next;
    }
    let cut = line.chars().count() - rest.chars().count();
    format!("{}{rest}", " ".repeat(cut))
}

/// Whether the last word is under the last column, which means that an earlier cell is missing.
fn ends_at_last(words: &[(usize, String)], columns: &[Column]) -> bool {
    let Some((from, word)) = words.last() else { return false };
    let to = from + word.chars().count();
    let [.., before, last] = columns else { return false };
    distance(Some(last), *from, to) < distance(Some(before), *from, to)
}

/// The horizontal distance between a word and a column name; 0 if they overlap.
fn distance(column: Option<&Column>, from: usize, to: usize) -> usize {
    match column {
        Some(column) if from < column.to && column.from < to => 0,
        Some(column) => {
            if from >= column.to {
                from - column.to + 1
            } else {
                column.from - to + 1
            }
        }
        None => usize::MAX,
    }
}
