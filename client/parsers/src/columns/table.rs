//! Finds a table among the lines of a text, and reads its rows.

use std::borrow::Cow;

use unum_proto::model::Invalid;

use super::cells::{Cut, Layout};
use super::words::{Width, Word, are_names, gap, is_padded, is_rule, split, text_of};
use super::{Line, SURROUNDING_LINES_MAX, titles};
use crate::error::{at, quoted};
use crate::misread;

/// The size of the first rows, from which the titles and their alignment are inferred. Every row is then checked.
const SAMPLE_BYTES_MAX: usize = 256 * 1024;

const DELIMITED: &str = "use delimited input, for example with --format csv, or JSON if the command offers it";

pub(super) struct Table<'a> {
    pub(super) header: Line<'a>,
    pub(super) has_rule: bool,
    pub(super) body: &'a [Line<'a>],
    width: Width,
    layout: Layout<'a>,
    /// Whether every row has one word for each title.
    is_square: bool,
    /// Whether any line has more than one space between two words.
    is_padded: bool,
}

/// The header is the line above a rule, or else the first line of names that is no caption, preferably with rows.
fn header_position(lines: &[Line<'_>], width: Width) -> Option<usize> {
    let pairs = || {
        let words = move |at: usize| lines.get(at).map_or_else(Vec::new, |(_, line)| split(line, width));
        (0..lines.len().min(SURROUNDING_LINES_MAX)).map(move |at| (at, words(at), words(at + 1)))
    };
    let is_header = |line: &[Word<'_>], below: &[Word<'_>]| {
        let is_caption = || {
            let is_longer = are_names(below) && is_padded(below) && below.len() > line.len();
            is_longer && (line.len() == 1 || !Layout::is_row(line, below))
        };
        let is_sentence = || line.len() > 3 && line[line.len() - 1].text.ends_with('.');
        are_names(line) && (is_padded(line) || !(is_caption() || is_sentence()))
    };
    let ruled = pairs().find(|(_, line, below)| line.len() > 1 && is_rule(below));
    let with_rows = || pairs().find(|(_, line, below)| !below.is_empty() && is_header(line, below));
    let alone = || pairs().find(|(_, line, below)| is_header(line, below));
    ruled.or_else(with_rows).or_else(alone).map(|(at, ..)| at)
}

/// Whether a line only says that there are this many rows, as in `3 units listed.` or `Total nodes: 3`.
fn states_count(line: &str, rows: usize) -> bool {
    let count = rows.to_string();
    let is_words = |text: &str| text.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b' ');
    let sentence = line.strip_prefix(&count).and_then(|rest| rest.strip_prefix(' ')?.strip_suffix('.'));
    let total = line.strip_prefix("Total ").and_then(|rest| rest.strip_suffix(&count));
    !line.contains("  ")
        && (sentence.is_some_and(is_words) || total.is_some_and(|text| !text.contains(|c: char| c.is_ascii_digit())))
}

