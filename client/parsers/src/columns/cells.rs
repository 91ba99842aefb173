//! Assigns the words of a row to the columns: by their positions, and by their order.

use std::ops::Range;

use super::words::{Word, gaps, is_padded};

/// For each column, the positions of its words in the row.
pub(super) type Cells = Vec<Range<usize>>;

/// The titles, and how the values are aligned with them.
pub(super) struct Layout<'a> {
    pub(super) titles: Vec<Word<'a>>,
    is_left: Vec<bool>,
    is_right: Vec<bool>,
    is_empty: Vec<bool>,
}

/// The outcome of reading a row in both ways.
pub(super) enum Cut {
    Placed(Cells),
    /// Only the order of the words explains the row.
    Ordered(Cells),
    Ambiguous,
    Unaligned,
}

fn is_straddling(row: &[Word<'_>], titles: &[Word<'_>]) -> bool {
    row.iter().any(|word| word.span_in(titles).len() > 1)
}

impl<'a> Layout<'a> {
    pub(super) fn of<'r>(titles: Vec<Word<'a>>, rows: impl IntoIterator<Item = &'r [Word<'r>]>) -> Self {
        let rows: Vec<_> = rows.into_iter().filter(|row| !is_straddling(row, &titles)).collect();
        let all = |is_aligned: fn(&Word<'_>, &[Word<'_>]) -> bool| {
            let of_column = |title: &Word<'_>| {
                let mut cells = rows.iter().map(|row| title.above(row)).filter(|cell| !cell.is_empty()).peekable();
                cells.peek().is_some() && cells.all(|cell| is_aligned(title, cell))
            };
            titles.iter().map(of_column).collect()
        };
        let is_left = all(|title, cell| cell[0].start == title.start);
        let is_right = all(|title, cell| cell[cell.len() - 1].end == title.end);
        let is_empty = titles.iter().map(|title| rows.iter().all(|row| title.above(row).is_empty())).collect();
        Self { titles, is_left, is_right, is_empty }
    }

    /// Whether a line has several cells, which are all aligned with these titles.
    pub(super) fn is_row(titles: &[Word<'_>], row: &[Word<'_>]) -> bool {
        let layout = Layout::of(titles.to_vec(), [row]);
        let is_row =
            |cells: Cells| cells.iter().filter(|cell| !cell.is_empty()).count() > 1 && layout.is_flush(row, &cells);
        layout.by_position(row).is_some_and(is_row)
    }

    fn is_flush(&self, row: &[Word<'_>], cells: &Cells) -> bool {
        cells.iter().zip(&self.titles).all(|(cell, title)| cell.is_empty() || title.is_flush_with(&row[cell.clone()]))
    }

    /// If the two readings differ, the order decides for a full row that is visibly out of line.
    pub(super) fn cut(&self, row: &[Word<'_>]) -> Cut {
        let is_full = row.len() == self.titles.len();
        // A row with a word for every title, but none below the last, is more likely not aligned at all.
        let is_unlikely = |cells: &Cells| {
            is_full
                && cells[cells.len() - 1].is_empty()
                && (cells.iter().any(|cell| is_padded(&row[cell.clone()])) || !is_padded(row))
        };
        let placed = self.by_position(row).filter(|cells| !is_unlikely(cells));
        let ordered = self.is_in_order(row, placed.is_some()).then(|| self.in_order(row));
        match (placed, ordered) {
            (Some(placed), Some(ordered)) if placed != ordered => {
                let is_doubtful = row.len() < self.titles.len() || self.is_flush(row, &placed);
                if is_doubtful { Cut::Ambiguous } else { Cut::Ordered(ordered) }
            }
            (Some(placed), _) => Cut::Placed(placed),
            (None, Some(ordered)) => Cut::Ordered(ordered),
            (None, None) => Cut::Unaligned,
        }
    }

    /// Gives each word to the title above it, and a word between titles to the only cell that can extend there.
    fn by_position(&self, row: &[Word<'_>]) -> Option<Cells> {
        if is_straddling(row, &self.titles) {
            return None;
        }
        let mut cells: Cells = self.titles.iter().map(|title| title.span_in(row)).collect();
        let (is_left, is_right, count) = (&self.is_left, &self.is_right, cells.len());
        let has_right = is_right.iter().zip(is_left).any(|(right, left)| *right && !*left);
        for next in 0..=count {
            let previous = next.checked_sub(1);
            let loose = previous.map_or(0, |at| cells[at].end)..cells.get(next).map_or(row.len(), |cell| cell.start);
            if loose.is_empty() {
                continue;
            }
            let before =
                previous.filter(|&at| !cells[at].is_empty() && (next == count || is_left[at] || !is_right[at]));
            let may_join_next =
                next < count && !cells[next].is_empty() && (!is_left[next] || (is_right[next] && has_right));
            let border = match (before, may_join_next) {
                (Some(at), true) => {
                    let mut wide = (loose.start..).zip(gaps(&row[loose.start - 1..=loose.end])).filter(|gap| gap.1 > 1);
                    let ((border, _), None) = (wide.next()?, wide.next()) else { return None };
                    // A right-aligned cell may be complete, with the wide gap inside the next.
                    (!is_right[at] || border == loose.start).then_some(border)?
                }
                (Some(_), false) => loose.end,
                (None, true) => loose.start,
                (None, false) => return None,
            };
            if let Some(at) = before {
                cells[at].end = border;
            }
            if may_join_next {
                cells[next].start = border;
            }
        }
        let is_plausible =
            |(cell, title): (&Range<usize>, &Word<'_>)| cell.len() < 2 || title.is_flush_with(&row[cell.clone()]);
        cells[..count - 1].iter().zip(&self.titles).all(is_plausible).then_some(cells)
    }

    /// Gives each title one word, and the last title the rest.
    pub(super) fn in_order(&self, row: &[Word<'_>]) -> Cells {
        let last = self.titles.len() - 1;
        (0..last).map(|at| at..at + 1).chain(std::iter::once(last..row.len())).collect()
    }

    /// Whether overflowing values explain every word that is not below its title in [`Self::in_order`].
    fn is_in_order(&self, row: &[Word<'_>], is_strict: bool) -> bool {
        let (titles, mut push) = (&self.titles, 0);
        for (at, (word, title)) in row.iter().zip(titles).enumerate() {
            let (start_shift, end_shift) = (word.start.saturating_sub(title.start), word.end.saturating_sub(title.end));
            let is_early = word.end <= title.start && (is_strict || (at > 0 && word.start < titles[at - 1].end));
            if !word.overlaps(title) && (start_shift.min(end_shift) > push || is_early) {
                return false;
            }
            // A word pushes the next one by at most its own overhang. A left-aligned column is pushed only on contact.
            push = match titles.get(at + 1) {
                _ if self.is_right[at] && word.end == title.end => 0,
                Some(next) if self.is_left[at] && (self.is_left[at + 1] || self.is_empty[at + 1]) => {
                    start_shift.max((word.end + 1).saturating_sub(next.start))
                }
                _ => start_shift.max(end_shift),
            };
        }
        row.len() + 1 >= titles.len()
    }
}
