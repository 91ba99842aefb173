//! Links lock waits into chains, each of which leads to a session that is not waiting itself: its head.

use std::collections::{HashMap, HashSet, VecDeque};

use unum_proto::model::Value;

use super::rows::Named;

/// A waiter and a session that blocks it. The blocker is `None` if it is unknown.
type Wait = (u64, Option<u64>);

/// A wait's place in a chain.
#[derive(Debug, Clone, Copy)]
struct Link {
    row: usize,
    depth: usize,
    head: Option<u64>,
}

/// Reduces rows of `lock_waits` to one for each waiter, and one for each head that would otherwise have none. Adds
/// `head_id`, `head_waiters` and `is_truncated`. A row follows that of its blocker, so a prefix has only whole chains.
///
/// Every waiter must have a row, because a blocker without one counts as a head. `is_complete` is false if waiters or
/// blockers may be missing.
pub(crate) fn link(rows: Vec<Named>, is_complete: bool) -> Vec<Named> {
    let (waits, mut rows): (Vec<Wait>, Vec<Named>) =
        rows.into_iter().filter_map(|row| Some(((id(&row, "waiting_id")?, id(&row, "blocking_id")), row))).unzip();
    let mut links = shortest_links(&waits);

    // The number of sessions that wait for each session, directly or not.
    let mut behind: HashMap<u64, u64> = HashMap::new();
    let with_own = |behind: &HashMap<u64, u64>, waiter| behind.get(&waiter).map_or(1, |count| count + 1);
    for link in links.iter().rev().filter(|link| link.head.is_some()) {
        if let (waiter, Some(blocker)) = waits[link.row] {
            *behind.entry(blocker).or_default() += with_own(&behind, waiter);
        }
    }

    // A shared lock has several holders, all of which must release it.
    let waiters: HashSet<u64> = waits.iter().map(|(waiter, _)| *waiter).collect();
    for (row, (waiter, blocker)) in waits.iter().enumerate() {
        if let Some(head) = blocker.filter(|id| !waiters.contains(id) && !behind.contains_key(id)) {
            behind.insert(head, with_own(&behind, *waiter));
            links.push(Link { row, depth: 0, head: Some(head) });
        }
    }

    links.sort_by_key(|link| link.depth);
    let complete = |Link { row, head, .. }| {
        let mut row = std::mem::take(&mut rows[row]);
        row.extend([
            ("head_id".to_owned(), head.into()),
            ("head_waiters".to_owned(), head.and_then(|head| behind.get(&head).copied()).into()),
            ("is_truncated".to_owned(), (!is_complete).into()),
        ]);
        row
    };
    links.into_iter().map(complete).collect()
}

/// Chooses each waiter's row by a breadth-first search from the heads, then from the unknown blockers. The remaining
/// waiters are in a deadlock, or behind one.
fn shortest_links(waits: &[Wait]) -> Vec<Link> {
    let waiters: HashSet<u64> = waits.iter().map(|(waiter, _)| *waiter).collect();
    let mut rows_of_blocker: HashMap<Option<u64>, Vec<usize>> = HashMap::new();
    for (row, (_, blocker)) in waits.iter().enumerate() {
        rows_of_blocker.entry(*blocker).or_default().push(row);
    }
    let (mut links, mut linked) = (Vec::new(), HashSet::new());
    let mut search = |is_start: &dyn Fn(Option<u64>) -> bool| {
        let starts = waits.iter().enumerate().filter(|(_, (_, blocker))| is_start(*blocker));
        let mut queue: VecDeque<Link> = starts
            .map(|(row, (_, blocker))| Link { row, depth: 0, head: blocker.filter(|id| !waiters.contains(id)) })
            .collect();
        while let Some(link) = queue.pop_front() {
            let (waiter, _) = waits[link.row];
            if linked.insert(waiter) {
                let next = rows_of_blocker.get(&Some(waiter)).into_iter().flatten();
                queue.extend(next.map(|row| Link { row: *row, depth: link.depth + 1, head: link.head }));
                links.push(link);
            }
        }
    };
    search(&|blocker| blocker.is_some_and(|id| !waiters.contains(&id)));
    search(&|blocker| blocker.is_none());
    search(&|_| true);
    links
}

/// The session ID in `column`, whether the row has it as a number or as text.
pub(crate) fn id(row: &Named, column: &str) -> Option<u64> {
    match &row.iter().rfind(|(name, _)| name == column)?.1 {
        Value::UInt64(id) => Some(*id),
        Value::Int64(id) => u64::try_from(*id).ok(),
        Value::Text(id) => id.parse().ok(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each row as its waiter, blocker, head and the head's number of waiters.
    fn linked(waits: impl IntoIterator<Item = Wait>) -> Vec<[Option<u64>; 4]> {
        let row = |(waiter, blocker): Wait| {
            vec![("waiting_id".to_owned(), waiter.to_string().into()), ("blocking_id".to_owned(), blocker.into())]
        };
        let rows = link(waits.into_iter().map(row).collect(), true);
        rows.iter()
            .map(|row| ["waiting_id", "blocking_id", "head_id", "head_waiters"].map(|name| id(row, name)))
            .collect()
    }

    #[test]
    fn a_queue_has_one_row_for_each_waiter_which_names_the_holder() {
        let pairs =
            (1..=500).rev().flat_map(|waiter| (0..waiter).rev().map(move |ahead| (waiter + 1, Some(ahead + 1))));
        let rows = linked(pairs);
        assert_eq!(rows.len(), 500);
        assert!(rows.iter().all(|row| row[1..] == [Some(1), Some(1), Some(500)]));
    }

    #[test]
    fn a_chain_leads_through_a_waiting_alter_to_each_reader() {
        let rows = linked([(4, Some(3)), (5, Some(3)), (5, Some(4)), (3, Some(1)), (3, Some(2))]);
        assert_eq!(rows, [[3, 1, 1, 3], [3, 2, 2, 3], [4, 3, 1, 3], [5, 3, 1, 3]].map(|row| row.map(Some)));
    }

    #[test]
    fn an_unknown_blocker_and_a_deadlock_have_no_head() {
        let rows = linked([(2, Some(1)), (1, None), (7, Some(8)), (8, Some(7))]);
        let expected = [(1, None), (7, Some(8)), (8, Some(7)), (2, Some(1))];
        assert_eq!(rows, expected.map(|(waiter, blocker)| [Some(waiter), blocker, None, None]));
    }
}
