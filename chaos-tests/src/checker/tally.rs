//! Linearizability of an operator table's row, whose counter clients increment, and whose version they raise by
//! compare-and-set.

use std::collections::BTreeMap;

use super::verdict::{Verdict, verdict_from};
use crate::op_log::{Action, Operation, Outcome, Tally};

/// A read that was answered, with its end time.
type Read<'a> = (&'a Operation, u64, Tally);

/// Checks that every write took effect at most once, as reported, and at one moment between its call and its reply.
pub fn check(history: &[Operation]) -> Verdict {
    let answered = history.iter().filter_map(|operation| match *operation {
        Operation { action: Action::ReadTally(tally), outcome: Outcome::Done { end_us, .. }, .. } => {
            Some((operation, end_us, tally))
        }
        _ => None,
    });
    let mut reads: Vec<Read<'_>> = answered.collect();
    reads.sort_by_key(|(_, end_us, _)| *end_us);
    verdict_from([wrong_counts(history, &reads), wrong_swaps(history, &reads)].concat())
}

fn may_have_applied(operation: &Operation) -> bool {
    !matches!(operation.outcome, Outcome::Failed { .. } | Outcome::Refused { .. })
}

/// The reads that ended before a time, the latest last.
fn ended_before<'a>(reads: &'a [Read<'a>], time_us: u64) -> &'a [Read<'a>] {
    &reads[..reads.partition_point(|(_, end_us, _)| *end_us < time_us)]
}

fn wrong_counts(history: &[Operation], reads: &[Read<'_>]) -> Vec<String> {
    let mut increments =
        Vec::from_iter(history.iter().filter(|one| one.action == Action::Increment && may_have_applied(one)));
    increments.sort_by_key(|increment| increment.begin_us);
    let begun_before = |time_us: u64| increments.partition_point(|increment| increment.begin_us < time_us);

    // A count includes that of any earlier read, and the increments that were called and acknowledged in between.
    let mut acknowledged = Vec::from_iter(increments.iter().filter_map(|increment| Some(increment.done()?.0)));
    acknowledged.sort_unstable();
    let mut wrong = Vec::new();
    for (read, end_us, Tally { count, .. }) in reads {
        let since_read = |(_, earlier_end_us, earlier): &Read<'_>| {
            let between = &increments[begun_before(earlier_end_us + 1)..begun_before(read.begin_us)];
            let is_acknowledged =
                |increment: &&&Operation| increment.done().is_some_and(|(end_us, _)| end_us < read.begin_us);
            earlier.count + between.iter().filter(is_acknowledged).count() as u64
        };
        let earlier = ended_before(reads, read.begin_us).iter().rev().take(CONCURRENT_READS_MAX);
        let least =
            earlier.map(since_read).fold(acknowledged.partition_point(|at_us| *at_us < read.begin_us) as u64, u64::max);
        let most = begun_before(end_us + 1) as u64;
        if !(least..=most).contains(count) {
            wrong.push(format!("increments are not linearizable, as the count must be {least} to {most}: {read:?}"));
        }
    }
    wrong
}

/// How many of the latest reads can matter to a later one. The others ended before one of these began.
const CONCURRENT_READS_MAX: usize = 16;

fn wrong_swaps(history: &[Operation], reads: &[Read<'_>]) -> Vec<String> {
    // The swaps that may have set each version, with their holders.
    let mut setters: BTreeMap<u64, Vec<(&Operation, u64)>> = BTreeMap::new();
    for operation in history.iter().filter(|operation| may_have_applied(operation)) {
        if let Action::Swap { from, holder, has_won: true } = operation.action {
            setters.entry(from + 1).or_default().push((operation, holder));
        }
    }
    let setters_of = |version: u64| setters.get(&version).map_or(&[][..], Vec::as_slice);
    let winner_of = |version: u64| setters_of(version).iter().find(|(swap, _)| swap.done().is_some());

    let mut wrong = Vec::new();
    let mut require = |holds: bool, what: &str, operation: &Operation| {
        wrong.extend((!holds).then(|| format!("swaps are not linearizable, as {what}: {operation:?}")));
    };
    for operation in history {
        let (Action::Swap { from, holder, has_won }, Some((end_us, _))) = (&operation.action, operation.done()) else {
            continue;
        };
        if *has_won {
            require(winner_of(from + 1).is_some_and(|(_, first)| first == holder), "two have won", operation);
        } else {
            require(
                setters_of(from + 1).iter().any(|(swap, _)| swap.begin_us <= end_us),
                "one lost to nobody",
                operation,
            );
        }
    }

    let mut holders = BTreeMap::new();
    for (read, end_us, Tally { version, holder, .. }) in reads {
        let is_setter = |(swap, own): &(&Operation, u64)| own == holder && swap.begin_us <= *end_us;
        require(*version == 0 || setters_of(*version).iter().any(is_setter), "no winner wrote this", read);
        let first = holders.entry(*version).or_insert(winner_of(*version).map_or(*holder, |(_, winner)| *winner));
        require(first == holder, "the version has another holder", read);

        let next_ended_us = winner_of(version + 1).and_then(|(swap, _)| swap.done()).map(|(end_us, _)| end_us);
        let mut earlier = ended_before(reads, read.begin_us).iter().rev().take(CONCURRENT_READS_MAX);
        let is_current = next_ended_us.is_none_or(|at_us| at_us >= read.begin_us)
            && earlier.all(|(.., seen)| seen.version <= *version);
        require(is_current, "a later version was known", read);
    }
    wrong
}

#[cfg(test)]
mod tests {
    use super::*;

    fn done(begin_us: u64, end_us: u64, action: Action) -> Operation {
        Operation { client: 1, begin_us, action, outcome: Outcome::Done { end_us, revision: 1 } }
    }

    fn unknown(begin_us: u64, action: Action) -> Operation {
        Operation { client: 1, begin_us, action, outcome: Outcome::Unknown { why: String::new() } }
    }

    fn is_valid(history: &[Operation]) -> bool {
        check(history) == Verdict::Valid
    }

    #[test]
    fn lost_repeated_and_reordered_increments_are_detected() {
        let read = |at_us, count| done(at_us, at_us + 1, Action::ReadTally(Tally { count, ..Tally::default() }));
        let (first, open) = (done(0, 2, Action::Increment), unknown(1, Action::Increment));
        assert!(is_valid(&[first.clone(), read(1, 0), read(5, 1)]));
        assert!(is_valid(&[first.clone(), open.clone(), read(5, 1), read(7, 2)]));
        assert!(!is_valid(&[first.clone(), read(5, 0)]));
        assert!(!is_valid(&[first.clone(), read(5, 2)]));
        assert!(!is_valid(&[first, open.clone(), read(5, 2), read(7, 1)]));
        assert!(!is_valid(&[open, read(3, 1), done(5, 6, Action::Increment), read(7, 1)]));
    }

    #[test]
    fn two_winners_no_winner_and_stale_versions_are_detected() {
        let swap = |holder, has_won| Action::Swap { from: 0, holder, has_won };
        let read =
            |at_us, version, holder| done(at_us, at_us + 1, Action::ReadTally(Tally { count: 0, version, holder }));
        let (won, lost) = (done(0, 2, swap(7, true)), done(1, 3, swap(8, false)));
        assert!(is_valid(&[won.clone(), lost.clone(), read(1, 0, 0), read(5, 1, 7)]));
        assert!(is_valid(&[unknown(0, swap(7, true)), lost.clone()]));
        assert!(!is_valid(&[won.clone(), done(1, 3, swap(8, true))]));
        assert!(!is_valid(std::slice::from_ref(&lost)));
        assert!(!is_valid(&[won.clone(), lost, read(5, 1, 8)]));
        assert!(!is_valid(&[won.clone(), unknown(0, swap(9, true)), read(5, 1, 9)]));
        assert!(!is_valid(&[won, read(5, 0, 0)]));
    }
}
