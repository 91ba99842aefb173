//! The multiset difference between a node's rows at two consecutive samples, for `changes()` and `diff()`.

use std::hash::Hash;

use datafusion::common::HashMap;

use super::output::{Event, Events};
use super::timeline::{RowId, Timeline};

/// Compares the rows at timeline position `step` with `before`, the rows at the previous position, and adds the changes
/// to `events`.
pub(super) fn compare(timeline: &Timeline, step: usize, before: &[RowId], key: Option<&[usize]>, events: &mut Events) {
    let mut removed: Vec<RowId> = before.iter().copied().filter(|row| !timeline.exists_at(*row, step)).collect();
    let mut added = timeline.starting_at(step).to_vec();
    // Equal rows of an append-only table are different events if they came with different pushes.
    let is_log = key.is_none() && removed.iter().chain(&added).any(|row| timeline.came[*row as usize].is_some());
    let revision = |row: RowId| {
        let reading = timeline.steps[timeline.last_step(row).min(step)].reading.filter(|_| is_log)?;
        Some(timeline.came[row as usize].unwrap_or(reading.came).revision)
    };
    // A new version can equal the old one: at a block boundary, or if only hidden columns changed.
    let columns = || timeline.columns_with_values();
    let is_equal = |(old, new): &(&RowId, &RowId)| {
        revision(**old) == revision(**new) && columns().all(|column| timeline.is_equal(column, **old, **new))
    };
    // An unchanged table usually has the same order in both blocks, which saves encoding its rows.
    let unchanged = removed.iter().zip(&added).take_while(is_equal).count();
    removed.drain(..unchanged);
    added.drain(..unchanged);
    pair(&mut removed, &mut added, |row| (timeline.encode(columns(), row), revision(row)), |_, _| true);
    let event = |old, new, kind| Event { step, old, new, kind, ..Event::default() };
    if let Some(key) = key {
        let is_unique = |removed, added| removed == 1 && added == 1;
        let changed = pair(&mut removed, &mut added, |row| timeline.encode(key.iter().copied(), row), is_unique);
        events.rows.extend(changed.into_iter().map(|(old, new)| event(Some(old), Some(new), "changed")));
    }
    events.rows.extend(removed.into_iter().map(|old| event(Some(old), None, "removed")));
    events.rows.extend(added.into_iter().map(|new| event(None, Some(new), "added")));
}

/// Moves pairs of rows with equal `identity` out of both lists. `accepts` decides whether to pair the rows of an
/// identity, given how many of them each list has.
fn pair<I: Eq + Hash>(
    removed: &mut Vec<RowId>,
    added: &mut Vec<RowId>,
    identity: impl Fn(RowId) -> I,
    accepts: impl Fn(usize, usize) -> bool,
) -> Vec<(RowId, RowId)> {
    let mut pairs = Vec::new();
    if removed.is_empty() || added.is_empty() {
        return pairs;
    }
    let mut groups: HashMap<I, (Vec<RowId>, Vec<RowId>)> = HashMap::default();
    removed.drain(..).for_each(|row| groups.entry(identity(row)).or_default().0.push(row));
    added.drain(..).for_each(|row| groups.entry(identity(row)).or_default().1.push(row));
    for (old, new) in groups.into_values() {
        let paired = if accepts(old.len(), new.len()) { old.len().min(new.len()) } else { 0 };
        pairs.extend(old.iter().copied().zip(new.iter().copied()).take(paired));
        removed.extend(&old[paired..]);
        added.extend(&new[paired..]);
    }
    // The result must not depend on hash order.
    removed.sort_unstable();
    added.sort_unstable();
    pairs.sort_unstable();
    pairs
}
