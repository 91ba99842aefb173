//! Groups the words of a header into the titles of its columns.

use super::words::{Word, gap, gaps, text_of};
use crate::error::quoted;

/// Titles of two words that the rows below them do not reveal.
const NAMES: [&str; 6] =
    ["Mounted on", "Local Address:Port", "Peer Address:Port", "Local Address", "Foreign Address", "Response time"];

type Row<'a> = Vec<Word<'a>>;

/// One title for each segment of the rule below the header, if the header fits them.
pub(super) fn ruled<'a>(line: &'a str, header: &[Word<'a>], rule: &[Word<'a>], rows: &[Row<'a>]) -> Option<Row<'a>> {
    let is_inside = |word: &Word<'_>| word.above(rule).iter().any(|segment| segment.contains(word));
    if rule.len() < 2 || !header.iter().all(is_inside) {
        return None;
    }
    let title = |segment: &Word<'a>| Word { text: text_of(line, segment.above(header)), ..*segment };
    let mut titles: Row<'a> = rule.iter().map(title).collect();
    let end = rule[rule.len() - 1].end;
    let has_more = |row: &Row<'_>| {
        row.iter().all(|word| word.start > end || is_inside(word)) && row.last().is_some_and(|word| word.start > end)
    };
    if !rows.is_empty() && rows.iter().all(has_more) {
        titles.push(Word { text: "item", ..Word::blank(end + 1, end + 2) });
    }
    Some(titles)
}

/// Joins the words that are one space apart and stand above one column. Fails with the cause if the rows cannot tell.
pub(super) fn grouped<'a>(line: &'a str, header: &[Word<'a>], rows: &[Row<'a>]) -> Result<Row<'a>, String> {
    // In a roomy table, every title after a wide gap starts a left-aligned column with a wide gap in every row.
    let starts: Row<'a> = header.windows(2).filter(|pair| gap(&pair[0], &pair[1]) > 1).map(|pair| pair[1]).collect();
    let starts_column = |title: &Word<'_>, row: &Row<'_>| {
        Word::blank(title.start - 2, title.start).above(row).is_empty()
            && title.above(row).first().is_none_or(|word| word.start == title.start)
    };
    let is_roomy = !starts.is_empty() && starts.iter().all(|title| rows.iter().all(|row| starts_column(title, row)));
    let narrow_gaps = gaps(header).filter(|gap| *gap == 1).count();
    if rows.is_empty() && is_roomy && (1..starts.len()).contains(&narrow_gaps) && gaps(header).all(|gap| gap != 2) {
        return Err("without rows, a title of two words cannot be told from two titles".to_owned());
    }

    // A program that separates its columns by tabs has spaces only inside them.
    let is_tabbed = line.contains('\t');
    let has_fewer_values = rows.iter().all(|row| row.len() < header.len());
    let mut titles = Row::new();
    for (at, word) in header.iter().enumerate() {
        let follows_tab = line[..word.offset].ends_with('\t');
        let Some(last) = titles.last_mut().filter(|last| gap(last, word) == 1 && !follows_tab) else {
            titles.push(*word);
            continue;
        };
        let joined = Word { end: word.end, text: text_of(line, &[*last, *word]), ..*last };
        let pair = Pair::of(last, word, rows);
        let is_name = NAMES.contains(&joined.text)
            || (is_phrase(last.text, word.text) && !pair.has_counts && !pair.second_has_own)
            || (is_tabbed && !pair.second_has_own);
        if !is_name && pair.is_second_empty && has_unused_room(header, at, rows) {
            let (title, second) = (quoted(joined.text), quoted(word.text));
            return Err(format!("{title} can be one title or two, because no row has a value below {second}"));
        }

        let is_one = is_name
            || (pair.is_spanned && !pair.has_counts && has_fewer_values)
            || (is_roomy && !rows.is_empty() && !pair.second_has_own && !pair.is_spaced);
        if is_one {
            *last = joined;
        } else {
            titles.push(*word);
        }
    }
    Ok(titles)
}

/// Whether more blank space follows this word of the header than separates other columns.
///
/// A program that fits its columns to their content leaves no such space. One with fixed widths does, and the space can
/// belong to an empty column as well as to the rest of a wide one.
fn has_unused_room(header: &[Word<'_>], at: usize, rows: &[Row<'_>]) -> bool {
    let gutter = |pair: &[Word<'_>]| {
        let between = Word::blank(pair[0].end, pair[1].start);
        let used = rows.iter().flat_map(|row| between.above(row)).map(|word| word.end.min(between.end)).max();
        between.end - used.unwrap_or(between.start)
    };
    let gutters: Vec<usize> = header.windows(2).map(gutter).collect();
    let narrowest = gutters.iter().copied().filter(|width| *width > 1).min();
    gutters.get(at).zip(narrowest).is_some_and(|(own, narrowest)| *own > narrowest)
}

/// Whether a lowercase word follows a capitalized one, as in `Last sample`.
fn is_phrase(first: &str, second: &str) -> bool {
    first.as_bytes().windows(2).any(|pair| pair[0].is_ascii_uppercase() && pair[1].is_ascii_lowercase())
        && second.bytes().all(|byte| byte.is_ascii_lowercase())
}

/// What the rows show about two neighboring words of the header.
struct Pair {
    /// The second word has values of its own, which are aligned with it.
    second_has_own: bool,
    /// There are rows, but none has a value below the second word.
    is_second_empty: bool,
    /// Some row has a wide gap between the values below the two.
    is_spaced: bool,
    /// Most values below the first word are whole numbers.
    has_counts: bool,
    /// Every row has one value that starts at the first word, and some reach the second.
    is_spanned: bool,
}

impl Pair {
    fn of(first: &Word<'_>, second: &Word<'_>, rows: &[Row<'_>]) -> Self {
        let cells = rows.iter().map(|row| (first.above(row), second.above(row)));
        let cells: Vec<_> = cells.filter(|(a, b)| !a.is_empty() || !b.is_empty()).collect();
        let has_second = cells.iter().any(|(_, b)| !b.is_empty());
        let is_own = |a: &[Word<'_>], b: &[Word<'_>]| match b {
            [] => true,
            [word] => second.is_flush_with(b) && a.last().is_none_or(|other| other.start != word.start),
            _ => false,
        };
        let is_count = |a: &[Word<'_>]| a.first().is_some_and(|word| word.text.bytes().all(|c| c.is_ascii_digit()));
        let spans = |a: &[Word<'_>], b: &[Word<'_>]| matches!(a, [word] if word.start == first.start && b.iter().all(|other| other.start == word.start));
        Self {
            second_has_own: has_second && cells.iter().all(|(a, b)| is_own(a, b)),
            is_second_empty: !rows.is_empty() && !has_second,
            is_spaced: cells.iter().any(|(a, b)| a.last().zip(b.first()).is_some_and(|(a, b)| gap(a, b) > 1)),
            has_counts: 2 * cells.iter().filter(|(a, _)| is_count(a)).count() > cells.len(),
            is_spanned: has_second && cells.iter().all(|(a, b)| spans(a, b)),
        }
    }
}