/// Removes the second rule of a table, and the total below it.
fn without_total<'a>(body: &'a [Line<'a>], width: Width) -> Result<&'a [Line<'a>], Invalid> {
    // A single dash is a missing value.
    let is_long_rule = |line: &str| line.contains("---") && is_rule(&split(line, width));
    match body.iter().position(|(_, line)| is_long_rule(line)) {
        None => Ok(body),
        Some(position) if body.len() - position <= 2 => Ok(&body[..position]),
        Some(position) => Err(at(body[position].0, "a second rule divides the table", DELIMITED)),
    }
}

/// Whether a word has a period between letters or digits, like the name of a file or a host.
fn is_dotted(word: &Word<'_>) -> bool {
    word.text
        .as_bytes()
        .windows(3)
        .any(|c| c[0].is_ascii_alphanumeric() && c[1] == b'.' && c[2].is_ascii_alphanumeric())
}

impl<'a> Table<'a> {
    pub(super) fn find(lines: &'a [Line<'a>], width: Width) -> Result<Self, Invalid> {
        let position = header_position(lines, width)
            .ok_or_else(|| Invalid::new("no header line found in the input", misread::REMEDY))?;
        let (header, names) = (lines[position], split(lines[position].1, width));
        let rule = lines.get(position + 1).map(|(_, line)| split(line, width)).filter(|words| is_rule(words));
        let rest = &lines[position + 1 + usize::from(rule.is_some())..];
        let (body, after) = rest.split_at(rest.iter().position(|(_, line)| line.is_empty()).unwrap_or(rest.len()));
        let body = body.split_last().filter(|(last, rows)| states_count(last.1, rows.len())).map_or(body, |cut| cut.1);
        let body = if rule.is_some() { without_total(body, width)? } else { body };
        let rows = || body.iter().map(|(_, line)| split(line, width));

        let is_repeated = |word: &Word<'_>| {
            let is_same = |name: &Word<'_>| name.start == word.start && name.text == word.text;
            word.text.len() > 2 && word.above(&names).iter().any(is_same)
        };
        let is_lone_row = body.is_empty() && names.iter().any(is_dotted);
        if rule.is_none() && (is_lone_row || rows().any(|row| row.iter().any(is_repeated))) {
            let what = format!("{} looks like a row, or is a header that is repeated", quoted(header.1));
            return Err(at(header.0, what, "print exactly one header line"));
        }

        let mut bytes = 0;
        let sampled = body.iter().take_while(|(_, line)| {
            bytes += line.len();
            bytes - line.len() < SAMPLE_BYTES_MAX
        });
        let sample: Vec<_> = sampled.map(|(_, line)| split(line, width)).collect();
        let ruled = rule.as_ref().and_then(|rule| titles::ruled(header.1, &names, rule, &sample));
        let mut titles = match ruled {
            Some(titles) => titles,
            None => titles::grouped(header.1, &names, &sample).map_err(|cause| at(header.0, cause, DELIMITED))?,
        };
        if has_margin(&titles[0], rows()) {
            titles.insert(0, Word::blank(0, 1));
        }

        let above = position.checked_sub(1).filter(|_| rule.is_none()).map(|at| &lines[at]);
        if let Some((number, line)) = above.filter(|(_, line)| Layout::is_row(&titles, &split(line, width))) {
            return Err(at(*number, format!("{} looks like a row, but is above the header", quoted(line)), DELIMITED));
        }
        if let Some((number, line)) = after.iter().find(|(_, line)| !line.is_empty()) {
            let words = split(line, width);
            if Layout::is_row(&titles, &words) || (words.len() == titles.len() && !line.ends_with('.')) {
                let what = format!("{} looks like a row, but a blank line has ended the table", quoted(line));
                return Err(at(
                    *number,
                    what,
                    "pass --empty-rows skip to read past blank lines, or remove the other lines",
                ));
            }
        }

        let is_square = rows().all(|row| row.len() == titles.len());
        let is_padded = is_padded(&titles) || rows().any(|row| is_padded(&row));
        let layout = Layout::of(titles, sample.iter().map(Vec::as_slice));
        Ok(Self { header, has_rule: rule.is_some(), body, width, layout, is_square, is_padded })
    }

    pub(super) fn titles(&self) -> impl Iterator<Item = &'a str> {
        self.layout.titles.iter().map(|title| title.text)
    }

    /// Passes each row to `add`, with its line number. A missing cell is empty.
    pub(super) fn read(
        &self,
        mut add: impl FnMut(u64, Vec<Cow<'a, str>>) -> Result<(), Invalid>,
    ) -> Result<(), Invalid> {
        let count = self.layout.titles.len();
        let mut columns = vec![Numbers::default(); count];
        // A row is added only when the next one starts, because it can continue on the next line.
        let mut pending: Option<(u64, Vec<Cow<'a, str>>)> = None;
        for &(number, line) in self.body {
            let row = split(line, self.width);
            let refusal = |what: &str, remedy| at(number, format!("{} {what}", quoted(line)), remedy);
            let cut = if self.is_square && !self.is_padded { Cut::Unaligned } else { self.layout.cut(&row) };
            let (cells, is_placed) = match cut {
                Cut::Placed(cells) => (cells, true),
                Cut::Ordered(cells) => (cells, false),
                Cut::Unaligned if self.is_square => (self.layout.in_order(&row), false),
                Cut::Unaligned => return Err(refusal("is not aligned with the header", DELIMITED)),
                Cut::Ambiguous => return Err(refusal("has other cells by position than by order", DELIMITED)),
            };
            if has_untitled_cell(&self.layout.titles[count - 1], &row[cells[count - 1].clone()]) {
                return Err(refusal("has a cell after the last column, without a title", DELIMITED));
            }
            let cells: Vec<_> = cells.into_iter().map(|cell| Cow::Borrowed(text_of(line, &row[cell]))).collect();
            columns.iter_mut().zip(&cells).for_each(|(column, cell)| column.observe(cell, is_placed, number));
            let is_lone = count > 2 && cells.iter().filter(|cell| !cell.is_empty()).count() <= 1;
            let continued = pending.as_mut().map(|(_, cells)| &mut cells[count - 1]);
            match continued.filter(|before| !before.is_empty() && !cells[count - 1].is_empty()) {
                // A lone cell in the last column continues the previous row, as with a second mount point.
                Some(before) if is_lone => before.to_mut().extend(["\n", &cells[count - 1]]),
                _ if is_lone => {
                    return Err(refusal("is an incomplete row", "print each row on one line, as df -P does"));
                }
                _ => pending.replace((number, cells)).map_or(Ok(()), |(number, cells)| add(number, cells))?,
            }
        }
        if let Some((number, title)) =
            columns.iter().zip(self.titles()).find_map(|(own, title)| Some((own.shifted()?, title)))
        {
            let what = format!("the row is shifted, and has text in the numeric column {}", quoted(title));
            return Err(at(number, what, DELIMITED));
        }
        pending.map_or(Ok(()), |(number, cells)| add(number, cells))
    }
}

/// Whether the last column holds a padded value, followed by more text beyond its title.
fn has_untitled_cell(title: &Word<'_>, cell: &[Word<'_>]) -> bool {
    let [value, next, ..] = cell else { return false };
    let is_padded_value =
        value.start == title.start && value.text.contains(char::is_alphanumeric) && gap(value, next) > 2;
    is_padded_value && next.start > title.end
}

