//! Checks reads against the pushes that they must include.
//!
//! Each program publishes a count that only grows. A linearizable read returns at least the highest count that was
//! acknowledged or read before the read began, and at most the highest that was sent before it ended.

use std::time::Duration;

use tokio::time::Instant;

pub(super) const PROGRAMS: usize = 5;

/// One count for each program. A program without a row counts as 0.
pub(super) type Counts = [u64; PROGRAMS];

/// The successes and failures of pushes or reads.
#[derive(Debug, Default)]
pub(super) struct Tally {
    pub(super) succeeded: u64,
    pub(super) failed: u64,
    /// The longest time of a success, including its retries.
    pub(super) longest: Duration,
}

impl Tally {
    fn add_success(&mut self, began: Instant) {
        self.succeeded += 1;
        self.longest = self.longest.max(began.elapsed());
    }
}

#[derive(Debug, Default)]
pub(super) struct Ledger {
    pub(super) sent: Counts,
    /// The least that a read must return if it begins now.
    pub(super) visible: Counts,
    pub(super) pushes: Tally,
    pub(super) reads: Tally,
    pub(super) wrong_reads: u64,
    /// What the first wrong read returned.
    pub(super) first_violation: Option<String>,
}

impl Ledger {
    pub(super) fn acknowledge(&mut self, program: usize, count: u64, began: Instant) {
        self.visible[program] = self.visible[program].max(count);
        self.pushes.add_success(began);
    }

    /// `visible` is the value of that field when the read began.
    pub(super) fn check_read(&mut self, visible: Counts, read: Counts, began: Instant) {
        self.reads.add_success(began);
        let allowed = |program: usize| visible[program]..=self.sent[program];
        if let Some(program) = (0..PROGRAMS).find(|program| !allowed(*program).contains(&read[*program])) {
            let violation = format!("count {} of program {program}, instead of {:?}", read[program], allowed(program));
            self.wrong_reads += 1;
            self.first_violation.get_or_insert(violation);
            return;
        }
        for (visible, read) in self.visible.iter_mut().zip(read) {
            *visible = read.max(*visible);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_is_wrong_if_it_misses_an_acknowledged_or_read_count_or_invents_one() {
        for (reads, wrong_reads) in [([2, 3], 0), ([3, 3], 0), ([1, 2], 1), ([3, 2], 1), ([4, 2], 1)] {
            let mut ledger = Ledger { sent: [3; PROGRAMS], ..Ledger::default() };
            ledger.acknowledge(1, 2, Instant::now());
            for count in reads {
                ledger.check_read(ledger.visible, [0, count, 0, 0, 0], Instant::now());
            }
            assert_eq!(ledger.wrong_reads, wrong_reads, "{reads:?}");
            assert_eq!(ledger.first_violation.is_some(), wrong_reads > 0);
        }
    }
}
