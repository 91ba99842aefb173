//! Derives the blockers of all waiters in InnoDB's lock queues from those of a few.
//!
//! Sessions that request the same mode on the same record conflict with the same granted locks.

use std::collections::{HashMap, HashSet};

use super::Wait;

/// A transaction that waits for a lock.
#[derive(Debug, Default)]
pub(super) struct Waiter<'a> {
    pub(super) transaction: u64,
    pub(super) session: u64,
    pub(super) seconds: u64,
    pub(super) lock_id: &'a str,
    /// Identifies the record or the table, and thus the queue.
    pub(super) record: &'a str,
    pub(super) object: Option<String>,
    pub(super) mode: Option<String>,
    /// `None` if they were not looked up.
    pub(super) blockers: Option<Vec<Blocker>>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Blocker {
    /// `None` if it is unknown.
    pub(super) session: Option<u64>,
    /// False for a request that is ahead in the queue.
    pub(super) is_granted: bool,
}

impl Waiter<'_> {
    /// Equal for waiters that conflict with the same granted locks.
    fn class(&self) -> (&str, &str) {
        (self.record, self.mode.as_deref().unwrap_or(self.lock_id))
    }

    /// Whether this is a request to read the record. MySQL appends flags to the mode.
    fn is_shared(&self) -> bool {
        matches!(self.mode.as_deref(), Some("S" | "S,REC_NOT_GAP"))
    }

    fn is_exclusive(&self) -> bool {
        matches!(self.mode.as_deref(), Some("X" | "X,REC_NOT_GAP"))
    }
}

/// The waiters whose blockers are needed: the first of each class.
pub(super) fn representatives<'a, 'b>(waiters: &'a [Waiter<'b>]) -> Vec<&'a Waiter<'b>> {
    let mut seen = HashSet::new();
    waiters.iter().filter(|waiter| seen.insert(waiter.class())).collect()
}

/// The waits of `waiters`, which are ordered by waiting time, the longest first.
pub(super) fn waits(waiters: &[Waiter<'_>]) -> Vec<Wait> {
    let mut holders: HashMap<(&str, &str), Vec<Option<u64>>> = HashMap::new();
    let mut writers: HashMap<&str, Vec<&Waiter<'_>>> = HashMap::new();
    for waiter in waiters {
        if let Some(blockers) = &waiter.blockers {
            let granted = blockers.iter().filter(|blocker| blocker.is_granted).map(|blocker| blocker.session);
            holders.entry(waiter.class()).or_insert_with(|| granted.collect());
        }
        if !waiter.is_shared() {
            writers.entry(waiter.record).or_default().push(waiter);
        }
    }
    let derive = |waiter: &Waiter<'_>| {
        let holders = holders.get(&waiter.class());
        if let Some(holder) = holders.into_iter().flatten().find(|holder| **holder != Some(waiter.session)) {
            return *holder;
        }
        // A reader also waits for a writer that is ahead of it. Times are whole seconds, so a writer is certainly
        // ahead only if it has waited longer, or if nothing else can be the cause.
        let writers = writers.get(waiter.record).filter(|_| waiter.is_shared())?;
        let is_only_cause = writers.len() == 1 && holders.is_some();
        let first = writers.first().filter(|writer| writer.is_exclusive())?;
        (is_only_cause || first.seconds > waiter.seconds).then_some(first.session)
    };
    let mut waits = Vec::new();
    for waiter in waiters {
        let blockers = match waiter.blockers.as_ref().filter(|blockers| !blockers.is_empty()) {
            Some(blockers) => blockers.iter().map(|blocker| blocker.session).collect(),
            None => vec![derive(waiter)],
        };
        waits.extend(blockers.into_iter().map(|blocker| Wait {
            waiter: waiter.session,
            blocker,
            seconds: waiter.seconds,
            object: waiter.object.clone(),
            mode: waiter.mode.clone(),
        }));
    }
    waits
}

#[cfg(test)]
mod tests {
    use super::*;

    fn waiter(session: u64, mode: &str, seconds: u64, blockers: Option<&[(u64, bool)]>) -> Waiter<'static> {
        let blocker = |&(id, is_granted): &(u64, bool)| Blocker { session: Some(id), is_granted };
        let blockers = blockers.map(|blockers| blockers.iter().map(blocker).collect());
        Waiter { session, seconds, record: "5:3:2", mode: Some(mode.into()), blockers, ..Waiter::default() }
    }

    fn blockers(waiters: &[Waiter<'_>]) -> Vec<Option<u64>> {
        waits(waiters).iter().map(|wait| wait.blocker).collect()
    }

    #[test]
    fn one_lookup_gives_the_holder_of_a_whole_queue() {
        let mut queue: Vec<_> = (2..502).map(|id| waiter(id, "X,REC_NOT_GAP", 9, None)).collect();
        assert_eq!(representatives(&queue).len(), 1);
        queue[0] = waiter(2, "X,REC_NOT_GAP", 9, Some(&[(1, true)]));
        assert_eq!(blockers(&queue), [Some(1); 500]);
    }

    #[test]
    fn a_reader_waits_for_an_earlier_writer_and_not_for_a_shared_holder() {
        let writer = waiter(2, "X", 9, Some(&[(1, true)]));
        let queue = [writer, waiter(3, "X", 9, None), waiter(4, "S", 9, None), waiter(5, "S", 8, None)];
        assert_eq!(blockers(&queue), [Some(1), Some(1), None, Some(2)]);
    }

    #[test]
    fn an_insert_does_not_inherit_the_holder_of_the_record() {
        let queue = [waiter(2, "X,REC_NOT_GAP", 9, Some(&[(1, true)])), waiter(3, "X,GAP,INSERT_INTENTION", 8, None)];
        assert_eq!(blockers(&queue), [Some(1), None]);
    }
}
