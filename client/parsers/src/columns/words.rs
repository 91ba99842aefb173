//! The words of a line, with their positions on a screen.

use std::ops::Range;
use std::sync::LazyLock;

use regex::Regex;
use unicode_width::UnicodeWidthChar;
use unum_proto::model::limits::COLUMNS_MAX;

const TAB_WIDTH: usize = 8;

/// The rest of a line with more words counts as one word.
const WORDS_MAX: usize = 4 * COLUMNS_MAX;

/// The lines that `lsblk`, `findmnt` and the like draw to the left of a child.
static BRANCH: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"^(?:((?:[│|] |  )*(?:[├└]─|[|`]-))|([ │|]*[│|])  )").expect("a valid pattern"));

/// What a program counts when it pads a cell.
#[derive(Debug, Clone, Copy)]
pub(super) enum Width {
    Screen,
    Characters,
}

/// A word, or a title of several words.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Word<'a> {
    pub(super) start: usize,
    pub(super) end: usize,
    pub(super) text: &'a str,
    /// The offset of `text` in its line.
    pub(super) offset: usize,
}

impl Word<'_> {
    /// A position without text.
    pub(super) fn blank(start: usize, end: usize) -> Self {
        Self { start, end, text: "", offset: 0 }
    }

    pub(super) fn overlaps(&self, other: &Word<'_>) -> bool {
        self.start < other.end && other.start < self.end
    }

    pub(super) fn contains(&self, other: &Word<'_>) -> bool {
        self.start <= other.start && other.end <= self.end
    }

    /// The positions of the words that are at least partly below this one.
    pub(super) fn span_in(&self, row: &[Word<'_>]) -> Range<usize> {
        let first = row.partition_point(|word| word.end <= self.start);
        first..first + row[first..].partition_point(|word| word.start < self.end)
    }

    pub(super) fn above<'r, 'w>(&self, row: &'r [Word<'w>]) -> &'r [Word<'w>] {
        &row[self.span_in(row)]
    }

    /// Whether a cell starts or ends where this title does.
    pub(super) fn is_flush_with(&self, cell: &[Word<'_>]) -> bool {
        cell.first().is_some_and(|word| word.start == self.start)
            || cell.last().is_some_and(|word| word.end == self.end)
    }
}

/// Splits a line at blanks. A tree's branch is dropped, but counts as the start of the word that it touches.
pub(super) fn split(line: &str, width: Width) -> Vec<Word<'_>> {
    let may_have_branch = line.trim_start().starts_with(['│', '|', '├', '└', '`']);
    let branch = may_have_branch.then(|| BRANCH.captures(line)).flatten();
    let skipped = branch.and_then(|found| found.get(1).or(found.get(2))).map_or(0, |branch| branch.end());
    let (mut words, mut position, mut is_in_word) = (Vec::<Word<'_>>::new(), 0, false);
    for (offset, c) in line.char_indices() {
        let start = position;
        position += match (c, width) {
            ('\t', _) => TAB_WIDTH - position % TAB_WIDTH,
            (_, Width::Screen) => c.width().unwrap_or(1),
            (_, Width::Characters) => 1,
        };
        if offset < skipped || matches!(c, ' ' | '\t') {
            is_in_word = words.len() == WORDS_MAX;
            continue;
        }
        if !std::mem::replace(&mut is_in_word, true) {
            let start = if offset == skipped { 0 } else { start };
            words.push(Word { start, end: position, text: "", offset });
        }
        if let Some(word) = words.last_mut() {
            (word.end, word.text) = (position.max(word.start + 1), &line[word.offset..offset + c.len_utf8()]);
        }
    }
    words
}

/// The text of a line from the first of these words to the last.
pub(super) fn text_of<'a>(line: &'a str, words: &[Word<'_>]) -> &'a str {
    words.first().zip(words.last()).map_or("", |(first, last)| &line[first.offset..last.offset + last.text.len()])
}

pub(super) fn gap(before: &Word<'_>, after: &Word<'_>) -> usize {
    after.start.saturating_sub(before.end)
}

pub(super) fn gaps<'a>(words: &'a [Word<'_>]) -> impl Iterator<Item = usize> + 'a {
    words.windows(2).map(|pair| gap(&pair[0], &pair[1]))
}

pub(super) fn is_padded(words: &[Word<'_>]) -> bool {
    gaps(words).any(|gap| gap > 1)
}

/// Whether a line has nothing but `---` or `===`.
pub(super) fn is_rule(words: &[Word<'_>]) -> bool {
    !words.is_empty() && words.iter().all(|word| word.text.chars().all(|c| matches!(c, '-' | '=' | '+' | '─')))
}

/// Whether every word could name a column.
pub(super) fn are_names(words: &[Word<'_>]) -> bool {
    let is_name = |text: &str| {
        let is_number = text.chars().all(|c| c.is_ascii_digit() || matches!(c, '.' | ':' | '-' | '%'))
            && text.contains(|c: char| c.is_ascii_digit());
        let is_syntax = text.ends_with([':', ',', ';']) || text.contains('=') || text.contains("--");
        !is_number && !is_syntax && !text.chars().all(|c| matches!(c, '-' | '+'))
    };
    !words.is_empty() && words.iter().all(|word| is_name(word.text))
}