/// Whether some rows have one word to the left of the first title, such as a marker or a label, and none has more.
fn has_margin<'a>(first: &Word<'_>, rows: impl Iterator<Item = Vec<Word<'a>>>) -> bool {
    let is_apart = |row: Vec<Word<'_>>| match row.as_slice() {
        [label, next, ..] if next.end >= first.start => {
            label.start == 0 && (next.start == first.start || gap(label, next) > 1)
        }
        _ => false,
    };
    if first.start < 2 {
        return false;
    }
    let mut rows = rows.filter(|row| row.first().is_some_and(|word| word.end < first.start)).peekable();
    rows.peek().is_some() && rows.all(is_apart)
}

/// Notices text in a column that has only numbers in the aligned rows.
#[derive(Clone, Default)]
struct Numbers {
    is_numeric: Option<bool>,
    /// The first line that has text here, and is not aligned.
    text_at: Option<u64>,
}

impl Numbers {
    fn observe(&mut self, cell: &str, is_placed: bool, line: u64) {
        if is_placed && !cell.is_empty() && self.is_numeric != Some(false) {
            let digits = cell.strip_prefix(['-', '+']).unwrap_or(cell);
            let is_number = digits.starts_with(|c: char| c.is_ascii_digit())
                && digits.bytes().all(|byte| byte.is_ascii_digit() || matches!(byte, b'.' | b','));
            self.is_numeric = Some(is_number);
        } else if !is_placed && cell.starts_with(|c: char| c.is_alphabetic() || matches!(c, '_' | '/')) {
            self.text_at.get_or_insert(line);
        }
    }

    fn shifted(&self) -> Option<u64> {
        self.text_at.filter(|_| self.is_numeric == Some(true))
    }
}
